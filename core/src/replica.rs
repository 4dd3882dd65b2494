//! A running member of a cluster.
//!
//! Inputs change the state of one of its parts. `Replica::wake` then does all pending work, always
//! in this order: timers, proposals, entries to apply, appends to followers, one write to the log,
//! the messages that may leave, the view for readers, and last the answers to clients. So clients
//! find in the view what they were told.

mod advertised;
mod apply;
mod arrivals;
mod changes;
mod clients;
mod connections;
pub mod durability;
mod durable_log;
mod duties;
mod expiry;
mod history;
mod known_peers;
mod known_users;
mod leadership;
mod leases;
mod log_place;
mod lost_promises;
mod new_root;
mod outdated;
mod promote;
pub(crate) mod quota;
mod reads;
mod release;
mod requests;
mod reserve;
mod snapshots;
mod space;
mod state;
mod stop;
mod swapped_directory;
mod v3;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::disk::{Done, Replace};
use crate::base::id::{ClientId, MemberId, Owner};
use crate::base::note::Note;
use crate::base::rng::{Rng, Stream};
use crate::base::time::{Duration, Instant, Now};
use crate::base::timer::Timer;
use crate::boot::{Booted, Restored};
use crate::cluster::Cluster;
use crate::cluster::boots::Acked;
use crate::cluster::identity::Introduction;
use crate::config::{Config, Reached};
use crate::entry::veil::Veil;
use crate::interface::{Effects, Exit, Failure, LinkEvent, Output, Response, Stamp, View};
use crate::raft::{Body, EntryKind, Message, Proposed, Raft, Settings, Start};
use crate::storage::checkpoint::Completion;
use crate::storage::dump::Dump;
use crate::store::Command;
use bytes::Bytes;
use changes::Changes;
use clients::Clients;
use connections::Connections;
use durable_log::DurableLog;
use duties::Duties;
use expiry::Expiry;
use history::Past;
use known_peers::KnownPeers;
use leadership::Leadership;
use leases::Leases;
use lost_promises::LostPromises;
use new_root::NewRoot;
use outdated::Compared;
use quota::Quota;
use reads::Reads;
use reserve::Reserve;
use serde::{Deserialize, Serialize};
use snapshots::Snapshots;
use space::Space;
use state::State;
use stop::Stop;

/// The timeout of a client's request: 5 s plus two election timeouts, as in etcd.
pub(crate) fn request_timeout(config: &Config) -> Duration {
    Duration::from_secs(5) + config.election_timeout * 2
}

/// A member with a log, a state machine and peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Replica {
    config: Arc<Config>,
    owner: Owner,
    pub(crate) raft: Raft,
    log: DurableLog,
    pub(crate) state: State,
    snapshots: Snapshots,
    /// Client requests that wait for an answer.
    clients: Clients,
    reads: Reads,
    api: v3::Api,
    leases: Leases,
    past: Past,
    changes: Changes,
    quota: Quota,
    space: Space,
    /// The other members.
    known_peers: KnownPeers,
    connections: Connections,
    leadership: Leadership,
    /// Whether a peer has reported a version of etcd before 3.0.
    among_old: bool,
    /// What this member does without being asked.
    duties: Duties,
    expiry: Expiry,
    /// This part and the next three keep files beside the log.
    lost_promises: LostPromises,
    new_root: NewRoot,
    log_place: Option<Replace>,
    reserve: Reserve,
    /// Whether this member has applied everything that it may have shown to clients before its
    /// restart.
    pub(crate) ready: bool,
    /// The index from which on the applied state tells whether authentication is on.
    users_known_at: u64,
    /// The last entry that was in the log when this member was restarted. The notes about entries
    /// up to here were logged before.
    noted_until: u64,
    /// Whether the flags of the first start were compared with the data.
    flags: Compared,
    /// Answers that go out after the next view.
    #[serde(skip)]
    replies: Vec<Output>,
    /// Whether readers need a new view.
    changed: bool,
    /// The bounds that were reached, without those of Raft.
    reached: Reached,
    stop: Stop,
    #[serde(skip)]
    pub(crate) exit: Option<Exit>,
}

