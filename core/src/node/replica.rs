//! A running member of a cluster.
//!
//! `Replica` is a coordinator. Its parts are grouped by the question that they answer:
//!
//! | group | question |
//! |---|---|
//! | `membership` | Who is in the cluster? |
//! | `disk` | What is on the disk? |
//! | `participation` | May this member take part? |
//! | `serving` | What do clients get? |
//! | `ttl` | What expires? |
//!
//! A group imports only from those above it in this table. Each part owns its state, and borrows
//! the shared `Context` plus the few other parts that its signatures name.
//!
//! An input only updates one or two parts (`inputs.rs`, `requests.rs`), and so does a committed
//! entry (`apply.rs`). `Replica::wake` then does all pending work in a fixed order, so that many
//! inputs share one disk sync and one message to each follower. It ends with a new view (`view.rs`).
//!
//! Each call, task and disk operation names its `Owner`, so its result goes to one part. Each part
//! reports its own deadline. One verdict says whether the member may lead, vote and serve
//! (`participation/verdict.rs`).

// What all parts share.
mod context;
mod durable_file;

// The groups.
pub mod disk;
mod membership;
pub mod participation;
mod serving;
mod ttl;

// What reaches the parts.
mod apply;
mod inputs;
mod requests;

// What the parts show to the shell.
mod view;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::applied::AppliedEntries;
use crate::base::fitness::Impairment;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::owner::{Owner, PendingResults};
use crate::base::phase::OutageEvidence;
use crate::base::release::THIS_RELEASE;
use crate::base::rng::{Rng, RngStream};
use crate::base::status::LoneStart;
use crate::base::time::{Duration, Instant, Now};
use crate::base::timer::Timer;
use crate::config::Config;
use crate::interface::progress::Progress;
use crate::interface::{Effects, Exit, Output, PeerMessage};
use crate::node::boot::{BootOutcome, RestoredState};
use crate::peer::headers::LocalMember;
use crate::raft::{Body, InitialState, Raft, RaftSettings};
use crate::state::cluster::boots::AckPosition;
use crate::state::cluster::identity::Introduction;
use crate::state::entry::redactor::Redactor;
use crate::storage::dump::StateSnapshot;
use context::{Context, Start};
use disk::directory_check::DirectoryCheck;
use disk::durable_log::DurableLog;
use disk::repair::Repair;
use disk::snapshots::Snapshots;
use disk::start_files::StartFiles;
use membership::duplicate_check::DuplicateCheck;
use membership::founders::FounderDialer;
use membership::learner_links::LearnerLinks;
use membership::move_checks::MoveChecks;
use membership::move_request::{self, MoveRequest};
use membership::origin::OriginCheck;
use membership::peer_secret::SecretKeeper;
use membership::peers::KnownPeers;
use membership::priorities::Priorities;
use membership::versions::Versions;
use membership::{migration, progress, promote, successors};
use participation::corruption::CorruptionDetector;
use participation::data_loss::DataLossDetector;
pub(crate) use participation::lifecycle::AuthSetup;
use participation::lifecycle::Lifecycle;
use participation::lifecycle::swapped_directory::refuse_swapped_directory;
use participation::log_comparison::LogComparison;
use serving::clients::Clients;
use serving::space::Space;
use ttl::expiry::KeyExpiry;
use ttl::leases::Leases;
use ttl::sessions::SessionExpiry;

/// The timeout of a client's request: 5 s plus two election timeouts, as in etcd.
pub(crate) fn request_timeout(config: &Config) -> Duration {
    Duration::from_secs(5) + config.election_timeout * 2
}

