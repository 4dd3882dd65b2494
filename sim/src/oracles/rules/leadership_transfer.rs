//! The `leadership_transfer` oracle: why and how a leader hands over to another voter.
//!
//! - A leader transfers only if a client or peer asks for that, or if it stops, is being removed, has
//!   a full or stalled disk or is out of service, or if a fit peer has reported a higher priority.
//! - The target is another voter. It gets `TimeoutNow` as soon as it has the whole log and counts for
//!   the quorum, and not before.
//! - The leader appends nothing for an election timeout, or the target would fall behind again.
//! - A member that is asked to stop exits as soon as it has handed over, its client port has closed,
//!   and its requests have their responses. The handover gets an election timeout, and the requests get
//!   the request timeout. A member that is not ready waits for its port only if it serves backups.
//! - So does a removed member, but only after a second, in which its peers can learn of the commit.

use std::collections::BTreeSet;

use quorate_core::Node;
use quorate_core::base::id::{CallId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::interface::v3::NodeRequest;
use quorate_core::interface::{
    Exit, Input, LinkEvent, MembersRequest, Output, Request, RequestFailure, Response,
};
use quorate_core::raft::{Body, Entry, EntryKind};
use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};

use super::Violation;
use super::observer::Observer;
use super::responses::Responses;
use super::step::Step;

const NAME: &str = "leadership_transfer";

const REMOVAL_GRACE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct LeadershipTransfer {
    /// Whether the member was asked to transfer.
    is_asked: bool,
    knows_higher_priority: bool,
    /// Whether a snapshot has failed since the previous wake.
    lacks_space: bool,
    /// When the member was asked to stop, and when it learned of its removal.
    stopped_at: Option<Instant>,
    removed_at: Option<Instant>,
    /// The first term in which it has led since then. It hands over only in that term.
    handover_term: Option<u64>,
    is_port_open: bool,
    /// The tasks that have failed on a damaged value, and have not succeeded since.
    failed_tasks: BTreeSet<CallId>,
    /// The members whose removal was requested from this member.
    removals: Vec<MemberId>,
    /// Whether the member has logged that it finds no quorum.
    has_missed_quorum: bool,
    /// The term in which the member has led since the previous wake.
    led_term: Option<u64>,
    /// The target of the transfer, and the earliest time at which that may have begun.
    transfer: Option<(MemberId, Instant)>,
    /// The target and the time of the last `TimeoutNow`.
    timeout_now: Option<(MemberId, Instant)>,
}

impl LeadershipTransfer {
    pub(super) fn on_input(&mut self, process: &Observer, input: &Input) {
        match input {
            Input::Stop => self.stopped_at = self.stopped_at.or(Some(process.now)),
            Input::TaskFailed { call: Some(call), .. } => drop(self.failed_tasks.insert(*call)),
            Input::Computed { call, .. } => drop(self.failed_tasks.remove(call)),
            Input::Http { result: Ok(response), .. } => {
                let priority = response.header("x-quorate-priority").and_then(|it| it.parse().ok());
                self.knows_higher_priority |= priority.unwrap_or(1) > process.settings.priority
                    && response.header("x-quorate-fit") != Some("false");
            }
            Input::ClientPort { is_open } => self.is_port_open = *is_open,
            Input::Link { event: LinkEvent::SaysRemoved, .. } if process.state.is_some() => {
                self.removed_at = self.removed_at.or(Some(process.now));
            }
            Input::Client { request: Request::V3(request), .. } => {
                self.is_asked |= matches!(**request, NodeRequest::MoveLeader(_));
            }
            Input::Client { request: Request::Members(MembersRequest::Remove { id }), .. } => {
                self.removals.push(*id);
            }
            Input::Peer { message, .. } => match &message.body {
                Body::TransferLeader if message.term == 0 => self.is_asked = true,
                Body::Propose { entries } => self.removals.extend(entries.iter().flat_map(removal)),
                _ => {}
            },
            _ => {}
        }
    }

