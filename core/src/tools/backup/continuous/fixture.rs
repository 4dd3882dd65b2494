//! A directory in memory, and the files of a continuous backup, for tests.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};

use bytes::Bytes;
use prost::Message as _;

use super::archive::{FileStart, POSITION_FILE};
use super::batch::{BatchHeader, ChangeBatch};
use super::directory::{ArchiveDir, ArchiveFiles};
use crate::base::applied::{AppliedEntry, Position};
use crate::base::id::LogId;
use crate::base::time::WallTime;
use crate::config::host::DiskSpace;
use crate::tools::backup::{BackupHeader, BackupWriter};

/// The revision of all files. Their entries are empty, and so do not change it.
pub(super) const REVISION: i64 = 2;

pub(super) type Files = BTreeMap<String, Bytes>;

#[derive(Default)]
pub(super) struct MemoryDir {
    pub(super) files: RefCell<Files>,
    /// Counts each operation on a file, and each listing.
    pub(super) operations: Cell<usize>,
    /// Another process replaces all files with these, once that many operations have ended.
    pub(super) change: RefCell<Option<(usize, Files)>>,
    pub(super) printed: RefCell<Vec<String>>,
    /// The files that are encrypted for other keys, and whether each has a label.
    pub(super) encrypted: BTreeMap<String, bool>,
}

impl MemoryDir {
    pub(super) fn new(files: impl IntoIterator<Item = (String, Bytes)>) -> Self {
        Self { files: RefCell::new(files.into_iter().collect()), ..Self::default() }
    }

    /// Returns the earlier files, if they change now.
    fn begin_operation(&self) -> Option<Files> {
        let ended = self.operations.replace(self.operations.get() + 1);
        let (_, files) = self.change.borrow_mut().take_if(|(at, _)| *at == ended)?;
        Some(self.files.replace(files))
    }
}

impl ArchiveFiles for &MemoryDir {
    fn path(&self) -> &'static str {
        "backup"
    }

    /// During a change, lists only the files that exist both before and after it, as `readdir` may.
    fn list(&self) -> Result<Vec<String>, String> {
        let earlier = self.begin_operation();
        let is_listed = |name: &&String| earlier.as_ref().is_none_or(|it| it.contains_key(*name));
        Ok(self.files.borrow().keys().filter(is_listed).cloned().collect())
    }

    fn exists(&self, name: &str) -> bool {
        self.read(name).is_ok()
    }

    fn read_starts(&self, names: &[String]) -> Vec<Result<FileStart, String>> {
        let start = |name: &String| {
            let (content, has_label) = (self.read(name)?, self.encrypted.get(name));
            let (bytes, len) = (content.to_vec(), content.len() as u64);
            Ok(match has_label {
                Some(false) => FileStart::Opaque,
                _ => FileStart::Readable { bytes, len, has_other_keys: has_label.is_some() },
            })
        };
        names.iter().map(start).collect()
    }

    fn read(&self, name: &str) -> Result<Bytes, String> {
        self.begin_operation();
        self.files.borrow().get(name).cloned().ok_or_else(|| "no such file".into())
    }
}

impl ArchiveDir for &MemoryDir {
    fn write(&mut self, name: &str, content: &Bytes) -> Result<(), String> {
        self.begin_operation();
        self.files.borrow_mut().insert(name.into(), content.clone());
        Ok(())
    }

    fn remove(&mut self, names: &[String]) -> Result<(), String> {
        for name in names {
            self.begin_operation();
            self.files.borrow_mut().remove(name);
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn space(&self) -> Option<DiskSpace> {
        None
    }

    fn print(&mut self, line: &str) {
        self.printed.borrow_mut().push(line.into());
    }
}

pub(super) fn batch(after: u64, last: u64) -> ChangeBatch {
    let entry = |index| AppliedEntry { index, revision: REVISION, ..AppliedEntry::default() };
    let chunks = (after + 1..=last).map(|it| entry(it).encode_length_delimited_to_vec().into());
    let [after, last] = [after, last].map(|index| Position { index, term: 0, revision: REVISION });
    let header = BatchHeader { after, last, is_confirmed: true, ..BatchHeader::default() };
    ChangeBatch { header, chunks: chunks.collect() }
}

pub(super) fn changes(after: u64, last: u64) -> (String, Bytes) {
    let batch = batch(after, last);
    (batch.header.file_name(), batch.encode())
}

pub(super) fn position(index: u64) -> (String, Bytes) {
    (POSITION_FILE.into(), batch(index, index).encode())
}

pub(super) fn base_header(index: u64, taken_secs: i64) -> BackupHeader {
    let (member, cluster) = Default::default();
    let last = LogId { term: 0, index };
    let taken = WallTime::from_unix_nanos(taken_secs * 1_000_000_000);
    BackupHeader { id: [0; 16], member, cluster, last, store_index: 0, taken, len: 0 }
}

/// A base that has only its header.
pub(super) fn base(header: BackupHeader) -> (String, Bytes) {
    let name = format!("{:012}-revision-{REVISION}.backup", header.last.index);
    (name, BackupWriter::new(header, Bytes::new()).flatten().collect())
}
