//! Tests what leases write to the log, and when they expire, on a virtual clock.

use alloc::sync::Arc;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::id::{ClientId, ClusterId, LogId, LogOwner, MemberId};
use crate::base::rng::{Rng, RngStream};
use crate::base::time::Now;
use crate::config::{Config, Settings};
use crate::proto::lease::LeaseGrantRequest;
use crate::raft::{Conf, HardState, InitialState, Log, Raft, RaftSettings};
use crate::state::cluster::Cluster;
use crate::state::machine::{Applied, State};
use crate::state::v2::store::Store;

const LEASE: i64 = 7;
const STEPS_PER_SECOND: u32 = 4;

/// A single member with one lease.
struct Leader {
    cx: Context,
    leases: Leases,
    /// The log writes since the grant.
    syncs: u32,
}

impl Leader {
    fn with_lease(ttl: i64) -> Self {
        let config = Arc::new(Config::validate(Settings::new(), [1; 32]).unwrap());
        let Config { heartbeat_interval, election_timeout, .. } = *config;
        let (id, now) = (MemberId(1), Now::default());
        let conf = Conf { voters: [id].into(), ..Conf::default() };
        let log = Log::new(LogId::default(), []);
        let mut raft = Raft::new(
            RaftSettings { id, heartbeat_interval, election_timeout },
            InitialState { hard: HardState::default(), log, conf, applied: 0 },
            Rng::new([0; 32], RngStream::Election),
            now.mono,
        );
        raft.campaign(now.mono);
        let mut state = State::new(Store::new(), 0);
        state.enable_v3();
        let owner = LogOwner { member: id, cluster: ClusterId(1) };
        let leases = Leases::new(&config.thresholds);
        let cx = Context::new(config, owner, now, raft, state, Cluster::default(), None);
        let mut leader = Self { cx, leases, syncs: 0 };
        leader.run(1);
        assert!(leader.leases.is_primary(&leader.cx) && !leader.cx.is_migrating());
        leader.cx.state.keys.grant(&LeaseGrantRequest { id: LEASE, ttl }).unwrap();
        leader.leases.start_timer(&leader.cx, LEASE);
        Self { syncs: 0, ..leader }
    }

    fn wake(&mut self) {
        let Self { cx, leases, syncs } = self;
        let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        leases.serve(cx, &mut ReadQueue::default(), &mut fx);
        while let Some(batch) = cx.raft.take_batch() {
            *syncs += u32::from(!batch.entries.is_empty());
            cx.raft.hard_durable(cx.now, batch.hard);
            batch.written.into_iter().for_each(|written| cx.raft.written(written));
        }
        for entry in cx.raft.to_apply(usize::MAX) {
            cx.raft.applied(entry.index);
            let applied = cx.state.apply(entry, |_, _, _| false).unwrap();
            if let Applied::LeaseCheckpoint { id, is_empty } = applied {
                leases.handle_checkpoint(cx, id, is_empty);
            }
        }
        assert!(leases.deadline(cx).is_none_or(|at| at > cx.now), "the leader does not spin");
    }

    fn run(&mut self, duration: u32) {
        self.wake();
        for _ in 0..duration * STEPS_PER_SECOND {
            self.cx.now = self.cx.now + seconds(1) / STEPS_PER_SECOND;
            self.wake();
        }
    }

    fn renew(&mut self) {
        let (client, since) = (ClientId(1), self.cx.now);
        let request =
            LeaseRequest { client, lease: LEASE, is_renewal: true, is_forwarded: false, since };
        self.leases.respond(&mut self.cx, request);
        self.wake();
        assert!(self.cx.replies.pop().is_some());
    }

    /// Keeps only what a follower knows too.
    fn change_leader(&mut self) {
        self.leases.timers = None;
    }

    /// Keeps only the log.
    fn restart(&mut self) {
        self.leases = Leases::new(&self.cx.config.thresholds);
    }

    /// Returns the seconds until the lease expires, with a `fault` after each `period`.
    fn lifetime(&mut self, period: u32, fault: fn(&mut Self)) -> u32 {
        let has_expired = |second: &u32| {
            self.run(1);
            if second.is_multiple_of(period) {
                fault(self);
            }
            self.cx.state.keys.as_image().lease(LEASE).is_none()
        };
        (1..10_000).find(has_expired).expect("the lease expires")
    }
}

#[test]
fn idle_lease_costs_one_sync_a_minute() {
    let mut leader = Leader::with_lease(3600);
    assert_eq!(leader.lifetime(u32::MAX, |_| ()), 3600);
    assert!(leader.syncs <= 65, "{}", leader.syncs);
}

#[test]
fn regular_renewals_write_nothing_after_the_first() {
    for (ttl, interval) in [(10, 3), (15, 5), (30, 10), (60, 30), (600, 200)] {
        let mut leader = Leader::with_lease(ttl);
        leader.run(interval);
        leader.renew();
        let syncs = leader.syncs;
        for pause in [interval, 0, interval + 1, interval - 1, interval] {
            leader.run(pause);
            leader.renew();
        }
        assert_eq!(leader.syncs, syncs, "TTL {ttl}");
    }
}

#[test]
fn ticks_share_the_syncs_of_other_entries() {
    let mut leader = Leader::with_lease(600);
    leader.run(100);
    let syncs = leader.syncs;
    for pause in [0, 7, 7, 0, 7] {
        leader.run(pause);
        leader.cx.propose_no_op();
    }
    leader.wake();
    assert_eq!(leader.syncs - syncs, 5);
    leader.restart();
    assert_eq!(leader.lifetime(u32::MAX, |_| ()), 600 - 121 + 2);
}

#[test]
fn leader_changes_lose_no_unlogged_time() {
    for period in [3, 7, 50, 150] {
        let lifetime = Leader::with_lease(200).lifetime(period, Leader::change_leader);
        assert!((200..=207).contains(&lifetime), "{lifetime} s with a period of {period} s");
    }
}

#[test]
fn lease_expires_despite_repeated_restarts() {
    for (period, limit) in [(3, 400), (7, 400), (63, 400), (150, 262)] {
        let lifetime = Leader::with_lease(200).lifetime(period, Leader::restart);
        assert!((200..=limit).contains(&lifetime), "{lifetime} s with a period of {period} s");
    }
}

#[test]
#[ignore = "slow"]
fn leader_change_extends_a_renewed_lease_only_until_its_renewal_is_overdue() {
    for (interval, overdue) in [(1, 5), (20, 30), (55, 40)] {
        for idle in 0..60 {
            let mut leader = Leader::with_lease(60);
            leader.run(interval);
            leader.renew();
            leader.run(idle);
            leader.change_leader();
            let lifetime = idle + leader.lifetime(u32::MAX, |_| ());
            let limit = if idle < overdue { 61 + idle } else { 62 };
            assert!((60..=limit).contains(&lifetime), "{lifetime} s: {interval}, {idle}");
        }
    }
}

#[test]
fn new_leader_does_not_count_an_outage() {
    let mut leader = Leader::with_lease(60);
    leader.run(20);
    leader.cx.now = leader.cx.now + seconds(100);
    leader.change_leader();
    assert_eq!(leader.lifetime(u32::MAX, |_| ()), 42);
}
