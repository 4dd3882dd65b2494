//! Records the data directory of each peer, to detect wiped and replaced directories.
//!
//! A peer is identified by its incarnation (the random ID of its data directory), and its messages
//! are held until that ID is durable here. A member whose directory was wiped has lost its votes
//! and acknowledgements, and must not participate under its old member ID.
//!
//! The peer's last boot ID (which identifies one start) and acknowledgement are recorded too, but
//! written lazily. A peer that lacks its own last boot ID runs on an older copy of its directory.
//! It receives the record on every connection, and its messages are ignored until it has stored
//! that boot ID.

pub(crate) mod connections;
mod refusals;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskErrorKind, DiskOps, OpOutput, OpResult};
use crate::base::error::Refusal;
use crate::base::failure::FailureKind;
use crate::base::fitness::Impairment;
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::release::{FIRST_WITH_SAFEGUARDS, lacks_safeguards};
use crate::base::retry::Retry;
use crate::base::thresholds::Threshold;
use crate::base::time::{Duration, Instant};
use crate::config::Config;
use crate::interface::{Effects, Exit};
use crate::node::replica::context::Context;
use crate::node::replica::durable_file::{DurableFile, DurableFileKind, WriteEvent};
use crate::raft::{Body, Message};
use crate::state::cluster::boots::{AckPosition, Boot, BootHistory, KnownPeer, PeerHistory};
use crate::state::cluster::identity::{Introduction, Nonce};
use crate::state::cluster::mode::ClusterMode;
use crate::state::cluster::version::Version;
use crate::storage::checkpoint::StoredFile;
use crate::storage::disk_state::PEERS;
use crate::storage::origin::OriginKind;
use crate::storage::peers::{self, PeerRecords};
use connections::Connections;
use refusals::{CurrentRefusals, RefusalLimiter};

/// How long a change of a peer's history may stay unwritten.
const WRITE_DELAY: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KnownPeers {
    pub(crate) connections: Connections,
    /// Peers whose incarnations are durable.
    known: Arc<PeerRecords>,
    /// First contacts that are not durable yet.
    pending: PeerRecords,
    is_loaded: bool,
    file: DurableFile,
    /// The content of the write in flight.
    written: PeerRecords,
    /// Peers that have introduced themselves to this process as Quorate.
    quorate_peers: BTreeSet<MemberId>,
    /// Peers that have introduced themselves as etcd.
    etcd_peers: BTreeSet<MemberId>,
    /// Messages of peers whose incarnations are not durable yet.
    pub(crate) held: VecDeque<(Message, Introduction)>,
    refusals: RefusalLimiter,
    #[serde(default)]
    pub(crate) current_refusals: CurrentRefusals,
    /// Peers that have another data directory on record for this member.
    rejected_by: BTreeSet<MemberId>,
    /// Members whose release of etcd or Quorate cannot apply the entries of this cluster.
    incompatible: BTreeSet<MemberId>,
    /// Members whose release skips the entries of the safeguards, which this cluster may log at any time.
    without_safeguards: BTreeSet<MemberId>,
}

impl Default for KnownPeers {
    fn default() -> Self {
        Self {
            connections: Connections::default(),
            known: Arc::default(),
            pending: PeerRecords::new(),
            is_loaded: false,
            file: DurableFile::new(DurableFileKind::Peers, Retry::fixed(WRITE_DELAY)),
            written: PeerRecords::new(),
            quorate_peers: BTreeSet::new(),
            etcd_peers: BTreeSet::new(),
            held: VecDeque::new(),
            refusals: RefusalLimiter::default(),
            current_refusals: CurrentRefusals::default(),
            rejected_by: BTreeSet::new(),
            incompatible: BTreeSet::new(),
            without_safeguards: BTreeSet::new(),
        }
    }
}

/// How to treat the messages of a peer.
pub(crate) enum Admission {
    Accepted,
    /// The peer's incarnation is not durable yet.
    Deferred,
    /// The sender lacks one of its earlier boot IDs: the message or its directory is outdated.
    StaleBoot,
    Refused(String),
}