/// A member with a log, a state machine and peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Replica {
    pub(super) cx: Context,
    log: DurableLog,
    /// The owners of the calls and tasks in flight. `DiskOps` has those of the disk operations.
    calls: PendingResults<CallId>,
    start_files: StartFiles,
    directory: DirectoryCheck,
    /// The exit for a missing file, while the directory is being checked.
    #[serde(skip)]
    deferred_exit: Option<Exit>,
    snapshots: Snapshots,
    peers: KnownPeers,
    secret: SecretKeeper,
    origin: OriginCheck,
    founders: FounderDialer,
    learner_links: LearnerLinks,
    move_request: MoveRequest,
    duplicate_check: DuplicateCheck,
    move_checks: MoveChecks,
    data_loss: DataLossDetector,
    log_comparison: LogComparison,
    corruption: CorruptionDetector,
    repair: Repair,
    /// The cluster version, and the upgrades that depend on the versions of the members.
    versions: Versions,
    priorities: Priorities,
    clients: Clients,
    /// The entries that were applied since the last view.
    #[serde(skip)]
    journal: AppliedEntries,
    leases: Leases,
    /// The clock by which v2 keys expire.
    expiry: KeyExpiry,
    sessions: SessionExpiry,
    /// The quota, its alarm, and compaction.
    space: Space,
    /// The start and the drain.
    lifecycle: Lifecycle,
    /// See [`BootOutcome::stray_flags`]. Only the status reads it.
    #[serde(skip)]
    stray_flags: Option<String>,
    /// See [`Config::shared_settings`]. Only the status reads them.
    #[serde(skip)]
    shared_settings: Arc<BTreeMap<String, String>>,
    /// See [`BootOutcome::lone_start`]. It stands in for the state until the member is ready.
    #[serde(skip)]
    lone_start: Option<LoneStart>,
}

impl Replica {
    pub(crate) fn new(
        config: Arc<Config>,
        seed: [u8; 32],
        booted: BootOutcome,
        now: Now,
        fx: &mut Effects<'_>,
    ) -> Self {
        let BootOutcome { owner, is_first_start: fresh, hard, log, snapshot, .. } = booted;
        let settings = RaftSettings {
            id: owner.member,
            heartbeat_interval: config.heartbeat_interval,
            election_timeout: config.election_timeout,
        };
        let RestoredState { state, conf, dropped, replayed_bytes, has_migrated } = booted.restored;
        let applied = log.base().index;
        let saved = snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
        let mut snapshots =
            Snapshots::new(booted.snap_dir, booted.segments, saved, config.storage.snapshot_count);
        snapshots.resume(snapshot, dropped, applied, replayed_bytes);
        let start = if fresh { Start::First } else { Start::Restart };
        let ack_baseline = AckPosition::from_log(hard.term, log.last());
        let wait_until = now.mono + config.election_timeout;
        let mut lifecycle =
            Lifecycle::new(&config, now.mono, start, &log, hard.commit.max(applied));
        let initial = InitialState { hard, log, conf, applied };
        let mut raft = Raft::new(settings, initial, Rng::new(seed, RngStream::Election), now.mono);
        raft.set_limits(config.raft_limits);
        let join_members = booted.join_members.into_iter().collect();
        let mut cx =
            Context::new(config, owner, now, raft, state, join_members, booted.join_version);
        if cx.config.role.leader_priority == 0 {
            cx.raft.campaign_last();
        }
        cx.is_restoring = booted.repairs.is_restoring;
        cx.roster_index = booted.repairs.roster_index;
        cx.activity.repairs = booted.repairs.resets;
        booted.repairs.damaged.into_iter().for_each(|file| cx.damage.report(file));
        let config = &cx.config;
        let peers = KnownPeers::open(fx.ops);
        lifecycle.root_reset.begin_read(fx.ops);
        let mut replica = Self {
            directory: DirectoryCheck::new(now.mono, start),
            deferred_exit: None,
            log: DurableLog::new(booted.wal.with_end_markers(), config.storage.segments),
            calls: PendingResults::default(),
            start_files: StartFiles::open(config, fx.ops),
            snapshots,
            peers,
            secret: SecretKeeper::new(booted.secret),
            repair: Repair::default(),
            origin: OriginCheck::default(),
            founders: FounderDialer::new(config),
            learner_links: LearnerLinks::new(&cx),
            move_request: MoveRequest::default(),
            duplicate_check: DuplicateCheck::default(),
            move_checks: MoveChecks::default(),
            log_comparison: LogComparison::new(start),
            data_loss: DataLossDetector::new(
                booted.identity,
                booted.is_marked_migrating,
                ack_baseline,
                wait_until,
                start,
            ),
            corruption: CorruptionDetector::new(&cx, start, now.mono),
            versions: Versions::new(now.mono),
            priorities: Priorities::default(),
            clients: Clients::default(),
            journal: AppliedEntries::default(),
            leases: Leases::new(&config.thresholds),
            expiry: KeyExpiry::new(now),
            sessions: SessionExpiry::default(),
            space: Space::new(config, now.mono, fx.ops),
            lifecycle,
            stray_flags: booted.stray_flags,
            shared_settings: Arc::new(config.shared_settings()),
            lone_start: booted.lone_start,
            cx,
        };
        plant!(ReadTooEarly, replica.cx.ready = true);
        replica.repair.entry_offer.files = booted.repairs.entries;
        replica.repair.entry_offer.roster_nonce = booted.repairs.roster_nonce;
        replica.secret.has_roster = booted.repairs.roster_nonce.is_some();
        if let Some(roster) = &booted.repairs.unsaved_roster {
            replica.repair.roster.write(roster, fx.ops);
        }
        if booted.repairs.is_adopted {
            replica.corruption.origin.record_snapshot(saved, fx.ops);
        }
        if has_migrated {
            replica.data_loss.mark_migrating();
        }
        replica.replay_log(now, fx);
        let cx = &mut replica.cx;
        replica.origin.load(cx, booted.origin, start);
        refuse_swapped_directory(cx);
        if cx.exit.is_none() {
            move_request::record_flag(cx, &mut replica.origin, fx);
        }
        // A snapshot may have replaced the entry that removed this member.
        let is_removed = cx.is_removed();
        plant!(IgnoreRemovalInSnapshot, let is_removed = false);
        if is_removed {
            replica.lifecycle.stop.mark_removed(now.mono);
        }
        if start == Start::Restart {
            fx.out.extend(
                cx.config.environment_proxy.bypass_note(cx.other_members()).map(Output::Note),
            );
        }
        replica.data_loss.init_integrity(cx, start, fx);
        replica.enforce_fitness();
        let cx = &mut replica.cx;
        // The only voter need not wait for an election timeout.
        if booted.campaign && cx.config.role.leader_priority > 0 || cx.is_only_voter() {
            cx.raft.campaign(now.mono);
        }
        replica
    }

