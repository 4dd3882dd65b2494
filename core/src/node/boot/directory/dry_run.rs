//! Runs the loader of a start on files in memory, without peers. `quorate verify` reports the result.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::recovery::Recovery;
use super::stored_member::StoredMember;
use crate::base::disk::{
    DirEntry, DiskError, DiskErrorKind, DiskOps, FileId, Op, OpOutput, OpResult,
};
use crate::base::failure::Failure;
use crate::base::id::LogOwner;
use crate::base::time::Instant;
use crate::config::{Config, Settings};
use crate::interface::{Effects, Output, Task};
use crate::state::cluster::identity::Identity;
use crate::storage::checkpoint::Completion;
use crate::storage::disk_state::{IDENTITY, WAL};
use crate::storage::roster::{self, Roster};

/// The largest log that a dry run reads from its first file on.
const MAX_WHOLE_LOG_BYTES: u64 = 1 << 30;

/// The contents of a member's files, by their paths.
#[derive(Clone, Default)]
pub(crate) struct DirImage {
    pub(crate) files: BTreeMap<String, Bytes>,
    created: BTreeMap<FileId, String>,
}

impl DirImage {
    pub(crate) fn list(&self, dir: &str) -> Vec<DirEntry> {
        let entry = |(path, content): (&String, &Bytes)| {
            let (_, name) = path.rsplit_once('/').filter(|(parent, _)| *parent == dir)?;
            Some(DirEntry { name: name.into(), is_dir: false, len: content.len() as u64 })
        };
        self.files.iter().filter_map(entry).collect()
    }

    /// The member that the roster names.
    pub(crate) fn roster_owner(&self) -> Option<LogOwner> {
        Some(Roster::decode(self.files.get(roster::PATH)?)?.owner)
    }

    /// Loads the member, with the repairs that need no peer.
    ///
    /// # Errors
    /// The reason for which the start would need its peers, or be refused.
    pub(crate) fn load(self) -> Result<(), Failure> {
        // The member may run with `-max-wals`, and have more log than the memory can hold. Without that
        // flag, a start reads the older files too, which can stand in for damaged snapshots.
        let log_bytes: u64 = self.list(WAL).iter().map(|file| file.len).sum();
        match self.clone().load_with(1) {
            Err(_) if log_bytes <= MAX_WHOLE_LOG_BYTES && self.load_with(0).is_ok() => Ok(()),
            result => result,
        }
    }

    fn load_with(mut self, max_wals: u8) -> Result<(), Failure> {
        let mut config = Config::validate(Settings::new(), [1; 32])?;
        config.storage.segments = max_wals.into();
        let identity = self.files.get(IDENTITY).map_or(&[][..], |file| file);
        let identity = Identity::next(Some(identity), &config.entropy)?;
        let mut stored = StoredMember::new(identity);
        stored.read_roster(self.files.get(roster::PATH).map(|file| &file[..]))?;
        stored.known_owner = stored.roster.take().map(|roster| roster.owner);
        self.files.retain(|path, _| path != roster::PATH || stored.known_owner.is_none());

        let (mut ops, mut last_call, mut out) = (DiskOps::default(), 0, Vec::new());
        let fx = &mut Effects::new(&mut ops, &mut last_call, &mut out);
        let mut recovery = Recovery::begin(&Arc::new(config), stored, fx);
        let (now, mut results) = (Instant::default(), VecDeque::new());
        loop {
            results.extend(fx.ops.drain().filter_map(|op| self.execute(op)));
            let loaded = match results.pop_front() {
                Some(done) => recovery.handle(now, Completion::Disk(&done), fx)?,
                None => match fx
                    .out
                    .pop()
                    .expect("a start without peers waits only for its disk and tasks")
                {
                    Output::Compute { call, task: Task::Storage(task) } => {
                        recovery.handle(now, Completion::Work(call, &task.run().0), fx)?
                    }
                    _ => None,
                },
            };
            if loaded.is_some() {
                return Ok(());
            }
            recovery.wake(now, fx)?;
        }
    }

    /// A loader writes only whole files that it has created.
    fn execute(&mut self, op: Op) -> Option<OpResult> {
        let ticket = op.result_ticket();
        let mut result = Ok(OpOutput::Nothing);
        match op {
            Op::List { path, .. } => result = Ok(OpOutput::Entries(self.list(&path))),
            Op::Read { path, .. } => {
                let absent = DiskError { kind: DiskErrorKind::NotFound, message: (*path).into() };
                result = self.files.get(&*path).cloned().map(OpOutput::Bytes).ok_or(absent);
            }
            Op::Create { file, path } => drop(self.created.insert(file, (*path).into())),
            Op::Write { file, bytes, .. } => {
                drop(self.files.insert(self.created.remove(&file)?, bytes));
            }
            Op::Rename { from, to } => {
                let content = self.files.remove(&*from)?;
                self.files.insert((*to).into(), content);
            }
            Op::Remove { path } => drop(self.files.remove(&*path)),
            _ => {}
        }
        Some(OpResult { ticket: ticket?, result })
    }
}
