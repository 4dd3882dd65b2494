//! Membership changes that clients request from this member.
//!
//! One change is in flight at a time. Its proposal can be lost on the way to the leader, or when
//! the leader steps down. Additions and removals are retried, because they take effect only once.
//! A second copy of an update could undo a later one, and the leader could reject one copy of a
//! promotion and approve the other. So these are retried only if they are [provably lost](Attempt).

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::quorum_probe::{QuorumProbe, encode_voters};
use crate::base::fitness::Impairment;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant, Now};
use crate::base::url::Url;
use crate::interface::{Effects, MembersFailure, MembersRequest, RequestFailure, Response};
use crate::node::replica::context::Context;
use crate::node::replica::context::attempt::Attempt;
use crate::node::replica::disk::durable_log::DurableLog;
use crate::node::replica::membership::peers::KnownPeers;
use crate::node::replica::membership::{promote, successors};
use crate::raft::{Entry, EntryKind, MemberChange, ProposeResult};
use crate::state::cluster::change::ConfChangeError;
use crate::state::cluster::json::{ConfChangeContext, encode_member};
use crate::state::cluster::learner::{add_marks, has_manual_mark, needs_manual_promotion};
use crate::state::cluster::record::read_predecessor;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::machine::State;

/// The most queued changes; more are refused.
const MAX_WAITING: usize = 64;

/// How long an addition waits after an election for the cluster to leave mixed mode (in which
/// members may run etcd). Leaving takes a message from each member, and one entry that sets the
/// cluster nonce. After this time, the new member joins as a voter, as in etcd.
const MIXED_MODE_TIMEOUT: Duration = Duration::from_secs(2);

/// The requested changes, in the order in which they are proposed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ConfChanges {
    queue: VecDeque<QueuedChange>,
    check_at: Option<Instant>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct QueuedChange {
    client: ClientId,
    change: ConfChange,
    added: Option<Member>,
    since: Instant,
    deadline: Instant,
    /// The last proposal, and when to retry it.
    proposed: Option<(Attempt, Instant)>,
    probe: Option<QuorumProbe>,
}

impl QueuedChange {
    /// When an addition stops waiting for the cluster to leave mixed mode.
    fn mixed_mode_deadline(&self, cx: &Context) -> Instant {
        self.since.max(cx.leadership.since())
            + MIXED_MODE_TIMEOUT.max(cx.config.election_timeout / 2)
    }

    fn adds_voter(&self) -> bool {
        self.added.as_ref().is_some_and(|member| !member.learner)
    }

    fn adds_successor(&self) -> bool {
        read_predecessor(&self.change.context).is_some()
    }

    /// Whether the change adds an explicit learner beyond `-max-learners`. Members that are
    /// promoted automatically do not count, because etcd would have added them as voters.
    fn exceeds_learner_limit(&self, cx: &Context) -> bool {
        if !has_manual_mark(&self.change.context) || self.adds_successor() {
            return false;
        }
        let Some(added) = &self.added else { return false };
        let State { cluster, store, .. } = &cx.state;
        // For a duplicate, the error from applying the change is more helpful.
        let is_duplicate = cluster
            .iter()
            .any(|member| member.peer_urls.iter().any(|url| added.peer_urls.contains(url)));
        // From 3.6 on, each etcd member applies its own limit. All of them allow one learner.
        if cx.is_migrating() {
            return !is_duplicate && cluster.iter().any(|member| member.learner);
        }
        let learners =
            cluster.iter().filter(|member| needs_manual_promotion(store.as_image(), member.id));
        !is_duplicate && learners.count() >= cx.config.role.max_learners
    }

    fn is_retryable(&self) -> bool {
        self.added.is_some() || self.change.kind == ConfChangeKind::RemoveNode
    }

