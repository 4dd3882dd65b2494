//! A toy member: a minimal Raft implementation, with variants that have one bug each.
//!
//! It has no snapshots, watches or expiry. It tests the world and the oracles: the correct toy must
//! pass, and the oracles must detect each buggy one.

mod disk;
mod election;
mod log;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::Config;
use quorate_core::base::disk::{DiskOps, FileId, OpResult, Ticket};
use quorate_core::base::error::Refusal;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::id::{ClientId, LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now};
use quorate_core::base::timer::Timer;
use quorate_core::interface::{
    Exit, IndexStamp, Input, Output, Peer, Request, RequestFailure, Response, View,
};
use quorate_core::raft::{Entry, Message};
use quorate_core::state::cluster::list::InitialCluster;
use quorate_core::state::v2::store::{self, Command, Store, StoreEvent, StoreImage, Verb};

use sim::machine::{Machine, PeerReply, RaftStatus, ReadResponse};

pub(super) const NO_BUG: u8 = 0;
pub(super) const VOTES_TWICE: u8 = 1;
pub(super) const SENDS_BEFORE_SYNC: u8 = 2;
pub(super) const FORGETS_VOTE: u8 = 3;
pub(super) const COMMITS_ALONE: u8 = 4;
pub(super) const READS_LOCALLY: u8 = 5;
pub(super) const APPLIES_DIFFERENTLY: u8 = 6;
pub(super) const VOTES_FOR_SHORT_LOGS: u8 = 7;
pub(super) const IGNORES_GAPS: u8 = 8;
pub(super) const REPLIES_EARLY: u8 = 9;
pub(super) const READY_AT_ONCE: u8 = 10;
pub(super) const NEVER_CAMPAIGNS_AGAIN: u8 = 11;
pub(super) const IGNORES_FAILED_SYNC: u8 = 12;
pub(super) const REPLIES_WRONG_VALUE: u8 = 13;
pub(super) const TRUSTS_UNSYNCED_FILE: u8 = 14;
pub(super) const RENUMBERS_ENTRIES: u8 = 15;
pub(super) const BUSY_LOOPS: u8 = 16;
pub(super) const PROPOSES_TWICE: u8 = 17;
pub(super) const LEADS_WITHOUT_MAJORITY: u8 = 18;
pub(super) const PANICS: u8 = 19;

thread_local! {
    /// The bug of the toys that this thread creates.
    pub(super) static FAULT: Cell<u8> = const { Cell::new(NO_BUG) };
}

#[derive(Debug)]
pub(super) struct Toy {
    config: Config,
    id: MemberId,
    others: Vec<Peer>,
    now: Instant,
    rng_state: u64,
    disk_ops: DiskOps,
    boot: BootPhase,
    file: FileId,
    end: u64,
    term: u64,
    vote: MemberId,
    entries: Vec<Entry>,
    durable: u64,
    written: u64,
    hard_written: (u64, MemberId),
    syncs: Vec<(Ticket, u64, Vec<Message>)>,
    messages: Vec<Message>,
    role: Role,
    leader: MemberId,
    election_at: Instant,
    heartbeat_at: Instant,
    sent: (u64, u64),
    elections: u32,
    commit: u64,
    applied: u64,
    store: Store,
    ready: bool,
    /// The last index of the log at startup. Earlier processes may have published up to here.
    restored: u64,
    pending: BTreeMap<u64, (ClientId, Verb)>,
    failed: bool,
    fault: u8,
}

#[derive(Debug, PartialEq, Eq)]
enum BootPhase {
    New,
    Listing,
    Reading,
    Syncing(bool),
    Running,
}

#[derive(Debug)]
enum Role {
    Follower,
    Candidate(Vec<MemberId>),
    Leader(BTreeMap<MemberId, Progress>),
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    next: u64,
    matched: u64,
}

impl Toy {
    fn random(&mut self, bound: u64) -> u64 {
        self.rng_state ^= self.rng_state << 13;
        self.rng_state ^= self.rng_state >> 7;
        self.rng_state ^= self.rng_state << 17;
        self.rng_state % bound
    }

