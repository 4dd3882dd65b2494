//! Changes of the membership that clients request from this member.
//!
//! One change is under way at a time, and the next is proposed once it is applied. A proposal can
//! be lost: on its way to the leader, or in the leader's queue when it stops leading. So an
//! addition or a removal is proposed again, which is safe because it can be carried out only once.
//! An update is not proposed again, because it could undo a later one. Nor is a promotion: the leader
//! could refuse one copy, and approve the other.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Replica, promote, request_timeout};
use crate::base::id::{ClientId, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant, Now};
use crate::base::url::Url;
use crate::interface::{Effects, MembersFailure, MembersRequest, RequestFailure, Response};
use crate::raft::{Entry, EntryKind, MemberChange, ProposeResult};
use crate::state::cluster::change::ConfChangeError;
use crate::state::cluster::json::{ConfChangeContext, encode_member};
use crate::state::cluster::learner::mark_manual;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// Changes that may wait; more are refused.
const MAX_WAITING: usize = 64;

/// How long an addition waits after an election until it is known that all members are Quorate.
/// That takes a message from each member, and an entry. After that, the new member gets a vote at
/// once, as in etcd.
const NONCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The changes that clients of this member wait for, in the order in which they are proposed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ConfChanges {
    queue: VecDeque<QueuedChange>,
    check_at: Option<Instant>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct QueuedChange {
    client: ClientId,
    change: ConfChange,
    /// The member that is added.
    added: Option<Member>,
    since: Instant,
    deadline: Instant,
    /// The term in which it was last proposed, and when to propose it again.
    proposed: Option<(u64, Instant)>,
}

impl QueuedChange {
    /// When an addition no longer waits to learn whether all members are Quorate. `leader_since` is
    /// when the leader was first heard of.
    fn nonce_deadline(&self, leader_since: Instant) -> Instant {
        self.since.max(leader_since) + NONCE_TIMEOUT
    }

    /// Whether it adds a member that gets a vote at once.
    fn adds_voter(&self) -> bool {
        self.added.as_ref().is_some_and(|member| !member.learner)
    }

    /// Whether it may be proposed again.
    fn is_retryable(&self) -> bool {
        self.added.is_some() || self.change.kind == ConfChangeKind::RemoveNode
    }

    /// Makes the new member a learner, without a vote at first.
    fn make_learner(&mut self) {
        if let Some(member) = &mut self.added {
            member.learner = true;
            let context = ConfChangeContext { member: member.clone(), promote: false };
            self.change.kind = ConfChangeKind::AddLearner;
            self.change.context = context.encode().into();
        }
    }
}

impl ConfChanges {
    /// The first change, if it must be proposed now.
    fn next_due(&mut self, now: Instant, term: u64) -> Option<&mut QueuedChange> {
        let first = self.queue.front_mut()?;
        let is_due = match first.proposed {
            None => true,
            Some((old_term, retry_at)) => {
                first.is_retryable() && (old_term != term || retry_at <= now)
            }
        };
        is_due.then_some(first)
    }

    fn take_expired(&mut self, now: Instant) -> Option<QueuedChange> {
        let at = self.queue.iter().position(|queued| queued.deadline <= now)?;
        self.queue.remove(at)
    }

    /// When the changes must be looked at again.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.queue.iter().map(|queued| queued.deadline).chain(self.check_at).min()
    }

    /// When the first change may become due, if that is not now. `leader_since` is when the leader was
    /// first heard of.
    fn next_check(&self, now: Instant, leader_since: Instant) -> Option<Instant> {
        let first = self.queue.front()?;
        let at = match first.proposed {
            Some((_, retry_at)) if first.is_retryable() => retry_at,
            None if first.adds_voter() => first.nonce_deadline(leader_since),
            _ => return None,
        };
        (at > now).then_some(at)
    }

    /// Drops the changes of a client that is gone. If they were proposed, they may still be carried
    /// out.
    pub(super) fn cancel(&mut self, client: ClientId) {
        self.queue.retain(|queued| queued.client != client);
    }

    /// Removes the change of any waiting client, when the member stops.
    pub(super) fn take_any(&mut self) -> Option<ClientId> {
        self.queue.pop_front().map(|queued| queued.client)
    }
}

