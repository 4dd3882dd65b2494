//! Routes each input of a running member to the parts that it concerns.

use alloc::vec::Vec;

use super::Replica;
use super::disk::snapshots;
use super::membership::migration;
use super::membership::peers::Admission;
use super::membership::promote;
use super::participation::data_loss;
use super::serving::clients::conf_changes::admit_forwarded;
use crate::base::damage::DamagedValue;
use crate::base::disk::OpResult;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, ClientId, MemberId};
use crate::base::owner::Owner;
use crate::base::time::{Instant, Now};
use crate::interface::{
    Effects, Input, LinkEvent, Output, PanicCause, Request, Response, TaskRemedy, TaskResult,
};
use crate::peer::etcd_transfer::TransferRequest;
use crate::raft::{Body, Message};
use crate::state::cluster::identity::Introduction;
use crate::storage::checkpoint::{Completion, ResultKind};
use crate::storage::wal::WalEvent;

impl Replica {
    pub(crate) fn handle(&mut self, now: Now, input: Input, fx: &mut Effects<'_>) {
        self.cx.now = now.mono;
        // The owner is forgotten even if the result is ignored, so that nothing piles up.
        let owner = match &input {
            Input::Disk(done) => fx.ops.take_owner(done.ticket),
            Input::Http { call, .. } | Input::Computed { call, .. } => self.calls.take(*call),
            _ => None,
        };
        if let Input::Http { call, result } = &input {
            self.cx.links.record_call_end(*call, result.as_ref().ok().map(|it| it.status));
        }
        let first_output = fx.out.len();
        if self.is_detached() {
            self.handle_detached(input, owner, fx);
        } else {
            self.handle_attached(now, input, owner, fx);
        }
        self.cx.links.record_calls(&fx.out[first_output..]);
        for (call, owner) in fx.take_owned_calls() {
            self.calls.record(call, owner);
        }
    }

    /// Handles an input while the member has its directory. `owner` waits for it, if it is a result.
    fn handle_attached(
        &mut self,
        now: Now,
        input: Input,
        owner: Option<Owner>,
        fx: &mut Effects<'_>,
    ) {
        let cx = &mut self.cx;
        self.expiry.tick(cx, &self.peers, now);
        match input {
            Input::Wake => self.wake(now, fx),
            Input::Peer { message, said: intro } => self.handle_message(message, intro, fx),
            Input::Met { peer, said: intro } => self.handle_intro(peer, intro, fx),
            Input::Stranger { from, cause } => self.peers.refuse(cx, from, cause, fx),
            Input::Link { peer, event } => self.handle_link_event(peer, event),
            Input::Stream { peer, direction, is_open } => {
                cx.links.record(cx.now, peer, direction, is_open);
                if is_open {
                    self.peers.current_refusals.forget(peer);
                    self.log_comparison.handle_connection(cx, peer);
                } else {
                    self.peers.connections.handle_closed_stream(cx, peer);
                }
            }
            Input::UrlTried { url, works } => cx.record_url_attempt(&url, works),
            Input::Client { id, request: Request::Transfer(request) } => {
                fx.with_owner(Owner::Snapshots, |fx| self.handle_transfer(id, *request, fx));
            }
            Input::Client { id, request } => self.handle_request(now, id, request),
            Input::Gone { id } => self.clients.cancel(id),
            Input::Abandoned { id } => self.clients.abandon(cx, id),
            Input::Disk(done) => self.handle_disk(owner, &done, fx),
            Input::Http { call, result } if owner == Some(Owner::LogComparison) => {
                self.log_comparison.handle_response(cx, call, &result);
            }
            Input::Http { call, result } => {
                self.handle_response(owner, call, result, fx);
            }
            Input::Computed { call, result } => self.handle_task_result(owner, call, result, fx),
            Input::TaskFailed { call, cause, remedy } => {
                if let PanicCause::Damage(value) = cause {
                    cx.damage.report_value(value);
                }
                if let (Some(call), TaskRemedy::GiveUp) = (call, remedy) {
                    self.handle_dropped_task(now.mono, call);
                }
            }
            Input::DamagedValue(value) => cx.damage.report_value(value),
            Input::Stop => self.lifecycle.stop.request(cx.now),
            Input::ClientPort { is_open } => self.set_port_open(is_open),
            Input::SecretLoan(loan) => self.secret.borrow(cx, loan),
            Input::PeerPort { spare, admits_strangers } => {
                self.secret.set_port(spare, admits_strangers);
            }
            Input::Dns { call, answer } => self.founders.handle_dns(cx.now, call, answer, fx),
            // A running member has no listener pending, and proxies nothing.
            Input::Listening { .. } | Input::EndpointFailed { .. } => {}
            // The sender may have been added a moment ago, and will retry.
            Input::Unlisted { .. } => {}
            // The call has arrived before the first view.
            Input::ForeignCall { .. } => {}
            Input::UnlistedAt { from, urls } => {
                self.log_comparison.add_caller(cx.now, &urls);
                self.origin.handle_contact(cx, from, &urls, fx);
            }
        }
    }

