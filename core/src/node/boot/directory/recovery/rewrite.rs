//! Replaces a damaged log by its [rebuilt](crate::storage::wal::rebuild) form.
//!
//! The new file is durable before the old ones are removed, so no crash loses an intact entry.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::disk::{DirEntry, DiskOps, Op, Ticket};
use crate::storage::sync_dir;
use crate::storage::wal::{DIR, SPARE_NAME, name};

#[derive(Debug)]
pub(super) struct LogRewrite {
    path: Arc<str>,
    old_files: Vec<Arc<str>>,
    step: RewriteStep,
}

#[derive(Debug)]
enum RewriteStep {
    Ready(Bytes),
    Writing(Ticket),
    Renaming(Ticket),
    Removing(Ticket),
}

impl LogRewrite {
    pub(super) fn new((path, content): (Arc<str>, Bytes), listing: &[DirEntry]) -> Self {
        let old = listing.iter().filter(|entry| name::parse(&entry.name, "wal").is_some());
        let old_files = old.map(|entry| format!("{DIR}/{}", entry.name).into()).collect();
        Self { path, old_files, step: RewriteStep::Ready(content) }
    }

    /// Removes the new file after a failed write. Returns false at any other step.
    pub(super) fn abort(&self, ops: &mut DiskOps) -> bool {
        let is_writing = matches!(self.step, RewriteStep::Writing(_));
        ops.extend(is_writing.then(|| Op::Remove { path: format!("{DIR}/{SPARE_NAME}").into() }));
        is_writing
    }

    /// Begins, or continues after the success of an operation. Returns true once all is durable.
    pub(super) fn advance(&mut self, done: Option<Ticket>, ops: &mut DiskOps) -> bool {
        let path: Arc<str> = format!("{DIR}/{SPARE_NAME}").into();
        self.step = match self.step {
            RewriteStep::Ready(ref content) => {
                let (file, ticket) = (ops.file(), ops.ticket());
                ops.extend([
                    Op::Remove { path: path.clone() },
                    Op::Create { file, path },
                    Op::Write { file, at: 0, bytes: content.clone() },
                    Op::Sync { file, ticket },
                    Op::Close { file },
                ]);
                RewriteStep::Writing(ticket)
            }
            RewriteStep::Writing(ticket) if done == Some(ticket) => {
                ops.push(Op::Rename { from: path, to: self.path.clone() });
                RewriteStep::Renaming(sync_dir(DIR, ops))
            }
            RewriteStep::Renaming(ticket) if done == Some(ticket) => {
                ops.extend(self.old_files.drain(..).map(|path| Op::Remove { path }));
                RewriteStep::Removing(sync_dir(DIR, ops))
            }
            RewriteStep::Removing(ticket) => return done == Some(ticket),
            RewriteStep::Writing(_) | RewriteStep::Renaming(_) => return false,
        };
        false
    }
}
