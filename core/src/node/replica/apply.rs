//! Feeds committed entries to the state machine, and passes their effects on to the other parts.
//!
//! An entry is applied once it is committed and locally durable. Only the member that proposed it
//! has a client to respond to.
//!
//! The loop applies only brief entries. From the first that visits many keys or may read from the
//! disk, a task takes over, and the loop keeps replicating and sending heartbeats.

use alloc::format;
use alloc::vec::Vec;

use super::Replica;
use super::context::Context;
use super::context::background_apply::BackgroundApply;
use super::membership::promote;
use super::ttl::etcd_ttls;
use crate::base::error::Refusal;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::thresholds::Threshold;
use crate::base::time::Now;
use crate::interface::v3::{NodeError, NodeResponse, WriteOutcome};
use crate::interface::{Effects, Exit, RequestFailure, Response, Task};
use crate::proto::log::Proposal;
use crate::raft::Entry;
use crate::state::entry::request::EntryRequest;
use crate::state::machine::{
    Applied, ClusterRecord, KeyWrites, MalformedEntry, Rejection, State, V3Change,
};
use crate::state::v3::auth::login_index;
use crate::state::v3::keyspace::{KeyspaceImage, WorkLimit};
use crate::storage::checkpoint::Completion;

/// Visiting a key counts like this many bytes of a batch.
const BYTES_PER_KEY: usize = 32;

#[deny(clippy::wildcard_enum_match_arm)]
impl Replica {
    /// Applies the committed log at startup. The first campaign needs the membership in it.
    pub(super) fn replay_log(&mut self, now: Now, fx: &mut Effects<'_>) {
        self.expiry.restore_clock(&self.cx);
        while self.cx.exit.is_none() && self.apply_batch(None, fx) {
            let Self { cx, clients, space, snapshots, .. } = self;
            space.sweep(cx, clients.counters.puts, |record| snapshots.record_dropped(record));
        }
        self.expiry.init_clock(&self.cx, &self.peers, now);
    }

    /// Applies what is brief, or adopts what the task has applied.
    pub(super) fn apply_brief(&mut self, fx: &mut Effects<'_>) {
        let has_work = match &self.cx.background_apply {
            Some(task) => task.results.is_some(),
            None => self.cx.raft.has_to_apply(),
        };
        if has_work {
            let keys = self.cx.thresholds().get(Threshold::ApplyKeys);
            let keys = keys.min(self.cx.thresholds().get(Threshold::ApplyBytes) / BYTES_PER_KEY);
            self.apply_batch(Some(WorkLimit::for_node(keys, self.snapshots.saved_revision())), fx);
        }
    }

    /// Applies a bounded batch of entries. Returns whether there were any.
    pub(super) fn apply_batch(
        &mut self,
        mut limit: Option<WorkLimit>,
        fx: &mut Effects<'_>,
    ) -> bool {
        let mut entries = next_batch(&self.cx);
        let mut results = Vec::new().into_iter();
        // No task starts in this wake, so that the sweep has its turn.
        if let Some(task) = self.cx.background_apply.take() {
            entries.truncate(task.len);
            results = task.results.unwrap_or_default().results.into_iter();
            limit = None;
        }
        let mut last = None;
        for entry in entries {
            let had_auth = self.cx.has_auth();
            let max_cost = self.cx.config.resources.connection_bytes();
            let Context { raft, state, .. } = &mut self.cx;
            let id = entry.id();
            assert_eq!(id.index, raft.applied_index() + 1, "entries are applied in log order");
            let responds = |id| self.clients.proposals.contains(id);
            let is_brief = |state: &State, request: &EntryRequest| {
                limit.as_mut().is_none_or(|limit| state.is_brief(request, responds, limit))
            };
            // The driver has reserved memory for the response, but by a view that may be stale.
            let wants_response = |id, proposal: &Proposal, keys: &KeyspaceImage| {
                responds(id) && keys.write_cost(proposal, max_cost) <= max_cost
            };
            self.journal.begin(&entry, state);
            let applied = match results.next() {
                Some(result) => Ok(state.adopt(result)),
                None => state.apply_if(entry, is_brief, wants_response),
            };
            match applied.inspect(|it| self.journal.finish(it, state)) {
                Ok(Applied::Deferred) => {
                    self.begin_background_apply(fx);
                    break;
                }
                Ok(applied) => {
                    raft.applied(id.index);
                    self.handle_applied(applied, had_auth, fx);
                }
                Err(error) => self.cx.exit = Some(cannot_apply(state, id.index, &error)),
            }
            last = Some(id);
            if self.cx.exit.is_some() {
                return true;
            }
            // A member that joins later may replay a whole migration in one batch.
            self.data_loss.mark_if_migrating(&self.cx);
        }
        let Some(last) = last else { return false };
        self.cx.thresholds().mark_if(Threshold::ApplyBytes, self.cx.raft.has_to_apply());
        self.cx.view_dirty = true;
        fx.log(Note::Applied { last, store_index: self.cx.state.store.as_image().index() });
        true
    }