    fn handle_message(&mut self, message: Message, intro: Introduction, fx: &mut Effects<'_>) {
        let from = message.from;
        // A deposed etcd leader forwards requests under the ID of their first sender. So this is the
        // member's own request, and no sign of a second process with its ID.
        if from == self.cx.owner.member && message.body.is_forwarded() {
            return;
        }
        self.versions.record_peer(&mut self.cx, intro);
        self.cx.record_sender(&message, intro);
        migration::refuse_partial_import(&mut self.cx, from, intro);
        match self.peers.check_message(&self.cx, &message, intro) {
            Admission::Accepted => self.check_for_data_loss(from, intro, fx),
            Admission::Deferred => return self.peers.hold(&self.cx, message, intro),
            Admission::StaleBoot => return self.check_for_data_loss(from, intro, fx),
            Admission::Refused(cause) => return self.peers.refuse(&self.cx, from, cause, fx),
        }
        if self.log_comparison.conflicts_with(from) {
            let cause = "its log contradicts a committed entry here, so the two have different \
                         writes; run 'quorate status'";
            return self.peers.refuse(&self.cx, from, cause.into(), fx);
        }
        self.cx.contacts.record_message(from);
        self.peers.record_peer_ack(&mut self.cx, &message);
        let backpressure = self.snapshots.backpressure(&self.cx);
        if backpressure.drops(&message.body, &self.cx.raft) {
            // The leader sends these entries again, as after any loss.
            return;
        }
        if let Some(message) = self.clients.forwarded.hold(&self.cx, message, backpressure) {
            self.step_raft(message, fx);
        }
    }

