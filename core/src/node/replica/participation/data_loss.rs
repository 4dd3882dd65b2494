//! Detects whether this member has lost data that it had acknowledged.
//!
//! Its data directory may have been truncated, or replaced by an older copy, which the member
//! cannot detect alone. But each peer records this member's last boot ID (which identifies one
//! start) and last acknowledgement, and sends that record on every connection. A restarted member
//! is [`Integrity::Unsure`] until its data is verified: it neither votes nor acknowledges until all
//! voters have connected, or an election timeout has passed.
//!
//! After data loss ([`Integrity::Behind`], which does not mean replication lag), the member stays
//! out of the quorum until it has applied an entry that it proposed afterwards. That state is
//! durable. After recovery, a peer's record of an unknown earlier boot ID no longer indicates data
//! loss. A recorded acknowledgement beyond the end of the log still does.
//!
//! If too many members have lost data for that, [the newest log wins](super::log_comparison).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::decision_event::{DataLossCause, DecisionEvent};
use crate::base::disk::{DiskOps, OpResult};
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::interface::Effects;
use crate::node::replica::context::{Context, Start, TIMER_SLACK};
use crate::node::replica::durable_file::{DurableFile, DurableFileKind, RESERVE_RETRY, WriteEvent};
use crate::node::replica::membership::peers::ack_of;
use crate::raft::{Body, Integrity, Message};
use crate::state::cluster::boots::{AckPosition, BootHistory, PeerHistory};
use crate::state::cluster::identity::{Identity, Incarnation, Introduction};

/// The evidence of a data loss.
#[derive(Debug)]
pub(crate) struct DataLoss {
    cause: DataLossCause,
    description: String,
}

impl DataLoss {
    pub(crate) fn report(self, fx: &mut Effects<'_>) {
        fx.report(DecisionEvent::DataLost(self.cause));
        fx.log(Note::Behind { cause: self.description });
    }
}

/// The identity of this member, and the acknowledgements that it has sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DataLossDetector {
    identity: Identity,
    /// The highest position that this member could have acknowledged, given its log at process
    /// start or at the last recovery from data loss.
    baseline: AckPosition,
    /// The highest acknowledgement sent to each peer since then.
    sent_acks: BTreeMap<MemberId, AckPosition>,
    /// The peers that have connected to this process.
    contacted: BTreeSet<MemberId>,
    /// When to stop waiting for the other peers.
    wait_until: Instant,
    integrity: Integrity,
    file: DurableFile,
    /// Whether the file marks this directory as part of a migration. The mark is never removed.
    pub(crate) is_marked_migrating: bool,
    /// The boot IDs on disk. Peers must not learn of a boot ID before it is durable.
    durable_boots: Option<BootHistory>,
    /// Whether peers could connect before that, and so have a handshake without boot IDs.
    has_early_handshakes: bool,
    /// The writes of the file that have failed in this process.
    failed_writes: u32,
}

impl DataLossDetector {
    pub(crate) fn new(
        identity: Identity,
        is_marked_migrating: bool,
        baseline: AckPosition,
        wait_until: Instant,
        start: Start,
    ) -> Self {
        // Bootstrap has already written the identity of a new directory.
        let is_saved = start == Start::First;
        let mut file = DurableFile::new(DurableFileKind::Identity, RESERVE_RETRY);
        if !is_saved {
            file.mark_dirty();
        }
        Self {
            identity,
            baseline,
            sent_acks: BTreeMap::new(),
            contacted: BTreeSet::new(),
            wait_until,
            integrity: Integrity::Sound,
            file,
            is_marked_migrating,
            durable_boots: is_saved.then_some(identity.boots),
            has_early_handshakes: false,
            failed_writes: 0,
        }
    }

    pub(crate) const fn incarnation(&self) -> Incarnation {
        self.identity.incarnation
    }

    pub(crate) const fn durable_boots(&self) -> Option<BootHistory> {
        self.durable_boots
    }

    /// Whether this member still has all data that it has acknowledged.
    pub(crate) const fn integrity(&self) -> Integrity {
        self.integrity
    }

    pub(crate) fn has_lost_data(&self) -> bool {
        self.integrity == Integrity::Behind
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let wait_end = (self.integrity == Integrity::Unsure).then(|| self.wait_until + TIMER_SLACK);
        self.file.deadline().into_iter().chain(wait_end).min()
    }

    /// Records that the boot sequence has published this member's ID, as it does for a repair.
    pub(crate) const fn expect_early_handshakes(&mut self) {
        self.has_early_handshakes = true;
    }

    /// Writes the file again, because it is damaged.
    pub(crate) fn rewrite(&mut self) {
        self.file.mark_dirty();
    }

    fn set_identity(&mut self, identity: Identity) {
        self.identity = identity;
        self.file.mark_dirty();
    }

