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
use crate::cluster::change::Refused;
use crate::cluster::json::{Context, encode_member};
use crate::cluster::learner::marked;
use crate::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::interface::{Effects, Failure, MembersFailure, MembersRequest, Response};
use crate::raft::{Change, Entry, EntryKind, Proposed};

/// Changes that may wait; more are refused.
const MAX_WAITING: usize = 64;

/// How long an addition waits after an election until it is known that all members are Quorate.
/// That takes a message from each member, and an entry. After that, the new member gets a vote at
/// once, as in etcd.
const SWITCH: Duration = Duration::from_secs(2);

/// The changes that clients of this member wait for, in the order in which they are proposed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Changes {
    queue: VecDeque<Queued>,
    look_at: Option<Instant>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Queued {
    client: ClientId,
    change: ConfChange,
    /// The member that is added.
    added: Option<Member>,
    since: Instant,
    until: Instant,
    /// The term in which it was last proposed, and when to propose it again.
    proposed: Option<(u64, Instant)>,
}

impl Queued {
    /// When an addition no longer waits to learn whether all members are Quorate. `led_since` is
    /// when the leader was first heard of.
    fn switch_by(&self, led_since: Instant) -> Instant {
        self.since.max(led_since) + SWITCH
    }

    /// Whether it adds a member that gets a vote at once.
    fn adds_voter(&self) -> bool {
        self.added.as_ref().is_some_and(|member| !member.learner)
    }

    /// Whether it may be proposed again.
    fn is_repeatable(&self) -> bool {
        self.added.is_some() || self.change.kind == ConfChangeKind::RemoveNode
    }

    /// Makes the new member a learner, without a vote at first.
    fn become_learner(&mut self) {
        if let Some(member) = &mut self.added {
            member.learner = true;
            let context = Context { member: member.clone(), promote: false };
            self.change.kind = ConfChangeKind::AddLearner;
            self.change.context = context.encode().into();
        }
    }
}

impl Changes {
    /// The first change, if it must be proposed now.
    fn due(&mut self, now: Instant, term: u64) -> Option<&mut Queued> {
        let first = self.queue.front_mut()?;
        let due = match first.proposed {
            None => true,
            Some((before, again)) => first.is_repeatable() && (before != term || again <= now),
        };
        due.then_some(first)
    }

    fn take_expired(&mut self, now: Instant) -> Option<Queued> {
        let at = self.queue.iter().position(|queued| queued.until <= now)?;
        self.queue.remove(at)
    }

    /// When the changes must be looked at again.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.queue.iter().map(|queued| queued.until).chain(self.look_at).min()
    }

    /// When the first change may become due, if that is not now. `led_since` is when the leader was
    /// first heard of.
    fn next_look(&self, now: Instant, led_since: Instant) -> Option<Instant> {
        let first = self.queue.front()?;
        let at = match first.proposed {
            Some((_, again)) if first.is_repeatable() => again,
            None if first.adds_voter() => first.switch_by(led_since),
            _ => return None,
        };
        (at > now).then_some(at)
    }

    /// Drops the changes of a client that is gone. If they were proposed, they may still be carried
    /// out.
    pub(super) fn gone(&mut self, client: ClientId) {
        self.queue.retain(|queued| queued.client != client);
    }

    /// Removes the change of any waiting client, when the member stops.
    pub(super) fn take_any(&mut self) -> Option<ClientId> {
        self.queue.pop_front().map(|queued| queued.client)
    }
}

impl Replica {
    /// Queues a change that a client has requested.
    pub(super) fn queue_change(&mut self, now: Now, client: ClientId, asked: MembersRequest) {
        if self.stop.is_stopping() {
            return self.reply(client, Response::Failed(Failure::Stopping), true);
        }
        if self.changes.queue.len() >= MAX_WAITING {
            return self.reply(client, Response::Failed(Failure::TooManyRequests), true);
        }
        let (change, added) = self.change_of(now, asked);
        let until = now.mono + request_timeout(&self.config);
        let queued = Queued { client, change, added, since: now.mono, until, proposed: None };
        self.changes.queue.push_back(queued);
    }

    /// The change that goes into the log, and the member that it adds.
    fn change_of(&mut self, now: Now, asked: MembersRequest) -> (ConfChange, Option<Member>) {
        let id = self.clients.fresh_id();
        let of = |kind, member: Option<&Member>, node| {
            let context = member
                .map(|member| Context { member: member.clone(), promote: false }.encode())
                .unwrap_or_default();
            ConfChange { id, kind, node, context: context.into() }
        };
        match asked {
            MembersRequest::Add { peer_urls } => {
                let node = self.fresh_member(now, &peer_urls);
                let member = unnamed(node, peer_urls);
                (of(ConfChangeKind::AddNode, Some(&member), node), Some(member))
            }
            MembersRequest::AddLearner { peer_urls } => {
                let node = self.fresh_member(now, &peer_urls);
                let member = Member { learner: true, ..unnamed(node, peer_urls) };
                let context = marked(encode_member(&member)).into();
                (ConfChange { id, kind: ConfChangeKind::AddLearner, node, context }, Some(member))
            }
            MembersRequest::Promote { id: learner } => (promote::request(id, learner), None),
            MembersRequest::Update { id: node, peer_urls } => {
                let member = unnamed(node, peer_urls);
                (of(ConfChangeKind::UpdateNode, Some(&member), node), None)
            }
            MembersRequest::Remove { id: node } => {
                (of(ConfChangeKind::RemoveNode, None, node), None)
            }
        }
    }