    /// Passes a message from an accepted peer to Raft, if the log has room for it.
    pub(super) fn step_raft(&mut self, mut message: Message, fx: &mut Effects<'_>) {
        let from = message.from;
        if self.log.durability.is_backlogged()
            || !self.log.reserve_for_message(&mut self.cx, &message.body, fx)
        {
            return;
        }
        self.cx.leadership.record_contact(self.cx.now, from);
        if let Some(loss) = data_loss::check_heartbeat(&self.cx, &message) {
            self.handle_data_loss(loss, fx);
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
            Body::VoteResponse { pre: false, granted: true, despite_loss: true } => {
                cx.record_lossy_vote(message.term);
            }
            Body::Snapshot(_) => self.snapshots.record_sender(cx, from, message.term),
            // With a term, this comes from the leader.
            Body::TransferLeader if message.term > 0 && cx.raft.conf().is_voter(message.to) => {
                self.priorities.record_choice(cx.now, message.term + 1);
            }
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
        self.versions.record_peer(cx, intro);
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
        if let Some(loss) = self.data_loss.check_peer_record(&self.cx, peer, intro) {
            self.handle_data_loss(loss, fx);
        }
    }

    fn handle_data_loss(&mut self, loss: data_loss::DataLoss, fx: &mut Effects<'_>) {
        if self.data_loss.mark_data_lost() {
            self.log_comparison.restart();
            self.enforce_fitness();
            let cx = &mut self.cx;
            // The held messages may contain votes and acknowledgements that are no longer valid.
            self.log.durability.drop_held();
            self.lifecycle.restart_publish(cx);
            loss.report(fx);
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
            LinkEvent::Connected => cx.raft.handle_peer_connected(cx.now, peer),
            LinkEvent::SaysRemoved => self.lifecycle.stop.mark_removed(cx.now),
            LinkEvent::SaysReplaced => self.peers.handle_replaced(cx, peer),
        }
    }

    /// Closes all connections. The next wake opens them again.
    fn reconnect(&mut self, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        cx.view_dirty = true;
        cx.record_reconnect();
        // A closed link no longer reports what has become of its snapshot.
        for peer in Vec::from_iter(cx.other_members().map(|member| member.id)) {
            cx.raft.snapshot_ended(peer, false);
        }
        self.peers.connections.close(cx);
        fx.out.push(Output::Peers(Vec::new()));
    }

    /// Passes the result of a disk operation to its owner.
    fn handle_disk(&mut self, owner: Option<Owner>, done: &OpResult, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        self.log.latency.record_progress(cx.now);
        match owner {
            // An operation without an owner may be one that the log has begun during the boot.
            Some(Owner::Log) | None => self.handle_log_result(done, fx),
            Some(Owner::Snapshots) => self.advance_snapshots(Completion::Disk(done), fx),
            Some(Owner::StartFiles) => self.start_files.handle_disk(cx, done, fx.ops),
            Some(Owner::DirectoryCheck) => return self.handle_listing(done, fx),
            Some(Owner::Scrubber) => return self.repair.scrubber.handle_listing(cx, done),
            Some(Owner::RestartCheck) => return self.repair.restart.handle_listing(cx, done),
            Some(Owner::EntryOffer) => return self.repair.entry_offer.handle_read(cx, done),
            Some(Owner::Roster) => self.repair.roster.handle_disk(cx, done, fx.ops),
            Some(Owner::Peers) => {
                for (message, intro) in self.peers.handle_disk(cx, done, fx.ops) {
                    self.handle_message(message, intro, fx);
                }
            }
            Some(Owner::PeerSecret) => self.secret.handle_disk(cx, done, fx.ops),
            Some(Owner::Origin) => self.origin.handle_disk(cx, done, fx.ops),
            Some(Owner::DataLoss) => {
                // Peers learn of new boot IDs only in the handshake.
                if self.data_loss.handle_disk(cx, done, fx) {
                    self.reconnect(fx);
                }
            }
            Some(Owner::Quarantine) => {
                self.corruption.handle_quarantine_file(cx, done, fx);
                // An earlier process may have gone out of service.
                self.enforce_fitness();
            }
            Some(Owner::StateOrigin) => self.corruption.origin.handle_read(done),
            Some(Owner::RootReset) => self.lifecycle.root_reset.handle_read(cx, done, fx),
            Some(Owner::Space) => self.space.compactor.handle_disk(cx, done, fx.ops),
            // The other parts start no disk operations.
            Some(_) => {}
        }
        self.defer_exit(done, fx);
    }

    fn handle_log_result(&mut self, done: &OpResult, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        match self.log.handle(cx, done, fx.ops) {
            WalEvent::Durable(ticket) => {
                fx.with_owner(Owner::Snapshots, |fx| {
                    self.snapshots.finish(&mut self.log, ticket, fx);
                });
                if self.log.has_recovered() {
                    self.log.check_space(cx.now, fx);
                }
            }
            WalEvent::RoomChanged => self.log.check_space(cx.now, fx),
            WalEvent::Fault(error) => cx.exit_on_disk_error("writing the log failed", &error),
            WalEvent::Progress => {}
            WalEvent::Unrelated => snapshots::exit_on_io_error(cx, done),
        }
    }

    /// Passes the result of an HTTP call to its owner, which ignores a call that it has abandoned.
    fn handle_response(
        &mut self,
        owner: Option<Owner>,
        call: CallId,
        result: Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let cx = &mut self.cx;
        match owner {
            Some(Owner::Origin) => {
                if let Some((from, cause)) = self.origin.handle_response(cx, call, &result) {
                    self.peers.refuse(cx, from, cause, fx);
                }
            }
            Some(Owner::Founders) => self.founders.handle_response(cx.now, call),
            Some(Owner::Versions) => {
                let response = result.ok().filter(|response| response.status == 200);
                if let Some(peer) = self.versions.handle_response(cx, call, response.as_ref()) {
                    self.priorities.record_response(peer, response.as_ref());
                }
            }
            Some(Owner::PeerSecret) => self.secret.rollout.handle_response(cx, call, &result),
            Some(Owner::DuplicateCheck) => {
                self.duplicate_check.handle_response(cx, call, &result, fx);
            }
            Some(Owner::MoveRequest) => self.move_request.handle_response(cx, call, &result, fx),
            Some(Owner::MoveChecks) => self.move_checks.handle_response(cx, call, &result),
            Some(Owner::LearnerLinks) => self.learner_links.handle_response(cx, call, &result),
            Some(Owner::Snapshots) => fx.with_owner(Owner::Snapshots, |fx| {
                self.snapshots.handle_response(cx, &mut self.log, call, &result, fx);
            }),
            Some(Owner::ValueRepair) => self.repair.values.handle_response(cx, call, &result, fx),
            Some(Owner::RestartCheck) => self.repair.restart.handle_response(call, &result, fx),
            Some(Owner::Comparison) => {
                self.corruption.comparison.handle_response(cx.now, call, &result);
            }
            Some(Owner::Promotions) => self.clients.promotions.handle_response(cx, call, &result),
            Some(Owner::ConfChanges) => {
                self.clients.conf_changes.handle_response(cx, call, &result);
            }
            Some(Owner::Leases) => self.leases.handle_response(cx, call, &result),
            // The call is left over from the boot.
            _ => {}
        }
    }

    /// Passes the result of a task to its owner, which ignores a task that it has abandoned.
    fn handle_task_result(
        &mut self,
        owner: Option<Owner>,
        call: CallId,
        result: TaskResult,
        fx: &mut Effects<'_>,
    ) {
        let cx = &mut self.cx;
        // A task without an owner is left over from the boot.
        let Some(owner) = owner else { return };
        match result {
            TaskResult::Applied(results) => {
                if let Some(task) = cx.background_apply.as_mut().filter(|task| task.call == call) {
                    task.results = Some(results);
                }
            }
            TaskResult::Storage(outcome) => match (owner, *outcome.0) {
                (Owner::Snapshots, outcome) => {
                    self.advance_snapshots(Completion::Work(call, &outcome), fx);
                }
                (Owner::Scrubber, ResultKind::Scrubbed(is_damaged)) => {
                    self.repair.scrubber.handle_verified(cx.now, call, is_damaged);
                }
                (Owner::ValueRepair, ResultKind::FoundDamagedValues(found)) => {
                    self.repair.values.handle_scanned(cx, found, fx);
                }
                (Owner::ValueRepair, ResultKind::RestoredValues) => {
                    self.repair.values.is_restoring = false;
                }
                (Owner::Hashing, ResultKind::Hashed(progress)) => {
                    self.corruption.handle_hashed(cx, call, progress, fx);
                }
                _ => {}
            },
            result => match (owner, result) {
                (Owner::Snapshots, result) => fx.with_owner(Owner::Snapshots, |fx| {
                    self.snapshots.handle_task_result(cx, call, result, fx);
                }),
                (Owner::Comparison, TaskResult::HashedKeys(Ok(hash))) => {
                    self.corruption.comparison.handle_local_hash(call, hash.hash);
                }
                (Owner::Space, TaskResult::Largest(largest)) => {
                    self.space.report_largest(cx, largest, fx);
                }
                _ => {}
            },
        }
    }

    /// Tells the owner of an optional task that no result will come.
    fn handle_dropped_task(&mut self, now: Instant, call: CallId) {
        match self.calls.take(call) {
            Some(Owner::Comparison) => self.corruption.comparison.handle_dropped_task(now, call),
            Some(Owner::Hashing) => self.corruption.abandon_hash(),
            Some(Owner::Apply) => drop(self.cx.background_apply.take_if(|task| task.call == call)),
            _ => {}
        }
    }

    /// Sets the damaged value for which an essential task has waited too long.
    pub(crate) const fn set_blocking_value(&mut self, value: Option<DamagedValue>) {
        self.repair.restart.blocking_value = value;
    }
}
