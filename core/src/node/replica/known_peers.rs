//! Remembers the data directory of each peer and its past, to detect wiped and replaced
//! directories.
//!
//! From the first contact on, a peer is known by the incarnation of its data directory. That is
//! made durable before the peer's messages count; until then, they wait. A member whose directory
//! was wiped has lost its votes and acknowledgements, and must not take part under its old ID.
//!
//! The peer's last start, and how far it had acknowledged, are remembered too, but written only
//! from time to time. If a peer does not know its own last start, its directory is an older copy.
//! It is told so whenever this member talks to it, and its messages do not count until it has
//! recorded that start.

mod file;
mod nonce;
mod refusals;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use super::Replica;
use super::data_loss::ack_of;
use crate::base::disk::DiskOps;
use crate::base::error::Refusal;
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Exit};
use crate::raft::{Body, Integrity, Message};
use crate::state::cluster::boots::{AckPosition, Boot, BootHistory, KnownPeer, PeerHistory};
use crate::state::cluster::identity::{Introduction, Nonce};
use crate::state::cluster::version::Version;
use crate::storage::peers::PeerRecords;
use file::PeersFile;
use refusals::RefusalLimiter;
use serde::{Deserialize, Serialize};

/// How long a change of a peer's past may stay unwritten.
const WRITE_DELAY: Duration = Duration::from_secs(5);

/// What this member knows about its peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KnownPeers {
    /// Peers whose incarnations are durable.
    known: Arc<PeerRecords>,
    /// First contacts that are not durable yet.
    pending: PeerRecords,
    file: PeersFile,
    /// When unwritten changes must be written.
    write_due: Option<Instant>,
    /// Peers that have introduced themselves to this process as members of Quorate.
    quorate: BTreeSet<MemberId>,
    /// Peers that have introduced themselves as members of etcd.
    etcd: BTreeSet<MemberId>,
    /// The term in which this member last proposed the switch (`switch.rs`).
    nonce_term: Option<u64>,
    /// Messages of peers whose incarnations are not durable yet.
    pub(super) held: VecDeque<(Message, Introduction)>,
    refusals: RefusalLimiter,
    /// The peers that know this member by another directory.
    rejected_by: BTreeSet<MemberId>,
    /// Members of etcd that would exit at the first write of this cluster.
    incompatible: BTreeSet<MemberId>,
}

/// How to treat a message.
enum Admission {
    Accepted,
    /// The peer's incarnation is not durable yet.
    Deferred,
    /// The sender lacks one of its own past starts. The message is old, or its directory is an
    /// older copy.
    StaleBoot,
    Refused(String),
}

impl KnownPeers {
    /// Reads what earlier starts have written.
    pub(super) fn load(ops: &mut DiskOps) -> Self {
        Self {
            known: Arc::default(),
            pending: PeerRecords::new(),
            file: PeersFile::read(ops),
            write_due: None,
            quorate: BTreeSet::new(),
            etcd: BTreeSet::new(),
            nonce_term: None,
            held: VecDeque::new(),
            refusals: RefusalLimiter::default(),
            rejected_by: BTreeSet::new(),
            incompatible: BTreeSet::new(),
        }
    }

    pub(super) const fn known(&self) -> &Arc<PeerRecords> {
        &self.known
    }

    /// Whether the peers of earlier starts have been read.
    pub(super) const fn is_loaded(&self) -> bool {
        !matches!(self.file, PeersFile::Reading(_))
    }