    /// Checks whether a member exits, or keeps running.
    pub(super) fn check_stop(
        &mut self,
        process: &Observer,
        node: &Node,
        outputs: &[Output],
        responses: &Responses,
    ) -> Result<(), Violation> {
        let Some(member) = node.inspect() else { return Ok(()) };
        let (raft, now) = (member.raft, process.now);
        let has_applied = process.state.is_none_or(|it| it.applied != raft.applied_index());
        if has_applied && member.cluster.removed.contains(&raft.id()) {
            self.removed_at = self.removed_at.or(Some(now));
        }
        self.has_missed_quorum |=
            outputs.iter().any(|it| matches!(it, Output::Note(Note::NoQuorum { .. })));
        let stops = match outputs.last() {
            Some(Output::Halt(Exit::Stopped(_))) => true,
            _ if process.is_wake() && node.unsent_messages().is_some() => false,
            _ => return Ok(()),
        };
        let since = self.stopped_at.into_iter().chain(self.removed_at).min();
        let election_timeout = process.settings.election_timeout;
        let hands_over = since.is_some_and(|since| now < since + election_timeout)
            && raft.leads()
            && *self.handover_term.get_or_insert_with(|| raft.term()) == raft.term();
        let is_valid = match since {
            None => !stops,
            Some(_) if self.removed_at.is_some_and(|at| now < at + REMOVAL_GRACE) => !stops,
            Some(since) if now >= since + Duration::from_secs(5) + election_timeout * 2 => stops,
            Some(_) if stops => {
                let can_lead = |id: &MemberId| {
                    raft.follower_status(*id).is_some_and(|status| status.heard && status.counts)
                };
                let is_healthy =
                    process.view.as_ref().is_some_and(|it| !it.status.corruption.has_mismatch());
                let can_hand_over =
                    hands_over && is_healthy && raft.conf().voters.iter().any(can_lead);
                let fails_clients = process.view.as_ref().is_some_and(|it| it.ready)
                    && (self.is_port_open || outputs.iter().any(is_interrupted_request));
                !can_hand_over && !fails_clients
            }
            // The retry timer of a membership change ends only at the wake after its response.
            Some(_) if outputs.iter().any(is_change_response) => true,
            Some(_) if member.ready => hands_over || self.is_port_open || responses.is_any_due(),
            Some(_) => {
                // A survivor may have accepted a backup before it went out of service.
                let may_send_backup = (process.view.as_ref())
                    .is_some_and(|it| it.serves_local_backup() || it.is_out_of_service());
                // A member can become a survivor before a view says so.
                let may_be_survivor = self.has_missed_quorum && raft.leader().is_none();
                hands_over || self.is_port_open && (may_send_backup || may_be_survivor)
            }
        };
        let action = if stops { "exits" } else { "keeps running" };
        ensure!(process, is_valid, "{action} at {now:?}, with {self:?}");
        Ok(())
    }

    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        self.lacks_space |= step.notes().any(|note| matches!(note, Note::SnapshotFailed { .. }));
        if self.led_term != after.led_term() {
            (self.led_term, self.transfer) = (None, None);
        }
        if after.led_term().is_none() {
            return Ok(());
        }
        let is_caught_up = |id| {
            let status = step.member.raft.follower_status(id);
            status.is_some_and(|status| status.counts && status.matched == after.last.index)
        };
        for message in step.decided.iter().filter(|message| message.body == Body::TimeoutNow) {
            let to = message.to;
            ensure!(
                step,
                step.changes_conf || is_caught_up(to) || step.excuse_if_opaque(),
                "sends TimeoutNow to {to}, which does not have the whole log"
            );
            self.timeout_now = Some((to, step.now));
        }
        self.transfer.take_if(|(to, since)| {
            step.now >= *since + step.settings.election_timeout || !step.voters().contains(to)
        });
        if let Some((to, since)) = self.transfer {
            ensure!(step, before.last == after.last, "appends during the transfer to {to}");
            let is_told = self.timeout_now.is_some_and(|(id, at)| id == to && at >= since);
            ensure!(step, is_told || !is_caught_up(to), "sends no TimeoutNow to {to}");
        }
        if step.is_wake() {
            self.check_start(step)?;
            self.lacks_space = false;
            self.led_term = after.led_term().filter(|_| step.view.is_some());
        }
        Ok(())
    }

    /// Checks the transfers that have begun since the previous wake.
    fn check_start(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let Some(since) = step.last_wake.filter(|_| self.led_term.is_some()) else { return Ok(()) };
        for note in step.notes() {
            let Note::Transferring { to } = *note else { continue };
            let leaves =
                self.stopped_at.or(self.removed_at).is_some() || self.removals.contains(&step.id());
            let is_sick = self.lacks_space
                || !self.failed_tasks.is_empty()
                || step.may_be_full
                || step.stalled_term == self.led_term;
            ensure!(
                step,
                self.is_asked
                    || leaves
                    || is_sick
                    || step.may_be_ineligible
                    || self.knows_higher_priority,
                "transfers its leadership to {to} without a reason"
            );
            let is_voter = step.conf.is_voter(to) || step.voters().contains(&to);
            ensure!(step, is_voter && to != step.id(), "transfers its leadership to {to}");
            self.transfer = Some((to, since));
        }
        Ok(())
    }
}

fn is_interrupted_request(output: &Output) -> bool {
    let Output::Reply { response, .. } = output else { return false };
    matches!(**response, Response::Failed(RequestFailure::Stopping))
}

fn is_change_response(output: &Output) -> bool {
    matches!(output, Output::Reply { response, .. } if matches!(**response, Response::Members(_)))
}

/// The member that an entry removes, if any.
fn removal(entry: &Entry) -> Option<MemberId> {
    let entry = Some(entry).filter(|entry| entry.kind == EntryKind::ConfChange)?;
    let change = ConfChange::decode(entry.data.clone()).ok()?;
    (change.kind == ConfChangeKind::RemoveNode).then_some(change.node)
}
