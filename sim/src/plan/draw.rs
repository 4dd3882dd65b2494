//! Draws a plan. During the safety phase, each kind of fault recurs with its own mean interval.

use super::{AddUrl, Change, Crash, Fault, LivenessPlan, Moment, Plan, TimedFault, WrongList};
use crate::disk::rot::{Corruption, FileKind, Rot};
use crate::external::{certificates, discovery, dns::DnsFault};
use crate::options::Options;
use crate::rng::SimRng;

/// Microseconds in a millisecond.
const MS: u64 = 1000;

impl Plan {
    /// A plan for a run with these options.
    pub fn draw(options: &Options, rng: &mut SimRng) -> Self {
        let calm = LivenessPlan::draw(options, rng);
        let mut builder = PlanBuilder { options, rng, faults: Vec::new() };
        builder.network();
        builder.processes();
        builder.machines();
        builder.data();
        builder.membership();
        builder.dns();
        builder.discovery();
        builder.certificates();
        builder.descriptors();
        let mut faults = builder.faults;
        faults.sort_by_key(|planned| planned.at_us);
        Self { calm, faults }
    }
}

impl LivenessPlan {
    fn draw(options: &Options, rng: &mut SimRng) -> Self {
        let members = options.members;
        let mut order: Vec<usize> = (0..options.hosts()).collect();
        rng.shuffle(&mut order);
        let healthy = rng.between(members / 2 + 1, members) as usize;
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
    /// Adds a fault again and again, `mean_ms` apart on average.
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
        self.repeat(self.options.partition_mean_ms, |d| {
            let side = (0..d.hosts()).filter(|_| d.rng.coin()).collect();
            Fault::Partition { side, length_us: d.cut_us() }
        });
        self.repeat(self.options.one_way_mean_ms, |d| {
            let hosts = d.hosts();
            let all = (0..hosts).flat_map(|a| (0..hosts).map(move |b| (a, b)));
            let directions = all.filter(|(a, b)| a != b && d.rng.below(3) == 0).collect();
            Fault::OneWay { directions, length_us: d.cut_us() }
        });
        self.repeat(self.options.isolate_mean_ms, |d| Fault::Isolate {
            host: d.host(),
            length_us: d.cut_us(),
        });
    }

    fn processes(&mut self) {
        self.repeat(self.options.power_mean_ms, |d| d.crash(Crash::Power));
        self.repeat(self.options.kill_mean_ms, |d| d.crash(Crash::Kill));
        self.repeat(self.options.all_mean_ms, |d| {
            let by = if d.rng.coin() { Crash::Power } else { Crash::Kill };
            Fault::CrashAll { by, down_us: (0..d.hosts()).map(|_| d.down_us()).collect() }
        });
        self.repeat(self.options.stop_mean_ms, |d| Fault::Stop {
            host: d.host(),
            down_us: d.down_us(),
        });
        self.repeat(self.options.pause_mean_ms, |d| {
            let length_us = d.rng.exp_delay(d.options.pause_length_ms * MS);
            Fault::Pause { host: d.host(), length_us }
        });
    }

    fn crash(&mut self, by: Crash) -> Fault {
        use Moment::{NextElection, NextLeaderSync, NextSync, Now};
        let moment = [Now, NextSync, NextLeaderSync, NextElection][self.rng.index(4)];
        Fault::Crash { host: self.host(), by, moment, down_us: self.down_us() }
    }

    fn membership(&mut self) {
        self.repeat(self.options.change_mean_ms, |d| {
            let count = if d.rng.below(3) == 0 { 2 } else { 1 };
            let changes = (0..count).map(|_| {
                let host = d.host();
                match d.rng.below(5) {
                    0 | 1 => Change::Remove { host },
                    2 => Change::Move { host, by_name: d.rng.coin() },
                    _ => d.addition(),
                }
            });
            Fault::Change { changes: changes.collect() }
        });
    }

    fn addition(&mut self) -> Change {
        let at = [
            AddUrl::Home,
            AddUrl::Home,
            AddUrl::Home,
            AddUrl::Home,
            AddUrl::Elsewhere,
            AddUrl::Nowhere,
        ];
        let at = at[self.rng.index(6)];
        // Hosts without a member at first are more likely to get one than those that must lose
        // theirs.
        let spares = self.options.spares as usize;
        let host = if spares > 0 && self.rng.coin() {
            self.hosts() - 1 - self.rng.index(spares)
        } else {
            self.host()
        };
        Change::Add { host, at, auto: self.rng.coin() }
    }

    fn machines(&mut self) {
        self.repeat(self.options.jump_mean_ms, |d| {
            let max_ms = [1000, 60_000, 3_600_000, 86_400_000 * 400][d.rng.index(4)];
            let by_ms = d.rng.between(0, 2 * max_ms) as i64 - max_ms as i64;
            Fault::Jump { host: d.host(), by_ms }
        });
        self.repeat(self.options.full_mean_ms, |d| {
            let length_us = d.rng.exp_delay(d.options.full_length_ms * MS);
            Fault::Full { host: d.host(), length_us }
        });
    }