    fn last(&self) -> u64 {
        self.entries.len() as u64
    }

    fn term_at(&self, index: u64) -> u64 {
        index.checked_sub(1).and_then(|at| self.entries.get(at as usize)).map_or(0, |e| e.term)
    }

    fn handle_request(&mut self, id: ClientId, request: Request, out: &mut Vec<Output>) {
        let Request::Keys(request) = request else {
            return respond(id, Response::Failed(RequestFailure::UnknownMethod), out);
        };
        if self.fault == READS_LOCALLY && request.verb == Verb::Get {
            let read = self.read_local(&request);
            return respond(id, Response::Keys { result: read.result, stamp: read.stamp }, out);
        }
        let number = self.random(u64::MAX - 1) + 1;
        let entry = log::entry(self.id.0, number, &request);
        self.pending.insert(number, (id, request.verb));
        if self.fault == REPLIES_EARLY && request.verb == Verb::Post {
            let mut speculative = self.store.clone();
            let command = log::command(&entry.data);
            let result = speculative.apply(&command).result;
            self.reply(number, &command, result, out);
        }
        if self.fault == PROPOSES_TWICE && request.verb == Verb::Post {
            self.propose(vec![entry.clone()]);
        }
        self.propose(vec![entry]);
    }

    fn apply(&mut self, out: &mut Vec<Output>) {
        if self.applied == self.commit {
            return;
        }
        assert!(self.fault != PANICS || self.commit < 20, "twenty are too many");
        out.push(Output::Note(Note::Committed { last: self.log_id(self.commit) }));
        while self.applied < self.commit {
            self.applied += 1;
            let entry = self.entries[self.applied as usize - 1].clone();
            if entry.data.is_empty() {
                continue;
            }
            let (origin, number) = log::origin(&entry.data);
            let mut command = log::command(&entry.data);
            if self.fault == APPLIES_DIFFERENTLY && self.config.name == "m1" {
                command.value = bytes::Bytes::from_static(b"9");
            }
            let result = self.store.apply(&command).result;
            if origin == self.id.0 {
                self.reply(number, &command, result, out);
            }
        }
        self.ready |= self.applied >= self.restored && self.term_at(self.applied) == self.term;
        let store_index = self.store.as_image().index();
        out.push(Output::Note(Note::Applied { last: self.log_id(self.applied), store_index }));
    }

    fn reply(
        &mut self,
        number: u64,
        command: &Command,
        result: Option<Result<StoreEvent, store::StoreError>>,
        out: &mut Vec<Output>,
    ) {
        let Some((id, _)) = self.pending.remove(&number) else { return };
        let Some(mut result) = result else { return };
        if self.fault == REPLIES_WRONG_VALUE
            && command.verb == Verb::Get
            && let Ok(event) = &mut result
            && event.node.value.is_some()
        {
            event.node.value = Some(bytes::Bytes::from_static(b"77777"));
        }
        let stamp =
            IndexStamp { store_index: self.store.as_image().index(), ..IndexStamp::default() };
        respond(id, Response::Keys { result, stamp }, out);
    }

    const fn log_id(&self, index: u64) -> LogId {
        let term = if index == 0 { 0 } else { self.entries.as_slice()[index as usize - 1].term };
        LogId { term, index }
    }

    fn read_local(&self, request: &Command) -> ReadResponse {
        let image = self.store.as_image();
        let stamp = IndexStamp { store_index: image.index(), ..IndexStamp::default() };
        ReadResponse { result: image.read(&request.path, request.recursive), stamp }
    }

    fn handle_disk_result(&mut self, done: OpResult, out: &mut Vec<Output>) {
        if let Err(error) = &done.result
            && self.fault != IGNORES_FAILED_SYNC
        {
            self.failed = true;
            out.push(Output::Halt(Exit::Fault(Refusal::new(error.message.as_str()))));
            return;
        }
        if self.boot == BootPhase::Running {
            self.on_synced(done.ticket, out);
        } else {
            self.boot_step(done, out);
        }
    }
}