    /// Whether the change is known to keep the quorum. If not, the voters are being asked.
    ///
    /// # Errors
    /// Why the change would cost the quorum.
    fn keeps_quorum(
        &mut self,
        cx: &Context,
        log: &DurableLog,
        fx: &mut Effects<'_>,
    ) -> Result<bool, String> {
        // Only a running learner is promoted. A proposed addition may still be applied, so it cannot
        // be refused any more.
        let is_checked = self.change.kind == ConfChangeKind::RemoveNode
            || self.adds_voter() && self.proposed.is_none();
        if !cx.config.role.strict_reconfig_check || !is_checked {
            self.probe = None;
            return Ok(true);
        }
        if !cx.state.cluster.keeps_quorum(&self.change) {
            return Err("too few of the voters after the change have ever started".into());
        }
        plant!(RemoveWithoutQuorum, return Ok(true));
        if self.probe.take_if(|probe| probe.is_outdated(cx)).is_some() {
            self.proposed = None;
        }
        let probe = self.probe.get_or_insert_with(|| QuorumProbe::new(cx, &self.change));
        probe.poll(cx, !cx.fitness.has(Impairment::DiskStalled) && !log.is_full(), fx)
    }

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
    fn next_due(&mut self, cx: &Context) -> Option<&mut QueuedChange> {
        let first = self.queue.front_mut()?;
        let is_due = match first.proposed {
            None => true,
            Some((attempt, retry_at)) => {
                cx.is_lost(attempt)
                    || first.is_retryable()
                        && (attempt.term != cx.raft.term() || retry_at <= cx.now)
                    || first.probe.as_ref().is_some_and(|probe| probe.is_outdated(cx))
            }
        };
        is_due.then_some(first)
    }

