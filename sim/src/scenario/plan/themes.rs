//! Faults whose effect needs an exact moment, or an otherwise quiet cluster.

use super::{
    Crash, Effect, EventKinds, Fault, Moment, Plan, TimedFault, TriggeredFault, WrongList,
};
use crate::environment::disk::damage::{Damage, ValueDamage, ValuePart};
use crate::environment::dns::DnsFault;
use crate::options::Options;

/// The time within which all founders start.
const START_WINDOW_US: u64 = 1_100_000;

/// The most changes of the members in a run that the death of the leader follows.
const LEADER_DEATHS: usize = 3;

impl Plan {
    /// Lets a founder start before DNS has its name. It needs that to find its address in the list.
    pub(crate) fn add_late_name(&mut self, options: &Options, seed: u64) {
        if options.dns_mean_ms > 0 && options.addresses > 0 && options.srv == 0 {
            let host = (seed % options.members) as usize;
            let fault =
                Fault::Names { host, trouble: DnsFault::Absent, length_us: START_WINDOW_US };
            self.faults.insert(0, TimedFault { at_us: 0, fault });
        }
    }

    /// Gives a few runs a founder that is missing from its own list, or a forced start without peers.
    pub(crate) fn add_rare_mistakes(&mut self, options: &Options, seed: u64) {
        let (host, down_us) = (0, 0);
        if options.wrong_list_mean_ms > 0 && seed % 11 == 1 {
            let (list, length_us) = (WrongList::Lacks(host), START_WINDOW_US);
            let fault = Fault::WrongList { host, list, down_us, length_us };
            self.faults.insert(0, TimedFault { at_us: 0, fault });
        }
        let has_force = self.faults.iter().any(|it| matches!(it.fault, Fault::Force { .. }));
        if has_force && seed % 7 <= 2 {
            // That start ends the faults, so it comes late.
            let (at_us, length_us) = (options.safety_ms * 900, options.safety_ms * 100);
            let faults = [Fault::Force { host, down_us }, Fault::Isolate { host, length_us }];
            self.faults.extend(faults.map(|fault| TimedFault { at_us, fault }));
            self.faults.sort_by_key(|timed| timed.at_us);
        }
    }

    /// Lets the leader die just after changes of the members, which a follower with a slow disk knows to be
    /// committed, but has not applied. Only a rule then keeps it from campaigning among outdated voters. A
    /// longer stall would do so too.
    pub(crate) fn add_unapplied_changes(&mut self, options: &Options, seed: u64) {
        if options.members < 3 || !seed.is_multiple_of(3) {
            return;
        }
        let changes = self.faults.iter().filter(|it| matches!(it.fault, Fault::Change { .. }));
        let times = Vec::from_iter(changes.map(|it| it.at_us).rev().take(LEADER_DEATHS));
        let length_us = options.election_ms * 1000 / 4;
        for (at_us, number) in times.into_iter().zip(seed % options.members..) {
            let host = (number % options.members) as usize;
            let death = TriggeredFault {
                on: EventKinds::Named("note Committed".to_owned()),
                skip: 0,
                later: 0,
                delay_us: length_us / 4,
                hits_leader: true,
                effect: Effect::Kill,
                length_us,
            };
            let faults = [Fault::Stall { host, length_us }, Fault::Triggered(death)];
            self.faults.extend(faults.map(|fault| TimedFault { at_us, fault }));
        }
        self.faults.sort_by_key(|timed| timed.at_us);
    }

    /// Gives a few runs an older copy that no peer can detect: the only witness of its lost writes is down, and
    /// the third member has missed them. Random faults hardly ever coincide like this, and they would keep the
    /// cluster from committing meanwhile. So these runs have no others.
    pub(crate) fn add_unwitnessed_rollback(&mut self, options: &Options, seed: u64) {
        if options.old_copy_mean_ms == 0 || options.members != 3 || seed % 13 != 5 {
            return;
        }
        let (absent, copied, witness) = (0, 1, 2);
        let tenth_us = options.safety_ms * 100;
        let kill = |host, tenths| Fault::Crash {
            host,
            by: Crash::Kill,
            moment: Moment::Now,
            down_us: tenths * tenth_us,
        };
        let faults = [
            (2, kill(absent, 4)),
            (2, Fault::Copy { host: copied }),
            (5, kill(witness, 5)),
            (5, Fault::Restore { host: copied, down_us: 0 }),
        ];
        self.faults =
            faults.map(|(tenths, fault)| TimedFault { at_us: tenths * tenth_us, fault }).into();
    }

    /// Damages the mapped values of all members, so that their tasks wait until they restart. Any
    /// other restart would end the damage, so only early faults outside the hosts remain.
    ///
    /// The event loop reads such values only when it has lost its directory, and applies the waiting
    /// entries itself. So that happens to one member in most of these runs.
    pub(crate) fn add_unreadable_values(&mut self, options: &Options, seed: u64) {
        use Fault::{Certificate, Isolate, Names, OneWay, Partition, Service};
        if options.unreadable_values == 0 {
            return;
        }
        let tenth_us = options.safety_ms * 100;
        self.faults.retain(|TimedFault { at_us, fault }| {
            let is_cut = matches!(fault, Partition { .. } | OneWay { .. } | Isolate { .. });
            let is_service = matches!(fault, Names { .. } | Service { .. } | Certificate { .. });
            *at_us < 2 * tenth_us && (is_cut || is_service)
        });
        let damage = Damage::Values(ValueDamage { every: 1, offset: 0, part: ValuePart::Mapping });
        for host in 0..options.members as usize {
            self.faults
                .push(TimedFault { at_us: 6 * tenth_us, fault: Fault::Damage { host, damage } });
        }
        if !seed.is_multiple_of(4) {
            let fault = Fault::LoseDirectory { host: 0, length_us: tenth_us * 2 / 3 };
            self.faults.push(TimedFault { at_us: 9 * tenth_us, fault });
        }
    }
}
