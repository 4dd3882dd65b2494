//! Draws the episodes in which the files or the mapped values of members are damaged.

use super::{Change, Crash, Effect, EventKinds, Fault, Moment, Plan, TimedFault, TriggeredFault};
use crate::environment::disk::damage::{Damage, ValueDamage, ValuePart};
use crate::environment::disk::loss::FileLoss;
use crate::environment::disk::{Corruption, FileKind, Rot};
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

const SECOND_US: u64 = 1_000_000;

impl Plan {
    pub(crate) fn add_damage(&mut self, options: &Options, seed: u64) {
        let rng = &mut SimRng::new(seed, RngStream::Damage);
        let safety_us = options.safety_ms * 1000;
        for episode in 0..options.damaged_files {
            // Later crashes hide a repair that a running member omits, so one episode has none.
            let is_last = episode == 0;
            let earliest = if is_last { safety_us - safety_us / 40 } else { safety_us / 4 };
            let at_us = rng.between(earliest, safety_us - safety_us / 1000);
            // Few runs have segments, so those keep most of their episodes for them.
            let has_segments = options.log_bytes > 0 && options.writes_v3();
            if rng.below(if has_segments || is_last { 5 } else { 2 }) == 0 {
                self.faults.extend(damage_all(options, at_us.min(safety_us - safety_us / 15), rng));
                continue;
            }
            let faults = draw_episode(options, is_last, rng);
            self.faults.extend(faults.into_iter().map(|fault| TimedFault { at_us, fault }));
            if rng.below(4) == 0 {
                let fault = Fault::TaskBug { host: rng.index(options.members as usize) };
                self.faults.push(TimedFault { at_us: rng.below(safety_us), fault });
            }
        }
        let rng = &mut SimRng::new(seed, RngStream::AimedDamage);
        if options.damaged_files > 0 && rng.below(3) == 0 {
            self.faults.extend(zero_end_after_stop(options, rng));
        }
        // Before the other episodes, the peers can usually confirm that the member may restart itself.
        // The late mounts of the neighbours' last phase need members that have lost nothing.
        let has_late_mounts = options.neighbours > 0 && !options.has_operations();
        if options.damaged_files > 0 && !has_late_mounts && rng.below(10) == 0 {
            let host = rng.index(options.members as usize);
            let damage = Damage::Loss(FileLoss { file: FileKind::Log, age: None, kept_ppm: None });
            let at_us = rng.between(safety_us / 10, safety_us / 5);
            self.faults.push(TimedFault { at_us, fault: Fault::Damage { host, damage } });
        }
        self.faults.sort_by_key(|timed| timed.at_us);
    }
}

/// Stops a member, and zeroes the last page of its log. Only the marker of that stop tells this damage
/// from a torn write.
fn zero_end_after_stop(options: &Options, rng: &mut SimRng) -> [TimedFault; 2] {
    let host = rng.index(options.members as usize);
    let at_us = rng.between(options.safety_ms * 200, options.safety_ms * 600);
    // A leader first hands over, which takes up to an election timeout.
    let stop_us = options.election_ms * 1100;
    let rot = Rot { file: FileKind::Log, age: 0, place_ppm: 999_999, damage: Corruption::LostPage };
    [
        TimedFault { at_us, fault: Fault::Stop { host, down_us: stop_us + 1000 } },
        TimedFault { at_us: at_us + stop_us, fault: Fault::Rot { host, rot } },
    ]
}

/// Stops or crashes all members, and damages the files of each. Often one member has fallen behind, and
/// another returns late, so that the damaged one decides the election.
fn damage_all(options: &Options, at_us: u64, rng: &mut SimRng) -> Vec<TimedFault> {
    let mut hosts = Vec::from_iter(0..options.members as usize);
    rng.shuffle(&mut hosts);
    let (is_clean, by) = (rng.coin(), draw_crash(rng));
    let damaged_at = at_us + options.election_ms * 1100;
    let mut faults = Vec::new();
    for (number, &host) in hosts.iter().enumerate() {
        let lag_us = if number == 1 && rng.coin() { rng.below(at_us.min(SECOND_US)) } else { 0 };
        let down_us = damaged_at - at_us + lag_us + rng.exp_delay(SECOND_US);
        let fault = match is_clean {
            true => Fault::Stop { host, down_us },
            false => Fault::Crash { host, by, moment: Moment::Now, down_us },
        };
        faults.push(TimedFault { at_us: at_us - lag_us, fault });
        for _ in 0..rng.between(1, 3) {
            let others = [FileKind::Snapshot, FileKind::Identity, FileKind::Advisory];
            let file = others.get(rng.index(12)).copied().unwrap_or(FileKind::Log);
            let rot = draw_rot(file, rng.index(4) / 3, rng);
            faults.push(TimedFault { at_us: damaged_at, fault: Fault::Rot { host, rot } });
        }
    }
    faults
}