    /// When a change next times out or becomes due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.queue.iter().map(|queued| queued.deadline).chain(self.check_at).min()
    }

    /// When the first change may become due, if that is in the future.
    fn next_check(&self, cx: &Context) -> Option<Instant> {
        let first = self.queue.front()?;
        let at = match first.proposed {
            Some((_, retry_at)) if first.is_retryable() => retry_at,
            None if first.probe.is_some() => first.probe.as_ref()?.deadline()?,
            None if first.adds_voter() => first.mixed_mode_deadline(cx),
            _ => return None,
        };
        (at > cx.now).then_some(at)
    }

    /// Handles a voter's response, if the call belongs to the check of the first change.
    pub(crate) fn handle_response(
        &mut self,
        cx: &Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let probe = self.queue.front_mut().and_then(|first| first.probe.as_mut());
        if let (Some(probe), Ok(response)) = (probe, result) {
            probe.handle_response(cx, call, response);
        }
    }

    pub(crate) fn cancel(&mut self, client: ClientId) {
        self.queue.retain(|queued| queued.client != client);
    }

    pub(crate) fn take_clients(&mut self) -> impl Iterator<Item = ClientId> {
        self.queue.drain(..).map(|queued| queued.client)
    }

    pub(crate) fn check_invariants(&self) {
        let mut waiting = self.queue.iter().skip(1);
        assert!(waiting.all(|queued| queued.proposed.is_none()), "one change is in flight");
    }

    /// Queues a request that arrived at `since`, which is when its timeout began.
    pub(crate) fn add(
        &mut self,
        cx: &mut Context,
        now: Now,
        client: ClientId,
        request: MembersRequest,
        since: Instant,
    ) {
        if self.queue.len() >= MAX_WAITING {
            return cx.fail(client, RequestFailure::TooManyRequests);
        }
        let (change, added) = build_change(cx, now, request);
        let deadline = since + cx.request_timeout();
        let queued =
            QueuedChange { client, change, added, since, deadline, proposed: None, probe: None };
        self.queue.push_back(queued);
    }

    /// Fails the changes that have timed out, and proposes the first of the others if it is due.
    pub(crate) fn propose(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        peers: &KnownPeers,
        fx: &mut Effects<'_>,
    ) {
        while let Some(at) = self.queue.iter().position(|queued| queued.deadline <= cx.now)
            && let Some(expired) = self.queue.remove(at)
        {
            cx.time_out(expired.client, expired.since);
        }
        self.propose_due_change(cx, log, peers, fx);
        self.check_at = self.next_check(cx);
    }

    fn propose_due_change(
        &mut self,
        cx: &mut Context,
        log: &mut DurableLog,
        peers: &KnownPeers,
        fx: &mut Effects<'_>,
    ) {
        // A member that is still catching up may not know that the cluster has left mixed mode.
        let knows_mode = cx.ready;
        plant!(ProposeChangeUnready, let knows_mode = true);
        if !knows_mode {
            return;
        }

        let all_run_quorate = cx.mode().is_pure();

        while let Some(first) = self.next_due(cx) {
            if first.adds_voter() && !cx.is_migrating() {
                if all_run_quorate {
                    first.make_learner();
                } else if !peers.is_mixed(cx) && cx.now < first.mixed_mode_deadline(cx) {
                    return;
                }
            }
            if first.adds_successor() && !successors::prepare(cx) {
                return;
            }
            let mut change = first.change.clone();
            if first.proposed.is_none() && first.exceeds_learner_limit(cx) {
                self.reject_first(cx, Response::Members(Err(MembersFailure::TooManyLearners)));
                continue;
            }
            match first.keeps_quorum(cx, log, fx) {
                Ok(true) => {}
                Ok(false) => return,
                Err(cause) => {
                    fx.log(Note::ChangeRefused { member: change.node, cause });
                    self.reject_first(cx, Response::Members(Err(MembersFailure::NotEnoughStarted)));
                    continue;
                }
            }
            if change.kind == ConfChangeKind::RemoveNode {
                let runs_quorate = cx.raft.leader().and_then(|leader| peers.runs_quorate(leader));
                if first.probe.is_some() && (cx.raft.leads() || runs_quorate == Some(true)) {
                    change.context = encode_voters(cx);
                }
                if cx.raft.leads() && !admit_removal(cx, &mut change) {
                    return;
                }
            }
            let refusal = match change.node {
                promote::UNAPPROVED => Response::Members(Err(MembersFailure::NotFound)),
                _ => Response::Failed(RequestFailure::UnknownMethod),
            };
            let data = promote::encode_approved(cx, change);
            let proposed = match log.may_propose(cx, data.len(), fx) {
                Ok(true) => cx.propose_entry(EntryKind::ConfChange, data),
                Ok(false) => return,
                Err(failure) => {
                    self.reject_first(cx, Response::Failed(failure));
                    continue;
                }
            };
            let Some(proposed) = proposed else {
                self.reject_first(cx, refusal);
                continue;
            };
            match proposed {
                ProposeResult::NoLeader => return,
                ProposeResult::Full => {
                    self.reject_first(cx, Response::Failed(RequestFailure::TooManyRequests));
                }
                ProposeResult::Appended | ProposeResult::Forwarded => {
                    // A change that the leader itself has appended is lost only with its term.
                    let timeout = match proposed {
                        ProposeResult::Appended => cx.request_timeout(),
                        _ => cx.config.election_timeout * 2,
                    };
                    if let Some(first) = self.queue.front_mut() {
                        first.proposed = Some((cx.attempt(), cx.now + timeout));
                    }
                    return;
                }
            }
        }
    }

    fn reject_first(&mut self, cx: &mut Context, response: Response) {
        if let Some(first) = self.queue.pop_front() {
            cx.reply(first.client, response);
        }
    }

    /// Responds to the client of an applied or rejected change, if it waits at this member.
    pub(crate) fn complete(
        &mut self,
        cx: &mut Context,
        id: u64,
        result: Result<(), &ConfChangeError>,
    ) {
        let queue = &mut self.queue;
        let Some(at) = queue.iter().position(|queued| queued.change.id == id) else { return };
        let Some(QueuedChange { client, added, .. }) = queue.remove(at) else { return };
        // The member may have been added as a learner, although the client requested a voter.
        let known = &cx.state.cluster.members;
        let added_member =
            |()| added.map(|member| known.get(&member.id).cloned().unwrap_or(member));
        let result = result.map(added_member).map_err(MembersFailure::from);
        cx.reply(client, Response::Members(result));
    }
}

