//! Routes each input of a running member to the parts that it concerns.

use alloc::string::String;
use alloc::vec::Vec;

use super::Replica;
use super::membership::migration;
use super::membership::peers::Admission;
use super::membership::peers::connections::Connections;
use super::membership::promote;
use super::participation::data_loss;
use super::serving::clients::conf_changes::admit_forwarded;
use super::small_files::{FileEvent, SmallFile};
use crate::base::disk::OpResult;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::note::Note;
use crate::base::time::{Instant, Now};
use crate::interface::{LinkEvent, Request, Response, TaskResult};
use crate::internal::{Effects, Input, NodeTaskResult, Output, PanicCause};
use crate::peer::etcd_transfer::TransferRequest;
use crate::raft::{Body, Message};
use crate::state::cluster::identity::Introduction;
use crate::storage::checkpoint::{Completion, ResultKind};
use crate::storage::wal::WalEvent;

impl Replica {
    pub(crate) fn handle(&mut self, now: Now, input: Input, fx: &mut Effects<'_>) {
        self.cx.now = now.mono;
        if self.is_detached() {
            return self.handle_detached(input, fx);
        }
        let cx = &mut self.cx;
        self.expiry.tick(cx, &self.peers, now);
        match input {
            Input::Wake => self.wake(now, fx),
            Input::Peer { message, said: intro } => self.handle_message(message, intro, fx),
            Input::Met { peer, said: intro } => self.handle_intro(peer, intro, fx),
            Input::Stranger { from, cause } => self.peers.refuse(cx, from, cause, fx),
            Input::Link { peer, event } => self.handle_link_event(peer, event),
            Input::Client { id, request: Request::Transfer(request) } => {
                self.handle_transfer(id, *request, fx);
            }
            Input::Client { id, request } => self.handle_request(now, id, request),
            Input::Gone { id } => self.clients.cancel(id),
            Input::Disk(done) => {
                self.log.latency.record_progress(now.mono);
                if !self.repair.scrubber.handle_listing(cx, &done)
                    && !self.repair.restart.handle_listing(cx, &done)
                    && !self.handle_listing(&done, fx)
                {
                    self.handle_disk(&done, fx);
                    self.defer_exit(&done, fx);
                }
            }
            // Each part ignores the calls that it has not made.
            Input::Http { call, result } => {
                let result = result.map_err(|error| error.message);
                self.snapshots.handle_report(cx, call, &result, fx);
                self.snapshots.handle_chunk(cx, &mut self.log, call, &result, fx);
                self.origin.handle_response(cx, call, &result);
                self.repair.values.handle_response(cx, call, &result, fx);
                self.repair.restart.handle_response(call, &result, fx);
                self.leases.handle_response(cx, call, &result);
                self.clients.promotions.handle_response(cx, call, &result);
                self.clients.conf_changes.handle_response(cx, call, &result);
                self.corruption.comparison.handle_response(cx.now, call, &result);
                self.versions.handle_response(cx, call, result);
            }
            Input::Computed { call, result } => self.handle_task_result(call, result, fx),
            // The node has decided about the task itself.
            Input::TaskFailed { failure, .. } => {
                if let PanicCause::Damage(value) = failure.cause {
                    cx.damage.report_value(value);
                }
            }
            Input::DamagedValue(value) => cx.damage.report_value(value),
            Input::Stop => self.lifecycle.stop.request(cx),
            // A running member has no DNS query or listener pending, and proxies nothing.
            Input::Dns { .. } | Input::Listening { .. } | Input::EndpointFailed { .. } => {}
            // The sender may have been added a moment ago, and will retry.
            Input::Unlisted { .. } => {}
            Input::UnlistedAt { from, urls } => self.origin.handle_contact(cx, from, &urls, fx),
        }
    }