    /// Does all pending work. Each phase consumes what the phases before it have produced.
    fn wake(&mut self, now: Now, fx: &mut Effects<'_>) {
        // First, so that all later phases see the current leader.
        self.run_timers(fx);
        self.run_housekeeping(now, fx);
        self.propose_requests(now, fx);
        self.apply_committed(fx);
        if let Some((id, response)) = self.secret.release(&self.cx) {
            self.clients.proposals.complete(&mut self.cx, id, response);
        }
        if self.clients.proposals.observe_term(&self.cx) {
            self.propose_requests(now, fx);
        }
        // After applying, so that each entry of the setup follows the last one at once.
        self.lifecycle.auth_setup.advance(&mut self.cx);
        // Before the state is sent to a client or a peer.
        let knows_auth = self.lifecycle.knows_auth(&self.cx);
        self.secret.advance(&mut self.cx, &self.peers, knows_auth, fx);
        self.check_corruption(now, fx);
        // After applying, so that snapshots and reads see the newest state.
        self.write_files(fx);
        self.repair_files(fx);
        self.serve_clients(fx);
        self.advance_phase();
        // After all phases that propose, so that their entries share one write and one message.
        self.flush_raft(fx);
        self.log.time_own_operations(self.cx.now);
        self.expiry.tick(&self.cx, &self.peers, now);
        plant!(RespondBeforeView, fx.out.append(&mut self.cx.replies));
        // The view precedes the responses, so that a client can read its own write.
        self.publish_view(fx);
        fx.out.append(&mut self.cx.replies);
        // Last, so that only requests that are still waiting get rejected.
        self.exit_if_due(fx);
        self.check_invariants();
    }

    /// Records the progress of a start, or takes the next step of a drain.
    fn advance_phase(&mut self) {
        let Self { cx, lifecycle, clients, log_comparison, .. } = self;
        lifecycle.start.advance(cx, log_comparison.rules_out_majority(cx));
        if lifecycle.stop.is_stopping() {
            clients.watches.close_all(cx);
            lifecycle.stop.drain(cx, clients.proposals.oldest());
        }
    }