impl Replica {
    pub(crate) fn new(
        config: Arc<Config>,
        seed: [u8; 32],
        booted: Booted,
        now: Now,
        fx: &mut Effects<'_>,
    ) -> Self {
        let Booted {
            owner,
            identity,
            fresh,
            wal,
            shelf,
            segments,
            hard,
            log,
            snapshot,
            campaign,
            told,
        } = booted;
        let settings = Settings {
            id: owner.member,
            heartbeat_interval: config.heartbeat_interval,
            election_timeout: config.election_timeout,
        };
        let last = snapshot.as_ref().map(|restored| restored.last).unwrap_or_default();
        let conf = snapshot.as_ref().map(|restored| (&restored.conf).into()).unwrap_or_default();
        let mut snapshots = Snapshots::new(shelf, segments, last.index, config.snapshot_count);
        let (dump, clock) = match snapshot {
            Some(Restored { last, conf, content, clock }) => {
                (snapshots.continue_from(last, conf, content), clock)
            }
            None => (Dump::default(), Vec::new()),
        };
        let began = Acked::by_log(hard.term, log.last());
        let noted_until = if fresh { 0 } else { log.last().index };
        let users_known_at = known_users::known_at(&log, hard.commit.max(last.index));
        let start = Start { hard, log, conf, applied: last.index };
        let rng = Rng::new(seed, Stream::Election);
        let sure_at = now.mono + settings.election_timeout;
        let mut raft = Raft::new(settings, start, rng, now.mono);
        raft.set_limits(config.bounds.raft);
        let mut running = Self {
            raft,
            log: DurableLog::new(wal, config.storage.segments),
            state: State::new(dump, last.term),
            snapshots,
            clients: Clients::new(owner.member, now.wall),
            reads: Reads::default(),
            api: v3::Api::default(),
            leases: Leases::new(&config.bounds),
            past: Past::new(config.v3.history, now.mono),
            changes: Changes::default(),
            quota: Quota::new(config.storage.quota),
            space: Space::default(),
            known_peers: KnownPeers::begin(fx.script),
            connections: Connections::new(told.into_iter().collect()),
            leadership: Leadership::new(now.mono),
            among_old: false,
            duties: Duties::new(now.mono),
            expiry: Expiry::new(now),
            lost_promises: LostPromises::new(identity, began, sure_at, fresh),
            new_root: NewRoot::begin(fx.script),
            log_place: None,
            reserve: Reserve::Unknown,
            ready: planted!(ReadTooEarly),
            users_known_at,
            noted_until,
            flags: if fresh { Compared::Done } else { Compared::No },
            replies: Vec::new(),
            changed: true,
            reached: Reached::default(),
            stop: Stop::default(),
            exit: None,
            config,
            owner,
        };
        running.remember_log_place(fx);
        // The first entries of a new cluster are committed from the start. They are applied now,
        // because they name the members, which must be known before the first campaign.
        clock.into_iter().for_each(|news| running.hear_clock(now.mono, news));
        running.restore_clock(now.mono);
        running.apply_all(now, fx);
        running.begin_clock(now);
        running.refuse_swapped_directory();
        if !fresh {
            let others = running.state.cluster.iter().filter(|member| member.id != owner.member);
            let unused = running.config.environment_proxy.unused(others);
            unused.into_iter().for_each(|note| fx.note(note));
        }
        running.begin_standing(now.mono, fresh, fx);
        // The only voter need not wait for a leader.
        if campaign || running.raft.conf().voters.iter().eq([&owner.member]) {
            running.raft.campaign(now.mono);
        }
        running
    }

