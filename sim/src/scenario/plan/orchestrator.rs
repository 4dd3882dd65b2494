//! Plans what an orchestrator does to pods with `-auto-join`.

use super::{
    AddUrl, Change, Crash, Effect, EventKinds, Fault, Moment, Plan, TimedFault, TriggeredFault,
    WrongFlag,
};
use crate::environment::disk::{Corruption, FileKind, Rot};
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

/// Microseconds in a millisecond.
const MS: u64 = 1000;

/// The length of the faults in the runs of `world`.
const SHORT_RUN_MS: u64 = 20_000;

/// The steps of a join, as triggers name them. Each is too short for a fault at a random time.
const JOIN_STEPS: [&str; 6] = [
    "note BootDecided",
    "note WaitingToJoin",
    "note WaitingToJoin",
    "disk Rename",
    "note Joined",
    "note Applied",
];

impl Plan {
    pub(crate) fn add_orchestrator(&mut self, options: &Options, seed: u64) {
        if !options.auto_joins() {
            return;
        }
        let rng = &mut SimRng::new(seed, RngStream::Orchestrator);
        let safety_us = options.safety_ms * MS;
        let mut add = |at_us, fault| {
            self.faults.extend((at_us < safety_us).then_some(TimedFault { at_us, fault }));
        };
        // Further pods start together with the founders.
        if rng.below(3) == 0 {
            add(0, Fault::Scale { replicas: 5, keeps_volumes: false, adds_members: false });
        }
        // The last founder loses its volume just before it has a log.
        if rng.below(3) == 0 {
            let wipe = after("disk Create peers", Effect::Wipe, options, rng);
            add(0, Fault::Triggered(TriggeredFault { skip: options.members as u32 - 1, ..wipe }));
        }
        // The cluster grows while its last founder is down, and has never served.
        if rng.below(3) > 0 {
            let kill = after("note Formed", Effect::Kill, options, rng);
            let (skip, length_us) = (options.members as u32 - 1, safety_us / 5);
            add(0, Fault::Triggered(TriggeredFault { skip, length_us, ..kill }));
            let scale = Fault::Scale { replicas: 5, keeps_volumes: false, adds_members: false };
            add(safety_us / 8, scale);
        }
        // A short run draws too few events to delete a pod.
        if options.safety_ms <= SHORT_RUN_MS {
            let scale = Fault::Scale { replicas: 2, keeps_volumes: false, adds_members: false };
            add(safety_us * 3 / 4, scale);
        }
        for _ in 0..options.pod_events {
            let at_us = rng.between(safety_us / 20, safety_us);
            if rng.below(3) == 0 {
                add(at_us, Fault::Triggered(interruption(options, rng)));
            }
            for (after_us, fault) in pod_event(options, rng) {
                add(at_us + after_us, fault);
            }
        }
        self.faults.sort_by_key(|timed| timed.at_us);
    }
}

/// The faults of one event, each with its delay.
fn pod_event(options: &Options, rng: &mut SimRng) -> Vec<(u64, Fault)> {
    let spare = options.hosts() - 1;
    // The first hosts have pods most of the time.
    let hosts = if rng.coin() { options.members as usize } else { spare };
    let host = rng.index(hosts);
    let down_us = rng.exp_delay(300 * MS);
    let restart = |down_us| Fault::Crash { host, by: Crash::Power, moment: Moment::Now, down_us };
    match rng.below(12) {
        0..2 => vec![(0, Fault::Wipe { host, down_us })],
        // The second pod asks for a place while the first one catches up.
        2 => {
            let second = Fault::Wipe { host: (host + 1) % hosts, down_us };
            vec![(0, Fault::Wipe { host, down_us }), (rng.below(500 * MS), second)]
        }
        // No peer can repair identity and roster. A bad disk also damages those of the next member.
        3..5 => {
            let rot =
                Rot { file: FileKind::Identity, age: 0, place_ppm: 0, damage: Corruption::Flip };
            let times = (0..rng.between(1, 3)).map(|n| n * 6000 * MS);
            times
                .flat_map(|at| {
                    let roster = Fault::Rot { host, rot: Rot { file: FileKind::Roster, ..rot } };
                    [(at, Fault::Rot { host, rot }), (at, roster), (at + 1, restart(down_us))]
                })
                .collect()
        }
        5..7 => {
            let replicas = [1, 2, 3, 3, 4, 5, 5, 5][rng.index(8)];
            let (keeps_volumes, adds_members) = (rng.coin(), rng.coin());
            vec![(0, Fault::Scale { replicas, keeps_volumes, adds_members })]
        }
        7..9 => {
            let change = |change| Fault::Change { changes: vec![change] };
            let addition = change(Change::Add { host, at: AddUrl::Home, auto: false });
            vec![(0, change(Change::Remove { host })), (rng.below(4000 * MS), addition)]
        }
        _ => {
            let (of, length_us) = (host, rng.between(2000 * MS, 8000 * MS));
            let second = match rng.below(4) {
                0 => Fault::Stranger { host: spare, of, wrong: WrongFlag::Token, length_us },
                1 => Fault::Stranger { host: spare, of, wrong: WrongFlag::Name, length_us },
                _ => Fault::Twin { host: spare, of, length_us },
            };
            // The first pod may be hidden from the leader, or from the second pod.
            let cut = |directions| Fault::OneWay { directions, length_us };
            let outage = match rng.below(5) {
                0 | 1 => cut(vec![(spare, of)]),
                2 => cut((0..spare).map(|peer| (of, peer)).collect()),
                _ => restart(length_us.min(4000 * MS)),
            };
            vec![(0, outage), (0, second)]
        }
    }
}

/// A fault that hits the next join at one of its steps.
fn interruption(options: &Options, rng: &mut SimRng) -> TriggeredFault {
    use Effect::{Isolate, Kill, Pause, Power, Stall, Stop, Wipe};
    let effect = [Kill, Power, Power, Stop, Pause, Stall, Isolate, Wipe][rng.index(8)];
    let fault = after(JOIN_STEPS[rng.index(JOIN_STEPS.len())], effect, options, rng);
    let hits_leader = effect != Wipe && rng.below(4) == 0;
    TriggeredFault { hits_leader, later: [0, 0, 2, 8][rng.index(4)], ..fault }
}

/// A fault soon after an event of a starting member.
fn after(kind: &str, effect: Effect, options: &Options, rng: &mut SimRng) -> TriggeredFault {
    let on = EventKinds::Named(format!("{kind} while starting"));
    let (delay_us, length_us) = (rng.exp_delay(options.disk_sync_us), rng.exp_delay(500 * MS));
    TriggeredFault { on, skip: 0, later: 0, delay_us, hits_leader: false, effect, length_us }
}
