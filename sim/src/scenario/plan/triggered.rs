//! Faults that wait for an event. They hit phases that are too short for a random time.
//!
//! `hosts/triggers.rs` names the kinds of events, and matches them during a run.

mod aimed;
mod second;

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{AddUrl, Change, Crash, Fault, Moment, Plan, TimedFault};
use crate::environment::dns::DnsFault;
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

/// A kind of event counts as rare until a run has had this many.
const RARE: u32 = 24;

/// A fault that is armed at its time in the plan, and then waits for an event of any host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriggeredFault {
    /// The events that match.
    pub on: EventKinds,
    /// How many matching events pass before the one that fires the trigger.
    pub skip: u32,
    /// How many further events of any kind that host has before the fault.
    pub later: u32,
    /// The delay from the last of them to the fault, in microseconds.
    pub delay_us: u64,
    /// Whether the fault hits the leader, if there is one, instead of that host.
    pub hits_leader: bool,
    /// The fault.
    pub effect: Effect,
    /// How long the fault lasts, or the process is down.
    pub length_us: u64,
}

/// A set of kinds of events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKinds {
    /// One kind, as a `trigger` line of the trace names it.
    Named(String),
    /// A random sample of all kinds, chosen by a hash of their names. So a new note needs no list.
    Sample {
        /// Determines the sample.
        salt: u32,
        /// A kind no longer matches once the run has had more such events than this.
        max_count: u32,
    },
}

/// What a triggered fault does to its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The process is killed.
    Kill,
    /// The machine loses power.
    Power,
    /// The process is asked to stop.
    Stop,
    /// The process is paused.
    Pause,
    /// The host is cut off from all others.
    Isolate,
    /// The disk stalls.
    Stall,
    /// The disk is full.
    Full,
    /// The next sync fails.
    FailSync,
    /// The data directory is lost.
    Wipe,
    /// The resolver lacks an SRV record.
    PartialRecords,
    /// An operator adds a member, whichever host had the event.
    Add {
        /// The host of the new member.
        host: usize,
        /// Whether the member must detect by itself that the cluster exists.
        auto: bool,
    },
}

impl Plan {
    /// Adds the triggered faults of a seed. A fourth of them is for the boot: these are armed from
    /// the start, and short.
    ///
    /// They replace the timed outages at the beginning of the run. A cluster forms only while all
    /// its members are up, so with both kinds, too many would never form.
    pub(crate) fn add_triggered(&mut self, options: &Options, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::TriggeredFaults);
        let safety_us = options.safety_ms * 1000;
        if options.triggers > 0 {
            self.faults.retain(|timed| timed.at_us > safety_us / 5 || !is_outage(&timed.fault));
        }
        for number in 0..options.triggers {
            let mut fault = TriggeredFault::draw(options, rng);
            let mut at_us = rng.below(safety_us);
            if number.is_multiple_of(4) {
                at_us = 0;
                fault.length_us /= 10;
            }
            self.faults.push(TimedFault { at_us, fault: Fault::Triggered(fault) });
        }
        if options.aimed_triggers > 0 {
            let aimed = aimed::draw(options, rng).into_iter().map(Fault::Triggered);
            self.faults.extend(aimed.map(|fault| TimedFault { at_us: 0, fault }));
        }
        if options.triggers > 0 {
            for fault in second::draw(options, rng).into_iter().map(Fault::Triggered) {
                self.faults.push(TimedFault { at_us: rng.below(safety_us / 2), fault });
            }
        }
        self.faults.sort_by_key(|timed| timed.at_us);
    }
}

/// Whether a fault makes members unreachable, or keeps them from starting.
const fn is_outage(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Partition { .. }
            | Fault::OneWay { .. }
            | Fault::Isolate { .. }
            | Fault::Crash { .. }
            | Fault::CrashAll { .. }
            | Fault::Stop { .. }
            | Fault::Pause { .. }
            | Fault::Full { .. }
            | Fault::NoFiles { .. }
    )
}

impl TriggeredFault {
    pub(super) fn draw(options: &Options, rng: &mut SimRng) -> Self {
        use Effect::{Full, Isolate, Kill, Pause, Power, Stall, Stop};
        // Oracles may rely on a run without full disks.
        let disk = if options.full_mean_ms > 0 { Full } else { Stall };
        let max_count = [RARE / 4, RARE, RARE, RARE * 8, u32::MAX][rng.index(5)];
        // The operations of one output take effect one by one, within about the time of a sync.
        let mean_delay_us = [0, 0, options.disk_sync_us, options.delay_mean_us][rng.index(4)];
        Self {
            on: EventKinds::Sample { salt: rng.next_u64() as u32, max_count },
            skip: [0, 0, 0, 1, 2][rng.index(5)],
            later: [0, 0, 0, 1, 2, 4, 8][rng.index(7)],
            delay_us: rng.exp_delay(mean_delay_us),
            hits_leader: rng.below(5) == 0,
            effect: [Kill, Kill, Power, Power, Power, Stop, Pause, Isolate, Stall, disk]
                [rng.index(10)],
            length_us: rng.exp_delay(options.trigger_length_ms * 1000),
        }
    }

    /// The fault that hits `host` when the trigger fires.
    pub(crate) fn fault_at(&self, host: usize) -> Fault {
        let (length_us, down_us, moment) = (self.length_us, self.length_us, Moment::Now);
        match self.effect {
            Effect::Kill => Fault::Crash { host, by: Crash::Kill, moment, down_us },
            Effect::Power => Fault::Crash { host, by: Crash::Power, moment, down_us },
            Effect::Stop => Fault::Stop { host, down_us },
            Effect::Pause => Fault::Pause { host, length_us },
            Effect::Isolate => Fault::Isolate { host, length_us },
            Effect::Stall => Fault::Stall { host, length_us },
            Effect::Full => Fault::Full { host, length_us },
            Effect::FailSync => Fault::FailSync { host },
            Effect::Wipe => Fault::Wipe { host, down_us },
            Effect::PartialRecords => Fault::Names { host, trouble: DnsFault::Partial, length_us },
            Effect::Add { host, auto } => {
                Fault::Change { changes: vec![Change::Add { host, at: AddUrl::Home, auto }] }
            }
        }
    }
}

impl fmt::Display for TriggeredFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { on, skip, later, delay_us, hits_leader, effect, .. } = self;
        let victim = if *hits_leader { "the leader" } else { "its host" };
        write!(f, "trigger: {effect:?} for {victim}, {later} events and {delay_us} µs after ")?;
        match on {
            EventKinds::Named(name) => write!(f, "`{name}`")?,
            EventKinds::Sample { salt, .. } => write!(f, "an event of sample {salt}")?,
        }
        write!(f, ", once {skip} have passed")
    }
}
