//! Detects whether this member has lost data that it had acknowledged.
//!
//! Its data directory may have been cut, or replaced by an older copy. The member cannot see that
//! by itself. But the others remember its last start and how far it had acknowledged, and tell it
//! so whenever they talk to it. Until it has heard them, or an election timeout has passed, it
//! neither votes nor acknowledges.
//!
//! If it has lost data, it is [behind](Integrity::Behind) and does not count until something that
//! it has proposed since comes back to it. That state is durable, so that a restart does not forget
//! it. Later reports of older starts are ignored, but how far the member had acknowledged is still
//! compared.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::base::disk::{AtomicWrite, OpResult};
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Output};
use crate::raft::{Body, Integrity, Message};
use crate::state::cluster::boots::{AckPosition, BootHistory, PeerHistory};
use crate::state::cluster::identity::{Identity, Incarnation, Introduction};

/// How long to wait for space on the disk.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The identity of this member, and what it has promised to the others.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct DataLossDetector {
    identity: Identity,
    /// How far it may have acknowledged, by its log, when it was started or last stopped being
    /// behind.
    baseline: AckPosition,
    /// What it has promised to each of the others since.
    sent_acks: BTreeMap<MemberId, AckPosition>,
    /// The members that this process has heard.
    contacted: BTreeSet<MemberId>,
    /// When it no longer waits for the members that it has not heard.
    wait_until: Instant,
    file: IdentityFile,
    /// The durable starts of the directory. Others may not hear of a start before it is durable.
    durable_boots: Option<BootHistory>,
    /// When to retry a write that found no space.
    retry_at: Instant,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum IdentityFile {
    /// The file holds the current identity.
    Saved,
    /// The file must be written.
    Dirty,
    /// The file is being written. The identity may have changed since.
    Writing(AtomicWrite, Identity),
}

/// The vote or acknowledgement that a message gives to its receiver.
pub(super) const fn ack_of(message: &Message) -> Option<AckPosition> {
    let term = message.term;
    match message.body {
        Body::VoteResponse { pre: false, granted: true } => Some(AckPosition { term, index: 0 }),
        Body::Appended { index } => Some(AckPosition { term, index }),
        _ => None,
    }
}

impl DataLossDetector {
    /// `saved` says whether the identity is durable.
    pub(super) fn new(
        identity: Identity,
        baseline: AckPosition,
        wait_until: Instant,
        saved: bool,
    ) -> Self {
        let file = if saved { IdentityFile::Saved } else { IdentityFile::Dirty };
        let (sent_acks, contacted, retry_at) =
            (BTreeMap::new(), BTreeSet::new(), Instant::default());
        let durable_boots = saved.then_some(identity.boots);
        Self { identity, baseline, sent_acks, contacted, wait_until, file, durable_boots, retry_at }
    }

    /// The incarnation of the data directory.
    pub(super) const fn incarnation(&self) -> Incarnation {
        self.identity.incarnation
    }

    /// The starts that others may hear of, once they are durable.
    pub(super) const fn durable_boots(&self) -> Option<BootHistory> {
        self.durable_boots
    }

    /// Whether the current identity is durable.
    const fn is_saved(&self) -> bool {
        matches!(self.file, IdentityFile::Saved)
    }

    /// When the file must be written.
    pub(super) fn deadline(&self) -> Option<Instant> {
        matches!(self.file, IdentityFile::Dirty).then_some(self.retry_at)
    }

    fn set_identity(&mut self, identity: Identity) {
        self.identity = identity;
        if !matches!(self.file, IdentityFile::Writing(..)) {
            self.file = IdentityFile::Dirty;
        }
    }

    /// Records what a message promises, because its receiver may remember that.
    pub(super) fn record_sent(&mut self, message: &Message) {
        if let Some(acked) = ack_of(message) {
            let sent = self.sent_acks.entry(message.to).or_default();
            *sent = acked.max(*sent);
        }
    }

    /// Says what this member lacks of what `peer` remembers, if anything.
    fn find_loss(
        &self,
        peer: MemberId,
        PeerHistory { boot, acked }: PeerHistory,
    ) -> Option<String> {
        let boots: &BootHistory = &self.identity.boots;
        if !boots.holds(boot) {
            return Some(format!(
                "this member had start number {}, which is not recorded here",
                boot.number
            ));
        }
        // A peer that knows this start may remember promises of this start or of an earlier one. So
        // may a peer that knows no start.
        let sent = self.sent_acks.get(&peer).copied().unwrap_or_default();
        let is_current = [boots.last().id, 0].contains(&boot.id);
        let local = if is_current { self.baseline.max(sent) } else { self.baseline };
        if acked.term > local.term {
            Some(format!(
                "this member took part in term {}, but its data ends in term {}",
                acked.term, local.term
            ))
        } else if acked.term == local.term && acked.index > local.index {
            let AckPosition { term, index } = acked;
            Some(match local.index {
                // Its log may have entries, but of earlier terms.
                0 => format!(
                    "this member acknowledged entry {index} of term {term}, but its log has no \
                     entry of that term"
                ),
                end => format!("this member acknowledged entry {index}, but its log ends at {end}"),
            })
        } else {
            None
        }
    }
}

