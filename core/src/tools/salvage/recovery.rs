//! Rebuilds the state from each snapshot and the log after it, and chooses the best result.

use alloc::format;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::fmt;
use core::ops::RangeInclusive;

use super::dependencies::{Dependency, DependencyCheck, request_of};
use super::files::MemberFiles;
use crate::base::error::Refusal;
use crate::base::id::{ClusterId, LogId, LogOwner, MemberId};
use crate::base::time::WallTime;
use crate::raft::{Entry, Snapshot};
use crate::state::cluster::Cluster;
use crate::state::entry::request::EntryRequest;
use crate::state::v3::keyspace::segment::salvage::{RecordDamage, RecordRange, SuspectKey};
use crate::storage::checkpoint;
use crate::storage::dump::StateSnapshot;
use crate::storage::error::DecodeError;
use crate::storage::wal::salvage::SalvagedLog;
use crate::tools::backup::{BackupHeader, BackupWriter, Lineage};

/// Stands for an owner that no intact file names. In a backup, the ID 0 means etcd.
const UNKNOWN_OWNER: LogOwner =
    LogOwner { member: MemberId(u64::MAX), cluster: ClusterId(u64::MAX) };

/// The state that was recovered from a member's files, and what it lacks.
#[derive(Default)]
pub struct Salvage {
    pub(super) owner: Option<LogOwner>,
    pub(super) state: StateSnapshot,
    /// The last applied entry.
    pub(super) last: LogId,
    /// All entries up to this index have had their true effect.
    pub(super) exact_index: u64,
    /// The log, without its entries.
    pub(super) log: SalvagedLog,
    pub(super) missing_entries: Vec<RangeInclusive<u64>>,
    /// The intact entries after `exact_index`.
    pub(super) later_entries: Vec<Entry>,
    pub(super) unverified_records: Vec<RecordRange>,
    pub(super) suspects: Vec<SuspectKey>,
    /// The revisions that had to be compacted.
    pub(super) lost_history: Option<RangeInclusive<i64>>,
    pub(super) has_damaged_snapshot: bool,
    pub(super) is_out_of_service: bool,
    pub(super) has_peers: bool,
    pub(super) keeps_unverified: bool,
}

/// A snapshot to start from, and whether its file is intact. `None` is the empty state.
type Base<'a> = Option<(&'a Snapshot, bool)>;

impl MemberFiles {
    /// Recovers the state, or returns `None` if there is nothing to start from. With
    /// `keeps_unverified`, it includes data that may be wrong. `progress` gets processed bytes.
    ///
    /// # Errors
    /// The files belong to different members, or an intact snapshot cannot be decoded.
    pub fn salvage(
        &self,
        keeps_unverified: bool,
        progress: &dyn Fn(u64),
    ) -> Result<Option<Salvage>, Refusal> {
        let owner = self.owner(&self.read_log(u64::MAX))?;
        let intact = self.snapshots().filter_map(|file| Some((file.verified(owner)?, true)));
        let damaged = self.snapshots().filter(|file| keeps_unverified && !file.is_intact);
        let damaged = damaged.filter_map(|file| Some((&file.content.as_ref()?.1, false)));
        let recover = |base: Base<'_>, min_index| match self.recover(
            base,
            min_index,
            keeps_unverified,
            progress,
        ) {
            Ok(found) => Ok(found.map(|found| Salvage { owner, ..found })),
            Err(_) if matches!(base, Some((_, false))) => Ok(None),
            Err(cause) => Err(Refusal::new(format!("a snapshot cannot be read: {cause}"))
                .hint("its checksum is correct: use the release of quorate that wrote it")),
        };
        // The best result is built again at the end, so that only one state is in memory at a time.
        let mut best = None;
        for base in intact.map(Some).chain([None]).chain(damaged.map(Some)) {
            let min_index = best.map_or(0, |((index, _), _)| index);
            let Some(found) = recover(base, min_index)? else { continue };
            if found.is_complete() {
                return Ok(Some(found));
            }
            let rank = (found.exact_index, Reverse(found.loss()));
            if best.is_none_or(|(best, _)| rank > best) {
                best = Some((rank, base));
            }
        }
        best.map_or(Ok(None), |(_, base)| recover(base, 0))
    }

    /// Recovers the state from `base`, unless the log cannot bring it to `min_index`.
    fn recover(
        &self,
        base: Base<'_>,
        min_index: u64,
        keeps_unverified: bool,
        progress: &dyn Fn(u64),
    ) -> Result<Option<Salvage>, DecodeError> {
        let last = base.map(|(snapshot, _)| snapshot.last).unwrap_or_default();
        let mut log = self.read_log(last.index);
        let mut entries = Vec::from(core::mem::take(&mut log.entries));
        // A leader's snapshot replaces a log that contradicts it.
        let contradicts =
            |it: &Entry| it.term < last.term || it.index == last.index && it.id() != last;
        if entries.first().is_some_and(contradicts) {
            entries.clear();
            log.last = last;
        }
        log.commit = log.commit.max(last.index);
        log.ends_in_gap |= self.has_lost_data();
        entries.retain(|entry| entry.index > last.index);
        let missing_entries = missing_ranges(last.index, &entries, log.last.index.max(log.commit));
        if missing_entries.first().is_some_and(|missing| *missing.start() <= min_index) {
            return Ok(None);
        }
        let (state, damage) = match base {
            Some((it, _)) => checkpoint::salvage::load(&it.data, &self.segments, progress)?,
            None => Default::default(),
        };
        let mut found = Salvage {
            state,
            last,
            exact_index: last.index,
            log,
            missing_entries,
            has_damaged_snapshot: matches!(base, Some((_, false))),
            is_out_of_service: self.is_out_of_service,
            keeps_unverified,
            ..Salvage::default()
        };
        found.apply(entries, &damage, progress);
        found.remove(damage);
        Ok((base.is_some() || found.last.index > 0).then_some(found))
    }
}