    /// Ends a drain that is complete. Fails the remaining requests before any exit.
    fn exit_if_due(&mut self, fx: &mut Effects<'_>) {
        let Self { cx, clients, leases, lifecycle: Lifecycle { stop, .. }, .. } = self;
        let has_requests = |cx: &Context| clients.has_requests(cx) || leases.request_count() > 0;
        if stop.is_stopping() && stop.is_complete(cx, has_requests(cx)) {
            debug_assert!(
                !cx.ready || !has_requests(cx) || stop.is_overdue(cx),
                "a drain fails requests only at its timeout"
            );
            cx.exit.get_or_insert_with(|| stop.exit());
            self.directory.record_stop(self.log.wal(), fx.ops);
        }
        if cx.exit.is_some() {
            clients.reject_all(cx, leases.take_clients());
            fx.out.append(&mut cx.replies);
        }
    }

    /// Advances Raft's timers, and fails the requests that have timed out.
    fn run_timers(&mut self, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        cx.raft.set_release(self.versions.etcd_release(cx));
        cx.raft.set_pure(cx.mode().is_pure());
        self.snapshots.compact_log(cx);
        self.data_loss.finish_integrity_check(cx, self.log_comparison.is_waiting());
        self.log.latency.measure(cx, fx.ops.syncing_bytes());
        // Before Raft's timers, so that an unfit member does not campaign.
        self.enforce_fitness();
        let cx = &mut self.cx;
        cx.count_late_heartbeats();
        cx.raft.tick(cx.now);
        if cx.config.role.learner_serves {
            cx.raft.forget_silent_leader(cx.now);
        }
        cx.observe_leader();
        cx.update_contacts();
        self.lifecycle.check_quorum(cx, fx);
        self.clients.proposals.expire(cx);
    }

    /// Does the work that no client has requested.
    fn run_housekeeping(&mut self, now: Now, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        // First, because the gate drops all other proposals until then.
        if let Some(cause) = cx.log_raise(now.wall) {
            fx.log(Note::RaiseWaits { cause });
        }
        self.lifecycle.publish_attributes(cx, &self.data_loss);
        plant!(ExpireByOwnClock if !cx.raft.leads(), cx.state.store.expire(now.wall.unix_nanos()));
        cx.update_links();
        self.peers.connections.dismiss_overdue(cx);
        self.learner_links.advance(cx, fx);
        self.move_request.advance(cx, &mut self.origin, &mut self.move_checks, fx);
        self.move_checks.advance(cx, fx);
        self.duplicate_check.advance(cx, fx);
        self.log_comparison.advance(cx, &mut self.peers, self.data_loss.has_lost_data(), fx);
        self.data_loss.finish_integrity_check(cx, self.log_comparison.is_waiting());
        if cx.is_established_leader() {
            self.expiry.expire_keys(cx, now);
            self.versions.monitor(cx, self.priorities.has_preferred_peer(cx), fx);
            self.versions.propose_nonce(cx, &self.peers, now.wall);
            promote::promote_learner(cx);
            successors::advance(cx, fx);
        } else {
            self.versions.stop_monitoring();
        }
        self.priorities.advance(cx);
        self.lifecycle.root_reset.advance(cx, fx);
        fx.with_owner(Owner::Snapshots, |fx| {
            self.snapshots.maintain_reserve(cx, &mut self.log, fx);
        });
        self.log.retry(cx.now, !self.snapshots.needs_free_space(), fx.ops);
        self.log.report_if_full(cx);
        self.log.observe_room();
        // Before the proposals, so that they wait for the next leader if this one has no room.
        self.enforce_fitness();
        self.log_comparison.campaign_if_first(&mut self.cx);
        self.space.check(&mut self.cx, self.snapshots.unsaved_bytes(), fx);
        self.dial_founders(fx);
    }

    fn dial_founders(&mut self, fx: &mut Effects<'_>) {
        if !self.founders.is_enabled() {
            return;
        }
        let cx = &self.cx;
        let local = LocalMember {
            member: cx.owner.member,
            cluster_id: cx.owner.cluster,
            personality: self.versions.profile(cx),
            cluster: cx.members(),
            said: self.introduction(),
            peers: self.peers.known(),
        };
        self.founders.advance(cx, &local, fx);
    }

