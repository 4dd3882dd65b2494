//! A running member of a cluster.
//!
//! Inputs change the state of one of its parts. `Replica::wake` then does all pending work, always
//! in this order: timers, proposals, entries to apply, appends to followers, one write to the log,
//! the messages that may leave, the view for readers, and last the answers to clients. So clients
//! find in the view what they were told.

mod advertised;
mod apply;
mod arrivals;
mod auth_index;
mod background;
mod clients;
mod compactor;
mod conf_changes;
mod connections;
mod data_loss;
pub mod durability;
mod durable_log;
mod expiry;
mod known_peers;
mod leadership;
mod leases;
mod promote;
pub(crate) mod quota;
mod reads;
mod release;
mod requests;
mod reserve;
mod root_reset;
mod snapshots;
mod space;
mod stale_flags;
mod state;
mod stop;
mod swapped_directory;
mod v3;
mod wal_location;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::disk::{AtomicWrite, OpResult};
use crate::base::id::{ClientId, LogOwner, MemberId};
use crate::base::note::Note;
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Duration, Instant, Now};
use crate::base::timer::Timer;
use crate::config::{BoundsReached, Config};
use crate::interface::{
    Effects, Exit, IndexStamp, LinkEvent, Output, RequestFailure, Response, View,
};
use crate::node::boot::{BootOutcome, RestoredSnapshot};
use crate::raft::{Body, EntryKind, InitialState, Message, ProposeResult, Raft, RaftSettings};
use crate::state::cluster::Cluster;
use crate::state::cluster::boots::AckPosition;
use crate::state::cluster::identity::Introduction;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::Command;
use crate::storage::checkpoint::Completion;
use crate::storage::dump::StateSnapshot;
use background::BackgroundWork;
use bytes::Bytes;
use clients::PendingRequests;
use compactor::Compactor;
use conf_changes::ConfChanges;
use connections::Connections;
use data_loss::DataLossDetector;
use durable_log::DurableLog;
use expiry::KeyExpiry;
use known_peers::KnownPeers;
use leadership::Leadership;
use leases::Leases;
use quota::Quota;
use reads::ReadQueue;
use reserve::ReserveFile;
use root_reset::RootReset;
use serde::{Deserialize, Serialize};
use snapshots::Snapshots;
use space::SpaceMonitor;
use stale_flags::FlagCheck;
use state::StateMachine;
use stop::StopState;

/// The timeout of a client's request: 5 s plus two election timeouts, as in etcd.
pub(crate) fn request_timeout(config: &Config) -> Duration {
    Duration::from_secs(5) + config.election_timeout * 2
}

/// A member with a log, a state machine and peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Replica {
    config: Arc<Config>,
    owner: LogOwner,
    pub(crate) raft: Raft,
    log: DurableLog,
    pub(crate) state: StateMachine,
    snapshots: Snapshots,
    /// Client requests that wait for an answer.
    clients: PendingRequests,
    reads: ReadQueue,
    v3: v3::V3State,
    leases: Leases,
    compactor: Compactor,
    conf_changes: ConfChanges,
    quota: Quota,
    space: SpaceMonitor,
    /// The other members.
    known_peers: KnownPeers,
    connections: Connections,
    leadership: Leadership,
    /// Whether a peer has reported a version of etcd before 3.0.
    has_v2_peer: bool,
    /// What this member does without being asked.
    background: BackgroundWork,
    expiry: KeyExpiry,
    /// This part and the next three keep files beside the log.
    data_loss: DataLossDetector,
    root_reset: RootReset,
    wal_location: Option<AtomicWrite>,
    reserve: ReserveFile,
    /// Whether this member has applied everything that it may have shown to clients before its
    /// restart.
    pub(crate) ready: bool,
    /// The index from which on the applied state tells whether authentication is on.
    auth_known_at: u64,
    /// The last entry that was in the log when this member was restarted. The notes about entries
    /// up to here were logged before.
    replayed_index: u64,
    /// Whether the flags of the first start were compared with the data.
    flag_check: FlagCheck,
    /// Answers that go out after the next view.
    #[serde(skip)]
    replies: Vec<Output>,
    /// Whether readers need a new view.
    view_dirty: bool,
    /// The bounds that were reached, without those of Raft.
    bounds_reached: BoundsReached,
    stop: StopState,
    #[serde(skip)]
    pub(crate) exit: Option<Exit>,
}

