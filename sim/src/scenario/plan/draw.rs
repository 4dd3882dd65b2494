//! Generates a random fault plan. During the safety phase, each kind of fault recurs with its own
//! mean interval.

use super::{AddUrl, Change, Crash, Fault, LivenessPlan, Moment, Plan, TimedFault, WrongList};
use crate::environment::certificates::CertFault;
use crate::environment::disk::{Corruption, FileKind, Rot};
use crate::environment::dns::DnsFault;
use crate::options::Options;
use crate::rng::SimRng;

/// Microseconds in a millisecond.
const MS: u64 = 1000;

impl Plan {
    /// Draws a plan for a run with these options.
    pub fn draw(options: &Options, rng: &mut SimRng) -> Self {
        let liveness = LivenessPlan::draw(options, rng);
        let mut builder = PlanBuilder { options, rng, faults: Vec::new() };
        builder.network();
        builder.processes();
        builder.machines();
        builder.data();
        builder.membership();
        builder.dns();
        if options.tls > 0 {
            builder.repeat_from_start(options.certificate_mean_ms, PlanBuilder::certificate_fault);
        }
        builder.descriptors();
        let mut faults = builder.faults;
        faults.sort_by_key(|planned| planned.at_us);
        Self { liveness, faults }
    }
}

impl LivenessPlan {
    fn draw(options: &Options, rng: &mut SimRng) -> Self {
        let members = options.members;
        let mut order: Vec<usize> = (0..options.hosts()).collect();
        rng.shuffle(&mut order);
        let healthy = rng.between(members / 2 + 1, members) as usize;
        // A bare quorum cannot outvote a diverged member.
        let needs_all = options.divergence > 0 && options.corrupt_check_ms <= 1000;
        let healthy = if needs_all { members as usize } else { healthy };
        let down = (0..options.hosts()).filter(|_| rng.coin()).collect();
        Self { order, healthy, down }
    }
}

struct PlanBuilder<'a> {
    options: &'a Options,
    rng: &'a mut SimRng,
    faults: Vec<TimedFault>,
}