    /// Does all pending work.
    pub(crate) fn wake(&mut self, now: Now, fx: &mut Effects<'_>) {
        self.raft.set_release(self.release());
        self.compact_log();
        self.become_sure(now.mono);
        self.raft.tick(now.mono);
        self.changed |= self.leadership.follow(now.mono, self.raft.leader());
        self.watch_quorum(now.mono, fx);
        self.expire_requests(now.mono);
        self.do_duties(now, fx);
        self.change_root(now.mono, fx);
        self.log.retry(now.mono, fx.script);
        self.yield_if_full(now.mono);
        self.watch_space(now.mono, fx);
        self.propose_waiting(now.mono, fx);
        self.propose_change(now.mono, fx);
        // Entries stay in the log for a turn after they are applied, where the simulator looks at them.
        self.compact_log();
        self.apply_some(now, fx);
        // The entries may name another member, and the view that follows would show this one as it.
        if !self.ready {
            self.refuse_swapped_directory();
        }
        self.run_snapshots(now.mono, fx);
        self.write_peers(now.mono, fx);
        self.write_identity(now.mono, fx);
        self.keep_reserve(fx);
        self.serve_v3(now.mono, fx);
        self.serve_reads(now.mono);
        self.raft.flush();
        if let Some(batch) = self.raft.take_batch() {
            self.entries_arrived(now.mono, &batch.entries);
            self.log.write(&batch, fx.script);
        }
        self.send(now.mono, fx);
        let peers = self.connections.update(&self.state.cluster, self.owner.member);
        fx.out.extend(peers.map(Output::Peers));
        self.tick_clock(now);
        self.publish(fx);
        fx.out.append(&mut self.replies);
        self.progress_stop(now.mono, fx);
        self.raft.check_invariants();
    }

    /// When the next wake is due, and why.
    pub(crate) fn deadline(&self) -> Option<(Instant, Timer)> {
        let mut next = self.raft.deadline();
        let others = [
            self.clients.deadline().map(|at| (at, Timer::Request)),
            self.changes.deadline().map(|at| (at, Timer::Request)),
            self.reads
                .deadline(request_timeout(&self.config), self.read_retry())
                .map(|at| (at, Timer::Request)),
            self.snapshots.deadline().map(|at| (at, Timer::DiskRetry)),
            self.log.deadline().map(|at| (at, Timer::DiskRetry)),
            self.lost_promises.deadline().map(|at| (at, Timer::DiskRetry)),
            self.known_peers.deadline().map(|at| (at, Timer::Remember)),
            self.stop.deadline().map(|at| (at, Timer::Stop)),
            self.duties_deadline(),
            self.leases_deadline().map(|at| (at, Timer::Expire)),
            self.past.deadline().map(|at| (at, Timer::Expire)),
            self.api.deadline().map(|at| (at, Timer::Request)),
            self.space.deadline().map(|at| (at, Timer::Request)),
            self.new_root_deadline().map(|at| (at, Timer::Request)),
        ];
        for other in others.into_iter().flatten() {
            if next.is_none_or(|next| other.0 < next.0) {
                next = Some(other);
            }
        }
        next
    }

    /// The bounds that this member has reached since its start.
    pub(crate) const fn reached(&self) -> Reached {
        Reached { raft: self.raft.reached(), ..self.reached }
    }

    /// Whether one wake has left work for another.
    pub(crate) fn has_more(&self) -> bool {
        self.raft.has_to_apply()
    }

    pub(crate) const fn owner(&self) -> Owner {
        self.owner
    }

    pub(crate) const fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Whether a copy of this member, made of its dump and of what is serialized, is equal to it.
    pub(crate) fn can_be_copied(&self) -> bool {
        // The file with root's new password has a checksum, so its hash cannot be hidden.
        let reads = matches!(self.new_root, NewRoot::Reading(_));
        let waits = reads || self.raft.is_installing() || self.api.has_early_writes();
        let waits = waits || !self.snapshots.can_be_copied();
        self.exit.is_none() && !waits && !self.state.keys.as_image().has_garbage()
    }