    /// Records the acknowledgement in an outgoing message, because its receiver may remember it.
    pub(crate) fn record_sent(&mut self, message: &Message) {
        if let Some(acked) = ack_of(message) {
            let sent = self.sent_acks.entry(message.to).or_default();
            *sent = acked.max(*sent);
        }
    }

    /// Describes the data that `peer` has on record and this member lacks, if any.
    fn find_loss(&self, peer: MemberId, history: PeerHistory) -> Option<String> {
        let PeerHistory { boot, acked } = history;
        let boots: &BootHistory = &self.identity.boots;
        if !boots.holds(boot) {
            return Some(format!(
                "this member had start number {}, which is not recorded here",
                boot.number
            ));
        }
        // A record with the current boot ID, or with none, may cover acknowledgements of this run.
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

    pub(crate) fn init_integrity(&mut self, cx: &mut Context, start: Start, fx: &mut Effects<'_>) {
        let identity = self.identity;
        // The lost entries may have added the other voters. Only the operator can declare those lost.
        cx.is_restoring |=
            identity.behind && cx.is_only_voter() && !cx.config.role.force_new_cluster;
        let is_only_voter = cx.is_only_voter();
        let has_lost_data = identity.behind;
        self.integrity = match has_lost_data {
            // No other voter is left that could rely on the lost acknowledgements.
            true if is_only_voter => {
                self.set_identity(Identity { behind: false, ..identity });
                Integrity::Sound
            }
            true => {
                let (cause, description) = if cx.is_restoring {
                    (DataLossCause::Repair, "a repair has discarded damaged data")
                } else {
                    (
                        DataLossCause::UnfinishedRecovery,
                        "it stopped before the leader had restored it",
                    )
                };
                DataLoss { cause, description: description.into() }.report(fx);
                Integrity::Behind
            }
            false if start == Start::First || is_only_voter => Integrity::Sound,
            false => Integrity::Unsure,
        };
    }

    /// Compares a peer's record of this member with the local data. Describes the loss, if any.
    pub(crate) fn check_peer_record(
        &mut self,
        cx: &Context,
        peer: MemberId,
        intro: Introduction,
    ) -> Option<DataLoss> {
        self.contacted.insert(peer);
        let identity = self.identity;
        // The record may be of another data directory that had this member's ID.
        let peer_record =
            intro.evidence.filter(|record| record.incarnation == identity.incarnation)?;
        let history = peer_record.past;
        let loss = self.find_loss(peer, history)?;
        let cause = if identity.boots.holds(history.boot) {
            DataLossCause::MissingAcknowledgement
        } else {
            self.set_identity(Identity {
                boots: identity.boots.with_boot(history.boot),
                ..identity
            });
            DataLossCause::UnknownBoot
        };
        let name = cx.state.cluster.display_name(peer);
        Some(DataLoss { cause, description: format!("member {name} has recorded that {loss}") })
    }

    /// Records that this member has lost data. Returns false if that was already known.
    pub(crate) fn mark_data_lost(&mut self) -> bool {
        let is_first_report = self.integrity != Integrity::Behind;
        if is_first_report {
            self.set_identity(Identity { behind: true, ..self.identity });
            self.integrity = Integrity::Behind;
        }
        is_first_report
    }

    /// Ends the wait after a restart, once the time is up, or all other voters have connected. The
    /// latter is not enough while this member `awaits_logs` of theirs.
    pub(crate) fn finish_integrity_check(&mut self, cx: &Context, awaits_logs: bool) {
        if self.integrity != Integrity::Unsure {
            return;
        }
        let local = cx.owner.member;
        let mut others = cx.raft.conf().voters.iter().filter(|id| **id != local).peekable();
        let has_others = others.peek().is_some();
        let has_met_all = has_others && others.all(|id| self.contacted.contains(id));
        if cx.now >= self.wait_until || has_met_all && !awaits_logs {
            self.integrity = Integrity::Sound;
        }
    }

    /// Rejoins the quorum after data loss, because an entry proposed since then has been applied.
    pub(crate) fn mark_recovered(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        if self.integrity != Integrity::Behind {
            return;
        }
        let identity = self.identity;
        // The log now covers the acknowledgements of all earlier runs, even of unknown ones.
        let boots = identity.boots.with_earlier_boots_expired();
        plant!(DistrustEarlierBoots, let boots = identity.boots);
        self.set_identity(Identity { behind: false, boots, ..identity });
        self.baseline = AckPosition::from_log(cx.raft.term(), cx.raft.log().last());
        self.sent_acks.clear();
        cx.is_restoring = false;
        self.integrity = Integrity::Sound;
        fx.log(Note::BroughtBack);
    }

    /// Whether messages may be sent. The boot ID, and any known data loss, must be durable first.
    pub(crate) fn may_send(&self) -> bool {
        let data_lost = self.integrity == Integrity::Behind;
        self.durable_boots.is_some() && (!data_lost || self.file.is_saved())
    }

    /// Whether the write in flight changes the boot IDs, so that its end closes all connections.
    pub(crate) fn will_reconnect(&self) -> bool {
        self.file.is_writing() && self.durable_boots.is_some_and(|it| it != self.identity.boots)
    }

    pub(crate) fn mark_if_migrating(&mut self, cx: &Context) {
        if !self.is_marked_migrating && cx.is_migrating() {
            self.mark_migrating();
        }
    }

    pub(crate) fn mark_migrating(&mut self) {
        if !core::mem::replace(&mut self.is_marked_migrating, true) {
            self.file.mark_dirty();
        }
    }

    pub(crate) fn write_if_due(&mut self, cx: &Context, ops: &mut DiskOps) {
        self.mark_if_migrating(cx);
        if !self.identity.has_safeguards && cx.uses_safeguards() {
            self.set_identity(Identity { has_safeguards: true, ..self.identity });
        }
        if !self.file.is_due(cx.now) {
            return;
        }
        self.file.begin(ops, |ops| {
            if self.is_marked_migrating {
                self.identity.write_migrating(ops)
            } else {
                self.identity.write(ops)
            }
        });
    }

    /// Handles a result of that write. Returns whether peers may have a handshake with other boot
    /// IDs than the durable ones.
    pub(crate) fn handle_disk(
        &mut self,
        cx: &mut Context,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) -> bool {
        let event = self.file.handle_disk(cx, done, fx.ops);
        if let (WriteEvent::Failed, Err(error)) = (event, &done.result) {
            self.failed_writes = self.failed_writes.saturating_add(1);
            // The first failure only frees the reserve.
            if self.failed_writes == 2 && self.durable_boots.is_none() {
                let cause = error.message.clone();
                fx.log(Note::IdentityUnsaved { cause });
            }
        }
        // If the identity has changed during the write, the file lacks its boot IDs, and peers must
        // wait for the next write.
        if event != WriteEvent::Durable || !self.file.is_saved() {
            return false;
        }
        self.record_durable_boots()
    }

    fn record_durable_boots(&mut self) -> bool {
        match self.durable_boots.replace(self.identity.boots) {
            Some(before) => before != self.identity.boots,
            // Such a peer would record this run's acknowledgements under the previous boot ID. When
            // it reports them back, they would look like lost data.
            None => self.has_early_handshakes,
        }
    }
}

/// Describes the data loss that a heartbeat reveals. Its commit index covers only entries that this
/// member has acknowledged, so the index cannot be beyond the end of an intact log.
pub(crate) fn check_heartbeat(cx: &Context, message: &Message) -> Option<DataLoss> {
    plant!(CommitOutOfRange, return None);
    let Body::Heartbeat { commit, .. } = message.body else { return None };
    let last = cx.raft.log().last().index;
    (message.term >= cx.raft.term() && commit > last).then(|| {
        let from = cx.state.cluster.display_name(message.from);
        let log = if last == 0 { "is empty".into() } else { format!("ends at {last}") };
        let description = format!(
            "leader {from} reports that this member acknowledged entry {commit}, but its log {log}"
        );
        DataLoss { cause: DataLossCause::MissingCommittedEntry, description }
    })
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
        DataLossDetector::new(identity, false, baseline, Instant::from_nanos(0), Start::First)
    }

