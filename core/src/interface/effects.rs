//! Collects what one input leads to, while the node handles it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{Output, Task};
use crate::base::disk::Script;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::storage::checkpoint::{Io, Work, WorkKind};

/// The effects of one input, from all parts of a node.
pub(crate) struct Effects<'a> {
    /// Disk operations. They follow all other outputs of the input.
    pub(crate) script: &'a mut Script,
    /// Everything else.
    pub(crate) out: &'a mut Vec<Output>,
    calls: &'a mut u64,
}

impl<'a> Effects<'a> {
    pub(crate) const fn new(
        script: &'a mut Script,
        calls: &'a mut u64,
        out: &'a mut Vec<Output>,
    ) -> Self {
        Self { script, out, calls }
    }

    pub(crate) fn note(&mut self, note: Note) {
        self.out.push(Output::Note(note));
    }

    /// A call ID that was never used before.
    pub(crate) const fn call(&mut self) -> CallId {
        *self.calls += 1;
        CallId(*self.calls)
    }
}

impl Io for Effects<'_> {
    fn script(&mut self) -> &mut Script {
        self.script
    }

    fn compute(&mut self, work: WorkKind) -> CallId {
        let call = self.call();
        self.out.push(Output::Compute { call, task: Task::Checkpoint(Work(Box::new(work))) });
        call
    }
}
