//! Applies the changes of a continuous backup to a base, up to a revision or a time.

use alloc::format;
use alloc::string::{String, ToString as _};

use sha2::{Digest as _, Sha256};

use super::archive::{Archive, RestorePoint};
use super::batch::ChangeBatch;
use crate::base::applied::AppliedEntry;
use crate::base::id::LogId;
use crate::base::time::WallTime;
use crate::raft::{Entry, EntryKind};
use crate::state::machine::State;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::storage::dump::StateSnapshot;
use crate::tools::backup::BackupHeader;
use crate::tools::backup::lineage::Lineage;

/// A state on its way from a base to a [`RestorePoint`].
#[derive(Debug)]
pub struct ChangeReplay {
    /// Describes `state`, except for the ID and the store index.
    header: BackupHeader,
    state: State,
    point: RestorePoint,
    /// The index of the last entry to apply, as far as it is known.
    pub(super) end: u64,
    /// The next entry, if it may have taken effect before or after the point.
    pub(super) undated: Option<AppliedEntry>,
}

impl ChangeReplay {
    /// Starts with the `state` in the base `name` of `archive`.
    ///
    /// # Errors
    /// The base does not belong there.
    pub fn new(
        archive: &Archive,
        name: &str,
        state: StateSnapshot,
        point: RestorePoint,
    ) -> Result<Self, String> {
        let base = archive.base(name).ok_or("it is not a base backup")?;
        let (header, state) = (base.header, state.into_state(base.header.last.term));
        let lineage = Lineage::of(header.cluster, &state.cluster);
        if let Some(other) = archive.lineage().and_then(|own| lineage.mismatch(own)) {
            return Err(format!("it belongs to {other}"));
        }
        let revision = state.keys.as_image().revision();
        if revision != base.revision {
            return Err(format!("it has revision {revision}, and not the one in its name"));
        }
        let end = archive.span_for(point).map_or(0, |span| span.index);
        Ok(Self { header, state, point, end, undated: None })
    }

    /// Whether the point is reached.
    pub const fn is_done(&self) -> bool {
        self.header.last.index >= self.end
    }

    /// The name of the file with the next entry.
    pub fn next_file(&self, archive: &Archive) -> Option<String> {
        archive.find(self.header.last.index, self.header.last.index.saturating_add(1))
    }

    /// Applies the new entries of a batch.
    ///
    /// # Errors
    /// They do not have the effect that they had in the cluster, or it is unknown whether they
    /// precede the point. The replay must be abandoned.
    pub fn apply(&mut self, batch: &ChangeBatch) -> Result<(), String> {
        self.apply_observed(batch, &mut |_, _| {})
    }

    pub(super) fn keys(&self) -> &KeyspaceImage {
        self.state.keys.as_image()
    }

    /// Like [`apply`](Self::apply), and passes each entry and the keys after it to `observe`.
    pub(super) fn apply_observed(
        &mut self,
        batch: &ChangeBatch,
        observe: &mut impl FnMut(&AppliedEntry, &KeyspaceImage),
    ) -> Result<(), String> {
        let start = self.header.last.index;
        for entry in batch.entries().filter(|entry| entry.index > start) {
            let AppliedEntry { is_conf_change, term, index, data, revision, time, earliest } =
                entry.clone();
            if index - 1 != self.header.last.index {
                break;
            }
            let is_included = self.point.includes(revision, time);
            plant!(RestoreFirstOfRevision if is_included, let is_included = {
                self.point != RestorePoint::Revision(self.state.keys.as_image().revision())
            });
            if !is_included {
                if matches!((self.point, earliest), (RestorePoint::Time(at), Some(it)) if it < at) {
                    self.undated = Some(entry);
                    return Err(format!(
                        "it is unknown whether entry {index} precedes {}",
                        self.point
                    ));
                }
                self.end = self.header.last.index;
                return Ok(());
            }
            let kind = if is_conf_change { EntryKind::ConfChange } else { EntryKind::Normal };
            let applied = self.state.apply(Entry { term, index, kind, data }, |_, _, _| false);
            applied.map_err(|cause| format!("this release cannot apply entry {index}: {cause}"))?;
            self.state.keys.sweep(usize::MAX);
            let found = self.state.keys.as_image().revision();
            if found != revision {
                return Err(format!("entry {index} leads to revision {found}, not to {revision}"));
            }
            observe(&entry, self.keys());
            self.header.last = LogId { term, index };
            self.header.taken = WallTime::from_unix_nanos(time);
        }
        let last = self.header.last.index;
        if last == start || last != batch.header.last.index {
            return Err(format!("it lacks the entry after {last}"));
        }
        Ok(())
    }

    /// Returns the state as a backup. Its ID depends on the last entry, so members that were
    /// restored to different points refuse each other.
    pub fn finish(self) -> (BackupHeader, StateSnapshot) {
        let state = StateSnapshot::of(&self.state);
        let hash = Sha256::digest(self.header.name() + &self.header.last.index.to_string());
        let id = core::array::from_fn(|at| hash[at]);
        (BackupHeader { id, store_index: state.store.index(), ..self.header }, state)
    }
}
