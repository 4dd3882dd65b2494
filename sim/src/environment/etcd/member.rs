//! The process of an etcd member: a state machine around Raft, with inputs and outputs.

mod clients;
mod leases;
mod read_rounds;
mod routes;
mod tasks;

use std::collections::BTreeMap;

use bytes::Bytes;
use clients::{PendingRead, Requester};
use leases::Lessor;
use quorate_core::api::v3::{RpcRequest, RpcResponse, Status};
use quorate_core::base::disk::{FileId, Op, Ticket};
use quorate_core::base::http::{Call, CallResponse, Method, RequestHead};
use quorate_core::base::id::{CallId, ClientId, ClusterId, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::note::Note;
use quorate_core::base::rng::{Rng, RngStream};
use quorate_core::base::time::{Duration, Instant};
use quorate_core::base::tls::TlsRole;
use quorate_core::interface::LinkEvent;
use quorate_core::proto::log::RequestHeader;
use quorate_core::raft::{
    Body, ConfState, EntryKind, Gate, HardState, InitialState, Log, MemberChange, Message, Raft,
    RaftSettings, WriteBatch,
};
use read_rounds::ReadRounds;
use tasks::Tasks;

use super::entry::encode_entry;
use super::state::Effect;
use super::{EtcdState, EtcdStorage, Fatal, LoggedRequest, Release};
use crate::rng::SimRng;

const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// This file stands for the WAL on the host's disk, so that the disk's faults hit the member. It
/// grows by a byte for each write. [`EtcdStorage`] has the content.
const WAL_PATH: &str = "etcd.wal";
const WAL_FILE: FileId = FileId(0);

/// The flags of a member.
#[derive(Clone, Debug)]
pub(crate) struct EtcdSettings {
    /// The member itself, with the name and the client URLs that it publishes.
    pub(crate) member: Member,
    pub(crate) cluster_id: ClusterId,
    /// The other members of `--initial-cluster`.
    pub(crate) peers: Vec<Member>,
    pub(crate) raft: RaftSettings,
    /// Applied entries between two compactions of the log.
    pub(crate) snapshot_count: u64,
    /// Applied entries that a compaction keeps.
    pub(crate) catch_up_entries: u64,
}

/// An event for a member.
#[derive(Debug)]
pub(crate) enum EtcdInput {
    /// The end of a batch of inputs, or a deadline.
    Wake,
    /// The last write to the WAL is durable.
    Synced,
    /// A Raft message. `database` is empty unless the message is a snapshot.
    Peer {
        message: Message,
        database: Bytes,
    },
    Link {
        peer: MemberId,
        event: LinkEvent,
    },
    /// The result of a call to a peer.
    Http {
        call: CallId,
        result: Result<CallResponse, String>,
    },
    /// A request on the client port.
    Rpc {
        id: ClientId,
        token: Option<String>,
        request: RpcRequest,
    },
    /// A request on the peer port.
    Route {
        id: ClientId,
        head: RequestHead,
        body: Bytes,
    },
}

/// An action of a member.
#[derive(Debug)]
pub(crate) enum EtcdOutput {
    /// A Raft message. `database` is empty unless the message is a snapshot.
    Send {
        message: Message,
        database: Bytes,
    },
    Http {
        call: CallId,
        request: Call,
    },
    /// The response to [`EtcdInput::Rpc`].
    Rpc {
        id: ClientId,
        result: Result<RpcResponse, Status>,
    },
    /// The response to [`EtcdInput::Route`].
    Route {
        id: ClientId,
        response: CallResponse,
    },
    Disk(Op),
    Note(Note),
    /// The member was removed, and exits.
    Removed,
}

/// Why a member has called a peer.
#[derive(Debug)]
enum CallPurpose {
    Task(tasks::TaskCall),
    Renewal(ClientId, i64),
    TimeToLive(ClientId, i64),
    Promotion(ClientId),
}

/// A write to the WAL. etcd's Raft loop is blocked until the sync, and does not even tick.
#[derive(Debug)]
struct PendingWrite {
    batch: WriteBatch,
    /// The outgoing messages that depend on it.
    held: Vec<EtcdOutput>,
    /// The messages that have arrived meanwhile, each with its database.
    received: Vec<(Message, Bytes)>,
}

/// A running member.
#[derive(Debug)]
pub(crate) struct EtcdMember {
    settings: EtcdSettings,
    raft: Raft,
    state: EtcdState,
    storage: EtcdStorage,
    pending_write: Option<PendingWrite>,
    wal_len: u64,
    now: Instant,
    /// The last ID of a request or call. IDs are unique in the cluster.
    last_id: u64,
    /// The requests that wait for their entries.
    proposals: BTreeMap<u64, Requester>,
    reads: BTreeMap<u64, PendingRead>,
    /// The term and the context of the newest heartbeat.
    last_round: (u64, Bytes),
    read_rounds: ReadRounds,
    calls: BTreeMap<CallId, CallPurpose>,
    /// The user of each token. A restart loses them, and no snapshot has them.
    tokens: BTreeMap<String, String>,
    lessor: Lessor,
    tasks: Tasks,
    outputs: Vec<EtcdOutput>,
}

impl EtcdMember {
    /// Starts a member on its directory.
    pub(crate) fn start(
        settings: EtcdSettings,
        mut storage: EtcdStorage,
        seed: [u8; 32],
        now: Instant,
    ) -> Self {
        storage.torn = None;
        // Unlike etcd's Raft, the core's needs a term that is not below that of the log.
        if let Some(last) = storage.entries.last().filter(|last| last.term > storage.hard.term) {
            storage.hard = HardState { term: last.term, vote: None, ..storage.hard };
        }
        let (hard, conf, state) = (storage.hard, storage.conf.clone(), storage.database.clone());
        let log = Log::new(storage.base(), storage.entries.clone());
        let mut rng = Rng::new(seed, RngStream::Election);
        let last_id = rng.below(1 << 62);
        let initial = InitialState { hard, log, conf, applied: state.applied.index };
        Self {
            raft: Raft::new(settings.raft, initial, rng, now),
            settings,
            state,
            storage,
            pending_write: None,
            wal_len: 0,
            now,
            last_id,
            proposals: BTreeMap::new(),
            reads: BTreeMap::new(),
            last_round: Default::default(),
            read_rounds: ReadRounds::default(),
            calls: BTreeMap::new(),
            tokens: BTreeMap::new(),
            lessor: Lessor::default(),
            tasks: Tasks::new(hard.term == 0, now),
            outputs: vec![
                EtcdOutput::Disk(Op::Remove { path: WAL_PATH.into() }),
                EtcdOutput::Disk(Op::Create { file: WAL_FILE, path: WAL_PATH.into() }),
            ],
        }
    }

    /// Ends the process, and returns its directory. `power_loss` decides what an unsynced write
    /// leaves there.
    pub(crate) fn stop(mut self, power_loss: Option<&mut SimRng>) -> EtcdStorage {
        match (self.pending_write, power_loss) {
            (Some(write), Some(rng)) => self.storage.tear(&write.batch.entries, rng),
            (Some(write), None) => self.storage.save(&write.batch),
            (None, _) => {}
        }
        self.storage
    }

    /// The state in the database file.
    pub(crate) const fn database(&self) -> &EtcdState {
        &self.storage.database
    }

    pub(crate) const fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) const fn state(&self) -> &EtcdState {
        &self.state
    }

    /// Whether the peer port is open. A joining member first checks the cluster.
    pub(crate) const fn is_listening(&self) -> bool {
        !self.tasks.is_joining()
    }

    /// The time of the next [`EtcdInput::Wake`].
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let due = self.raft.deadline().map_or(self.tasks.due, |(at, _)| at.min(self.tasks.due));
        self.pending_write.is_none().then_some(due)
    }

    /// Handles one input, and returns the outputs.
    ///
    /// # Errors
    /// etcd would panic, exit or raise the alarm `CORRUPT`.
    pub(crate) fn handle(
        &mut self,
        now: Instant,
        input: EtcdInput,
    ) -> Result<Vec<EtcdOutput>, Fatal> {
        self.now = now;
        match input {
            EtcdInput::Wake if self.pending_write.is_some() => {}
            EtcdInput::Wake => self.wake()?,
            EtcdInput::Synced => self.complete_write()?,
            EtcdInput::Peer { message, database } => match &mut self.pending_write {
                Some(write) => write.received.push((message, database)),
                None => self.handle_message(message, &database)?,
            },
            EtcdInput::Link { peer, event } => self.handle_link_event(peer, event),
            EtcdInput::Http { call, result } => self.handle_call_result(call, result.ok())?,
            EtcdInput::Rpc { id, token, request } => self.handle_rpc(id, token, request),
            EtcdInput::Route { id, head, body } => self.handle_route(id, &head, &body),
        }
        for note in self.raft.take_notes() {
            // The core's Raft refuses the messages at which etcd's panics.
            if let Note::PeerRefused { peer, cause } = note {
                return Err(Fatal(format!("a message from {peer:?} is impossible: {cause}")));
            }
            self.outputs.push(EtcdOutput::Note(note));
        }
        Ok(std::mem::take(&mut self.outputs))
    }

    fn handle_message(&mut self, mut message: Message, database: &[u8]) -> Result<(), Fatal> {
        if matches!(&message.body, Body::Propose { entries } if entries.is_empty()) {
            return Err(Fatal::new("a proposal has no entry"));
        }
        if let Body::HeartbeatResponse { context } = &message.body
            && self.state.release == Release::V3_7
            && message.term == self.last_round.0
            && (!matches!(context.len(), 0 | 8) || *context > self.last_round.1)
        {
            return Err(Fatal::new("a heartbeat response has a context that was never sent"));
        }
        if self.state.release < Release::V3_7 {
            self.read_rounds.on_receive(&mut message);
        }
        self.raft.step(self.now, message);
        if let Some(snapshot) = self.raft.take_incoming_snapshot() {
            self.state.install(&snapshot, database)?;
            self.raft.installed(self.now, &snapshot);
            (self.storage.hard, self.storage.entries) = (self.raft.hard_state(), Vec::new());
            self.save_snapshot();
        }
        Ok(())
    }

    fn handle_link_event(&mut self, peer: MemberId, event: LinkEvent) {
        match event {
            LinkEvent::Unreachable => self.raft.unreachable(peer),
            LinkEvent::SnapshotDelivered => self.raft.snapshot_ended(peer, true),
            LinkEvent::SnapshotFailed => self.raft.snapshot_ended(peer, false),
            LinkEvent::SaysRemoved => self.outputs.push(EtcdOutput::Removed),
            _ => {}
        }
    }

    fn handle_call_result(
        &mut self,
        call: CallId,
        response: Option<CallResponse>,
    ) -> Result<(), Fatal> {
        match self.calls.remove(&call) {
            Some(CallPurpose::Task(task)) => self.handle_task_response(task, response)?,
            Some(CallPurpose::Renewal(id, lease)) => self.relay_renewal(id, lease, response),
            Some(CallPurpose::TimeToLive(id, lease)) => self.relay_ttl(id, lease, response)?,
            Some(CallPurpose::Promotion(id)) => self.relay_promotion(id, response)?,
            None => {}
        }
        Ok(())
    }

    fn wake(&mut self) -> Result<(), Fatal> {
        let applied = self.state.applied.index;
        let EtcdSettings { snapshot_count, catch_up_entries, .. } = self.settings;
        if applied > self.storage.base().index + snapshot_count {
            self.save_snapshot();
            self.raft.compact(
                applied.saturating_sub(catch_up_entries).max(self.raft.log().base().index),
            );
        }
        self.raft.tick(self.now);
        self.run_tasks();
        while self.raft.has_to_apply() {
            self.apply_committed()?;
        }
        self.raft.flush();
        self.begin_write();
        self.serve_reads();
        self.send_messages();
        if self.state.cluster().removed.contains(&self.raft.id()) {
            self.outputs.push(EtcdOutput::Removed);
        }
        Ok(())
    }

    fn begin_write(&mut self) {
        let Some(batch) = self.raft.take_batch() else { return };
        self.pending_write = Some(PendingWrite { batch, held: Vec::new(), received: Vec::new() });
        let write = Op::Write { file: WAL_FILE, at: self.wal_len, bytes: "w".into() };
        self.wal_len += 1;
        let sync = Op::Sync { file: WAL_FILE, ticket: Ticket(self.wal_len) };
        self.outputs.extend([write, sync].map(EtcdOutput::Disk));
    }

    fn complete_write(&mut self) -> Result<(), Fatal> {
        let PendingWrite { batch, held, received } =
            self.pending_write.take().expect("only a write is synced");
        self.storage.save(&batch);
        batch.written.into_iter().for_each(|written| self.raft.written(written));
        self.raft.hard_durable(self.now, batch.hard);
        self.outputs.extend(held);
        received
            .into_iter()
            .try_for_each(|(message, database)| self.handle_message(message, &database))
    }

    fn commit_database(&mut self) {
        self.storage.database = self.state.clone();
        self.storage.conf = self.raft.conf().clone();
    }

    fn save_snapshot(&mut self) {
        self.commit_database();
        let index = self.state.applied.index;
        self.storage.hard.commit = self.storage.hard.commit.max(index);
        self.storage.entries.retain(|entry| entry.index > index);
        self.storage.snapshot = Some(self.state.snapshot(ConfState::from(self.raft.conf())));
    }

    fn apply_committed(&mut self) -> Result<(), Fatal> {
        for entry in self.raft.to_apply(usize::MAX) {
            let applied = self.state.apply(&entry)?;
            self.raft.applied(entry.index);
            match applied.effect {
                Effect::None => {}
                Effect::EmptyEntry if entry.term == self.raft.term() => self.promote_lessor(),
                Effect::EmptyEntry => {}
                Effect::Members(change) => self.change_conf(change)?,
                Effect::LeaseGranted(lease) => self.restart_lease(lease, Duration::ZERO),
                Effect::Login { token, user } => drop(self.tokens.insert(token, user)),
                Effect::Logout(user) => {
                    self.tokens.retain(|_, owner| user.as_ref().is_some_and(|user| user != owner));
                }
            }
            if let Some(requester) = self.proposals.remove(&applied.id) {
                self.respond(requester, applied.result);
            }
        }
        Ok(())
    }

    fn change_conf(&mut self, change: MemberChange) -> Result<(), Fatal> {
        self.raft.change_conf(change);
        if self.raft.conf().voters.is_empty() {
            return Err(Fatal::new("a change has removed all voters"));
        }
        Ok(())
    }

    fn send_messages(&mut self) {
        let mut database = Bytes::new();
        if self.raft.wants_snapshot() {
            let snapshot = self.state.snapshot(ConfState::from(self.raft.conf()));
            database = self.state.database(&snapshot.conf);
            self.raft.send_snapshot(&snapshot);
        }
        for mut outgoing in self.raft.take_messages() {
            if self.state.release < Release::V3_7 {
                self.read_rounds.on_send(&mut outgoing.message);
            }
            if let Message { term, body: Body::Heartbeat { context, .. }, .. } = &outgoing.message {
                self.last_round =
                    (*term, context.clone()).max(std::mem::take(&mut self.last_round));
            }
            let is_snapshot = matches!(outgoing.message.body, Body::Snapshot(_));
            let database = if is_snapshot { database.clone() } else { Bytes::new() };
            let queue = match &mut self.pending_write {
                Some(write) if write.batch.hard_changed || outgoing.gate == Gate::Log => {
                    &mut write.held
                }
                _ => &mut self.outputs,
            };
            queue.push(EtcdOutput::Send { message: outgoing.message, database });
        }
    }

    const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Proposes a request, and returns its ID. Without a leader, the request is lost.
    fn propose(&mut self, user: RequestHeader, request: LoggedRequest) -> u64 {
        let id = self.next_id();
        let data = encode_entry(self.state.release, RequestHeader { id, ..user }, request);
        self.raft.propose(EntryKind::Normal, data);
        id
    }

    /// Sends a request to the peer port of `peer`.
    fn call(&mut self, peer: &Member, path: &str, purpose: CallPurpose, parts: CallParts) {
        let Some(url) = peer.peer_urls.first() else { return };
        let CallParts { method, mut headers, body } = parts;
        headers.push(("User-Agent".to_owned(), "Go-http-client/1.1".to_owned()));
        let get = Call::get(format!("{url}{path}"), TlsRole::Peer, CALL_TIMEOUT);
        let call = CallId(self.next_id());
        self.calls.insert(call, purpose);
        self.outputs
            .push(EtcdOutput::Http { call, request: Call { method, headers, body, ..get } });
    }

    /// The leader's record, if another member leads.
    fn other_leader(&self) -> Option<Member> {
        let leader = self.raft.leader().filter(|_| !self.raft.leads())?;
        self.state.cluster().members.get(&leader).cloned()
    }
}

/// The parts of a call besides its URL.
struct CallParts {
    method: Method,
    headers: Vec<(String, String)>,
    body: Bytes,
}

impl CallParts {
    fn new(method: Method, body: impl Into<Bytes>) -> Self {
        Self { method, headers: Vec::new(), body: body.into() }
    }
}