    fn begin_background_apply(&mut self, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        cx.thresholds().mark_if(Threshold::ApplyKeys, true);
        let entries = next_batch(cx);
        let responds = |id| self.clients.proposals.contains(id);
        let writes =
            KeyWrites::new(&cx.state, &entries, responds, cx.config.resources.connection_bytes());
        let len = writes.len();
        let call = fx.run_for(Owner::Apply, Task::Apply(writes));
        cx.background_apply = Some(BackgroundApply { call, since: cx.now, len, results: None });
    }

    /// Responds to a client whose request was just applied. `had_auth` is the state before that.
    fn respond(&mut self, id: u64, response: Response, had_auth: bool) {
        let enables_auth = !had_auth && self.cx.has_auth() && self.clients.proposals.contains(id);
        let response =
            if enables_auth { self.secret.delay(&self.cx, id, response) } else { Some(response) };
        if let Some(response) = response {
            self.clients.proposals.complete(&mut self.cx, id, response);
        }
    }

    fn handle_applied(&mut self, applied: Applied, had_auth: bool, fx: &mut Effects<'_>) {
        let Self { cx, clients, lifecycle, .. } = self;
        match applied {
            Applied::Nothing | Applied::Deferred => {}
            Applied::NonceAdopted => lifecycle.note_unless_replayed(cx, Note::AllQuorate, fx),
            Applied::Raised { old_index } => {
                let (revision, index) =
                    (cx.state.keys.as_image().revision(), cx.index_stamp().store_index);
                clients.watches.catch_up(cx, old_index);
                self.space.schedule_sweep(cx, revision);
                self.corruption.schedule.record_compaction();
                if !lifecycle.is_replaying(cx) {
                    fx.log(Note::Raised { revision, index });
                }
            }
            Applied::UnknownMethod { id } => {
                clients.proposals.complete(cx, id, Response::Failed(RequestFailure::UnknownMethod));
            }
            Applied::V2 { id, outcome, clock, record } => {
                if let Some(update) = clock {
                    self.expiry.handle_clock_update(cx, update);
                }
                clients.watches.notify(&outcome.changes, &mut cx.replies);
                if let Some(ClusterRecord::Attributes(member)) = record {
                    self.corruption.schedule.record_start(member, cx.raft.applied_index());
                }
                let integrity = self.data_loss.integrity();
                if let Some(record) = record {
                    lifecycle.handle_record(cx, &mut self.data_loss, id, record, fx);
                }
                if let Some(result) = outcome.result {
                    let response = Response::Keys { result, stamp: cx.index_stamp() };
                    self.respond(id, response, had_auth);
                }
                // The record may have ended the recovery from data loss.
                if self.data_loss.integrity() != integrity {
                    self.enforce_fitness();
                }
            }
            Applied::V3 { id, result, has_response } => {
                let revision = cx.state.keys.as_image().revision();
                let response = match result.and_then(|change| self.handle_v3_change(change)) {
                    Ok(outcome) if has_response => NodeResponse::Written { outcome, revision },
                    Ok(_) => NodeResponse::Written { outcome: WriteOutcome::Done, revision },
                    Err(rejection) => NodeResponse::Refused(match rejection {
                        Rejection::Keys(error) => NodeError::Keys(error),
                        Rejection::Auth(error) => NodeError::Users(error),
                        Rejection::NoSpace => NodeError::NoSpace,
                        Rejection::Corrupt => NodeError::Corrupt,
                    }),
                };
                self.respond(id, Response::V3(response), had_auth);
            }
            Applied::LeaseCheckpoint { id, is_empty } => {
                self.leases.handle_checkpoint(cx, id, is_empty);
            }
            Applied::Check(entry) => self.corruption.handle_entry(cx, entry),
            Applied::ConfChange { id, result: Ok(applied), .. } => {
                clients.watches.notify(&applied.writes, &mut cx.replies);
                if let Some(change) = applied.raft {
                    self.peers.connections.apply_change(cx, change);
                }
                clients.conf_changes.complete(cx, id, Ok(()));
                if cx.is_removed() {
                    lifecycle.stop.mark_removed(cx.now);
                }
            }
            Applied::ConfChange { id, member, result: Err(error) } => {
                clients.conf_changes.complete(cx, id, Err(&error));
                if member != promote::UNAPPROVED {
                    let note = Note::ChangeRefused { member, cause: format!("{error}") };
                    lifecycle.note_unless_replayed(cx, note, fx);
                }
            }
        }
    }