impl Replica {
    pub(crate) fn new(
        config: Arc<Config>,
        seed: [u8; 32],
        booted: BootOutcome,
        now: Now,
        fx: &mut Effects<'_>,
    ) -> Self {
        let BootOutcome {
            owner,
            identity,
            fresh,
            wal,
            snap_dir,
            segments,
            hard,
            log,
            snapshot,
            campaign,
            join_members,
        } = booted;
        let settings = RaftSettings {
            id: owner.member,
            heartbeat_interval: config.heartbeat_interval,
            election_timeout: config.election_timeout,
        };
        let last = snapshot.as_ref().map(|restored| restored.last).unwrap_or_default();
        let conf = snapshot.as_ref().map(|restored| (&restored.conf).into()).unwrap_or_default();
        let mut snapshots = Snapshots::new(snap_dir, segments, last.index, config.snapshot_count);
        let (snapshot_state, clock) = match snapshot {
            Some(RestoredSnapshot { last, conf, content, clock }) => {
                (snapshots.set_base(last, conf, content), clock)
            }
            None => (StateSnapshot::default(), Vec::new()),
        };
        let acked = AckPosition::from_log(hard.term, log.last());
        let replayed_index = if fresh { 0 } else { log.last().index };
        let auth_known_at = auth_index::auth_known_at(&log, hard.commit.max(last.index));
        let start = InitialState { hard, log, conf, applied: last.index };
        let rng = Rng::new(seed, RngStream::Election);
        let wait_until = now.mono + settings.election_timeout;
        let mut raft = Raft::new(settings, start, rng, now.mono);
        raft.set_limits(config.bounds.raft);
        let mut replica = Self {
            raft,
            log: DurableLog::new(wal, config.storage.segments),
            state: StateMachine::new(snapshot_state, last.term),
            snapshots,
            clients: PendingRequests::new(owner.member, now.wall),
            reads: ReadQueue::default(),
            v3: v3::V3State::default(),
            leases: Leases::new(&config.bounds),
            compactor: Compactor::new(config.v3.history, now.mono),
            conf_changes: ConfChanges::default(),
            quota: Quota::new(config.storage.quota),
            space: SpaceMonitor::default(),
            known_peers: KnownPeers::load(fx.ops),
            connections: Connections::new(join_members.into_iter().collect()),
            leadership: Leadership::new(now.mono),
            has_v2_peer: false,
            background: BackgroundWork::new(now.mono),
            expiry: KeyExpiry::new(now),
            data_loss: DataLossDetector::new(identity, acked, wait_until, fresh),
            root_reset: RootReset::load(fx.ops),
            wal_location: None,
            reserve: ReserveFile::Unknown,
            ready: planted!(ReadTooEarly),
            auth_known_at,
            replayed_index,
            flag_check: if fresh { FlagCheck::Done } else { FlagCheck::Pending },
            replies: Vec::new(),
            view_dirty: true,
            bounds_reached: BoundsReached::default(),
            stop: StopState::default(),
            exit: None,
            config,
            owner,
        };
        replica.write_wal_location(fx);
        // The first entries of a new cluster are committed from the start. They are applied now,
        // because they name the members, which must be known before the first campaign.
        clock.into_iter().for_each(|update| replica.apply_clock_update(now.mono, update));
        replica.restore_clock(now.mono);
        replica.apply_all(now, fx);
        replica.init_clock(now);
        replica.refuse_swapped_directory();
        if !fresh {
            let others = replica.state.cluster.iter().filter(|member| member.id != owner.member);
            let unused = replica.config.environment_proxy.unused(others);
            unused.into_iter().for_each(|note| fx.note(note));
        }
        replica.init_integrity(now.mono, fresh, fx);
        // The only voter need not wait for a leader.
        if campaign || replica.raft.conf().voters.iter().eq([&owner.member]) {
            replica.raft.campaign(now.mono);
        }
        replica
    }