    fn data(&mut self) {
        self.repeat(self.options.rot_mean_ms, |d| Fault::Rot { host: d.host(), rot: d.rot() });
        self.repeat(self.options.misread_mean_ms, |d| Fault::Misread {
            host: d.host(),
            rot: d.rot(),
        });
        self.repeat(self.options.wipe_mean_ms, |d| Fault::Wipe {
            host: d.host(),
            down_us: d.down_us(),
        });
        self.wrong_lists();
        self.repeat(self.options.swap_mean_ms, |d| {
            let hosts = (d.host(), d.host());
            let length_us = d.rng.exp_delay(d.options.wrong_list_length_ms * MS);
            Fault::Swap { hosts, down_us: d.down_us(), length_us }
        });
        self.twins();
        self.copies();
    }

    /// The first of these processes starts with the run: that is when members get to know each
    /// other.
    fn twins(&mut self) {
        if self.options.twin_mean_ms > 0 && self.options.spares > 0 {
            let fault = self.twin();
            self.faults.push(TimedFault { at_us: 0, fault });
            self.repeat(self.options.twin_mean_ms, Self::twin);
        }
    }

    fn twin(&mut self) -> Fault {
        let host = self.hosts() - 1 - self.rng.index(self.options.spares as usize);
        let of = self.rng.index(self.options.members as usize);
        let length_us = self.rng.exp_delay(self.options.wrong_list_length_ms * 2 * MS);
        Fault::Twin { host, of, length_us }
    }

    /// The first trouble with names begins with the run: members resolve names before they form
    /// their cluster.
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
        // If a partial answer agreed with a wrong list, the hosts would rightly form a smaller
        // cluster.
        if trouble == DnsFault::Partial && self.options.wrong_list_mean_ms > 0 {
            trouble = DnsFault::Absent;
        }
        let length_us = self.rng.exp_delay(self.options.dns_length_ms * MS);
        Fault::Names { host: self.host(), trouble, length_us }
    }

    /// One host gets its address later than its service record. All resolvers see that.
    fn late_address(&mut self) {
        let trouble = DnsFault::Unresolved { target: self.host() };
        let length_us = self.rng.exp_delay(self.options.dns_length_ms * MS);
        for host in 0..self.options.members as usize {
            let fault = Fault::Names { host, trouble, length_us };
            self.faults.push(TimedFault { at_us: 0, fault });
        }
    }

    /// The first trouble with the discovery service begins with the run.
    fn discovery(&mut self) {
        if self.options.discovery_mean_ms > 0 {
            let fault = self.discovery_fault();
            self.faults.push(TimedFault { at_us: 0, fault });
        }
        self.repeat(self.options.discovery_mean_ms, Self::discovery_fault);
    }

    fn discovery_fault(&mut self) -> Fault {
        let choices = [
            discovery::DiscoveryFault::Slow(self.rng.below(15_000)),
            discovery::DiscoveryFault::Unavailable,
            discovery::DiscoveryFault::LosesAnswers,
            discovery::DiscoveryFault::Forgets,
            discovery::DiscoveryFault::Duplicates,
        ];
        let trouble = choices[self.rng.index(choices.len())];
        let length_us = self.rng.exp_delay(self.options.discovery_length_ms * MS);
        Fault::Service { trouble, length_us }
    }

    /// The first trouble with a certificate begins with the run: that is when members first
    /// connect.
    fn certificates(&mut self) {
        if self.options.tls == 0 || self.options.certificate_mean_ms == 0 {
            return;
        }
        let fault = self.certificate_fault();
        self.faults.push(TimedFault { at_us: 0, fault });
        self.repeat(self.options.certificate_mean_ms, Self::certificate_fault);
    }

    fn certificate_fault(&mut self) -> Fault {
        let choices = [
            certificates::CertFault::Expired,
            certificates::CertFault::Unknown,
            certificates::CertFault::Of { host: self.host() },
        ];
        let trouble = choices[self.rng.index(choices.len())];
        let length_us = self.rng.exp_delay(self.options.certificate_length_ms * MS);
        Fault::Certificate { host: self.host(), trouble, length_us }
    }

    fn descriptors(&mut self) {
        self.repeat(self.options.no_files_mean_ms, |d| {
            let length_us = d.rng.exp_delay(d.options.no_files_length_ms * MS);
            Fault::NoFiles { host: d.host(), length_us }
        });
    }

    fn copies(&mut self) {
        let mean_ms = self.options.old_copy_mean_ms;
        let before = self.faults.len();
        self.repeat(mean_ms, |d| Fault::Copy { host: d.host() });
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

    /// The first wrong list is there from the start: lists matter most while a cluster forms.
    fn wrong_lists(&mut self) {
        if self.options.wrong_list_mean_ms > 0 {
            let fault = self.wrong_list();
            self.faults.push(TimedFault { at_us: 0, fault });
        }
        self.repeat(self.options.wrong_list_mean_ms, Self::wrong_list);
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
