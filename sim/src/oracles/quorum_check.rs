//! The `quorum_check` oracle: a leader that is cut off from a quorum steps down (Raft thesis, 6.2).
//!
//! Once per election timeout, a leader checks whether it has heard from a quorum since the last
//! check. So it steps down within two timeouts. A third one allows for clock drift and late timers.
//! The time restarts when the leader could not have noticed: after a pause of its process, and when
//! the voters change.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::id::MemberId;
use quorate_core::interface::View;

use super::configurations::ConfigHistory;
use super::{Kind, Violation};
use crate::environment::machine::Machine;

const NAME: &str = "quorum_check";

/// For how many election timeouts a leader may continue without a quorum.
const MAX_TIMEOUTS: u64 = 3;

/// The last contacts of each member with its peers. All times are true times, in nanoseconds.
#[derive(Debug)]
pub(super) struct QuorumCheck {
    election_timeout: u64,
    members: Vec<Contacts>,
}

#[derive(Debug, Default)]
struct Contacts {
    /// When the last message of each peer arrived.
    peers: BTreeMap<MemberId, u64>,
    /// Peers whose messages are held until their identity is persisted. That may take long, and the
    /// messages count only then.
    waiting: BTreeSet<MemberId>,
    /// The term in which the member leads, and the voters.
    leadership: Option<(u64, BTreeSet<MemberId>)>,
    /// When the leader's time limit last restarted.
    since: u64,
}

impl QuorumCheck {
    pub(super) fn new(members: usize) -> Self {
        let members = (0..members).map(|_| Contacts::default()).collect();
        Self { election_timeout: 0, members }
    }

    /// Sets the members' election timeout, in nanoseconds.
    pub(super) const fn set_election_timeout(&mut self, nanos: u64) {
        self.election_timeout = nanos;
    }

    pub(super) fn on_start(&mut self, node: usize) {
        self.members[node] = Contacts::default();
    }

    pub(super) fn on_resume(&mut self, node: usize, now: u64) {
        self.members[node].since = now;
    }

    pub(super) fn on_deliver(
        &mut self,
        node: usize,
        view: Option<&View>,
        from: MemberId,
        now: u64,
    ) {
        let state = &mut self.members[node];
        state.peers.insert(from, now);
        if view.is_none_or(|view| !view.peers.contains_key(&from)) {
            state.waiting.insert(from);
        }
    }

    /// Records a published view. The member has handled the messages of all peers known in it.
    pub(super) fn on_publish(&mut self, node: usize, view: &View, now: u64) {
        let Contacts { peers, waiting, .. } = &mut self.members[node];
        let known = waiting.extract_if(.., |peer| view.peers.contains_key(peer));
        peers.extend(known.map(|peer| (peer, now)));
    }

    /// Checks the member `own_id` after a loop iteration.
    ///
    /// # Errors
    /// If it has led for too long without hearing from a quorum.
    pub(super) fn on_loop_iteration<M: Machine>(
        &mut self,
        node: usize,
        own_id: Option<MemberId>,
        machine: &M,
        now: u64,
        configs: &ConfigHistory,
    ) -> Result<(), Violation> {
        let state = &mut self.members[node];
        let leader = machine.raft_status().filter(|raft| raft.is_leader);
        let Some((term, conf)) =
            leader.and_then(|raft| Some((raft.term, configs.at(raft.applied)?)))
        else {
            state.leadership = None;
            return Ok(());
        };
        let is_same = |last: &(u64, BTreeSet<_>)| last.0 == term && last.1 == conf.voters;
        if !state.leadership.as_ref().is_some_and(is_same) {
            state.leadership = Some((term, conf.voters.clone()));
            state.since = now;
        }
        let last = |voter: &MemberId| match state.peers.get(voter) {
            _ if own_id == Some(*voter) || state.waiting.contains(voter) => now,
            last => last.copied().unwrap_or(0),
        };
        let mut times: Vec<u64> = conf.voters.iter().map(last).collect();
        times.sort_unstable();
        // The leader has heard from a majority at this time or later.
        let quorum = times.get(times.len().saturating_sub(1) / 2).copied().unwrap_or(now);
        let silent = now - quorum.max(state.since);
        if silent <= MAX_TIMEOUTS * self.election_timeout {
            return Ok(());
        }
        let detail = format!(
            "still leads in term {term}, although it has not heard from a quorum for {} ms; the \
             election timeout is {} ms",
            silent / 1_000_000,
            self.election_timeout / 1_000_000,
        );
        Err(Violation { kind: Kind::Liveness, ..Violation::safety(NAME, node, detail) })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_core::raft::EntryKind;
    use quorate_core::state::cluster::boots::{KnownPeer, PeerHistory};
    use quorate_core::state::cluster::identity::Incarnation;
    use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};