    /// Does all pending work.
    pub(crate) fn wake(&mut self, now: Now, fx: &mut Effects<'_>) {
        self.raft.set_release(self.release());
        self.compact_log();
        self.finish_integrity_check(now.mono);
        self.raft.tick(now.mono);
        self.view_dirty |= self.leadership.set_leader(now.mono, self.raft.leader());
        self.check_quorum(now.mono, fx);
        self.expire_requests(now.mono);
        self.run_background(now, fx);
        self.reset_root(now.mono, fx);
        self.log.retry(now.mono, fx.ops);
        self.transfer_if_full(now.mono);
        self.check_space(now.mono, fx);
        self.propose_pending(now.mono, fx);
        self.propose_change(now.mono, fx);
        // Entries stay in the log for a turn after they are applied, where the simulator looks at them.
        self.compact_log();
        self.apply_batch(now, fx);
        // The entries may name another member, and the view that follows would show this one as it.
        if !self.ready {
            self.refuse_swapped_directory();
        }
        self.run_snapshots(now.mono, fx);
        self.write_peers(now.mono, fx);
        self.write_identity(now.mono, fx);
        self.ensure_reserve(fx);
        self.serve_v3(now.mono, fx);
        self.serve_reads(now.mono);
        self.raft.flush();
        if let Some(batch) = self.raft.take_batch() {
            self.record_arrival(now.mono, &batch.entries);
            self.log.write(&batch, fx.ops);
        }
        self.send_messages(now.mono, fx);
        let peers = self.connections.update(&self.state.cluster, self.owner.member);
        fx.out.extend(peers.map(Output::Peers));
        self.tick_clock(now);
        self.publish_view(fx);
        fx.out.append(&mut self.replies);
        self.advance_stop(now.mono, fx);
        self.raft.check_invariants();
    }

    /// When the next wake is due, and why.
    pub(crate) fn deadline(&self) -> Option<(Instant, Timer)> {
        let mut next = self.raft.deadline();
        let others = [
            self.clients.deadline().map(|at| (at, Timer::Request)),
            self.conf_changes.deadline().map(|at| (at, Timer::Request)),
            self.reads
                .deadline(request_timeout(&self.config), self.read_retry_interval())
                .map(|at| (at, Timer::Request)),
            self.snapshots.deadline().map(|at| (at, Timer::DiskRetry)),
            self.log.deadline().map(|at| (at, Timer::DiskRetry)),
            self.data_loss.deadline().map(|at| (at, Timer::DiskRetry)),
            self.known_peers.deadline().map(|at| (at, Timer::Remember)),
            self.stop.deadline().map(|at| (at, Timer::Stop)),
            self.background_deadline(),
            self.leases_deadline().map(|at| (at, Timer::Expire)),
            self.compactor.deadline().map(|at| (at, Timer::Expire)),
            self.v3.deadline().map(|at| (at, Timer::Request)),
            self.space.deadline().map(|at| (at, Timer::Request)),
            self.root_reset_deadline().map(|at| (at, Timer::Request)),
        ];
        for other in others.into_iter().flatten() {
            if next.is_none_or(|next| other.0 < next.0) {
                next = Some(other);
            }
        }
        next
    }

    /// The bounds that this member has reached since its start.
    pub(crate) const fn bounds_reached(&self) -> BoundsReached {
        BoundsReached { raft: self.raft.reached(), ..self.bounds_reached }
    }

    /// Whether one wake has left work for another.
    pub(crate) fn has_pending_work(&self) -> bool {
        self.raft.has_to_apply()
    }

    pub(crate) const fn owner(&self) -> LogOwner {
        self.owner
    }

    pub(crate) const fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Whether a copy of this member, made of its dump and of what is serialized, is equal to it.
    pub(crate) fn is_copyable(&self) -> bool {
        // The file with root's new password has a checksum, so its hash cannot be hidden.
        let is_reading = matches!(self.root_reset, RootReset::Reading(_));
        let is_busy = is_reading || self.raft.is_installing() || self.v3.has_deferred_writes();
        let is_busy = is_busy || !self.snapshots.is_copyable();
        self.exit.is_none() && !is_busy && !self.state.keys.as_image().needs_sweep()
    }