impl Machine for Toy {
    /// The toy resends every unacknowledged entry.
    const AVOIDS_RESENDS: bool = false;

    fn has_log(&self) -> bool {
        self.boot == BootPhase::Running
    }

    fn new(config: Config, seed: [u8; 32], now: Now) -> Self {
        let text = |flag| config.first_start.text(flag).expect("the simulator gives it");
        let list = InitialCluster::parse(text("initial-cluster")).expect("the simulator's list");
        let token = text("initial-cluster-token").to_owned();
        let id = list.member_id(&config.name, &token).expect("listed");
        let others = list.members(&token).into_iter().filter(|m| m.id != id);
        let others = others.map(|m| Peer { id: m.id, urls: m.peer_urls }).collect();
        Self {
            id,
            others,
            now: now.mono,
            rng_state: u64::from_le_bytes([seed[0], seed[1], seed[2], seed[3], seed[4], 1, 2, 3]),
            disk_ops: DiskOps::default(),
            boot: BootPhase::New,
            file: FileId(0),
            end: 0,
            term: 0,
            vote: MemberId(0),
            entries: Vec::new(),
            durable: 0,
            written: 0,
            hard_written: (0, MemberId(0)),
            syncs: Vec::new(),
            messages: Vec::new(),
            role: Role::Follower,
            leader: MemberId(0),
            election_at: Instant::default(),
            heartbeat_at: Instant::default(),
            sent: (0, 0),
            elections: 0,
            commit: 0,
            applied: 0,
            store: Store::new(),
            ready: FAULT.get() == READY_AT_ONCE,
            restored: 0,
            pending: BTreeMap::new(),
            failed: false,
            fault: FAULT.get(),
            config,
        }
    }

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        assert!(now.mono >= self.now, "the monotonic clock went back");
        self.now = now.mono;
        match input {
            Input::Wake if self.boot == BootPhase::New => self.begin_boot(),
            Input::Wake if self.boot == BootPhase::Running => self.tick(out),
            Input::Peer { message, .. } if self.boot == BootPhase::Running => {
                self.step(message, out);
            }
            Input::Client { id, request } => self.handle_request(id, request, out),
            Input::Disk(done) => self.handle_disk_result(done, out),
            Input::Stop => out.push(Output::Halt(Exit::Stopped { lines: Vec::new() })),
            _ => {}
        }
        out.extend(self.disk_ops.drain().map(Output::Disk));
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        if self.boot != BootPhase::Running {
            return None;
        }
        if self.fault == BUSY_LOOPS && self.commit > 3 {
            return Some((self.now, Timer::Flush));
        }
        match self.role {
            Role::Leader(_) => Some((self.heartbeat_at, Timer::Heartbeat)),
            _ => Some((self.election_at, Timer::Election)),
        }
    }

    fn read(&self, _view: Option<&View>, request: &Command) -> Option<ReadResponse> {
        self.ready.then(|| self.read_local(request))
    }

    fn serve(_view: &View, _call: &Call) -> Option<PeerReply> {
        None
    }

    fn serve_confirmed(_: &View, _: &Response) -> CallResponse {
        unreachable!("the toy serves no quorum-confirmed member list")
    }

    fn base(&self) -> LogId {
        LogId::default()
    }

    fn last(&self) -> LogId {
        self.log_id(Self::last(self))
    }

    fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get((index as usize).checked_sub(1)?)
    }

    fn raft_status(&self) -> Option<RaftStatus> {
        let Self { term, durable, commit, applied, .. } = *self;
        let is_leader = matches!(self.role, Role::Leader(_));
        let vote = Some(self.vote).filter(|vote| vote.0 != 0);
        Some(RaftStatus { term, vote, is_leader, durable, commit, applied })
    }

    fn voters(&self) -> Option<&BTreeSet<MemberId>> {
        None
    }

    fn image(&self) -> Option<&StoreImage> {
        Some(self.store.as_image())
    }
}

fn respond(id: ClientId, response: Response, out: &mut Vec<Output>) {
    out.push(Output::Reply { id, response: Box::new(response), last: true });
}
