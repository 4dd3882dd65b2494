//! The names of the files in a running continuous backup, so that it never lists them again.
//!
//! A busy cluster adds a file each second, and the backup stores nothing while it reads headers. So
//! it reads only the headers that a decision needs, and a limited number between two polls. Each
//! decision still rests on headers that were just read, because the operator may delete or replace files.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use super::archive::{Archive, parse_base_name};
use super::batch::{changes_name, parse_changes_name};
use super::directory::{ArchiveFiles, read_headers};
use crate::base::error::Refusal;
use crate::tools::backup::lineage::Lineage;
use crate::tools::backup::refusals;

/// The most files of changes that one step reads or deletes.
pub(super) const FILES_PER_STEP: usize = 500;

/// The files that the directory had at the start, and those that were written since.
#[derive(Debug, Default)]
pub(super) struct FileCatalog {
    /// The index of the last entry, and the name.
    bases: BTreeSet<(u64, String)>,
    /// The index of the last entry, and the index before the first.
    changes: BTreeSet<(u64, u64)>,
}

/// Reads the headers of the newest base and of the changes after it, newest first.
///
/// Only the newest files are merged, and the first step reads them all. So later steps miss no file.
#[derive(Debug)]
pub(super) struct SpanScan {
    pub(super) archive: Archive,
    base_index: u64,
    /// The last file that was read.
    cursor: (u64, u64),
}

impl FileCatalog {
    /// Lists a directory. Also returns a summary, which has the spans and the end of the backup.
    ///
    /// In the summary, one file stands for all older files whose names lead up to it. Those are not read.
    ///
    /// # Errors
    /// The directory cannot be listed.
    pub(super) fn open(dir: &impl ArchiveFiles) -> Result<(Self, Archive), Refusal> {
        let (mut catalog, mut summary) = (Self::default(), Archive::default());
        let names = dir.list().map_err(|cause| refusals::unreadable(dir.path(), &cause))?;
        names.iter().for_each(|name| catalog.add(name));
        let others = names.into_iter().filter(|name| parse_changes_name(name).is_none());
        let mut changes = catalog.changes.iter().rev();
        let newest = changes.by_ref().take(FILES_PER_STEP).map(name_of);
        read_headers(dir, others.chain(newest), &mut summary);
        for file @ &(last, after) in changes {
            if !summary.extend_oldest_changes(after, last) {
                read_headers(dir, [name_of(file)], &mut summary);
            }
        }
        Ok((catalog, summary))
    }

    pub(super) fn add(&mut self, name: &str) {
        self.bases.extend(parse_base_name(name).map(|base| (base.index, name.into())));
        self.changes.extend(parse_changes_name(name).map(|(after, last)| (last, after)));
    }

    /// Whether a base or a file of changes has this name, even if it is damaged.
    pub(super) fn has(&self, name: &str) -> bool {
        parse_base_name(name).is_some_and(|base| self.bases.contains(&(base.index, name.into())))
            || parse_changes_name(name)
                .is_some_and(|(after, last)| self.changes.contains(&(last, after)))
    }

    /// Adds a base. Returns the names of other bases at its index, because only one can count.
    pub(super) fn replace_base(&mut self, index: u64, name: &str) -> Vec<String> {
        let others = self.bases.extract_if(.., |it| it.0 == index && it.1 != name);
        let others = others.map(|(_, name)| name).collect();
        self.add(name);
        others
    }

    pub(super) fn remove_changes(&mut self, name: &str) {
        if let Some((after, last)) = parse_changes_name(name) {
            self.changes.remove(&(last, after));
        }
    }

    /// Forgets the files that a base at `index` does not need.
    pub(super) fn forget_before(&mut self, index: u64) {
        self.bases = self.bases.split_off(&(index, String::new()));
        self.changes = self.changes.split_off(&(index, 0));
    }

    pub(super) fn begin_scan(&self, dir: &impl ArchiveFiles) -> SpanScan {
        let mut archive = Archive::default();
        let newest = self.bases.iter().rfind(|(_, name)| {
            read_headers(dir, [name.clone()], &mut archive);
            archive.base(name).is_some()
        });
        let base_index = newest.map_or(u64::MAX, |(index, _)| *index);
        SpanScan { archive, base_index, cursor: (u64::MAX, u64::MAX) }
    }

    /// Takes one step of a scan. Returns whether the scan has reached the base, or a hole.
    pub(super) fn continue_scan(&self, dir: &impl ArchiveFiles, scan: &mut SpanScan) -> bool {
        let is_needed = |scan: &SpanScan, (last, _): &(u64, u64)| {
            *last >= scan.base_index.max(scan.archive.first_index().unwrap_or(0))
        };
        let mut unread = self.changes.range(..scan.cursor).rev();
        let step = unread.clone().take_while(|(last, _)| *last >= scan.base_index);
        let step = Vec::from_iter(step.take(FILES_PER_STEP));
        if !step.first().is_some_and(|file| is_needed(scan, file)) {
            return true;
        }
        read_headers(dir, step.iter().copied().map(name_of), &mut scan.archive);
        scan.cursor = *step[step.len() - 1];
        !unread.nth(step.len()).is_some_and(|file| is_needed(scan, file))
    }

    /// Removes and returns one step's share of the files that no state after `expiry` needs. Also
    /// returns whether more files have expired. A file with a damaged header is only forgotten.
    ///
    /// # Errors
    /// A file does not belong to `lineage`. Another cluster's base must not make any file expire, and
    /// its files must stay.
    pub(super) fn take_expired(
        &mut self,
        dir: &impl ArchiveFiles,
        lineage: Lineage,
        expiry: i64,
    ) -> Result<(Vec<String>, bool), Refusal> {
        let (mut archive, mut first_kept) = (Archive::default(), 0);
        for (index, name) in &self.bases {
            read_headers(dir, [name.clone()], &mut archive);
            match archive.base(name) {
                Some(base) if base.header.taken.unix_nanos() > expiry => break,
                Some(_) => first_kept = *index,
                None => {}
            }
        }
        let oldest = self.changes.iter().take_while(|(_, after)| *after < first_kept);
        let oldest: Vec<(u64, u64)> = oldest.take(FILES_PER_STEP).copied().collect();
        read_headers(dir, oldest.iter().map(name_of), &mut archive);
        for file in oldest.iter().filter(|(last, _)| *last < first_kept) {
            self.changes.remove(file);
        }
        archive.check_lineage_is(lineage, dir.path())?;
        self.bases = self.bases.split_off(&(first_kept, String::new()));
        let has_more = self.changes.first().is_some_and(|(last, _)| *last < first_kept);
        Ok((archive.expired(expiry), has_more))
    }
}

fn name_of(&(last, after): &(u64, u64)) -> String {
    changes_name(after, last)
}