/// Damages any place of a file, and often its very end.
fn draw_rot(file: FileKind, age: usize, rng: &mut SimRng) -> Rot {
    use Corruption::{Flip, Garbage, LostPage, Misplaced, Zero};
    let from_end = rng.below(1_000_000) >> [0, 0, 3, 8][rng.index(4)];
    let damage = [Flip, Flip, Zero, Misplaced, LostPage, Garbage][rng.index(6)];
    Rot { file, age, place_ppm: 999_999 - from_end, damage }
}

/// The faults of one moment, in order.
fn draw_episode(options: &Options, is_last: bool, rng: &mut SimRng) -> Vec<Fault> {
    let mut hosts = Vec::from_iter(0..options.members as usize);
    rng.shuffle(&mut hosts);
    let every = options.members * [1, 1, 4][rng.index(3)];
    let values = |host: usize, offset: usize, part| {
        let damage = Damage::Values(ValueDamage { every, offset: offset as u64, part });
        Fault::Damage { host, damage }
    };
    let distinct_values = |part| hosts.iter().map(|host| values(*host, *host, part)).collect();
    let all_mapped = |host| {
        let damage = Damage::Values(ValueDamage { every: 1, offset: 0, part: ValuePart::Mapping });
        Fault::Damage { host, damage }
    };
    let has_segments = options.log_bytes > 0 && options.writes_v3();
    // This hits as many members as the cluster can spare.
    let lose_all = |file| {
        let damage = Damage::Loss(FileLoss { file, age: None, kept_ppm: None });
        Vec::from_iter(hosts.iter().map(|&host| Fault::Damage { host, damage }))
    };
    // Neither a start nor a pass of the scrubber follows, so only a listing can miss a file.
    let is_unscrubbed = is_last && options.corrupt_check_ms == 0;
    let mut faults: Vec<Fault> = match if has_segments { rng.below(12) } else { 0 } {
        // No peer has a copy, so each member must read its own file again.
        _ if has_segments && is_last && options.corrupt_check_ms > 0 && rng.coin() => {
            return hosts.iter().copied().map(all_mapped).collect();
        }
        _ if has_segments && is_unscrubbed && rng.below(3) == 0 => {
            return lose_all(FileKind::Segment);
        }
        // The copies are out of reach at first.
        _ if has_segments && (is_last || rng.below(6) == 0) && rng.below(4) > 0 => {
            let down_us = 2 * SECOND_US;
            let kill = |host| Fault::Crash { host, by: Crash::Kill, moment: Moment::Now, down_us };
            let kills = hosts[1..].iter().copied().map(kill);
            let damage = Damage::Values(ValueDamage { every: 1, offset: 0, part: ValuePart::Byte });
            return kills.chain([Fault::Damage { host: hosts[0], damage }]).collect();
        }
        // The member must restart itself, and no later crash does that for it.
        0 if is_last && rng.below(3) == 0 => return lose_all(FileKind::Log),
        0 if is_unscrubbed && rng.coin() => return lose_all(FileKind::Snapshot),
        0 | 9 => return damage_one(options, hosts[0], has_segments, rng),
        1 | 2 => return distinct_values(ValuePart::Mapping),
        3 | 4 => distinct_values(ValuePart::Byte),
        5 => distinct_values(ValuePart::WithChecksum),
        // Many wrong keys would contradict each other. Only a start reads the keys.
        6..9 => {
            let (every, part) = (rng.between(10, 100), ValuePart::Key);
            let damage = Damage::Values(ValueDamage { every, offset: rng.below(every), part });
            let host = hosts[0];
            return vec![crash(host, rng), Fault::Damage { host, damage }];
        }
        _ => {
            let damage = |host: &usize| Fault::Damage {
                host: *host,
                damage: draw_damage(FileKind::Segment, rng),
            };
            hosts[1..].repeat(2).iter().map(damage).collect()
        }
    };
    if rng.coin() {
        let down_us = (0..options.hosts()).map(|_| rng.exp_delay(SECOND_US / 2)).collect();
        faults.insert(0, Fault::CrashAll { by: draw_crash(rng), down_us });
        faults.extend(interrupt_repair(options, rng));
    }
    faults
}