    #[test]
    fn restarted_member_reconnects_only_if_peers_could_connect_without_its_boot_id() {
        for is_early in [false, true] {
            let identity = Identity::next(None, &[0; 32]).unwrap();
            let (baseline, now) = (AckPosition::default(), Instant::default());
            let mut local = DataLossDetector::new(identity, false, baseline, now, Start::Restart);
            if is_early {
                local.expect_early_handshakes();
            }
            assert_eq!(local.record_durable_boots(), is_early);
            assert!(!local.record_durable_boots(), "the peers know the boot ID by now");
        }
    }

    #[test]
    fn tail_of_earlier_term_does_not_cover_later_acks() {
        let log = |term, index| AckPosition::from_log(5, LogId { term, index });
        let local = detector(3, log(4, 177));
        let find_loss = |term, index| {
            let acked = AckPosition { term, index };
            local.find_loss(PEER, PeerHistory { boot: local.identity.boots.last(), acked })
        };
        assert_eq!(find_loss(4, 900), None, "a later leader may have truncated those entries");
        assert_eq!(find_loss(5, 0), None, "the member has the term of its vote");
        assert!(find_loss(5, 175).is_some(), "the acknowledged entry 175 was of term 5");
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
        let old = after_boots(2);
        let mut local = after_boots(3);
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
            // This member has since sent an acknowledgement in a higher term, but to another peer.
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
