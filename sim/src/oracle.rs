//! The oracles: checks that every run must pass. Each is named after its property in the theory.
//!
//! They see every note, every message and the logs of all members at once. The first violation ends
//! the run.

pub mod bootstrap;
pub mod configurations;
pub mod durability;
pub mod election_safety;
pub mod event_history;
mod full_disk;
mod incarnations;
pub mod index_history;
pub mod leader_completeness;
pub mod ledger;
pub mod linearizability;
pub mod log_matching;
pub mod membership;
pub mod monotonic;
mod old_copies;
pub mod plain_reads;
mod publications;
mod quorum_check;
pub mod repetition;
mod snapshots;
pub mod state_equality;
mod swapped_directories;
mod token;
mod transfers;
pub mod ttl;
pub mod v3;
mod v3_enabled;
mod violation;
pub mod watch;

#[cfg(test)]
mod double;

use std::collections::BTreeSet;

use quorate_core::base::id::{CallId, LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::transfer::TransferStatus;
use quorate_core::cluster::identity::Introduction;
use quorate_core::interface::{Exit, Stamp, Task, View};
use quorate_core::raft::{Body, Message};
use quorate_core::store;
use quorate_core::store::{Command, Watch};
use quorate_core::wire::transfer::FILE_PREFIX;

pub use violation::{Kind, Violation};

use crate::disk::FileSystem;
use crate::machine::{Machine, Shown};
use crate::options::Options;

/// The oracles of one run that watch the members.
#[derive(Debug)]
pub struct Oracles {
    ledger: ledger::Ledger,
    election: election_safety::ElectionSafety,
    completeness: leader_completeness::LeaderCompleteness,
    matching: log_matching::LogMatching,
    state: state_equality::StateEquality,
    durability: durability::Durability,
    monotonic: monotonic::MonotonicReads,
    indexes: index_history::IndexHistory,
    events: event_history::EventHistory,
    watches: watch::Watches,
    ttl: ttl::Ttl,
    bootstrap: bootstrap::Bootstrap,
    membership: membership::Membership,
    publications: publications::Publications,
    quorum_check: quorum_check::QuorumCheck,
    copies: old_copies::OldCopies,
    swapped_directories: swapped_directories::SwappedDirectories,
    incarnations: incarnations::Incarnations,
    repetition: repetition::Repetition,
    transfers: transfers::Transfers,
    full_disk: full_disk::FullDisk,
    keyspaces: v3::Keyspaces,
    /// Whether a restored member has broken a promise that it could no longer know about.
    untold: bool,
    /// The true time, in nanoseconds since the start of the run.
    time: u64,
}

impl Oracles {
    /// Oracles for a cluster of `members` members.
    pub fn new(members: usize) -> Self {
        Self {
            ledger: ledger::Ledger::new(members),
            election: election_safety::ElectionSafety::default(),
            completeness: leader_completeness::LeaderCompleteness::default(),
            matching: log_matching::LogMatching::default(),
            state: state_equality::StateEquality::new(members),
            durability: durability::Durability::new(members),
            monotonic: monotonic::MonotonicReads::new(members),
            indexes: index_history::IndexHistory::default(),
            events: event_history::EventHistory::new(members),
            watches: watch::Watches::default(),
            ttl: ttl::Ttl::new(members),
            bootstrap: bootstrap::Bootstrap::new(members),
            membership: membership::Membership::new(members),
            publications: publications::Publications::new(members),
            quorum_check: quorum_check::QuorumCheck::new(members),
            copies: old_copies::OldCopies::new(members),
            swapped_directories: swapped_directories::SwappedDirectories::new(members),
            incarnations: incarnations::Incarnations::new(members),
            repetition: repetition::Repetition::new(members),
            transfers: transfers::Transfers::default(),
            full_disk: full_disk::FullDisk::new(members),
            keyspaces: v3::Keyspaces::new(members),
            untold: false,
            time: 0,
        }
    }

    /// Sets the true time: nanoseconds since the start of the run.
    pub const fn time_is(&mut self, time: u64) {
        self.time = time;
    }

    /// Sets what depends on the options of the run: how far clocks may drift, and how long elections
    /// take.
    pub const fn options_are(&mut self, options: &Options) {
        self.ttl.clocks_drift(options.drift_ppm);
        self.keyspaces.clocks_drift(options.drift_ppm);
        self.keyspaces.election_timeout_is(options.election_ms * 1_000_000);
        self.quorum_check.election_timeout_is(options.election_ms * 1_000_000);
    }

    /// A member emitted a note.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn noted<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        note: &Note,
    ) -> Result<(), Violation> {
        self.completeness.noted(node, note);
        self.full_disk.noted(node, note);
        self.publications.noted(node, note, self.ledger.last_index());
        self.copies.noted(node, machine, note)?;
        match note {
            Note::BecameLeader { term, .. } => {
                self.ttl.leads(node, *term, self.time);
                let kept = self.durability.led(node, *term, machine);
                self.unless_untold(node, kept)?;
                self.election.leads(node, *term)?;
                if !machine.has_log() {
                    return Ok(());
                }
                self.completeness.elected(node, *term, machine, &self.ledger)?;
            }
            // These notes can come while the member halts. Then there is no log to compare with.
            Note::Committed { .. } | Note::Applied { .. } | Note::SnapshotInstalled { .. }
                if !machine.has_log() => {}
            Note::Committed { last } => {
                self.completeness.committed(node, *last)?;
                self.durability.committed(node, *last, machine);
                self.ledger.committed(node, *last, machine)?;
            }
            Note::Applied { last, store_index } => {
                self.bootstrap.applied(node);
                let from = self.ledger.applied_index(node);
                self.ledger.applied(node, *last, machine)?;
                self.ttl.applied(node, self.time, last.index, machine);
                self.state.applied(node, last.index, *store_index, machine)?;
                self.keyspaces.applied(node, last.index, self.time, machine)?;
                membership::Membership::applied(node, machine, self.ledger.configurations())?;
                if let Some(history) = machine.history() {
                    let expired = self.events.applied(node, *store_index, history)?;
                    if let Some(first) = expired {
                        let (entries, events) = ((from, last.index), (first, *store_index));
                        self.ttl.expired(node, self.time, entries, events, machine)?;
                    }
                }
            }
            Note::SnapshotInstalled { last } => {
                self.ttl.begins(node);
                self.bootstrap.applied(node);
                self.ledger.installed(node, *last)?;
                self.state.installed(node, last.index, machine)?;
                membership::Membership::applied(node, machine, self.ledger.configurations())?;
            }
            Note::BootDecided { member, cluster, restart } => {
                self.durability.boot_decided(node, *member, *restart, machine)?;
                self.membership.lives(node, *member);
                self.swapped_directories.decided(node, *member);
                self.bootstrap.decided(node, (*member, *cluster), *restart)?;
            }
            Note::BroughtBack => self.durability.brought_back(node),
            Note::DiskRecovered => self.repetition.has_space(node),
            Note::Formed => self.bootstrap.formed(node, machine)?,
            Note::Joined => self.bootstrap.joined(node)?,
            _ => {}
        }
        Ok(())
    }

    /// Checks a note of a member that uses a discovery service. `own` returns the member that
    /// belongs on this host. `first` returns the first members to register, as many as the
    /// cluster's size, or none until all have registered.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn noted_by_token<M: Machine>(
        node: usize,
        machine: &M,
        note: &Note,
        own: impl FnOnce() -> MemberId,
        first: impl FnOnce() -> BTreeSet<MemberId>,
    ) -> Result<(), Violation> {
        match note {
            Note::Formed => token::formed(node, &bootstrap::listed(machine).collect(), &first()),
            Note::DiscoveryFull => token::full(node, own(), &first()),
            _ => Ok(()),
        }
    }

    /// A member asks for a computation. With that, it may begin to dump its store for a snapshot.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn computes<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        task: &Task,
    ) -> Result<(), Violation> {
        match task {
            Task::Encode(_) => {}
            Task::EncodePiece { rest, .. } if rest.is_whole() => {}
            Task::Checkpoint(work) if work.is_first() => {}
            _ => return Ok(()),
        }
        let applied = machine.standing().map_or(0, |now| now.applied);
        self.state.dumps(node, applied, machine)
    }

    /// A snapshot of a term has reached a member.
    pub fn offered(&mut self, node: usize, term: u64) {
        self.transfers.offered(node, term);
    }

    /// A member calls another server.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn calls<M: Machine>(&self, node: usize, machine: &M, url: &str) -> Result<(), Violation> {
        match machine.standing() {
            Some(now) if url.contains(FILE_PREFIX) => self.transfers.fetches(node, now.term),
            _ => Ok(()),
        }
    }

    /// A member reports on its download. The simulator has damaged data `damages` times so far.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn downloads<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        status: &TransferStatus,
        damages: u64,
    ) -> Result<(), Violation> {
        let term = machine.standing().map_or(0, |now| now.term);
        self.transfers.reported(node, status, term, damages)
    }

    /// A member sent a message.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn sent<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
    ) -> Result<(), Violation> {
        self.election.sent(node, message)?;
        self.full_disk.sent(node, message)?;
        self.matching.sent(node, machine, message)?;
        if !machine.has_log() {
            return Ok(());
        }
        self.membership.sent(node, machine, message, self.ledger.configurations())?;
        if let Body::Snapshot(snapshot) = &message.body {
            snapshots::sent(node, snapshot, &self.ledger)?;
        }
        self.copies.sent(node, machine, message)?;
        let kept = self.durability.sent(node, machine, message, &self.ledger);
        self.unless_untold(node, kept)
    }

    /// Excuses a broken promise of a member that runs on an older copy of its directory, if nobody
    /// has told it so. Later violations may follow from that, and do not count either.
    fn unless_untold(&mut self, node: usize, kept: Result<(), Violation>) -> Result<(), Violation> {
        if kept.is_err() && self.copies.is_unaware(node) {
            self.untold = true;
            return Ok(());
        }
        kept
    }

    /// Whether a restored member has broken a promise that it could no longer know about. Later
    /// violations may follow from that.
    pub const fn is_untold(&self) -> bool {
        self.untold
    }

    /// A member starts.
    pub fn started(&mut self, node: usize) {
        self.ttl.begins(node);
        self.ledger.started(node);
        self.completeness.started(node);
        self.state.started(node);
        self.bootstrap.started(node);
        self.membership.started(node);
        self.publications.started(node, self.ledger.last_index());
        self.quorum_check.started(node);
        self.copies.started(node);
        self.swapped_directories.started(node);
        self.repetition.started(node);
        self.full_disk.started(node);
        self.keyspaces.started(node);
    }

    /// The faults have ended.
    pub const fn calm(&mut self) {
        self.repetition.calm();
    }

    /// A member's process goes on after a pause.
    pub fn resumed(&mut self, node: usize) {
        self.quorum_check.resumed(node, self.time);
    }

    /// A message is about to reach a member with this `view`; `said` is the sender's introduction.
    /// A message of a peer that the member does not know yet has to wait.
    pub fn delivered(
        &mut self,
        node: usize,
        view: Option<&View>,
        message: &Message,
        said: Introduction,
    ) {
        if is_impostor(view, message.from, said) {
            return;
        }
        let view_of_it = view.filter(|view| view.peers.contains_key(&message.from));
        self.met(node, view_of_it, message.from, said);
        self.membership.delivered(node, message, said);
        self.quorum_check.delivered(node, view, message.from, self.time);
        self.repetition.delivered(node, message);
        self.full_disk.delivered(node, message);
    }

    /// The introduction of `from` is about to reach a member with this `view`. The member ignores
    /// peers that were removed.
    pub fn met(&mut self, node: usize, view: Option<&View>, from: MemberId, said: Introduction) {
        if is_impostor(view, from, said) {
            return;
        }
        if let Some(view) = view.filter(|view| !view.cluster.removed.contains(&from)) {
            self.copies.told(node, view.said, from, said);
        }
    }

    /// A member has handled an input. Call this after reporting the notes and messages of that
    /// input.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn handled<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        self.copies.handled(node, machine);
        self.full_disk.handled(node, machine);
        let kept = self.durability.handled(node, machine);
        self.unless_untold(node, kept)?;
        let (own, known) = (self.membership.member(node), self.ledger.configurations());
        self.publications.handled(node, own, machine, known)?;
        self.membership.handled(node, machine, known)
    }

    /// A member has had a turn: it was woken, and has done everything that was due. Call this after
    /// [`handled`](Self::handled) and [`published`](Self::published).
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn had_turn<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        self.ledger.had_turn(node, machine)?;
        let (own, known) = (self.membership.member(node), self.ledger.configurations());
        v3_enabled::had_turn(node, machine, known)?;
        self.quorum_check.had_turn(node, own, machine, self.time, known)
    }

    /// A member has saved a snapshot that ends with the entry `last`, in a file among `files`.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn saved(&self, node: usize, last: LogId, files: &FileSystem) -> Result<(), Violation> {
        snapshots::saved(node, last, files, &self.ledger)
    }

    /// A member publishes a view.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn published(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        self.quorum_check.published(node, view, self.time);
        self.keyspaces.published(node, view, self.time)?;
        self.swapped_directories.shown(node, view)?;
        self.incarnations.shown(node, &view.peers, self.ledger.configurations())
    }

    /// A member asks another one for its version.
    pub fn asks_version(&mut self, node: usize) {
        self.bootstrap.asks_version(node);
    }

    /// A member asks another one for its member list.
    pub fn asks_members(&mut self, node: usize, call: CallId) {
        self.bootstrap.asks(node, call, self.ledger.last_index());
    }

    /// A member answers a request for its member list, from `view`. The answer may still be lost.
    pub fn said_members(&mut self, to: usize, call: CallId, view: &View) {
        self.bootstrap.said(to, call, view);
    }

    /// A member's call to another server has ended. `came` says whether an answer arrived.
    pub fn call_ended(&mut self, node: usize, call: CallId, came: bool) {
        self.bootstrap.answered(node, call, came);
        self.keyspaces.call_ended(node, call);
    }

    /// A member exits by itself.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn halted(&mut self, node: usize, exit: &Exit) -> Result<(), Violation> {
        self.membership.halted(node, exit, self.ledger.configurations())?;
        self.bootstrap.halted(node, exit)
    }

    /// A member's directory now holds other data, or none.
    pub fn data_replaced(&mut self, node: usize) {
        self.bootstrap.replaced(node);
        self.incarnations.replaced(node);
    }

    /// The directory of a member is replaced by an older copy of itself.
    pub fn restored(&mut self, node: usize) {
        self.copies.replaced(node);
        self.durability.replaced(node);
    }

    /// A host's member and its data are gone.
    pub fn vacated(&mut self, node: usize) {
        self.ledger.vacated(node);
        self.state.started(node);
        self.durability.vacated(node);
        self.monotonic.vacated(node);
        self.events.vacated(node);
        self.bootstrap.vacated(node);
        self.membership.vacated(node);
        self.copies.vacated(node);
        self.swapped_directories.vacated(node);
        self.keyspaces.vacated(node);
        self.incarnations.replaced(node);
    }

    /// The directories of two members are swapped, and with them the promises.
    pub fn swapped(&mut self, a: usize, b: usize) {
        self.ledger.swapped(a, b);
        self.durability.swapped(a, b);
        self.monotonic.swapped(a, b);
        self.events.swapped(a, b);
        self.bootstrap.swapped(a, b);
        self.copies.swapped(a, b);
        self.swapped_directories.swapped(a, b);
        self.incarnations.swapped(a, b);
        self.keyspaces.swapped(a, b);
    }

    /// The next process on this host will impersonate another host's member.
    pub fn twin(&mut self, node: usize) {
        self.bootstrap.twin(node);
    }

    /// All data of a member is lost.
    pub fn wiped(&mut self, node: usize) {
        self.durability.wiped(node);
    }

    /// A member's process ends, for any reason.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn ended<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        self.matching.log(node, machine)?;
        self.durability.ended(node, &self.ledger);
        Ok(())
    }

    /// A member answered a plain read.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn shown(
        &mut self,
        node: usize,
        request: &Command,
        shown: &Shown,
    ) -> Result<(), Violation> {
        self.monotonic.shown(node, &shown.stamp)?;
        plain_reads::read(node, &request.path, shown, &self.events)
    }

    /// The highest store index that a member showed or acknowledged.
    pub fn last_shown(&self, node: usize) -> u64 {
        self.monotonic.last(node)
    }

    /// A member answered a plain read. `before` is the [last store index](Self::last_shown) that it
    /// had shown when the client asked.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn shown_after(
        &mut self,
        node: usize,
        before: u64,
        request: &Command,
        shown: &Shown,
    ) -> Result<(), Violation> {
        self.monotonic.shown_after(node, before, &shown.stamp)?;
        plain_reads::read(node, &request.path, shown, &self.events)
    }

    /// A member answered a write or quorum read.
    pub fn acknowledged(&mut self, node: usize, stamp: &Stamp) {
        self.monotonic.acknowledged(node, stamp);
    }

    /// A client got the answer to a read or write; `quorum` says whether it came through the log.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn answered(
        &mut self,
        client: usize,
        quorum: bool,
        stamp: &Stamp,
    ) -> Result<(), Violation> {
        self.monotonic.answered(client, quorum, stamp)
    }

    /// A member answered a write. `ttl_s` is the time to live that the client asked for, in seconds,
    /// and `called` the true time of the request.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn written(
        &mut self,
        node: usize,
        ttl_s: Option<u64>,
        called: u64,
        event: &store::Event,
    ) -> Result<(), Violation> {
        self.ttl.written(node, ttl_s, called, event)
    }

    /// A client asks to watch.
    pub fn watch_asked(&mut self, client: usize, request: &Watch) {
        self.watches.asked(client, request);
    }

    /// A client's watch has begun, at a member whose store index is `at`.
    pub fn watch_began(&mut self, client: usize, at: u64) {
        self.watches.began(client, at);
    }

    /// A client's watch gets an event.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn watch_told(&mut self, client: usize, event: &store::Event) -> Result<(), Violation> {
        self.watches.told(client, event, &self.events)
    }

    /// A client's watch is refused with an error of the store.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn watch_refused(&mut self, client: usize, error: &store::Error) -> Result<(), Violation> {
        self.watches.refused(client, error)
    }

    /// A client's watch is over, for any reason.
    pub fn watch_over(&mut self, client: usize) {
        self.watches.over(client);
    }

    /// The index of an event that the client's watch should have received by now from a member at
    /// the store index `reached`, if there is one.
    pub fn watch_due(&self, client: usize, reached: u64) -> Option<u64> {
        self.watches.due(client, reached, &self.events)
    }

    /// A client saw an event.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn saw(&mut self, event: &store::Event) -> Result<(), Violation> {
        self.indexes.saw(event)
    }

    /// Compares the logs and states of members that should be equal by now.
    ///
    /// # Errors
    /// The promise that is broken.
    pub fn settled<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        self.matching.log(node, machine)?;
        if M::IS_SPARING {
            self.repetition.settled(node)?;
        }
        let index = self.ledger.applied_index(node);
        self.keyspaces.settled(node, index, machine)?;
        self.state.settled(node, index, machine)
    }

    /// The oracles of the v3 API.
    pub const fn keyspaces(&mut self) -> &mut v3::Keyspaces {
        &mut self.keyspaces
    }

    /// The entries known to be committed.
    pub const fn ledger(&self) -> &ledger::Ledger {
        &self.ledger
    }

    /// The highest index that a member ever applied, across restarts.
    pub fn came_to(&self, node: usize) -> u64 {
        self.ledger.reached(node)
    }

    /// The last index that a member applied since its start.
    pub fn applied_index(&self, node: usize) -> u64 {
        self.ledger.applied_index(node)
    }
}

/// Whether the member with this `view` knows the peer `from` by another data directory than the
/// sender's. It refuses such a sender.
fn is_impostor(view: Option<&View>, from: MemberId, said: Introduction) -> bool {
    let known = view.and_then(|view| view.peers.get(&from)).map(|known| known.incarnation);
    known.is_some() && known != said.incarnation
}