    /// When something must be written.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        match self.file {
            PeersFile::Idle => self.write_due,
            PeersFile::Reading(_) | PeersFile::Writing(..) => None,
        }
    }

    fn check(
        &mut self,
        now: Instant,
        from: MemberId,
        intro: Introduction,
        local: Option<Nonce>,
    ) -> Admission {
        if matches!(self.file, PeersFile::Reading(_)) {
            return Admission::Deferred;
        }
        let Some(incarnation) = intro.incarnation else {
            return match (self.check_etcd(from, intro), local) {
                (Admission::Accepted, Some(_)) => Admission::Refused(
                    "it does not run Quorate, but all members of this cluster do".into(),
                ),
                (admission, _) => admission,
            };
        };
        self.etcd.remove(&from);
        if let (Some(local), Some(remote)) = (local, intro.nonce)
            && local != remote
        {
            return Admission::Refused(format!(
                "it belongs to another cluster with the same list and token: {remote}, not {local}"
            ));
        }
        let Some(known) = self.known.get(&from) else {
            let past = PeerHistory { boot: last_boot(intro.boots), acked: AckPosition::default() };
            let peer = KnownPeer { incarnation, past };
            if planted!(MeetBeforeSync) {
                Arc::make_mut(&mut self.known).insert(from, peer);
                self.write_due = self.write_due.or(Some(now + WRITE_DELAY));
                return Admission::Accepted;
            }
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
        self.quorate.insert(from);
        Admission::Accepted
    }

    /// Judges a member of etcd by its version. That is known before anything is sent to it, because
    /// etcd connects to its peers before it listens.
    fn check_etcd(&mut self, from: MemberId, intro: Introduction) -> Admission {
        self.etcd.insert(from);
        match intro.server.and_then(Version::incompatibility) {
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

    /// Whether the `others` know that this member had another data directory. One peer may be
    /// mistaken, if it has met a copy first, so this takes a majority. If this member is also
    /// `data_lost`, one is enough. Another may have met only the new directory, and the one that
    /// refuses this member will never restore its data.
    fn confirms_replacement(
        &self,
        others: impl Iterator<Item = MemberId>,
        data_lost: bool,
    ) -> bool {
        let (mut total, mut agree) = (0, 0);
        for other in others {
            total += 1;
            agree += usize::from(self.rejected_by.contains(&other));
        }
        agree * 2 > total || data_lost && agree > 0
    }

    /// Whether a peer can handle the entries of this cluster.
    pub(super) fn is_compatible(&self, peer: MemberId) -> bool {
        !self.incompatible.contains(&peer)
    }

    /// Changes what is remembered of a peer. The change is written later.
    fn update(&mut self, now: Instant, peer: MemberId, change: impl FnOnce(&mut PeerHistory)) {
        if let Some(known) = Arc::make_mut(&mut self.known).get_mut(&peer) {
            change(&mut known.past);
            self.write_due = self.write_due.or(Some(now + WRITE_DELAY));
        }
    }

    /// Records how far a peer has acknowledged.
    fn record_ack(&mut self, now: Instant, peer: MemberId, acked: AckPosition) {
        if self.known.get(&peer).is_some_and(|known| known.past.acked < acked) {
            self.update(now, peer, |past| past.acked = acked);
        }
    }

    /// The last term in which a peer has voted or acknowledged.
    fn last_term(&self, peer: MemberId) -> Option<u64> {
        self.known.get(&peer).map(|known| known.past.acked.term)
    }

    /// Writes the file: at once if there are new peers, otherwise when it is time. Removed members
    /// are left out.
    fn write(&mut self, now: Instant, removed: &BTreeSet<MemberId>, ops: &mut DiskOps) {
        self.pending.retain(|peer, _| !removed.contains(peer));
        let due = self.write_due.is_some_and(|due| due <= now);
        if !matches!(self.file, PeersFile::Idle) || self.pending.is_empty() && !due {
            return;
        }
        self.write_due = None;
        let entries =
            self.known.iter().chain(&self.pending).filter(|(peer, _)| !removed.contains(peer));
        let peers = entries.map(|(peer, known)| (*peer, *known)).collect();
        self.file = PeersFile::write(peers, ops);
    }

    /// Moves the peers in a written file from `new` to `known`. Returns whether there were any.
    fn mark_durable(&mut self, content: &PeerRecords) -> bool {
        let before = self.known.len();
        for peer in content.keys() {
            if let Some(known) = self.pending.remove(peer) {
                Arc::make_mut(&mut self.known).insert(*peer, known);
            }
        }
        self.known.len() > before
    }
}

fn last_boot(boots: Option<BootHistory>) -> Boot {
    boots.map(|boots| boots.last()).unwrap_or_default()
}

impl Replica {
    /// Returns the message if it counts now. Otherwise the message may wait until it does. If the
    /// message is refused, a note says why, unless it has said so before.
    pub(super) fn admit(
        &mut self,
        now: Instant,
        message: Message,
        intro: Introduction,
        fx: &mut Effects<'_>,
    ) -> Option<Message> {
        match self.known_peers.check(now, message.from, intro, self.state.cluster.nonce) {
            Admission::Accepted => {
                self.check_evidence(now, message.from, intro, fx);
                self.record_peer_ack(now, &message);
                return Some(message);
            }
            Admission::Deferred => {
                let small = !matches!(message.body, Body::Snapshot(_));
                let is_full = self.known_peers.held.len() >= self.config.bounds.held_messages;
                self.bounds_reached.held_messages |= small && is_full;
                if small && !is_full {
                    self.known_peers.held.push_back((message, intro));
                }
            }
            Admission::StaleBoot => self.check_evidence(now, message.from, intro, fx),
            Admission::Refused(cause) => self.refuse_peer(now, message.from, cause, fx),
        }
        None
    }

    /// Handles the introduction of a peer. Followers hear nothing else from each other.
    pub(crate) fn handle_intro(
        &mut self,
        now: Instant,
        peer: MemberId,
        intro: Introduction,
        fx: &mut Effects<'_>,
    ) {
        if peer == self.owner.member || self.state.cluster.removed.contains(&peer) {
            return;
        }
        // The peer may have restarted. Publish a new view, so that it is told what this member now
        // remembers of it.
        self.view_dirty = true;
        match self.known_peers.check(now, peer, intro, self.state.cluster.nonce) {
            Admission::Refused(cause) => self.refuse_peer(now, peer, cause, fx),
            Admission::Accepted | Admission::Deferred | Admission::StaleBoot => {
                self.check_evidence(now, peer, intro, fx)
            }
        }
    }

    /// Remembers what a peer has promised.
    fn record_peer_ack(&mut self, now: Instant, message: &Message) {
        let Some(acked) = ack_of(message) else { return };
        let term = self.raft.term();
        // Only an acknowledgement to this member, as the current leader, is about this log. What is
        // remembered of a term covers only entries of that term.
        let ours = self.raft.leads() && acked.term == term;
        let counts = ours && self.raft.log().term_at(acked.index) == Some(term);
        if matches!(message.body, Body::Appended { .. }) && !counts {
            return;
        }
        // In a new term, publish a new view. Indexes of an earlier term prove little, because the
        // peer's log may hold other entries of that term, and more of them.
        self.view_dirty |=
            self.known_peers.last_term(message.from).is_some_and(|before| before < acked.term);
        self.known_peers.record_ack(now, message.from, acked);
    }

    /// Notes once why a peer is refused.
    pub(crate) fn refuse_peer(
        &mut self,
        now: Instant,
        from: MemberId,
        cause: String,
        fx: &mut Effects<'_>,
    ) {
        if self.known_peers.refusals.should_log(now, from, &cause) {
            fx.note(Note::PeerRefused { peer: Some(from), cause });
        }
    }

    /// Handles a peer's report that it knows this member by another data directory.
    pub(super) fn handle_replaced(&mut self, peer: MemberId) {
        self.known_peers.rejected_by.insert(peer);
        self.exit_if_replaced();
    }

    /// Exits if enough peers know this member by another data directory.
    pub(super) fn exit_if_replaced(&mut self) {
        let local = self.owner.member;
        let others = self.members().iter().filter(|m| m.id != local && !m.learner).map(|m| m.id);
        let data_lost = self.raft.integrity() == Integrity::Behind;
        if !self.known_peers.confirms_replacement(others, data_lost) {
            return;
        }
        let (name, dir) = (&self.config.name, &self.config.data_dir);
        let refusal = Refusal::new(format!("member {local} had another data directory before"))
            .hint(format!(
                "the other members of cluster {} knew {name} before it was started on {dir}, which \
                 lacks the data that it had acknowledged",
                self.owner.cluster
            ))
            .hint("if its data is in another directory, start it with that -data-dir")
            .hint(
                "if its data is lost, remove the member from the cluster and add it again, \
                     then start it with an empty directory and -initial-cluster-state existing",
            );
        self.exit = Some(Exit::Refused(refusal));
    }
}

#[cfg(test)]
mod tests;