    /// What this member says about itself in each request to a peer.
    fn introduction(&self) -> Introduction {
        Introduction {
            incarnation: Some(self.data_loss.incarnation()),
            nonce: self.cx.state.cluster.nonce,
            server: None,
            release: Some(THIS_RELEASE),
            boots: self.data_loss.durable_boots(),
            evidence: None,
        }
    }

    /// Proposes the writes and the membership change that clients are waiting for.
    fn propose_requests(&mut self, now: Now, fx: &mut Effects<'_>) {
        if self.cx.owes_raise() {
            return;
        }
        let backpressure = self.snapshots.backpressure(&self.cx);
        for message in self.clients.forwarded.release(&self.cx, backpressure) {
            self.step_raft(message, fx);
        }
        let Self { cx, log, peers, clients, expiry, data_loss, .. } = self;
        let stamp_ttl = |cx: &mut Context, draft| expiry.stamp_local_ttl(cx, peers, draft);
        // Nothing repeats a proposal that is lost with its connection. And without a stream, each would
        // need a request of its own, for which only a few can queue.
        if !data_loss.will_reconnect() && !cx.awaits_leader_stream() {
            clients.proposals.propose(cx, log, backpressure, stamp_ttl, fx);
        }
        clients.promotions.send(cx, now, &mut clients.conf_changes, fx);
        clients.conf_changes.propose(cx, log, peers, fx);
    }

    fn apply_committed(&mut self, fx: &mut Effects<'_>) {
        // Compacting first keeps applied entries in the log for one more loop iteration, so that
        // the simulator can inspect them.
        self.snapshots.compact_log(&mut self.cx);
        self.apply_brief(fx);
        migration::refuse_old_cluster(&mut self.cx);
        plant!(NoticeSwapLate, return);
        // The entries may reveal that this is another member's directory. In that case the member
        // must exit before it publishes a view.
        if !self.cx.ready {
            refuse_swapped_directory(&mut self.cx);
        }
    }

    /// Advances the corruption checks. A member that goes out of service fails all its clients.
    fn check_corruption(&mut self, now: Now, fx: &mut Effects<'_>) {
        let was_out = self.corruption.is_reported_out_of_service();
        if self.corruption.judge(&mut self.cx, now, fx) {
            self.enforce_fitness();
            self.cx.observe_leader();
        }
        self.corruption.advance(&mut self.cx, fx);
        if self.cx.fitness.has(Impairment::OutOfService) && !was_out {
            self.clients.reject_all(&mut self.cx, self.leases.take_clients());
        }
    }

    /// Starts the writes of all files other than the log.
    fn write_files(&mut self, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        fx.with_owner(Owner::Snapshots, |fx| {
            self.snapshots.run(cx, &mut self.log, &self.peers, self.data_loss.incarnation(), fx);
        });
        self.origin.write_if_due(cx, fx.ops);
        self.peers.write_if_due(cx.now, &cx.state.cluster.removed, fx.ops);
        self.data_loss.write_if_due(cx, fx.ops);
        self.directory.begin_if_due(cx.now, self.log.wal(), fx.ops);
        // On a full disk, the identity is written into the space of the reserve file. So the
        // reserve is created only once the identity is durable.
        if self.data_loss.durable_boots().is_some() {
            self.start_files.ensure_reserve(cx.now, fx.ops);
        }
    }

    /// Advances the v3 API and the linearizable reads, which depend on the applied state.
    fn serve_clients(&mut self, fx: &mut Effects<'_>) {
        let may_publish = self.may_publish_view();
        let Self { cx, log, clients, leases, space, .. } = self;
        self.versions.propose_enable_v3(cx);

        clients.resume_deferred(cx, space);
        leases.serve(cx, &mut clients.reads, fx);
        space.compactor.compact_if_due(cx, fx.ops);
        self.sessions.remove_expired(cx);
        clients.finish_transfers(cx);
        space.sweep(cx, clients.counters.puts, |record| self.snapshots.record_dropped(record));
        space.repack(cx, self.snapshots.is_relocating() || self.repair.values.is_restoring);
        let serve_lease = |cx: &mut Context, request| leases.respond(cx, request);
        clients.reads.serve(cx, log, may_publish, serve_lease, &mut clients.finishes);
        clients.finishes.advance(cx);
        clients.promotions.complete(cx);
    }