    fn handle_message(&mut self, mut message: Message, intro: Introduction, fx: &mut Effects<'_>) {
        let from = message.from;
        self.versions.record_peer(&mut self.cx, from, intro);
        self.cx.record_sender(&message, intro);
        migration::refuse_partial_import(&mut self.cx, from, intro);
        match self.peers.check_message(&self.cx, &message, intro) {
            Admission::Accepted => self.check_for_data_loss(from, intro, fx),
            Admission::Deferred => return self.peers.hold(&mut self.cx, message, intro),
            Admission::StaleBoot => return self.check_for_data_loss(from, intro, fx),
            Admission::Refused(cause) => return self.peers.refuse(&self.cx, from, cause, fx),
        }
        self.peers.record_peer_ack(&mut self.cx, &message);
        if self.log.durability.is_backlogged()
            || !self.log.reserve_for_message(&mut self.cx, &message.body, fx)
        {
            return;
        }
        self.cx.leadership.record_contact(self.cx.now, from);
        if let Some(cause) = data_loss::check_heartbeat(&self.cx, &message) {
            self.handle_data_loss(cause, fx);
        }
        let cx = &mut self.cx;
        match &mut message.body {
            Body::Propose { entries } => {
                self.log.filter_forwarded(cx, from, entries);
                entries.retain_mut(|entry| admit_forwarded(cx, entry));
                self.expiry.stamp_forwarded_ttls(cx, &self.peers, entries);
                promote::approve_forwarded(cx, entries);
                entries.retain(|entry| cx.permits(entry.kind, &entry.data));
            }
            Body::Snapshot(_) => self.snapshots.record_sender(cx, from, message.term),
            _ => {}
        }
        cx.raft.step(cx.now, message);
    }

    /// Handles a step of a snapshot transfer from or to etcd.
    fn handle_transfer(
        &mut self,
        client: ClientId,
        request: TransferRequest,
        fx: &mut Effects<'_>,
    ) {
        let Self { cx, snapshots, .. } = self;
        let result = match request {
            TransferRequest::Begin { id, message, intro } => {
                snapshots.begin_spool(cx, id, message, intro, fx)
            }
            TransferRequest::Chunk { id, bytes } => {
                let Err(cause) = snapshots.spool_chunk(cx, client, id, bytes, fx) else { return };
                Err(cause)
            }
            TransferRequest::End { id } => match snapshots.end_spool(cx, client, id, fx) {
                Ok((message, intro)) => {
                    self.handle_message(message, intro, fx);
                    // Raft ignores an outdated snapshot, which is no error.
                    if !self.cx.raft.is_installing() {
                        self.snapshots.close_spool(&mut self.cx, Ok(()), fx);
                    }
                    return;
                }
                Err(cause) => Err(cause),
            },
            TransferRequest::Abort { id, cause } => {
                snapshots.abort_spool(cx, id, &cause, fx);
                Ok(())
            }
            TransferRequest::Progress { id, sent, total } => {
                snapshots.etcd_uploads.handle_progress(cx, id, (sent, total), fx)
            }
            TransferRequest::Sent { id, result } => {
                snapshots.etcd_uploads.handle_sent(cx, id, result, fx);
                Ok(())
            }
        };
        cx.reply(client, Response::Transfer(result));
    }

    /// Handles a peer's handshake, its *introduction*. Followers exchange nothing else with each
    /// other.
    fn handle_intro(&mut self, peer: MemberId, intro: Introduction, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        self.versions.record_peer(cx, peer, intro);
        if peer == cx.owner.member || cx.state.cluster.removed.contains(&peer) {
            return;
        }
        cx.record_implementation(peer, intro);
        migration::refuse_partial_import(cx, peer, intro);
        // The peer may have restarted. A new view gives it this member's current record of it.
        cx.view_dirty = true;
        match self.peers.admit(cx, peer, intro) {
            Admission::Refused(cause) => self.peers.refuse(cx, peer, cause, fx),
            _ => self.check_for_data_loss(peer, intro, fx),
        }
    }

    fn check_for_data_loss(&mut self, peer: MemberId, intro: Introduction, fx: &mut Effects<'_>) {
        if let Some(cause) = self.data_loss.check_peer_record(&self.cx, peer, intro) {
            self.handle_data_loss(cause, fx);
        }
    }

    fn handle_data_loss(&mut self, cause: String, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        if self.data_loss.mark_data_lost(cx) {
            // The held messages may contain votes and acknowledgements that are no longer valid.
            self.log.durability.drop_held();
            self.lifecycle.restart_publish(cx);
            fx.log(Note::Behind { cause });
            self.peers.exit_if_replaced(cx);
        }
    }

    fn handle_link_event(&mut self, peer: MemberId, event: LinkEvent) {
        let cx = &mut self.cx;
        // When the peer reconnects, a new view gives it this member's current record of it.
        cx.view_dirty = true;
        match event {
            LinkEvent::Closed => cx.raft.handle_peer_closed(cx.now, peer),
            LinkEvent::Unreachable => cx.raft.unreachable(peer),
            LinkEvent::SnapshotDelivered => cx.raft.snapshot_ended(peer, true),
            LinkEvent::SnapshotFailed => cx.raft.snapshot_ended(peer, false),
            LinkEvent::Connected => {}
            LinkEvent::SaysRemoved => self.lifecycle.stop.mark_removed(cx.now),
            LinkEvent::SaysReplaced => self.peers.handle_replaced(cx, peer),
        }
    }