/// Damages up to three files of one member, which is running or has just crashed.
fn damage_one(options: &Options, host: usize, has_segments: bool, rng: &mut SimRng) -> Vec<Fault> {
    let kinds = [FileKind::Log, FileKind::Log, FileKind::Snapshot, FileKind::Segment];
    let lose_all = |file| {
        let damage = Damage::Loss(FileLoss { file, age: None, kept_ppm: None });
        Fault::Damage { host, damage }
    };
    let mut faults = Vec::new();
    match rng.below(10) {
        // The member must restart itself.
        0 | 6 => return vec![lose_all(FileKind::Log)],
        // The member keeps nothing, and crashes again before the leader has restored it.
        1 | 2 | 7 => {
            let again =
                TriggeredFault { later: 0, ..power_loss_after("note Behind", options, rng) };
            let losses = [FileKind::Log, FileKind::Snapshot].map(lose_all);
            return [crash(host, rng), Fault::Triggered(again)].into_iter().chain(losses).collect();
        }
        // The operator removes the member instead of waiting for its repair.
        3 if options.change_mean_ms > 0 => {
            let down_us = 3 * SECOND_US;
            faults.push(Fault::Crash { host, by: Crash::Kill, moment: Moment::Now, down_us });
            faults.push(lose_all(FileKind::Log));
            faults.push(Fault::Change { changes: vec![Change::Remove { host }] });
        }
        3..6 => {
            faults.push(crash(host, rng));
            faults.extend(interrupt_repair(options, rng));
        }
        8 => {
            let file = [FileKind::Identity, FileKind::Roster, FileKind::Advisory][rng.index(3)];
            faults.push(Fault::Rot { host, rot: draw_rot(file, rng.index(2), rng) });
        }
        _ => {}
    }
    for _ in 0..rng.between(1, 3) {
        let file = kinds[rng.index(3 + usize::from(has_segments))];
        faults.push(Fault::Damage { host, damage: draw_damage(file, rng) });
    }
    faults
}

/// Flips a bit, loses or misdirects a write, or truncates or deletes files.
fn draw_damage(file: FileKind, rng: &mut SimRng) -> Damage {
    let age = rng.index(if file == FileKind::Segment { 1000 } else { 3 });
    let place_ppm = rng.below(1_000_000);
    if rng.coin() {
        return Damage::Rot(draw_rot(file, age, rng));
    }
    let age = (rng.below(4) > 0).then_some(age);
    Damage::Loss(FileLoss { file, age, kept_ppm: rng.coin().then_some(place_ppm) })
}

fn draw_crash(rng: &mut SimRng) -> Crash {
    if rng.coin() { Crash::Power } else { Crash::Kill }
}

/// Crashes a member for a moment.
fn crash(host: usize, rng: &mut SimRng) -> Fault {
    let (by, down_us) = (draw_crash(rng), rng.exp_delay(SECOND_US / 2));
    Fault::Crash { host, by, moment: Moment::Now, down_us }
}

/// Half of the time, cuts the power of a member soon after a step of its repair.
fn interrupt_repair(options: &Options, rng: &mut SimRng) -> Option<Fault> {
    rng.coin().then(|| {
        let fault = power_loss_after("note CorruptionCheck", options, rng);
        Fault::Triggered(TriggeredFault { skip: rng.below(2) as u32, ..fault })
    })
}

/// Cuts the power of a starting member soon after an event.
fn power_loss_after(kind: &str, options: &Options, rng: &mut SimRng) -> TriggeredFault {
    TriggeredFault {
        on: EventKinds::Named(format!("{kind} while starting")),
        skip: 0,
        later: rng.below(64) as u32,
        delay_us: rng.exp_delay(options.disk_sync_us),
        hits_leader: false,
        effect: Effect::Power,
        length_us: rng.exp_delay(SECOND_US / 4),
    }
}
