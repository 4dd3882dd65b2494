//! An in-memory disk for tests that run a whole member.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_core::base::disk::{
    DirEntry, DiskError, DiskErrorKind, FileId, Op, OpOutput, OpResult,
};

/// A disk on which every write is durable at once.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    pub(crate) files: BTreeMap<Arc<str>, Vec<u8>>,
    open: BTreeMap<FileId, Arc<str>>,
}

impl Disk {
    fn file(&mut self, file: FileId) -> &mut Vec<u8> {
        self.files.entry(self.open[&file].clone()).or_default()
    }

    /// Executes an operation, and returns its result if it has a ticket.
    pub(crate) fn execute(&mut self, op: Op) -> Option<OpResult> {
        let (ticket, result) = match op {
            Op::List { path, ticket } => {
                let entry_of = |(name, content): (&Arc<str>, &Vec<u8>)| {
                    let rest = name.strip_prefix(&*path)?;
                    let rest = if path.is_empty() { rest } else { rest.strip_prefix('/')? };
                    let name = rest.split('/').next()?.to_owned();
                    let is_dir = name != rest;
                    Some(DirEntry {
                        name,
                        is_dir,
                        len: if is_dir { 0 } else { content.len() as u64 },
                    })
                };
                let mut entries: Vec<_> = self.files.iter().filter_map(entry_of).collect();
                entries.dedup();
                (ticket, Ok(OpOutput::Entries(entries)))
            }
            Op::Read { path, ticket } => {
                let absent =
                    DiskError { kind: DiskErrorKind::NotFound, message: "no such file".into() };
                let found = self.files.get(&path).map(|file| OpOutput::Bytes(file.clone().into()));
                (ticket, found.ok_or(absent))
            }
            Op::Create { file, path } | Op::Open { file, path } => {
                self.open.insert(file, path);
                self.file(file);
                return None;
            }
            Op::Write { file, at, bytes } => {
                let file = self.file(file);
                let at = to_usize(at);
                file.resize(file.len().max(at + bytes.len()), 0);
                file[at..at + bytes.len()].copy_from_slice(&bytes);
                return None;
            }
            Op::Truncate { file, len } => {
                self.file(file).resize(to_usize(len), 0);
                return None;
            }
            Op::Preallocate { file, len, ticket } => {
                self.file(file).resize(to_usize(len), 0);
                (ticket, Ok(OpOutput::Nothing))
            }
            Op::Rename { from, to } => {
                let file = self.files.remove(&from).expect("the source file exists");
                self.files.insert(to.clone(), file);
                for path in self.open.values_mut().filter(|path| **path == from) {
                    *path = to.clone();
                }
                return None;
            }
            Op::Remove { path } => {
                self.files.remove(&path);
                return None;
            }
            Op::MakeDir { .. } | Op::Close { .. } => return None,
            Op::Lock { ticket } | Op::Sync { ticket, .. } | Op::SyncDir { ticket, .. } => {
                (ticket, Ok(OpOutput::Nothing))
            }
        };
        Some(OpResult { ticket, result })
    }
}

fn to_usize(bytes: u64) -> usize {
    usize::try_from(bytes).expect("files are small")
}