impl Replica {
    /// Queues a change that a client has requested.
    pub(super) fn queue_change(&mut self, now: Now, client: ClientId, request: MembersRequest) {
        if self.stop.is_stopping() {
            return self.reply(client, Response::Failed(RequestFailure::Stopping), true);
        }
        if self.conf_changes.queue.len() >= MAX_WAITING {
            return self.reply(client, Response::Failed(RequestFailure::TooManyRequests), true);
        }
        let (change, added) = self.build_change(now, request);
        let deadline = now.mono + request_timeout(&self.config);
        let queued =
            QueuedChange { client, change, added, since: now.mono, deadline, proposed: None };
        self.conf_changes.queue.push_back(queued);
    }

    /// The change that goes into the log, and the member that it adds.
    fn build_change(&mut self, now: Now, request: MembersRequest) -> (ConfChange, Option<Member>) {
        let id = self.clients.next_request_id();
        let change = |kind, member: Option<&Member>, node| {
            let context = member
                .map(|member| ConfChangeContext { member: member.clone(), promote: false }.encode())
                .unwrap_or_default();
            ConfChange { id, kind, node, context: context.into() }
        };
        match request {
            MembersRequest::Add { peer_urls } => {
                let node = self.new_member_id(now, &peer_urls);
                let member = new_member(node, peer_urls);
                (change(ConfChangeKind::AddNode, Some(&member), node), Some(member))
            }
            MembersRequest::AddLearner { peer_urls } => {
                let node = self.new_member_id(now, &peer_urls);
                let member = Member { learner: true, ..new_member(node, peer_urls) };
                let context = mark_manual(encode_member(&member)).into();
                (ConfChange { id, kind: ConfChangeKind::AddLearner, node, context }, Some(member))
            }
            MembersRequest::Promote { id: learner } => {
                (promote::promotion_request(id, learner), None)
            }
            MembersRequest::Update { id: node, peer_urls } => {
                let member = new_member(node, peer_urls);
                (change(ConfChangeKind::UpdateNode, Some(&member), node), None)
            }
            MembersRequest::Remove { id: node } => {
                (change(ConfChangeKind::RemoveNode, None, node), None)
            }
        }
    }

    /// The ID of a member that is added now. It is derived from the URLs and the current second,
    /// and IDs of removed members are skipped. So a member can be removed and added again within a
    /// second.
    fn new_member_id(&self, now: Now, urls: &[Url]) -> MemberId {
        let mut seconds = now.wall.unix_nanos().div_euclid(1_000_000_000);
        loop {
            let id = MemberId::derive_added(urls, seconds);
            if !self.state.cluster.removed.contains(&id) {
                return id;
            }
            seconds += 1;
        }
    }

    /// Proposes the first change, if it is time to.
    pub(super) fn propose_change(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.expire_changes(now);
        self.propose_due_change(now, fx);
        self.conf_changes.check_at = self.conf_changes.next_check(now, self.leadership.since());
    }