    /// Writes Raft's new entries to the log, and sends the messages that need not wait for a sync.
    fn flush_raft(&mut self, fx: &mut Effects<'_>) {
        let cx = &mut self.cx;
        cx.raft.flush();
        if let Some(batch) = cx.raft.take_batch() {
            self.expiry.record_arrival(cx, &batch.entries);
            self.log.write(cx, &batch, fx.ops);
        }
        // After a reconnect, the messages need their connections. Other changes follow the messages, so
        // that a removed peer still gets its own.
        if cx.ready && self.peers.connections.are_closed() {
            fx.out.extend(self.peers.connections.update(cx).map(Output::Peers));
        }
        let may_send = self.data_loss.may_send();
        for mut outgoing in cx.raft.take_messages().collect::<Vec<_>>() {
            migration::translate_for_etcd(cx, &mut outgoing.message);
            if let Body::VoteResponse { despite_loss, .. } = &mut outgoing.message.body {
                *despite_loss = cx.raise.votes_despite_loss;
            }
            if may_send && self.peers.is_compatible(cx, outgoing.message.to) {
                self.data_loss.record_sent(&outgoing.message);
                self.log.durability.hold(outgoing);
            }
        }
        let may_send_state =
            self.corruption.is_loaded() && !cx.fitness.has(Impairment::OutOfService);
        self.log.durability.release(|message| {
            if may_send_state || !matches!(message.body, Body::Snapshot(_)) {
                fx.out.push(Output::Send(PeerMessage::Raft(message)));
            }
        });
        for note in cx.raft.take_notes() {
            match note {
                Note::PeerRefused { peer: Some(id), cause } => self.peers.refuse(cx, id, cause, fx),
                other => fx.log(other),
            }
        }
        fx.out.extend(self.peers.connections.update(cx).map(Output::Peers));
    }