    /// Replaces secrets and values by letters, wherever they are outside the replicated state. What is
    /// already in the form of a file becomes zeros.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        let redact = &mut |data: &mut Bytes| redactor.redact(data);
        self.raft.for_each_data(redact);
        self.log.for_each_data(redact);
        self.known_peers.held.iter_mut().for_each(|(message, _)| message.for_each_data(redact));
        self.clients.for_each_data(redact);
        self.reads.redact(redactor);
        self.state.redact(redactor);
        let config = Arc::make_mut(&mut self.config);
        config.first_start.redact(redactor);
        // Only a start needs them, and they may have the password of root.
        config.endpoints.clear();
        self.zero();
    }

    /// Replaces all that is already in the form of a file by zeros.
    pub(crate) fn zero(&mut self) {
        self.log.zero();
        self.snapshots.zero();
    }

    /// Sets the content of the replicated state.
    pub(crate) fn restore(&mut self, snapshot_state: StateSnapshot) {
        let state =
            core::mem::replace(&mut self.state, StateMachine::new(StateSnapshot::default(), 0));
        self.state = state.with_snapshot(snapshot_state);
    }

    /// Handles a message from a peer.
    pub(crate) fn handle_message(
        &mut self,
        now: Instant,
        message: Message,
        intro: Introduction,
        fx: &mut Effects<'_>,
    ) {
        self.record_peer_version(intro);
        self.record_v3_support(message.from, intro);
        let Message { from, to, .. } = message;
        if to != self.owner.member {
            self.refuse_peer(now, from, alloc::format!("its message is addressed to {to}"), fx);
        } else if from == self.owner.member {
            self.refuse_peer(now, from, "it uses the ID of this member".into(), fx);
        } else if self.state.cluster.removed.contains(&from) {
            self.refuse_peer(now, from, "it was removed from the cluster".into(), fx);
        } else if let Some(mut message) = self.admit(now, message, intro, fx)
            && self.reserve_for_message(&message.body, fx)
        {
            self.leadership.record_contact(now, from);
            self.check_heartbeat(now, &message, fx);
            if let Body::Propose { entries } = &mut message.body {
                if self.transfer_if_any_removes(now, entries) {
                    return;
                }
                self.stamp_forwarded(now, entries);
                self.approve_forwarded(entries);
            }
            if matches!(message.body, Body::Snapshot(_)) {
                self.record_snapshot_sender(from, message.term);
            }
            self.raft.step(now, message);
        }
    }

    /// Handles an event of the connection to a peer.
    pub(crate) fn handle_link_event(&mut self, now: Instant, peer: MemberId, event: LinkEvent) {
        // Publish a new view, so that a peer that comes back is told what this member now remembers
        // of it.
        self.view_dirty = true;
        match event {
            LinkEvent::Closed => self.raft.closed(now, peer),
            LinkEvent::Unreachable => self.raft.unreachable(peer),
            LinkEvent::SnapshotDelivered => self.raft.snapshot_ended(peer, true),
            LinkEvent::SnapshotFailed => self.raft.snapshot_ended(peer, false),
            LinkEvent::Connected => {}
            LinkEvent::SaysRemoved => self.stop.mark_removed(now),
            LinkEvent::SaysReplaced => self.handle_replaced(peer),
        }
    }

    /// Handles the result of a disk operation.
    pub(crate) fn handle_disk(&mut self, now: Instant, done: &OpResult, fx: &mut Effects<'_>) {
        let handled = self.handle_peers_io(now, done, fx) || self.handle_identity_io(now, done, fx);
        let handled =
            handled || self.handle_wal_location_io(done, fx) || self.handle_reserve_io(done, fx);
        if handled || self.handle_root_reset_io(now, done, fx) || self.handle_log_io(now, done, fx)
        {
            return;
        }
        self.handle_snapshot_completion(now, Completion::Disk(done), fx);
    }

    /// Whether the entry that is being applied is new to this member.
    const fn is_new_entry(&self) -> bool {
        self.raft.applied_index() > self.replayed_index
    }

    /// The members as far as this one knows.
    fn members(&self) -> &Arc<Cluster> {
        self.connections.members(&self.state.cluster, self.owner.member)
    }

    /// Notes which voters are missing while there is no leader, and when there is a leader again.
    fn check_quorum(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let (local, timeout) = (self.owner.member, self.config.election_timeout);
        let members = self.connections.members(&self.state.cluster, local);
        let Some(note) = self.leadership.check_quorum(now, members, local, timeout, self.ready)
        else {
            return;
        };
        let is_lost = matches!(note, Note::NoQuorum { .. });
        fx.note(note);
        if is_lost {
            self.compare_flags(false, fx);
        }
    }

    /// Proposes waiting requests, as long as there is a leader and room in the log.
    fn propose_pending(&mut self, now: Instant, fx: &mut Effects<'_>) {
        while let Some(draft) = self.clients.peek_unproposed() {
            match self.may_propose(draft.data.len(), fx) {
                Ok(true) => {}
                Ok(false) => return,
                Err(failure) => {
                    self.reject_first(failure);
                    continue;
                }
            }
            let data = self.stamp_local(now, draft);
            match self.raft.propose(EntryKind::Normal, data) {
                ProposeResult::Appended | ProposeResult::Forwarded => {
                    if planted!(ProposeTwice)
                        && let Some(duplicate) = self.clients.peek_unproposed()
                    {
                        self.raft.propose(EntryKind::Normal, duplicate.data);
                    }
                    self.clients.pop_unproposed();
                }
                ProposeResult::NoLeader => return,
                ProposeResult::Full => self.reject_first(RequestFailure::TooManyRequests),
            }
        }
    }

    fn reject_first(&mut self, failure: RequestFailure) {
        let id = self.clients.pop_unproposed();
        if let Some(request) = id.and_then(|id| self.clients.take(id)) {
            self.reply(request.client, Response::Failed(failure), true);
        }
    }

    /// Proposes a command that no client waits for. Returns its ID, or nothing if no leader took it.
    fn propose_internal(&mut self, command: Command) -> Option<u64> {
        let id = self.clients.next_request_id();
        let proposed = self.raft.propose(EntryKind::Normal, Command { id, ..command }.encode());
        matches!(proposed, ProposeResult::Appended | ProposeResult::Forwarded).then_some(id)
    }

    fn expire_requests(&mut self, now: Instant) {
        while let Some(request) = self.clients.take_expired(now) {
            let failure =
                self.leadership.timeout_error(request.since, self.config.election_timeout);
            self.reply(request.client, Response::Failed(failure), true);
        }
    }

    fn send_messages(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let may_send = self.may_send();
        for outgoing in self.raft.take_messages().filter(|_| may_send) {
            if !self.known_peers.is_compatible(outgoing.message.to) {
                continue;
            }
            self.data_loss.record_sent(&outgoing.message);
            self.log.hold(outgoing);
        }
        self.log.release(|message| fx.out.push(Output::Send(message)));
        for note in self.raft.take_notes() {
            match note {
                Note::PeerRefused { peer: Some(peer), cause } => {
                    self.refuse_peer(now, peer, cause, fx);
                }
                other => fx.note(other),
            }
        }
    }

    /// Whether this member publishes its state.
    fn may_publish_view(&self) -> bool {
        // A connection tells a peer only once what this member remembers of it. So that must be
        // known before the first view.
        let known = self.known_peers.is_loaded() && self.data_loss.durable_boots().is_some();
        // A member that exits before it is ready may be on the directory of another one, and must not
        // seem to serve as that one.
        known && (self.ready || self.exit.is_none())
    }

    fn publish_view(&mut self, fx: &mut Effects<'_>) {
        if !self.may_publish_view() || !core::mem::take(&mut self.view_dirty) {
            return;
        }
        let mut keys = self.state.keys.image();
        keys.transfers = self.snapshots.transfers().map(Arc::new);
        fx.out.push(Output::Publish(Arc::new(View {
            member: Some(self.owner.member),
            cluster_id: Some(self.owner.cluster),
            personality: self.personality(),
            said: Introduction {
                incarnation: Some(self.data_loss.incarnation()),
                nonce: self.state.cluster.nonce,
                server: None,
                knows_v3: true,
                boots: self.data_loss.durable_boots(),
                evidence: None,
            },
            peers: self.known_peers.known().clone(),
            formed: true,
            unlisted: BTreeSet::new(),
            ready: self.ready,
            cluster: self.members().clone(),
            auth: self.state.auth.clone(),
            store: self.state.store.image(),
            keys,
            users: self
                .state
                .users
                .image()
                .with_provisional(self.raft.applied_index() < self.auth_known_at),
            alarms: self.state.alarms.clone(),
            has_v3: self.state.has_v3,
            tally: self.v3.counters(),
            clock: self.expiry.clock,
            stamp: self.stamp(),
            applied: self.raft.applied_index(),
            term: self.raft.term(),
            leader: self.raft.leader(),
        })));
    }

    /// The indexes that go with an answer.
    fn stamp(&self) -> IndexStamp {
        IndexStamp {
            store_index: self.state.store.as_image().index(),
            raft_index: self.raft.commit(),
            raft_term: self.state.term,
        }
    }

    /// Answers a client, after the next view.
    fn reply(&mut self, id: ClientId, response: Response, last: bool) {
        self.replies.push(Output::Reply { id, response: Box::new(response), last });
    }
}