    /// Updates the statistics and timers after a v3 request. Returns the result for its client.
    fn handle_v3_change(&mut self, change: V3Change) -> Result<WriteOutcome, Rejection> {
        etcd_ttls::complete(&mut self.cx, &self.expiry.clock, &change);
        let counters = &mut self.clients.counters;
        Ok(match change {
            V3Change::Put(put) => {
                counters.count(&put);
                WriteOutcome::Put(put.response)
            }
            V3Change::DeleteRange(delete) => {
                counters.count(&delete);
                WriteOutcome::DeleteRange(delete.response)
            }
            V3Change::Txn(result) => {
                counters.txns += 1;
                let txn = result?;
                counters.count(&txn);
                WriteOutcome::Txn(txn.response)
            }
            V3Change::Compaction { revision } => {
                self.space.schedule_sweep(&self.cx, revision);
                self.corruption.schedule.record_compaction();
                WriteOutcome::Done
            }
            V3Change::LeaseGrant { lease, response } => {
                counters.grants += 1;
                self.leases.start_timer(&self.cx, lease);
                WriteOutcome::LeaseGrant(response)
            }
            V3Change::LeaseRevoke { lease, deleted } => {
                self.leases.stop_timer(lease);
                counters.deletions += deleted?;
                counters.revocations += 1;
                WriteOutcome::Done
            }
            V3Change::Alarm(alarms) => {
                self.leases.handle_alarms(&mut self.cx, &alarms);
                WriteOutcome::Alarm(alarms)
            }
            V3Change::Authenticate(response) => {
                self.sessions.record_renewals(login_index(&response.token));
                WriteOutcome::Authenticate(response)
            }
            V3Change::Sessions(logins) => {
                self.sessions.record_renewals(logins);
                WriteOutcome::Done
            }
            V3Change::Done => WriteOutcome::Done,
        })
    }

    /// Passes a completion to the snapshots. If it finishes an installation, replaces the state.
    pub(super) fn advance_snapshots(&mut self, completion: Completion<'_>, fx: &mut Effects<'_>) {
        let installed = fx.with_owner(Owner::Snapshots, |fx| {
            self.snapshots.handle_completion(&mut self.cx, &mut self.log, completion, fx)
        });
        if self.snapshots.wants_handover() {
            self.enforce_fitness();
        }
        let cx = &mut self.cx;
        if let Some(last) = self.snapshots.unloaded_download() {
            self.corruption.origin.record_snapshot(last.index, fx.ops);
            self.snapshots.mark_download(cx, &mut self.log, fx);
        }
        let Some((last, snapshot)) = installed else { return };
        let notified_index = cx.state.store.as_image().index();
        cx.load_state(snapshot, last.term);
        cx.installed_snapshots += 1;
        cx.abandon_background_apply();
        cx.view_dirty = true;
        self.clients.watches.catch_up(cx, notified_index);
        self.expiry.restore_clock(cx);
        self.leases.restart_measurement(cx.now);
        self.sessions.handle_snapshot();
        self.corruption.origin.record_snapshot(last.index, fx.ops);
        self.lifecycle.retry_publish(cx.now);
        if cx.is_removed() {
            self.lifecycle.stop.mark_removed(cx.now);
        }
        fx.log(Note::Applied { last, store_index: cx.state.store.as_image().index() });
    }
}

fn cannot_apply(state: &State, index: u64, cause: &MalformedEntry) -> Exit {
    let refusal = Refusal::new(format!("cannot apply entry {index} of the log: {cause}"));
    Exit::Fault(if state.mode().has_v3() {
        refusal.hint("a later release may have written it: upgrade this member")
    } else {
        refusal
            .hint("only requests of the v2 API can be applied; no later entry was applied")
            .hint("check whether a client has written with the v3 API")
    })
}

fn next_batch(cx: &Context) -> Vec<Entry> {
    let (applied, commit) = (cx.raft.applied_index(), cx.raft.commit());
    let max_entries = cx.thresholds().get(Threshold::ApplyEntries);
    cx.thresholds().mark_if(Threshold::ApplyEntries, commit > applied + max_entries as u64);
    let indexes = (applied + 1..=commit).take(max_entries);
    let sizes = indexes.filter_map(|index| cx.raft.log().get(index)).map(Entry::batch_bytes);
    cx.raft.to_apply(cx.thresholds().get(Threshold::ApplyBytes).min(sizes.sum()))
}