impl Replica {
    /// Sets the integrity of this member when it starts. `fresh` says that it has just created its
    /// log.
    pub(super) fn init_integrity(&mut self, now: Instant, fresh: bool, fx: &mut Effects<'_>) {
        let identity = self.data_loss.identity;
        let voters = &self.raft.conf().voters;
        let alone = voters.len() == 1 && voters.contains(&self.owner.member);
        let integrity = match identity.behind {
            // No other voter is left that it could have promised anything.
            true if alone => {
                self.data_loss.set_identity(Identity { behind: false, ..identity });
                Integrity::Sound
            }
            true => {
                let cause = "it stopped before the leader had restored it".into();
                fx.note(Note::Behind { cause });
                Integrity::Behind
            }
            false if fresh || alone => Integrity::Sound,
            false => Integrity::Unsure,
        };
        self.raft.set_integrity(now, integrity);
    }

    /// Handles what a peer remembers of this member.
    pub(super) fn check_evidence(
        &mut self,
        now: Instant,
        peer: MemberId,
        intro: Introduction,
        fx: &mut Effects<'_>,
    ) {
        self.data_loss.contacted.insert(peer);
        // The peer may remember another data directory that had this member's ID.
        let local = self.data_loss.identity.incarnation;
        let known = intro.evidence.filter(|known| known.incarnation == local);
        let Some(evidence) = known.map(|known| known.past) else { return };
        let Some(cause) = self.data_loss.find_loss(peer, evidence) else { return };
        let identity = self.data_loss.identity;
        if !identity.boots.holds(evidence.boot) {
            let boots = identity.boots.with(evidence.boot);
            self.data_loss.set_identity(Identity { boots, ..identity });
        }
        let name = self.state.cluster.display_name(peer);
        self.mark_data_lost(now, format!("member {name} remembers that {cause}"), fx);
    }

    /// Detects lost entries by a heartbeat. Its commit index covers only entries that this member
    /// has acknowledged. If it is beyond the end of the log, entries are lost.
    pub(super) fn check_heartbeat(
        &mut self,
        now: Instant,
        message: &Message,
        fx: &mut Effects<'_>,
    ) {
        let Body::Heartbeat { commit, .. } = message.body else { return };
        let last = self.raft.log().last().index;
        let planted = planted!(CommitOutOfRange);
        if message.term >= self.raft.term() && commit > last && !planted {
            let from = self.state.cluster.display_name(message.from);
            let log = match last {
                0 => "is empty".into(),
                last => format!("ends at {last}"),
            };
            let cause = format!(
                "leader {from} reports that this member acknowledged entry {commit}, but its log \
                 {log}"
            );
            self.mark_data_lost(now, cause, fx);
        }
    }

    fn mark_data_lost(&mut self, now: Instant, cause: String, fx: &mut Effects<'_>) {
        if self.raft.integrity() == Integrity::Behind {
            return;
        }
        let identity = self.data_loss.identity;
        self.data_loss.set_identity(Identity { behind: true, ..identity });
        self.raft.set_integrity(now, Integrity::Behind);
        // The messages that wait for the disk may hold promises that this member must no longer
        // make.
        self.log.drop_held();
        // Clients may have read more than this member now holds.
        self.ready = false;
        self.background.restart_publish(now);
        self.view_dirty = true;
        fx.note(Note::Behind { cause });
        self.exit_if_replaced();
    }

    /// Ends the wait after a start, once all other voters were heard or the time is up.
    pub(super) fn finish_integrity_check(&mut self, now: Instant) {
        if self.raft.integrity() != Integrity::Unsure {
            return;
        }
        let local = self.owner.member;
        let mut others = self.raft.conf().voters.iter().filter(|id| **id != local).peekable();
        let has_others = others.peek().is_some();
        if now >= self.data_loss.wait_until
            || has_others && others.all(|id| self.data_loss.contacted.contains(id))
        {
            self.raft.set_integrity(now, Integrity::Sound);
        }
    }

    /// Makes this member sound again if it was behind: something that it has proposed since has
    /// come back.
    pub(super) fn mark_restored(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.raft.integrity() != Integrity::Behind {
            return;
        }
        let identity = self.data_loss.identity;
        // It now keeps the promises of all its starts again, even of those that it has not heard
        // of.
        let boots = identity.boots.settled();
        self.data_loss.set_identity(Identity { behind: false, boots, ..identity });
        self.data_loss.baseline = AckPosition::from_log(self.raft.term(), self.raft.log().last());
        self.data_loss.sent_acks.clear();
        self.raft.set_integrity(now, Integrity::Sound);
        fx.note(Note::BroughtBack);
    }

    /// Whether messages may leave. Before that, the start of this member must be durable, and so
    /// must the fact that it is behind.
    pub(super) fn may_send(&self) -> bool {
        let data_lost = self.raft.integrity() == Integrity::Behind;
        self.data_loss.durable_boots.is_some() && (!data_lost || self.data_loss.is_saved())
    }

