//! The faults of a bootstrap run. None of them may change its outcome.

use super::{Effect, EventKinds, Fault, Plan, TimedFault, TriggeredFault};
use crate::environment::discovery::DiscoveryFault;
use crate::environment::dns::DnsFault;
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

/// Events of a first start. Each of its steps is at most [`MAX_LATER`] events after one of them.
const MILESTONES: [&str; 6] = [
    "disk List",
    "output Listen",
    "input Http",
    "note BootDecided",
    "disk Create peers",
    "note Formed",
];
const MAX_LATER: u64 = 40;

impl Plan {
    /// Draws faults of processes, of their resolvers, and of the discovery service.
    pub(crate) fn draw_bootstrap(options: &Options, seed: u64) -> Self {
        let mut plan = Self::default();
        if options.safety_ms == 0 {
            return plan;
        }
        let rng = &mut SimRng::new(seed, RngStream::Faults);
        for _ in 0..options.triggers {
            let fault = Fault::Triggered(process_fault(options, rng));
            plan.faults.push(TimedFault { at_us: 0, fault });
        }
        if options.proxy == 1 || options.extra == 1 {
            plan.faults.push(TimedFault { at_us: 0, fault: Fault::Triggered(lost_response(rng)) });
        }
        for _ in 0..rng.below(4) {
            // Most lookups and registrations happen at the very beginning.
            let latest_us = [0, 100_000, options.safety_ms * 1000][rng.index(3)];
            plan.faults.push(TimedFault {
                at_us: rng.below(latest_us),
                fault: server_fault(options, rng),
            });
        }
        plan.faults.sort_by_key(|timed| timed.at_us);
        plan
    }
}

fn process_fault(options: &Options, rng: &mut SimRng) -> TriggeredFault {
    let mut fault = TriggeredFault::draw(options, rng);
    if fault.effect == Effect::Stall && rng.coin() {
        fault.effect = Effect::Full;
    }
    if rng.below(3) > 0 {
        fault.on = EventKinds::Named(format!("{} while starting", rng.pick(&MILESTONES)));
        (fault.skip, fault.later) =
            (rng.below(options.members) as u32, rng.below(MAX_LATER) as u32);
    }
    fault
}

/// A member is killed between a client's request and its response.
fn lost_response(rng: &mut SimRng) -> TriggeredFault {
    TriggeredFault {
        on: EventKinds::Named("input Client".to_owned()),
        skip: rng.below(4) as u32,
        later: rng.below(12) as u32,
        delay_us: 0,
        hits_leader: false,
        effect: Effect::Kill,
        length_us: 20_000,
    }
}

fn server_fault(options: &Options, rng: &mut SimRng) -> Fault {
    use DiscoveryFault::{
        Compacts, Duplicates, Forgets, LosesAnswers, Restarts, Slow, Unavailable,
    };
    use DnsFault::{Absent, Flips, Other, Partial, Ports, Server, Silent, Unresolved};
    let length_us = rng.exp_delay(500_000);
    if options.discovery > 0 {
        let slow = Slow(rng.exp_delay(1500));
        let all = [slow, Unavailable, LosesAnswers, Forgets, Duplicates, Restarts, Compacts];
        // The last two exist only in a v3 service.
        let trouble = rng.pick(if options.discovery_v3 > 0 { &all } else { &all[..5] });
        return Fault::Service { trouble, length_us };
    }
    let founders = options.members as usize;
    let unresolved = Unresolved { target: rng.index(founders) };
    // A member that sees only its own record rightly forms a cluster alone.
    let partial = if founders > 2 { Partial } else { unresolved };
    let trouble = if options.srv > 0 && options.tls > 0 && rng.coin() {
        DnsFault::ServerForTls
    } else {
        rng.pick(&[Absent, Server, Silent, Other, Flips, Ports, unresolved, partial])
    };
    // The proxy's host follows those of the founders.
    Fault::Names { host: rng.index(founders + 1), trouble, length_us }
}
