//! Remembers that this member's state is a copy of a leader's, until a check confirms it.
//!
//! A snapshot carries any damage of its sender, so the two do not confirm each other. An empty file
//! keeps that fact across restarts.

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskErrorKind, DiskOps, Op, OpResult};
use crate::base::owner::Owner;

const PATH: &str = "quorate/unconfirmed-copy";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StateOrigin {
    Unread,
    Reading,
    /// The state comes from the log, or a check has confirmed it.
    Independent,
    /// The state comes from the snapshot at this index, which is 0 after a restart.
    Copy(u64),
}

impl StateOrigin {
    pub(super) const fn may_be_copy(self) -> bool {
        !matches!(self, Self::Independent)
    }

    pub(super) fn load(&mut self, ops: &mut DiskOps) {
        if *self == Self::Unread {
            ops.read_for(Owner::StateOrigin, PATH);
            *self = Self::Reading;
        }
    }

    pub(crate) fn handle_read(&mut self, done: &OpResult) {
        let is_absent = matches!(&done.result, Err(error) if error.kind == DiskErrorKind::NotFound);
        if *self == Self::Reading {
            *self = if is_absent { Self::Independent } else { Self::Copy(0) };
        }
    }

    pub(crate) fn record_snapshot(&mut self, index: u64, ops: &mut DiskOps) {
        let file = ops.file();
        ops.extend([Op::Create { file, path: PATH.into() }, Op::Close { file }]);
        *self = Self::Copy(index);
    }

    /// Records that the check at `index` has confirmed this member's digest.
    pub(super) fn confirm(&mut self, index: u64, ops: &mut DiskOps) {
        if matches!(*self, Self::Copy(copied) if copied < index) {
            ops.push(Op::Remove { path: PATH.into() });
            *self = Self::Independent;
        }
    }
}