/// Returns the indexes after `base` and up to `last` that are not among the sorted `entries`.
fn missing_ranges(base: u64, entries: &[Entry], last: u64) -> Vec<RangeInclusive<u64>> {
    let present = || entries.iter().map(|entry| entry.index);
    let starts = [base].into_iter().chain(present()).map(|index| index.saturating_add(1));
    let ends = present().map(|index| index - 1).chain([last]);
    starts.zip(ends).map(|(start, end)| start..=end).filter(|range| !range.is_empty()).collect()
}

impl Salvage {
    /// Applies the entries for as long as their effect is certain.
    fn apply(&mut self, entries: Vec<Entry>, damage: &RecordDamage, progress: &dyn Fn(u64)) {
        let mut state = core::mem::take(&mut self.state).into_state(self.last.term);
        let mut dependencies = DependencyCheck::new(damage, state.keys.image());
        for entry in entries {
            progress(entry.data.len() as u64);
            let mut is_exact = entry.index == self.exact_index + 1;
            let mut dependency = None;
            if let Some(EntryRequest::V3(request)) = request_of(&entry) {
                dependency = dependencies.check(&state, &request);
                if !is_exact && self.keeps_unverified {
                    // The entry that has enabled v3 may be lost.
                    state.enable_v3();
                }
            }
            is_exact &= dependency.is_none();
            let may_apply =
                is_exact || self.keeps_unverified && dependency != Some(Dependency::Value);
            let is_applied = may_apply && state.apply(entry.clone(), |_, _, _| false).is_ok();
            if is_applied {
                self.last = entry.id();
                state.keys.sweep(usize::MAX);
            }
            if is_applied && is_exact {
                self.exact_index = entry.index;
            } else {
                self.later_entries.push(entry);
            }
        }
        self.has_peers = state.cluster.members.len() > 1;
        self.state = StateSnapshot::of(&state);
    }

    /// Removes the data that cannot be trusted, and the sessions, which no backup has.
    fn remove(&mut self, damage: RecordDamage) {
        let Some(v3) = &mut self.state.v3 else { return };
        let (compacted, revision) = (v3.keys.compacted(), v3.keys.revision());
        v3.users = v3.users.without_sessions();
        self.suspects = damage.remove_from(&mut v3.keys, self.keeps_unverified);
        self.unverified_records = damage.unverified;
        self.lost_history = (v3.keys.compacted() > compacted)
            .then(|| compacted.max(1)..=revision.min(v3.keys.compacted() - 1));
    }

    /// Orders results that have the same entries. Less is better.
    fn loss(&self) -> (bool, u64, Option<i64>) {
        let records = self.unverified_records.iter().map(|range| range.records);
        let records = records.fold(self.suspects.len() as u64, u64::saturating_add);
        (self.has_damaged_snapshot, records, self.lost_history.as_ref().map(|lost| *lost.end()))
    }

    /// Whether the state has all data of the member, with its whole history.
    pub fn is_complete(&self) -> bool {
        self.loss() == (false, 0, None)
            && self.missing_entries.is_empty()
            && self.later_entries.is_empty()
            && !self.log.ends_in_gap
            && !self.is_out_of_service
    }

    /// Returns a backup of the state, and its header. `entropy` is random bytes from the platform.
    pub fn backup(&self, entropy: [u8; 32], taken: WallTime) -> (BackupHeader, BackupWriter) {
        let LogOwner { member, cluster } = self.owner.unwrap_or(UNKNOWN_OWNER);
        let header = BackupHeader {
            id: Lineage::of(cluster, &Cluster::from_image(&self.state.store)).backup_id(entropy),
            member,
            cluster,
            last: self.last,
            store_index: self.state.store.index(),
            taken,
            len: self.state.encoded_len(),
        };
        (header, BackupWriter::streaming(header, self.state.clone()))
    }
}

impl fmt::Debug for Salvage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Salvage").field("last", &self.last).finish_non_exhaustive()
    }
}