    /// Asserts the invariants that hold between wakes. No input can violate them.
    fn check_invariants(&self) {
        self.cx.raft.check_invariants();
        assert!(self.cx.replies.is_empty(), "a wake sends all responses");
        self.clients.check_invariants();
        self.leases.check_invariants();
        self.peers.check_invariants();
        self.snapshots.check_invariants(&self.cx);
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(crate) fn recount(&self) {
        self.cx.raft.recount();
        self.clients.proposals.recount();
        self.clients.forwarded.recount();
        self.leases.recount();
        self.cx.state.store.as_image().recount();
        self.cx.state.keys.as_image().recount();
    }

    /// Whether the next wake would apply entries.
    pub(crate) fn has_to_apply(&self) -> bool {
        !self.is_detached() && self.cx.background_apply.is_none() && self.cx.raft.has_to_apply()
    }

    /// When the next wake is due, and why. The first timer wins a tie.
    pub(crate) fn deadline(&self) -> Option<(Instant, Timer)> {
        if self.is_detached() {
            return self.repair.restart.deadline().map(|at| (at, Timer::RestartCheck));
        }
        let cx = &self.cx;
        let is_leader = cx.is_established_leader();
        // A timer whose work cannot be done now must be off, or the node would wake without end.
        let only_if = |is_on: bool, at: Option<Instant>| if is_on { at } else { None };
        let is_leader_silent = cx.fitness.has(Impairment::LeaderSilent);
        let timers = [
            (self.clients.deadline(cx), Timer::Request),
            (self.snapshots.deadline(), Timer::Snapshot),
            (self.log.deadline(), Timer::Log),
            (self.log.latency.deadline(cx), Timer::DiskLatency),
            (self.data_loss.deadline(), Timer::DataLoss),
            (self.directory.deadline(), Timer::DirectoryCheck),
            (self.peers.deadline(), Timer::Peers),
            (self.secret.deadline(), Timer::PeerSecret),
            (self.origin.deadline(), Timer::Origin),
            (self.founders.deadline(), Timer::Founders),
            (self.move_request.deadline(), Timer::MoveRequest),
            (self.log_comparison.deadline(), Timer::LogComparison),
            (self.repair.scrubber.deadline(), Timer::Scrubber),
            (only_if(!is_leader_silent, cx.raft.leader_silent_at()), Timer::LeaderSilence),
            (cx.election_overdue_at(), Timer::LeaderSilence),
            (self.lifecycle.start.deadline(cx), Timer::StartStall),
            (self.lifecycle.stop.deadline(cx), Timer::Stop),
            (self.lifecycle.publish_deadline(cx, &self.data_loss), Timer::Publish),
            (only_if(is_leader, self.expiry.deadline(cx)), Timer::KeyExpiry),
            (is_leader.then_some(self.versions.next_poll()), Timer::Version),
            (self.leases.deadline(cx), Timer::Leases),
            (self.sessions.deadline(cx), Timer::Sessions),
            (self.space.compactor.deadline(), Timer::Compaction),
            (self.clients.v3_deadline(), Timer::Request),
            (self.space.deadline(cx), Timer::Space),
            (self.corruption.deadline(cx), Timer::CorruptionCheck),
            (self.lifecycle.root_reset.deadline(cx), Timer::RootReset),
            (self.lifecycle.auth_setup.deadline(cx), Timer::RootReset),
            (self.repair.values.deadline(), Timer::ValueRepair),
            (self.repair.roster.deadline(cx), Timer::Roster),
            (self.repair.restart.deadline(), Timer::RestartCheck),
        ];
        plant!(NoIdentityTimer, let timers = timers.map(|(at, timer)| match timer {
            Timer::DataLoss | Timer::DirectoryCheck | Timer::LogComparison => (None, timer),
            _ => (at, timer),
        }));
        let mut first = cx.raft.deadline();
        for &(at, timer) in &timers {
            if let Some(at) = at
                && first.is_none_or(|(earliest, _)| at < earliest)
            {
                first = Some((at, timer));
            }
        }
        first
    }

    /// Records that peers could connect while this member was starting.
    pub(crate) const fn expect_early_handshakes(&mut self) {
        self.data_loss.expect_early_handshakes();
    }

    /// Takes over what the boot sequence has learned about the peers.
    pub(crate) const fn set_outage_evidence(&mut self, evidence: OutageEvidence) {
        self.lifecycle.start.outage = evidence;
    }

    /// Records whether the client port is open.
    pub(crate) const fn set_port_open(&mut self, is_open: bool) {
        self.lifecycle.stop.is_port_open = is_open;
    }

    /// The replication progress of all members, if this member leads.
    pub(crate) fn progress(&self) -> Option<Progress> {
        progress::report(&self.cx)
    }

    /// Whether a state snapshot and the serialized replica together restore this member exactly.
    pub(crate) fn is_copyable(&self) -> bool {
        // The file with root's new password has a checksum, so its hash cannot be redacted.
        !self.lifecycle.root_reset.is_reading()
            && !self.secret.is_delaying()
            && !self.cx.raft.is_installing()
            && !self.clients.has_deferred_writes()
            && self.snapshots.is_copyable()
            && self.corruption.is_copyable()
            && self.cx.exit.is_none()
            && self.cx.background_apply.is_none()
            && self.deferred_exit.is_none()
            && self.cx.damage.suspects.is_empty()
            && !self.cx.state.keys.as_image().needs_sweep()
    }

    /// Redacts secrets and values outside the replicated state, and zeroes encoded file contents.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        let redact = &mut |data: &mut Bytes| redactor.redact(data);
        self.cx.raft.for_each_data(redact);
        self.log.durability.for_each_data(redact);
        for (message, _) in &mut self.peers.held {
            message.for_each_data(redact);
        }
        self.clients.redact(redactor);
        Arc::make_mut(&mut self.cx.config).redact(redactor);
        self.zero_pending_writes();
    }

    /// Zeroes the data that is already encoded for a file.
    pub(crate) fn zero_pending_writes(&mut self) {
        self.log.zero_pending_writes();
        self.snapshots.zero_dropped_records();
    }

    /// Adds the replicated state to a deserialized replica.
    pub(crate) fn restore(&mut self, snapshot: StateSnapshot) {
        let cluster = self.cx.state.cluster.clone();
        self.cx.load_state(snapshot, self.cx.state.term);
        self.cx.state.cluster = cluster;
    }
}