    use super::super::fake::FakeNode;
    use super::*;
    use crate::environment::machine::RaftStatus;

    const TIMEOUT: u64 = 1_000_000_000;

    const OWN_ID: MemberId = MemberId(1);

    /// The view of a member that knows these peers.
    fn view(peers: &[u64]) -> View {
        let record =
            KnownPeer { incarnation: Incarnation::new(&[1; 32]), past: PeerHistory::default() };
        let peers = peers.iter().map(|peer| (MemberId(*peer), record)).collect();
        View { peers: Arc::new(peers), ..View::new([]) }
    }

    /// Member 1 leads a cluster of three, since time 0.
    struct TestLeader {
        check: QuorumCheck,
        configs: ConfigHistory,
        member: FakeNode,
    }

    impl TestLeader {
        fn new() -> Self {
            let mut check = QuorumCheck::new(1);
            check.set_election_timeout(TIMEOUT);
            let mut member = FakeNode::default();
            member.status = RaftStatus { is_leader: true, term: 1, ..member.status };
            let mut leader = Self { check, configs: ConfigHistory::default(), member };
            for id in 1..=3 {
                leader.change(ConfChangeKind::AddNode, id);
            }
            leader.may_lead(0);
            leader
        }

        fn change(&mut self, kind: ConfChangeKind, id: u64) {
            let context = bytes::Bytes::new();
            let change = ConfChange { id: 1, kind, node: MemberId(id), context };
            self.member.push(1, EntryKind::ConfChange, change.encode());
            self.configs.on_commit(self.member.entries.last().expect("just pushed"));
            self.member.status.applied += 1;
        }

        /// Whether it may still lead after so many election timeouts.
        fn may_lead(&mut self, timeouts: u64) -> bool {
            let now = timeouts * TIMEOUT;
            self.check.on_loop_iteration(0, Some(OWN_ID), &self.member, now, &self.configs).is_ok()
        }

        fn receive(&mut self, peer: u64, timeouts: u64) {
            let now = timeouts * TIMEOUT;
            self.check.on_deliver(0, Some(&view(&[2, 3])), MemberId(peer), now);
        }
    }

    #[test]
    fn isolated_leader_must_step_down() {
        let mut leader = TestLeader::new();
        assert!(leader.may_lead(3) && !leader.may_lead(4), "no peer has responded");
        leader.receive(3, 10);
        assert!(leader.may_lead(13), "two of three are a quorum");
        assert!(!leader.may_lead(14));
        leader.member.status.is_leader = false;
        assert!(leader.may_lead(15));
        leader.member.status = RaftStatus { is_leader: true, term: 2, ..leader.member.status };
        assert!(leader.may_lead(18) && leader.may_lead(21) && !leader.may_lead(22), "a new term");
    }

    #[test]
    fn timeout_restarts_after_pause_or_voter_change() {
        let mut leader = TestLeader::new();
        leader.check.on_resume(0, 9 * TIMEOUT);
        assert!(leader.may_lead(12), "the leader was paused");
        leader.change(ConfChangeKind::AddNode, 4);
        assert!(
            leader.may_lead(20) && leader.may_lead(23) && !leader.may_lead(24),
            "a voter was added"
        );
    }

    #[test]
    fn message_from_unrecorded_peer_counts_once_published() {
        let mut leader = TestLeader::new();
        leader.check.on_deliver(0, Some(&view(&[3])), MemberId(2), 0);
        assert!(leader.may_lead(9));
        leader.check.on_publish(0, &view(&[2, 3]), 10 * TIMEOUT);
        assert!(leader.may_lead(13) && !leader.may_lead(14));
    }

    #[test]
    fn single_voter_is_its_own_quorum() {
        let mut leader = TestLeader::new();
        leader.change(ConfChangeKind::RemoveNode, 2);
        leader.change(ConfChangeKind::RemoveNode, 3);
        assert!(leader.may_lead(1) && leader.may_lead(99));
    }
}