impl KnownPeers {
    /// Starts to read the records of earlier runs.
    pub(crate) fn open(ops: &mut DiskOps) -> Self {
        ops.read_for(Owner::Peers, PEERS);
        Self::default()
    }

    pub(crate) const fn known(&self) -> &Arc<PeerRecords> {
        &self.known
    }

    /// Whether the records of earlier runs have been read.
    pub(crate) const fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        if self.is_loaded { self.file.deadline() } else { None }
    }

    /// Decides whether this member works with a peer that has introduced itself like this.
    pub(crate) fn admit(&mut self, cx: &Context, from: MemberId, intro: Introduction) -> Admission {
        // A message from before the peer's upgrade may arrive late.
        let record = self.known.get(&from).or_else(|| self.pending.get(&from));
        let is_late = record.zip(intro.boots).is_some_and(|(it, boots)| !boots.holds(it.past.boot));
        if !is_late && let Some(cause) = intro.release_refusal(from, &cx.state.cluster) {
            self.incompatible.insert(from);
            return Admission::Refused(cause);
        }
        if !is_late && intro.is_before(FIRST_WITH_SAFEGUARDS) {
            self.without_safeguards.insert(from);
        } else if !is_late && intro.release.is_some() {
            self.without_safeguards.remove(&from);
        }
        if self.lacks_safeguards(from) && cx.uses_safeguards() {
            return Admission::Refused(lacks_safeguards(from));
        }
        if cx.mode() == ClusterMode::Restored
            && intro.incarnation.is_none()
            && intro.server.is_some()
        {
            self.etcd_peers.insert(from);
            self.incompatible.insert(from);
            return Admission::Refused(
                "it runs etcd: stop it, and import it like this member".into(),
            );
        }
        self.check(cx.now, from, intro, cx.state.cluster.nonce, cx.is_migrating())
    }

    /// Checks a peer's introduction (its handshake) against its record, and against `local_nonce`:
    /// the random ID that the cluster adopts once all members run Quorate.
    fn check(
        &mut self,
        now: Instant,
        from: MemberId,
        intro: Introduction,
        local_nonce: Option<Nonce>,
        is_migrating: bool,
    ) -> Admission {
        if !self.is_loaded() {
            return Admission::Deferred;
        }
        let Some(incarnation) = intro.incarnation else {
            return match (self.check_etcd(from, intro, is_migrating), local_nonce) {
                (Admission::Accepted, Some(_)) => Admission::Refused(
                    "it does not run Quorate, but all members of this cluster do".into(),
                ),
                (admission, _) => admission,
            };
        };
        self.etcd_peers.remove(&from);
        // The member may have replaced an unsupported etcd, and kept its ID.
        self.incompatible.remove(&from);
        if let (Some(local), Some(remote)) = (local_nonce, intro.nonce)
            && local != remote
        {
            return Admission::Refused(format!(
                "it belongs to another cluster with the same list and token: {remote}, not {local}"
            ));
        }
        let Some(known) = self.known.get(&from) else {
            let past = PeerHistory { boot: last_boot(intro.boots), acked: AckPosition::default() };
            let peer = KnownPeer { incarnation, past };
            plant!(MeetBeforeSync, {
                Arc::make_mut(&mut self.known).insert(from, peer);
                self.file.mark_dirty_at(now + WRITE_DELAY);
                return Admission::Accepted;
            });
            // The peer counts only once its incarnation is durable. Otherwise, this member could
            // forget the incarnation in a crash, and then accept the same peer with an empty
            // directory.
            self.pending.entry(from).or_insert(peer);
            return Admission::Deferred;
        };
        if known.incarnation != incarnation {
            let known = known.incarnation;
            return Admission::Refused(format!(
                "its data directory has changed: it is {incarnation}, and was {known} before"
            ));
        }
        let before = known.past.boot;
        if intro.boots.is_some_and(|boots| !boots.holds(before)) {
            return Admission::StaleBoot;
        }
        if intro.boots.is_some_and(|boots| boots.last() != before) {
            self.update(now, from, |past| past.boot = last_boot(intro.boots));
        }
        self.quorate_peers.insert(from);
        Admission::Accepted
    }

    /// Checks the version of an etcd member. The version is known before anything is sent to that
    /// member, because etcd connects to its peers before it listens.
    fn check_etcd(&mut self, from: MemberId, intro: Introduction, is_migrating: bool) -> Admission {
        self.etcd_peers.insert(from);
        let incompatibility = if is_migrating {
            Version::migration_incompatibility
        } else {
            Version::incompatibility
        };
        match intro.server.and_then(incompatibility) {
            Some(cause) => {
                self.incompatible.insert(from);
                Admission::Refused(cause)
            }
            None => {
                self.incompatible.remove(&from);
                Admission::Accepted
            }
        }
    }

    /// Whether the `others` confirm that this member had another data directory. That takes a
    /// majority, because one peer may have met a copy first. After data loss, one peer is enough,
    /// because a leader that refuses this member will never restore its data.
    fn confirms_replacement(
        &self,
        others: impl Iterator<Item = MemberId>,
        data_lost: bool,
    ) -> bool {
        let mut total = 0;
        let mut agree = 0;
        for other in others {
            total += 1;
            agree += usize::from(self.rejected_by.contains(&other));
        }
        agree * 2 > total || data_lost && agree > 0
    }

    /// Whether a peer can handle the entries of this cluster.
    pub(crate) fn is_compatible(&self, cx: &Context, peer: MemberId) -> bool {
        !self.incompatible.contains(&peer) && !(self.lacks_safeguards(peer) && cx.uses_safeguards())
    }

    /// Whether a peer has last introduced itself with a release before 0.10.
    pub(crate) fn lacks_safeguards(&self, peer: MemberId) -> bool {
        self.without_safeguards.contains(&peer)
    }

    /// Changes the history of a peer, and schedules a write.
    fn update(&mut self, now: Instant, peer: MemberId, change: impl FnOnce(&mut PeerHistory)) {
        if let Some(known) = Arc::make_mut(&mut self.known).get_mut(&peer) {
            change(&mut known.past);
            self.file.mark_dirty_at(now + WRITE_DELAY);
        }
    }

    /// Writes the file again, because it is damaged.
    pub(crate) fn rewrite(&mut self) {
        self.file.mark_dirty();
    }

    fn record_ack(&mut self, now: Instant, peer: MemberId, acked: AckPosition) {
        if self.known.get(&peer).is_some_and(|known| known.past.acked < acked) {
            self.update(now, peer, |past| past.acked = acked);
        }
    }

    /// Writes the records, without removed members. The messages of a new peer wait for its record,
    /// so that is written at once. Other changes are written after a delay.
    pub(crate) fn write_if_due(
        &mut self,
        now: Instant,
        removed: &BTreeSet<MemberId>,
        ops: &mut DiskOps,
    ) {
        self.pending.retain(|peer, _| !removed.contains(peer));
        plant!(SkipLazyWrite, self.file.mark_clean());
        // A write before the read would erase the records of earlier runs.
        if !self.is_loaded || self.file.is_writing() {
            return;
        }
        if self.pending.is_empty() && !self.file.is_due(now) {
            return;
        }
        let all = self.known.iter().chain(&self.pending).map(|(peer, known)| (*peer, *known));
        self.written = all.filter(|(peer, _)| !removed.contains(peer)).collect();
        self.file.begin(ops, |ops| peers::write(&self.written, ops));
    }

    pub(crate) fn check_invariants(&self) {
        let mut pending = self.pending.keys();
        assert!(pending.all(|peer| !self.known.contains_key(peer)), "a peer has one record");
    }

    /// Moves the peers in a written file from `pending` to `known`. Returns whether there were any.
    fn mark_durable(&mut self, content: &PeerRecords) -> bool {
        let before = self.known.len();
        for peer in content.keys() {
            if let Some(known) = self.pending.remove(peer) {
                Arc::make_mut(&mut self.known).insert(*peer, known);
            }
        }
        self.known.len() > before
    }

    /// Handles a result of the read or a write of the file. Returns the held messages to retry.
    pub(crate) fn handle_disk(
        &mut self,
        cx: &mut Context,
        done: &OpResult,
        ops: &mut DiskOps,
    ) -> VecDeque<(Message, Introduction)> {
        let has_new_records = if self.is_loaded {
            self.handle_write(cx, done, ops)
        } else {
            self.handle_read(cx, done);
            true
        };
        cx.view_dirty |= has_new_records;
        if has_new_records { core::mem::take(&mut self.held) } else { VecDeque::new() }
    }

    fn handle_read(&mut self, cx: &mut Context, done: &OpResult) {
        self.is_loaded = true;
        match &done.result {
            Ok(OpOutput::Bytes(file)) => match peers::decode(file) {
                Ok(known) => {
                    known.keys().for_each(|peer| cx.recall_quorate_peer(*peer));
                    self.known = Arc::new(known);
                }
                // The records are gathered again, as if the file were missing.
                Err(failure) if failure.is_damage() => {
                    cx.damage.report(StoredFile::Small(PEERS.into()));
                }
                Err(failure) => cx.exit = Some(Exit::failed(failure, cx.config.layout())),
            },
            Err(error) if error.kind != DiskErrorKind::NotFound => {
                cx.exit_on_disk_error("reading the peers file failed", error);
            }
            _ => {}
        }
    }

    /// Returns whether the record of a new peer has become durable.
    fn handle_write(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) -> bool {
        match self.file.handle_disk(cx, done, ops) {
            WriteEvent::Progress => false,
            WriteEvent::Durable => {
                let written = core::mem::take(&mut self.written);
                self.mark_durable(&written)
            }
            WriteEvent::Failed => {
                // A pending peer would cause the next write without a pause. Its next message adds
                // it again.
                self.pending.clear();
                false
            }
        }
    }

    /// Whether a member is known to run etcd. A follower may know only about its leader.
    pub(crate) fn is_mixed(&self, cx: &Context) -> bool {
        cx.state.cluster.iter().any(|member| self.etcd_peers.contains(&member.id))
    }

    /// Whether a peer runs Quorate, if that is known. A recorded incarnation proves it, because
    /// etcd has none; so the peer need not have connected to this process.
    pub(crate) fn runs_quorate(&self, peer: MemberId) -> Option<bool> {
        if self.etcd_peers.contains(&peer) && !self.quorate_peers.contains(&peer) {
            return Some(false);
        }
        plant!(IgnoreRecordedPeers, return self.quorate_peers.contains(&peer).then_some(true));
        (self.quorate_peers.contains(&peer) || self.known.contains_key(&peer)).then_some(true)
    }

    pub(crate) fn check_message(
        &mut self,
        cx: &Context,
        message: &Message,
        intro: Introduction,
    ) -> Admission {
        let Message { from, to, .. } = *message;
        if to != cx.owner.member {
            Admission::Refused(format!("its message is addressed to {to}"))
        } else if from == cx.owner.member {
            Admission::Refused("it uses the ID of this member".into())
        } else if self.connections.is_leaving(from) {
            // A removed member gets no new record. But an existing one must follow its restarts, or
            // its next acknowledgements would look like lost data of an earlier process.
            if self.known.contains_key(&from) {
                self.admit(cx, from, intro)
            } else {
                Admission::Accepted
            }
        } else if cx.state.cluster.removed.contains(&from) {
            Admission::Refused("it was removed from the cluster".into())
        } else if is_from_earlier_cluster(cx, intro) {
            Admission::Refused("it belongs to an earlier cluster with the same ID".into())
        } else {
            self.admit(cx, from, intro)
        }
    }

    /// Holds a deferred message, unless it is a snapshot or too many are held.
    pub(crate) fn hold(&mut self, cx: &Context, message: Message, intro: Introduction) {
        let is_small = !matches!(message.body, Body::Snapshot(_));
        if is_small && !cx.thresholds().is_reached(Threshold::HeldMessages, self.held.len()) {
            self.held.push_back((message, intro));
        }
    }

    /// Records the vote or acknowledgement in a peer's message.
    pub(crate) fn record_peer_ack(&mut self, cx: &mut Context, message: &Message) {
        let Some(acked) = ack_of(message) else { return };
        let term = cx.raft.term();
        // An acknowledgement refers to this log only if this member leads its term. The record of a
        // term covers only entries of that term.
        let leads_acked_term = cx.raft.leads() && acked.term == term;
        let is_of_current_term =
            leads_acked_term && cx.raft.log().term_at(acked.index) == Some(term);
        if matches!(message.body, Body::Appended { .. }) && !is_of_current_term {
            return;
        }
        // A new term needs a new view. An index of an earlier term proves little, because the
        // peer's log may hold other entries of that term.
        let known = self.known.get(&message.from);
        cx.view_dirty |= known.is_some_and(|known| known.past.acked.term < acked.term);
        self.record_ack(cx.now, message.from, acked);
    }

    /// Records why a peer is refused, and logs that once.
    pub(crate) fn refuse(
        &mut self,
        cx: &Context,
        from: MemberId,
        cause: String,
        fx: &mut Effects<'_>,
    ) {
        self.current_refusals.record(cx.now, from, &cause);
        if self.refusals.should_log(cx.now, from, &cause) {
            fx.log(Note::PeerRefused { peer: Some(from), cause });
        }
    }

    /// Handles a peer's report that it has another data directory on record for this member.
    pub(crate) fn handle_replaced(&mut self, cx: &mut Context, peer: MemberId) {
        self.rejected_by.insert(peer);
        self.exit_if_replaced(cx);
    }

    /// The peers that have made that report, and have not accepted this member since.
    pub(crate) fn rejected_by(&self, cx: &Context) -> Vec<MemberId> {
        self.rejected_by.iter().copied().filter(|peer| !cx.links.is_connected(*peer)).collect()
    }

    /// Exits the process if enough peers have made that report.
    pub(crate) fn exit_if_replaced(&self, cx: &mut Context) {
        let local = cx.owner.member;
        let others = cx.members().iter().filter(|m| m.id != local && !m.learner).map(|m| m.id);
        let data_lost = cx.fitness.has(Impairment::DataLost);
        if !self.confirms_replacement(others, data_lost) {
            return;
        }
        let Config { name, data_dir: dir, .. } = &*cx.config;
        let refusal = Refusal::new(format!("member {local} had another data directory before"))
            .hint(format!(
                "the other members of cluster {} knew {name} before it was started on {dir}, which \
                 lacks the data that it had acknowledged",
                cx.owner.cluster
            ))
            .hint("if its data is in another directory, start it with that -data-dir")
            .hint(
                "if its data is lost, move the directory away, and start it with 'quorate join \
                 -replace -endpoints URL' and its usual flags",
            );
        cx.exit = Some(Exit::refused_as(refusal, FailureKind::ReplacedDirectory));
    }
}

/// Whether this member is alone, and the sender is from a cluster that this one has replaced. Its
/// leader would overwrite the log, even before a nonce tells the clusters apart.
fn is_from_earlier_cluster(cx: &Context, intro: Introduction) -> bool {
    let cluster = &cx.state.cluster;
    // An older copy of a directory must hear from the members that were added since.
    let may_be_older_copy = intro.nonce.is_some()
        && intro.nonce == cluster.nonce
        && !matches!(cx.origin.kind, OriginKind::Forced { .. });
    !may_be_older_copy && !cx.is_restoring && cluster.members.keys().eq([&cx.owner.member])
}

/// The vote or acknowledgement in a message, if any.
pub(crate) const fn ack_of(message: &Message) -> Option<AckPosition> {
    let term = message.term;
    match message.body {
        Body::VoteResponse { pre: false, granted: true, .. } => {
            Some(AckPosition { term, index: 0 })
        }
        Body::Appended { index } => Some(AckPosition { term, index }),
        _ => None,
    }
}

fn last_boot(boots: Option<BootHistory>) -> Boot {
    boots.map(|boots| boots.last()).unwrap_or_default()
}

#[cfg(test)]
mod tests;
