//! Moves the files of a removed or damaged member out of the way, and keeps only that one copy.
//!
//! One rename moves the member's directory. A separate `-wal-dir` goes first, file by file. After a
//! crash between the two, the next start finds a member without a log, and never an empty one.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::disk::{DirEntry, DiskOps, Op, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::config::Config;
use crate::node::boot::{list_dir, refusals};
use crate::storage::disk_state::{ROOT, WAL};

/// The name of the copy in the data directory, and the extension of its files in `-wal-dir`.
pub(crate) const SET_ASIDE: &str = "set-aside";

#[derive(Debug, Default)]
pub(crate) struct SetAside {
    /// The operations in flight, each with its directory.
    pending: BTreeMap<Ticket, String>,
    /// The paths of the previous copy, parents first.
    previous: Vec<String>,
    is_renamed: bool,
}

impl SetAside {
    pub(crate) fn begin(config: &Config, ops: &mut DiskOps) -> Self {
        let dirs = [SET_ASIDE].into_iter().chain(config.storage.wal_dir.as_ref().map(|_| WAL));
        let pending = dirs.map(|dir| (list_dir(dir, ops).0, dir.into())).collect();
        Self { pending, previous: Vec::from([SET_ASIDE.into()]), is_renamed: false }
    }

    /// Returns true once the data directory is durably empty, and locked again.
    pub(crate) fn handle_disk(
        &mut self,
        config: &Config,
        done: OpResult,
        ops: &mut DiskOps,
    ) -> Result<bool, Refusal> {
        let Some(dir) = self.pending.remove(&done.ticket) else { return Ok(false) };
        match done.result.map_err(|error| refusals::disk(&config.data_dir, &error))? {
            OpOutput::Entries(entries) if dir == WAL => self.rename_log(&entries, ops),
            OpOutput::Entries(entries) => {
                for entry in entries {
                    let path = format!("{dir}/{}", entry.name);
                    let has_content = entry.is_dir;
                    plant!(KeepNestedSetAside, let has_content = false);
                    if has_content {
                        self.pending.insert(list_dir(&path, ops).0, path.clone());
                    }
                    self.previous.push(path);
                }
            }
            OpOutput::Nothing | OpOutput::Bytes(_) => {}
        }
        if self.pending.is_empty() && !core::mem::replace(&mut self.is_renamed, true) {
            ops.extend(self.previous.drain(..).rev().map(|path| Op::Remove { path: path.into() }));
            ops.push(Op::Rename { from: ROOT.into(), to: SET_ASIDE.into() });
            self.sync("", ops);
            if config.layout().guard().is_some() {
                // In this layout, the lock file has moved too.
                let ticket = ops.ticket();
                ops.push(Op::Lock { ticket });
                self.pending.insert(ticket, String::new());
            }
        }
        Ok(self.pending.is_empty())
    }

    fn rename_log(&mut self, entries: &[DirEntry], ops: &mut DiskOps) {
        let paths = |ending: &'static str| {
            let matching = entries.iter().filter(move |entry| entry.name.ends_with(ending));
            matching.map(|entry| format!("{WAL}/{}", entry.name))
        };
        if paths(".wal").next().is_some() {
            ops.extend(paths(SET_ASIDE).map(|path| Op::Remove { path: path.into() }));
        }
        for path in paths(".wal") {
            ops.push(Op::Rename { to: format!("{path}.{SET_ASIDE}").into(), from: path.into() });
        }
        self.sync(WAL, ops);
    }

    fn sync(&mut self, dir: &str, ops: &mut DiskOps) {
        let ticket = ops.ticket();
        ops.push(Op::SyncDir { path: dir.into(), ticket });
        self.pending.insert(ticket, dir.into());
    }
}