    /// Replaces secrets and values by letters, wherever they are outside the replicated state. What is
    /// already in the form of a file becomes zeros.
    pub(crate) fn cover(&mut self, veil: &Veil) {
        let change = &mut |data: &mut Bytes| veil.cover(data);
        self.raft.each_data(change);
        self.log.each_data(change);
        self.known_peers.held.iter_mut().for_each(|(message, _)| message.each_data(change));
        self.clients.each_data(change);
        self.reads.cover(veil);
        self.state.cover(veil);
        let config = Arc::make_mut(&mut self.config);
        config.first_start.cover(veil);
        // Only a start needs them, and they may have the password of root.
        config.endpoints.clear();
        self.blank();
    }

    /// Replaces all that is already in the form of a file by zeros.
    pub(crate) fn blank(&mut self) {
        self.log.blank();
        self.snapshots.blank();
    }

    /// Sets the content of the replicated state.
    pub(crate) fn restore(&mut self, dump: Dump) {
        let state = core::mem::replace(&mut self.state, State::new(Dump::default(), 0));
        self.state = state.restored(dump);
    }

    /// Handles a message from a peer.
    pub(crate) fn take_message(
        &mut self,
        now: Instant,
        message: Message,
        said: Introduction,
        fx: &mut Effects<'_>,
    ) {
        self.hear_version(said);
        self.hear_api(message.from, said);
        let Message { from, to, .. } = message;
        if to != self.owner.member {
            self.refuse_peer(now, from, alloc::format!("its message is addressed to {to}"), fx);
        } else if from == self.owner.member {
            self.refuse_peer(now, from, "it uses the ID of this member".into(), fx);
        } else if self.state.cluster.removed.contains(&from) {
            self.refuse_peer(now, from, "it was removed from the cluster".into(), fx);
        } else if let Some(mut message) = self.admit(now, message, said, fx)
            && self.has_room_to_take(&message.body, fx)
        {
            self.leadership.hear(now, from);
            self.hear_leader(now, &message, fx);
            if let Body::Propose { entries } = &mut message.body {
                if self.yields_before_any(now, entries) {
                    return;
                }
                self.stamp_forwarded(now, entries);
                self.approve_forwarded(entries);
            }
            if matches!(message.body, Body::Snapshot(_)) {
                self.note_snapshot_sender(from, message.term);
            }
            self.raft.step(now, message);
        }
    }

    /// Handles an event of the connection to a peer.
    pub(crate) fn take_link(&mut self, now: Instant, peer: MemberId, event: LinkEvent) {
        // Publish a new view, so that a peer that comes back is told what this member now remembers
        // of it.
        self.changed = true;
        match event {
            LinkEvent::Closed => self.raft.closed(now, peer),
            LinkEvent::Unreachable => self.raft.unreachable(peer),
            LinkEvent::SnapshotDelivered => self.raft.snapshot_ended(peer, true),
            LinkEvent::SnapshotFailed => self.raft.snapshot_ended(peer, false),
            LinkEvent::Connected => {}
            LinkEvent::SaysRemoved => self.stop.removed(now),
            LinkEvent::SaysReplaced => self.is_replaced(peer),
        }
    }

    /// Handles the result of a disk operation.
    pub(crate) fn take_done(&mut self, now: Instant, done: &Done, fx: &mut Effects<'_>) {
        let of_file = self.peers_file(now, done, fx) || self.identity_file(now, done, fx);
        let of_file = of_file || self.log_place_file(done, fx) || self.reserve_file(done, fx);
        if of_file || self.new_root_file(now, done, fx) || self.log_file(now, done, fx) {
            return;
        }
        self.handle_snapshot_completion(now, Completion::Disk(done), fx);
    }

    /// Whether the entry that is being applied is new to this member.
    const fn is_news(&self) -> bool {
        self.raft.applied_index() > self.noted_until
    }

    /// The members as far as this one knows.
    fn members(&self) -> &Arc<Cluster> {
        self.connections.members(&self.state.cluster, self.owner.member)
    }