    /// Writes the identity, if it has changed.
    pub(super) fn write_identity(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if matches!(self.data_loss.file, IdentityFile::Dirty) && now >= self.data_loss.retry_at {
            let identity = self.data_loss.identity;
            self.data_loss.file = IdentityFile::Writing(identity.write(fx.ops), identity);
        }
    }

    /// Handles the result of a disk operation. Returns whether it was about the identity file.
    pub(super) fn handle_identity_io(
        &mut self,
        now: Instant,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> bool {
        if !matches!(&self.data_loss.file, IdentityFile::Writing(replace, _) if replace.owns(done.ticket))
        {
            return false;
        }
        let IdentityFile::Writing(mut replace, content) =
            core::mem::replace(&mut self.data_loss.file, IdentityFile::Dirty)
        else {
            unreachable!("the file is being written");
        };
        self.data_loss.file = match &done.result {
            Err(error) if error.kind.is_lack() => {
                super::reserve::release(fx.ops);
                self.data_loss.retry_at = now + RETRY_INTERVAL;
                IdentityFile::Dirty
            }
            Err(error) => {
                self.exit_on_disk_error("writing the identity failed", error);
                IdentityFile::Dirty
            }
            _ if !replace.done(done.ticket, fx.ops) => IdentityFile::Writing(replace, content),
            _ if content != self.data_loss.identity => IdentityFile::Dirty,
            _ => {
                let before = self.data_loss.durable_boots.replace(content.boots);
                if before.is_some_and(|before| before != content.boots) {
                    self.reconnect_peers(fx);
                }
                IdentityFile::Saved
            }
        };
        true
    }

    /// Connects to all peers again. Members introduce themselves when they connect, so the others
    /// learn the new starts only on new connections.
    fn reconnect_peers(&mut self, fx: &mut Effects<'_>) {
        self.view_dirty = true;
        fx.out.push(Output::Peers(self.connections.reset()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::LogId;
    use crate::state::cluster::boots::Boot;

    const PEER: MemberId = MemberId(2);

    fn detector(boots: u8, baseline: AckPosition) -> DataLossDetector {
        let mut identity = Identity::next(None, &[0; 32]).unwrap();
        for byte in 1..boots {
            identity.boots = identity.boots.next(&[byte; 32]);
        }
        DataLossDetector::new(identity, baseline, Instant::from_nanos(0), true)
    }

    #[test]
    fn tail_of_earlier_term_does_not_cover_later_acks() {
        let log = |term, index| AckPosition::from_log(5, LogId { term, index });
        let local = detector(3, log(4, 177));
        let evidence = |term, index| {
            let acked = AckPosition { term, index };
            local.find_loss(PEER, PeerHistory { boot: local.identity.boots.last(), acked })
        };
        assert_eq!(evidence(4, 900), None, "a later leader may have cut that off");
        assert_eq!(evidence(5, 0), None, "it has the term of its vote");
        assert!(evidence(5, 175).is_some(), "entry 175 is of term 5 there");
        assert_eq!(log(5, 177), AckPosition { term: 5, index: 177 });
    }

    #[test]
    fn loss_message_says_if_log_has_no_entry_of_term() {
        let loss = |baseline, acked| {
            let local = detector(3, baseline);
            local.find_loss(PEER, PeerHistory { boot: local.identity.boots.last(), acked }).unwrap()
        };
        let acked = |index| AckPosition { term: 5, index };
        let cause = loss(acked(0), acked(7));
        let expected = "this member acknowledged entry 7 of term 5, but its log has no entry of \
                        that term";
        assert_eq!(cause, expected);
        let cause = loss(acked(6), acked(7));
        assert_eq!(cause, "this member acknowledged entry 7, but its log ends at 6");
    }

    #[test]
    fn peer_evidence_is_compared_with_local_boots_and_acks() {
        let acked = |term, index| AckPosition { term, index };
        let after_boots = |boots| detector(boots, acked(5, 100));
        let (old, mut local) = (after_boots(2), after_boots(3));
        let appended = |to, term, index| {
            let body = Body::Appended { index };
            Message { from: MemberId(1), to, term, body }
        };
        local.record_sent(&appended(PEER, 7, 120));
        local.record_sent(&appended(MemberId(3), 9, 0));
        let before = old.identity.boots.last();
        let table = [
            (before, acked(5, 100), false),
            (before, acked(4, 900), false),
            (before, acked(5, 101), true),
            (before, acked(6, 0), true),
            (local.identity.boots.last(), acked(7, 120), false),
            (local.identity.boots.last(), acked(7, 121), true),
            // This member has promised something in a higher term since, but not to this peer.
            (local.identity.boots.last(), acked(8, 1), true),
            (after_boots(4).identity.boots.last(), acked(0, 0), true),
            (Boot::default(), acked(0, 0), false),
            (Boot::default(), acked(7, 120), false),
            (Boot::default(), acked(7, 121), true),
        ];
        for (boot, acked, is_lost) in table {
            let found = local.find_loss(PEER, PeerHistory { boot, acked });
            assert_eq!(found.is_some(), is_lost, "{boot:?} {acked:?}: {found:?}");
        }
    }
}