    /// The ID of a member that is added now. It is derived from the URLs and the current second,
    /// and IDs of removed members are skipped. So a member can be removed and added again within a
    /// second.
    fn fresh_member(&self, now: Now, urls: &[Url]) -> MemberId {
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
        self.changes.look_at = self.changes.next_look(now, self.leadership.since());
    }

    fn propose_due_change(&mut self, now: Instant, fx: &mut Effects<'_>) {
        // After a start, this member may lag, and not know yet that all members are Quorate.
        if !self.ready {
            return;
        }
        let term = self.raft.term();
        let (all_quorate, mixed) = (self.state.cluster.nonce.is_some(), self.is_mixed());
        let led_since = self.leadership.since();
        while let Some(first) = self.changes.due(now, term) {
            if first.adds_voter() {
                if all_quorate {
                    first.become_learner();
                } else if !mixed && now < first.switch_by(led_since) {
                    return;
                }
            }
            let (again, change) = (first.proposed.is_some(), first.change.clone());
            // A learner is promoted only while it runs, so that costs no quorum.
            if !again
                && change.node != promote::UNAPPROVED
                && self.config.strict_reconfig_check
                && !self.state.cluster.keeps_quorum(&change)
            {
                self.refuse_first_change(Response::Members(Err(MembersFailure::NotEnoughStarted)));
                continue;
            }
            if self.yields_before(now, &change) {
                return;
            }
            let data = self.approved(change);
            let proposed = match self.may_propose(data.len(), fx) {
                Ok(true) => self.raft.propose(EntryKind::ConfChange, data),
                Ok(false) => return,
                Err(failure) => {
                    self.refuse_first_change(Response::Failed(failure));
                    continue;
                }
            };
            match proposed {
                Proposed::NoLeader => return,
                Proposed::Full => {
                    self.refuse_first_change(Response::Failed(Failure::TooManyRequests));
                }
                Proposed::Appended | Proposed::Forwarded => {
                    let again = now + self.patience(proposed);
                    if let Some(first) = self.changes.queue.front_mut() {
                        first.proposed = Some((term, again));
                    }
                    return;
                }
            }
        }
    }

    fn refuse_first_change(&mut self, response: Response) {
        if let Some(first) = self.changes.queue.pop_front() {
            self.reply(first.client, response, true);
        }
    }

    /// Hands over leadership first if the change removes this member while it leads. Returns
    /// whether a transfer is under way. Once the others have applied the removal, they ignore this
    /// member, and would have to detect by themselves that their leader is gone. The change is
    /// proposed again to the next leader.
    fn yields_before(&mut self, now: Instant, change: &ConfChange) -> bool {
        if planted!(CountAtAppend) && self.raft.leads() && change.kind == ConfChangeKind::RemoveNode
        {
            self.raft.change_conf(Change::Remove(change.node));
        }
        change.kind == ConfChangeKind::RemoveNode
            && change.node == self.owner.member
            && self.state.cluster.nonce.is_some()
            && self.raft.leads()
            && self.raft.transfer(now)
    }

    /// Does the same for changes that other members have proposed.
    pub(super) fn yields_before_any(&mut self, now: Instant, entries: &[Entry]) -> bool {
        let changes = entries.iter().filter(|entry| entry.kind == EntryKind::ConfChange);
        let changes: Vec<ConfChange> =
            changes.filter_map(|entry| ConfChange::decode(entry.data.clone()).ok()).collect();
        changes.iter().any(|change| self.yields_before(now, change))
    }

    /// How long to wait before a proposal counts as lost. A change that this member has appended as
    /// the leader can only be lost when its term ends.
    fn patience(&self, proposed: Proposed) -> Duration {
        match proposed {
            Proposed::Appended => request_timeout(&self.config),
            _ => self.config.election_timeout * 2,
        }
    }

    fn expire_changes(&mut self, now: Instant) {
        while let Some(expired) = self.changes.take_expired(now) {
            let failure = self.leadership.why_late(expired.since, self.config.election_timeout);
            self.reply(expired.client, Response::Failed(failure), true);
        }
    }

    /// Answers the client that waits here for a change that was applied or refused.
    pub(super) fn answer_change(&mut self, id: u64, result: Result<(), &Refused>) {
        let queue = &mut self.changes.queue;
        let Some(at) = queue.iter().position(|queued| queued.change.id == id) else { return };
        let Some(Queued { client, added, .. }) = queue.remove(at) else { return };
        // The member may be a learner, though the client asked for a voter.
        let known = &self.state.cluster.members;
        let carried_out = |()| added.map(|asked| known.get(&asked.id).cloned().unwrap_or(asked));
        let result = result.map(carried_out).map_err(MembersFailure::from);
        self.reply(client, Response::Members(result), true);
    }
}

/// A member as it is before it has published itself.
fn unnamed(id: MemberId, peer_urls: Vec<Url>) -> Member {
    let (name, client_urls) = Default::default();
    Member { id, name, peer_urls, client_urls, learner: false }
}