    /// Notes which voters are missing while there is no leader, and when there is a leader again.
    fn watch_quorum(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let (own, timeout) = (self.owner.member, self.config.election_timeout);
        let members = self.connections.members(&self.state.cluster, own);
        let Some(news) = self.leadership.watch(now, members, own, timeout, self.ready) else {
            return;
        };
        let is_lost = matches!(news, Note::NoQuorum { .. });
        fx.note(news);
        if is_lost {
            self.compare_flags(false, fx);
        }
    }

    /// Proposes waiting requests, as long as there is a leader and room in the log.
    fn propose_waiting(&mut self, now: Instant, fx: &mut Effects<'_>) {
        while let Some(draft) = self.clients.first_unproposed() {
            match self.may_propose(draft.data.len(), fx) {
                Ok(true) => {}
                Ok(false) => return,
                Err(failure) => {
                    self.refuse_first(failure);
                    continue;
                }
            }
            let data = self.stamp_own(now, draft);
            match self.raft.propose(EntryKind::Normal, data) {
                Proposed::Appended | Proposed::Forwarded => {
                    if planted!(ProposeTwice)
                        && let Some(again) = self.clients.first_unproposed()
                    {
                        self.raft.propose(EntryKind::Normal, again.data);
                    }
                    self.clients.drop_first_unproposed();
                }
                Proposed::NoLeader => return,
                Proposed::Full => self.refuse_first(Failure::TooManyRequests),
            }
        }
    }

    fn refuse_first(&mut self, failure: Failure) {
        let id = self.clients.drop_first_unproposed();
        if let Some(waiting) = id.and_then(|id| self.clients.take(id)) {
            self.reply(waiting.client, Response::Failed(failure), true);
        }
    }

    /// Proposes a command that no client waits for. Returns its ID, or nothing if no leader took it.
    fn propose_own(&mut self, command: Command) -> Option<u64> {
        let id = self.clients.fresh_id();
        let proposed = self.raft.propose(EntryKind::Normal, Command { id, ..command }.encode());
        matches!(proposed, Proposed::Appended | Proposed::Forwarded).then_some(id)
    }

    fn expire_requests(&mut self, now: Instant) {
        while let Some(waiting) = self.clients.take_expired(now) {
            let failure = self.leadership.why_late(waiting.since, self.config.election_timeout);
            self.reply(waiting.client, Response::Failed(failure), true);
        }
    }

    fn send(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let may_speak = self.may_speak();
        for outgoing in self.raft.take_messages().filter(|_| may_speak) {
            if !self.known_peers.fits(outgoing.message.to) {
                continue;
            }
            self.lost_promises.promises(&outgoing.message);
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
    fn publishes(&self) -> bool {
        // A connection tells a peer only once what this member remembers of it. So that must be
        // known before the first view.
        let known = self.known_peers.is_read() && self.lost_promises.introduced().is_some();
        // A member that exits before it is ready may be on the directory of another one, and must not
        // seem to serve as that one.
        known && (self.ready || self.exit.is_none())
    }

    fn publish(&mut self, fx: &mut Effects<'_>) {
        if !self.publishes() || !core::mem::take(&mut self.changed) {
            return;
        }
        let mut keys = self.state.keys.image();
        keys.transfers = self.snapshots.transfers().map(Arc::new);
        fx.out.push(Output::Publish(Arc::new(View {
            member: Some(self.owner.member),
            cluster_id: Some(self.owner.cluster),
            personality: self.personality(),
            said: Introduction {
                incarnation: Some(self.lost_promises.incarnation()),
                nonce: self.state.cluster.nonce,
                server: None,
                knows_v3: true,
                boots: self.lost_promises.introduced(),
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
                .provisional(self.raft.applied_index() < self.users_known_at),
            alarms: self.state.alarms.clone(),
            has_v3: self.state.has_v3,
            tally: self.api.tally(),
            clock: self.expiry.clock,
            stamp: self.stamp(),
            applied: self.raft.applied_index(),
            term: self.raft.term(),
            leader: self.raft.leader(),
        })));
    }

    /// The indexes that go with an answer.
    fn stamp(&self) -> Stamp {
        Stamp {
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