/// Returns the change to propose, and the member that it adds.
fn build_change(
    cx: &mut Context,
    now: Now,
    request: MembersRequest,
) -> (ConfChange, Option<Member>) {
    let id = cx.next_request_id();
    let change = |kind, member: Member| {
        let node = member.id;
        let context = ConfChangeContext { member, promote: false }.encode().into();
        ConfChange { id, kind, node, context }
    };
    let add_learner = |peer_urls: Vec<Url>, predecessor, is_manual| {
        let node = new_member_id(cx, now, &peer_urls);
        let member = Member { learner: true, ..new_member(node, peer_urls) };
        let context = add_marks(encode_member(&member), predecessor, is_manual).into();
        (ConfChange { id, kind: ConfChangeKind::AddLearner, node, context }, Some(member))
    };
    match request {
        MembersRequest::Add { peer_urls } => {
            let member = new_member(new_member_id(cx, now, &peer_urls), peer_urls);
            (change(ConfChangeKind::AddNode, member.clone()), Some(member))
        }
        MembersRequest::AddLearner { peer_urls } => add_learner(peer_urls, None, true),
        MembersRequest::AddSuccessor { peer_urls, predecessor, stays_learner } => {
            add_learner(peer_urls, Some(predecessor), stays_learner)
        }
        MembersRequest::Promote { id: learner }
        | MembersRequest::PromoteWithToken { id: learner, .. } => {
            (promote::promotion_request(id, learner), None)
        }
        MembersRequest::Update { id: node, peer_urls } => {
            (change(ConfChangeKind::UpdateNode, new_member(node, peer_urls)), None)
        }
        MembersRequest::Remove { id: node } => {
            (ConfChange { id, kind: ConfChangeKind::RemoveNode, node, context: Bytes::new() }, None)
        }
    }
}

/// Derives an ID from the URLs and the current second. The IDs of removed members are skipped, so a
/// member can be removed and added again within a second.
fn new_member_id(cx: &Context, now: Now, urls: &[Url]) -> MemberId {
    let seconds = now.wall.unix_nanos().div_euclid(1_000_000_000);
    let mut ids = (seconds..).map(|seconds| MemberId::derive_added(urls, seconds));
    ids.find(|id| !cx.state.cluster.removed.contains(id)).expect("the range is unbounded")
}

/// Whether this leader may append a removal now. Otherwise the proposing member retries.
///
/// A leader that is to be removed transfers leadership first. If it committed its own removal, it
/// could exit before the other members know of the commit, and leave them waiting for its vote.
fn admit_removal(cx: &mut Context, change: &mut ConfChange) -> bool {
    let checked_voters = core::mem::take(&mut change.context);
    let is_checked = !checked_voters.is_empty();
    if is_checked
        && cx.raft.conf().is_voter(change.node)
        && (cx.raft.change_is_pending() || checked_voters != encode_voters(cx))
    {
        return false;
    }
    plant!(CountAtAppend, cx.raft.change_conf(MemberChange::Remove(change.node)));
    let removes_leader = change.node == cx.owner.member && cx.mode().is_pure();
    !(removes_leader && (cx.raft.transfer(cx.now) || is_checked))
}

/// Like [`admit_removal`], for any entry that a peer has forwarded.
pub(crate) fn admit_forwarded(cx: &mut Context, entry: &mut Entry) -> bool {
    if entry.kind == EntryKind::ConfChange
        && cx.raft.leads()
        && let Ok(mut change) = ConfChange::decode(entry.data.clone())
        && change.kind == ConfChangeKind::RemoveNode
    {
        let is_admitted = admit_removal(cx, &mut change);
        entry.data = change.encode();
        return is_admitted;
    }
    true
}

/// A member that has not published its attributes yet.
fn new_member(id: MemberId, peer_urls: Vec<Url>) -> Member {
    let (name, client_urls) = Default::default();
    Member { id, name, peer_urls, client_urls, learner: false }
}