    fn propose_due_change(&mut self, now: Instant, fx: &mut Effects<'_>) {
        // After a start, this member may lag, and not know yet that all members are Quorate.
        if !self.ready {
            return;
        }
        let term = self.raft.term();
        let (all_quorate, mixed) = (self.state.cluster.nonce.is_some(), self.is_mixed());
        let leader_since = self.leadership.since();
        while let Some(first) = self.conf_changes.next_due(now, term) {
            if first.adds_voter() {
                if all_quorate {
                    first.make_learner();
                } else if !mixed && now < first.nonce_deadline(leader_since) {
                    return;
                }
            }
            let (is_retry, change) = (first.proposed.is_some(), first.change.clone());
            // A learner is promoted only while it runs, so that costs no quorum.
            if !is_retry
                && change.node != promote::UNAPPROVED
                && self.config.strict_reconfig_check
                && !self.state.cluster.keeps_quorum(&change)
            {
                self.reject_first_change(Response::Members(Err(MembersFailure::NotEnoughStarted)));
                continue;
            }
            if self.transfer_if_removed(now, &change) {
                return;
            }
            let data = self.encode_approved(change);
            let proposed = match self.may_propose(data.len(), fx) {
                Ok(true) => self.raft.propose(EntryKind::ConfChange, data),
                Ok(false) => return,
                Err(failure) => {
                    self.reject_first_change(Response::Failed(failure));
                    continue;
                }
            };
            match proposed {
                ProposeResult::NoLeader => return,
                ProposeResult::Full => {
                    self.reject_first_change(Response::Failed(RequestFailure::TooManyRequests));
                }
                ProposeResult::Appended | ProposeResult::Forwarded => {
                    let retry_at = now + self.proposal_timeout(proposed);
                    if let Some(first) = self.conf_changes.queue.front_mut() {
                        first.proposed = Some((term, retry_at));
                    }
                    return;
                }
            }
        }
    }

    fn reject_first_change(&mut self, response: Response) {
        if let Some(first) = self.conf_changes.queue.pop_front() {
            self.reply(first.client, response, true);
        }
    }

    /// Hands over leadership first if the change removes this member while it leads. Returns
    /// whether a transfer is under way. Once the others have applied the removal, they ignore this
    /// member, and would have to detect by themselves that their leader is gone. The change is
    /// proposed again to the next leader.
    fn transfer_if_removed(&mut self, now: Instant, change: &ConfChange) -> bool {
        if planted!(CountAtAppend) && self.raft.leads() && change.kind == ConfChangeKind::RemoveNode
        {
            self.raft.change_conf(MemberChange::Remove(change.node));
        }
        change.kind == ConfChangeKind::RemoveNode
            && change.node == self.owner.member
            && self.state.cluster.nonce.is_some()
            && self.raft.leads()
            && self.raft.transfer(now)
    }

    /// Does the same for changes that other members have proposed.
    pub(super) fn transfer_if_any_removes(&mut self, now: Instant, entries: &[Entry]) -> bool {
        let changes = entries.iter().filter(|entry| entry.kind == EntryKind::ConfChange);
        let changes: Vec<ConfChange> =
            changes.filter_map(|entry| ConfChange::decode(entry.data.clone()).ok()).collect();
        changes.iter().any(|change| self.transfer_if_removed(now, change))
    }

    /// How long to wait before a proposal counts as lost. A change that this member has appended as
    /// the leader can only be lost when its term ends.
    fn proposal_timeout(&self, proposed: ProposeResult) -> Duration {
        match proposed {
            ProposeResult::Appended => request_timeout(&self.config),
            _ => self.config.election_timeout * 2,
        }
    }

    fn expire_changes(&mut self, now: Instant) {
        while let Some(expired) = self.conf_changes.take_expired(now) {
            let failure =
                self.leadership.timeout_error(expired.since, self.config.election_timeout);
            self.reply(expired.client, Response::Failed(failure), true);
        }
    }

    /// Answers the client that waits here for a change that was applied or refused.
    pub(super) fn complete_change(&mut self, id: u64, result: Result<(), &ConfChangeError>) {
        let queue = &mut self.conf_changes.queue;
        let Some(at) = queue.iter().position(|queued| queued.change.id == id) else { return };
        let Some(QueuedChange { client, added, .. }) = queue.remove(at) else { return };
        // The member may be a learner, though the client asked for a voter.
        let known = &self.state.cluster.members;
        let added_member =
            |()| added.map(|member| known.get(&member.id).cloned().unwrap_or(member));
        let result = result.map(added_member).map_err(MembersFailure::from);
        self.reply(client, Response::Members(result), true);
    }
}

/// A member as it is before it has published itself.
fn new_member(id: MemberId, peer_urls: Vec<Url>) -> Member {
    let (name, client_urls) = Default::default();
    Member { id, name, peer_urls, client_urls, learner: false }
}