    /// Finds the owner of a disk operation: a small file, the log, or otherwise the snapshots.
    fn handle_disk(&mut self, done: &OpResult, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        match self.files.handle(cx, done, fx.ops) {
            FileEvent::Finished(file) => return self.handle_small_file(file, done, fx),
            FileEvent::Handled => return,
            FileEvent::Unrelated => {}
        }
        match self.log.handle(cx, done, fx.ops) {
            WalEvent::Durable(ticket) => {
                self.snapshots.finish(&mut self.log, ticket, fx);
                if self.log.has_recovered() {
                    self.log.check_space(cx.now, fx);
                }
            }
            WalEvent::RoomChanged => self.log.check_space(cx.now, fx),
            WalEvent::Fault(error) => cx.exit_on_disk_error("writing the log failed", &error),
            WalEvent::Progress => {}
            WalEvent::Unrelated => self.advance_snapshots(Completion::Disk(done), fx),
        }
    }

    fn handle_small_file(&mut self, file: SmallFile, done: &OpResult, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        match file {
            SmallFile::Peers => {
                for (message, intro) in self.peers.handle_file(cx, done) {
                    self.handle_message(message, intro, fx);
                }
            }
            SmallFile::Identity => {
                // Peers learn of new boot IDs only in the handshake, so reopen all connections.
                if self.data_loss.handle_written(cx, done, fx.ops) {
                    cx.view_dirty = true;
                    self.peers.connections = Connections::default();
                    fx.out.push(Output::Peers(Vec::new()));
                }
            }
            SmallFile::Origin => self.origin.handle_written(cx, done),
            SmallFile::Roster => self.repair.roster.handle_written(cx, done),
            SmallFile::RootReset => self.lifecycle.root_reset.handle_read(cx, done, fx),
            SmallFile::Quarantine => self.corruption.handle_file(cx, done, fx),
            SmallFile::UnconfirmedCopy => self.corruption.origin.handle_read(done),
            SmallFile::WalLocation => {
                // If the disk is full, the next start writes the file.
                if let Err(error) = &done.result
                    && !error.kind.is_resource_exhausted()
                {
                    cx.exit_on_disk_error("recording the location of the log failed", error);
                }
            }
        }
    }

    fn handle_task_result(&mut self, call: CallId, result: NodeTaskResult, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        match result {
            NodeTaskResult::Applied(results) => {
                if let Some(task) = cx.background_apply.as_mut().filter(|task| task.call == call) {
                    task.results = Some(results);
                }
            }
            NodeTaskResult::Storage(outcome) => match *outcome.0 {
                ResultKind::Hashed(progress) => {
                    self.corruption.handle_hashed(cx, call, progress, fx);
                }
                ResultKind::Scrubbed(damage) => {
                    self.repair.scrubber.handle_verified(cx.now, call, damage);
                }
                ResultKind::FoundDamagedValues(found) => {
                    self.repair.values.handle_scanned(cx, found, fx);
                }
                ResultKind::RestoredValues => self.repair.values.is_restoring = false,
                outcome => self.advance_snapshots(Completion::Work(call, &outcome), fx),
            },
            NodeTaskResult::Pure(result) => match result {
                TaskResult::Largest(largest) => self.space.report_largest(cx, largest, fx),
                TaskResult::Encoded(data) => self.snapshots.handle_encoded(cx, call, data, fx),
                TaskResult::Piece(chunk) => self.snapshots.handle_encoded_chunk(call, chunk, fx),
                TaskResult::Decoded(state) => self.snapshots.handle_decoded(cx, call, state, fx),
                TaskResult::HashedKeys(Ok(hash)) => {
                    self.corruption.comparison.handle_local_hash(call, hash.hash);
                }
                // Only the driver's client tasks request these.
                TaskResult::Hashed(_)
                | TaskResult::Verified(_)
                | TaskResult::HashedKeys(Err(_))
                | TaskResult::LaidOut(_)
                | TaskResult::Checkpoint(_) => {}
            },
        }
    }

    /// Tells the owner of an optional task that no result will come.
    pub(crate) fn handle_dropped_task(&mut self, now: Instant, call: CallId) {
        self.corruption.comparison.handle_dropped_task(now, call);
    }
}