impl PlanBuilder<'_> {
    /// Adds a recurring fault, `mean_ms` apart on average.
    fn repeat(&mut self, mean_ms: u64, make: impl Fn(&mut Self) -> Fault) {
        if mean_ms == 0 {
            return;
        }
        let mut at_us = self.rng.exp_delay(mean_ms * MS);
        while at_us < self.options.safety_ms * MS {
            let fault = make(self);
            self.faults.push(TimedFault { at_us, fault });
            at_us += self.rng.exp_delay(mean_ms * MS).max(1);
        }
    }

    /// Like [`repeat`](Self::repeat), but the first fault is at time 0. This suits the faults that
    /// matter most while members first connect and form their cluster.
    fn repeat_from_start(&mut self, mean_ms: u64, make: impl Fn(&mut Self) -> Fault) {
        if mean_ms > 0 {
            let fault = make(self);
            self.faults.push(TimedFault { at_us: 0, fault });
        }
        self.repeat(mean_ms, make);
    }

    fn hosts(&self) -> usize {
        self.options.hosts()
    }

    fn host(&mut self) -> usize {
        self.rng.index(self.hosts())
    }

    fn cut_us(&mut self) -> u64 {
        self.rng.exp_delay(self.options.cut_length_ms * MS)
    }

    fn down_us(&mut self) -> u64 {
        self.rng.exp_delay(self.options.down_ms * MS)
    }

    fn network(&mut self) {
        self.repeat(self.options.partition_mean_ms, |builder| {
            let side = (0..builder.hosts()).filter(|_| builder.rng.coin()).collect();
            Fault::Partition { side, length_us: builder.cut_us() }
        });
        self.repeat(self.options.one_way_mean_ms, |builder| {
            let hosts = builder.hosts();
            let all = (0..hosts).flat_map(|a| (0..hosts).map(move |b| (a, b)));
            let directions = all.filter(|(a, b)| a != b && builder.rng.below(3) == 0).collect();
            Fault::OneWay { directions, length_us: builder.cut_us() }
        });
        self.repeat(self.options.isolate_mean_ms, |builder| Fault::Isolate {
            host: builder.host(),
            length_us: builder.cut_us(),
        });
    }

    fn processes(&mut self) {
        self.repeat(self.options.power_mean_ms, |builder| builder.crash(Crash::Power));
        self.repeat(self.options.kill_mean_ms, |builder| builder.crash(Crash::Kill));
        self.repeat(self.options.all_mean_ms, |builder| {
            let by = if builder.rng.coin() { Crash::Power } else { Crash::Kill };
            Fault::CrashAll {
                by,
                down_us: (0..builder.hosts()).map(|_| builder.down_us()).collect(),
            }
        });
        self.repeat(self.options.stop_mean_ms, |builder| Fault::Stop {
            host: builder.host(),
            down_us: builder.down_us(),
        });
        self.repeat(self.options.pause_mean_ms, |builder| {
            let length_us = builder.rng.exp_delay(builder.options.pause_length_ms * MS);
            Fault::Pause { host: builder.host(), length_us }
        });
    }

    fn crash(&mut self, by: Crash) -> Fault {
        use Moment::{NextElection, NextLeaderSync, NextSync, Now};
        let moment = [Now, NextSync, NextLeaderSync, NextElection][self.rng.index(4)];
        Fault::Crash { host: self.host(), by, moment, down_us: self.down_us() }
    }

    fn membership(&mut self) {
        self.repeat(self.options.change_mean_ms, |builder| {
            let count = if builder.rng.below(3) == 0 { 2 } else { 1 };
            let changes = (0..count).map(|_| {
                let host = builder.host();
                match builder.rng.below(5) {
                    0 | 1 => Change::Remove { host },
                    2 => Change::Move { host, by_name: builder.rng.coin() },
                    _ => builder.addition(),
                }
            });
            Fault::Change { changes: changes.collect() }
        });
    }

    fn addition(&mut self) -> Change {
        let at = match self.rng.below(6) {
            0..4 => AddUrl::Home,
            4 => AddUrl::Elsewhere,
            _ => AddUrl::Nowhere,
        };
        // Prefer the spares: any other host must first lose its member.
        let spares = self.options.spares as usize;
        let host = if spares > 0 && self.rng.coin() {
            self.hosts() - 1 - self.rng.index(spares)
        } else {
            self.host()
        };
        Change::Add { host, at, auto: self.rng.coin() }
    }

    fn machines(&mut self) {
        self.repeat(self.options.jump_mean_ms, |builder| {
            let max_ms = [1000, 60_000, 3_600_000, 86_400_000 * 400][builder.rng.index(4)];
            let by_ms = builder.rng.between(0, 2 * max_ms) as i64 - max_ms as i64;
            Fault::Jump { host: builder.host(), by_ms }
        });
        self.repeat(self.options.full_mean_ms, |builder| {
            let length_us = builder.rng.exp_delay(builder.options.full_length_ms * MS);
            Fault::Full { host: builder.host(), length_us }
        });
    }

    fn data(&mut self) {
        self.repeat(self.options.rot_mean_ms, |builder| Fault::Rot {
            host: builder.host(),
            rot: builder.rot(),
        });
        self.repeat(self.options.misread_mean_ms, |builder| Fault::Misread {
            host: builder.host(),
            rot: builder.rot(),
        });
        self.repeat(self.options.wipe_mean_ms, |builder| Fault::Wipe {
            host: builder.host(),
            down_us: builder.down_us(),
        });
        self.repeat_from_start(self.options.wrong_list_mean_ms, Self::wrong_list);
        self.repeat(self.options.swap_mean_ms, |builder| {
            let hosts = (builder.host(), builder.host());
            let length_us = builder.rng.exp_delay(builder.options.wrong_list_length_ms * MS);
            Fault::Swap { hosts, down_us: builder.down_us(), length_us }
        });
        if self.options.spares > 0 {
            self.repeat_from_start(self.options.twin_mean_ms, Self::impostor);
        }
        self.copies();
    }

    fn impostor(&mut self) -> Fault {
        let host = self.hosts() - 1 - self.rng.index(self.options.spares as usize);
        let of = self.rng.index(self.options.members as usize);
        let length_us = self.rng.exp_delay(self.options.wrong_list_length_ms * 2 * MS);
        Fault::Twin { host, of, length_us }
    }

    /// The first DNS fault is at time 0: members resolve names before they form their cluster.
    fn dns(&mut self) {
        if self.options.dns_mean_ms > 0 {
            let fault = self.dns_fault();
            self.faults.push(TimedFault { at_us: 0, fault });
            if self.options.srv > 0 && self.rng.coin() {
                self.late_address();
            }
        }
        self.repeat(self.options.dns_mean_ms, Self::dns_fault);
    }

    fn dns_fault(&mut self) -> Fault {
        let target = self.host();
        let choices = [
            DnsFault::Absent,
            DnsFault::Server,
            DnsFault::Silent,
            DnsFault::Other,
            DnsFault::Flips,
            DnsFault::Partial,
            DnsFault::Ports,
            DnsFault::Tls,
            DnsFault::Unresolved { target },
        ];
        let mut trouble = choices[self.rng.index(choices.len())];
        // If a partial SRV result agreed with a wrong `-initial-cluster`, the hosts would
        // legitimately form a smaller cluster.
        if trouble == DnsFault::Partial && self.options.wrong_list_mean_ms > 0 {
            trouble = DnsFault::Absent;
        }
        let length_us = self.rng.exp_delay(self.options.dns_length_ms * MS);
        Fault::Names { host: self.host(), trouble, length_us }
    }

    /// One host gets its address record later than its SRV record, at all resolvers.
    fn late_address(&mut self) {
        let trouble = DnsFault::Unresolved { target: self.host() };
        let length_us = self.rng.exp_delay(self.options.dns_length_ms * MS);
        for host in 0..self.options.members as usize {
            let fault = Fault::Names { host, trouble, length_us };
            self.faults.push(TimedFault { at_us: 0, fault });
        }
    }

    fn certificate_fault(&mut self) -> Fault {
        let choices = [CertFault::Expired, CertFault::Unknown, CertFault::Of { host: self.host() }];
        let trouble = choices[self.rng.index(choices.len())];
        let length_us = self.rng.exp_delay(self.options.certificate_length_ms * MS);
        Fault::Certificate { host: self.host(), trouble, length_us }
    }

    fn descriptors(&mut self) {
        self.repeat(self.options.no_files_mean_ms, |builder| {
            let length_us = builder.rng.exp_delay(builder.options.no_files_length_ms * MS);
            Fault::NoFiles { host: builder.host(), length_us }
        });
    }

    fn copies(&mut self) {
        let mean_ms = self.options.old_copy_mean_ms;
        let before = self.faults.len();
        self.repeat(mean_ms, |builder| Fault::Copy { host: builder.host() });
        for copy in before..self.faults.len() {
            let TimedFault { at_us, fault: Fault::Copy { host } } = self.faults[copy] else {
                continue;
            };
            let at_us = at_us + self.rng.exp_delay(mean_ms * MS);
            let fault = Fault::Restore { host, down_us: self.down_us() };
            if at_us < self.options.safety_ms * MS {
                self.faults.push(TimedFault { at_us, fault });
            }
        }
    }

    fn wrong_list(&mut self) -> Fault {
        let listed = self.rng.index(self.options.members as usize);
        let list = match self.rng.below(3) {
            0 => WrongList::Token,
            1 => WrongList::Lacks(listed),
            _ => WrongList::Url(listed),
        };
        let length_us = self.rng.exp_delay(self.options.wrong_list_length_ms * MS);
        Fault::WrongList { host: self.host(), list, down_us: self.down_us(), length_us }
    }

    fn rot(&mut self) -> Rot {
        let kinds = if self.options.segment_rot > 0 {
            [FileKind::Segment, FileKind::Segment, FileKind::Snapshot, FileKind::Snapshot]
        } else {
            [FileKind::Log, FileKind::Log, FileKind::Snapshot, FileKind::Identity]
        };
        let damages = [Corruption::Flip, Corruption::Zero, Corruption::Misplaced];
        Rot {
            file: kinds[self.rng.index(4)],
            age: self.rng.index(3),
            place_ppm: self.rng.below(1_000_000),
            damage: damages[self.rng.index(3)],
        }
    }
}
