//! Collects the outputs that a node produces while it handles one input.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::output::Output;
use super::task::NodeTask;
use crate::base::corruption::CheckEvent;
use crate::base::disk::DiskOps;
use crate::base::dns::DnsQuery;
use crate::base::http::Call;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::repair::RepairEvent;
use crate::storage::checkpoint::{CheckpointIo, StorageTask, TaskKind};

/// The effects of one input, from all parts of a node.
pub(crate) struct Effects<'a> {
    /// Disk operations. They follow all other outputs of the input.
    pub(crate) ops: &'a mut DiskOps,
    /// All other outputs.
    pub(crate) out: &'a mut Vec<Output>,
    last_call: &'a mut u64,
}

impl<'a> Effects<'a> {
    pub(crate) const fn new(
        ops: &'a mut DiskOps,
        last_call: &'a mut u64,
        out: &'a mut Vec<Output>,
    ) -> Self {
        Self { ops, out, last_call }
    }

    pub(crate) fn log(&mut self, note: Note) {
        self.out.push(Output::Note(note));
    }

    pub(crate) fn log_repair(&mut self, event: RepairEvent) {
        self.log(Note::CorruptionCheck(CheckEvent::Repair(event)));
    }

    pub(crate) fn log_all(&mut self, notes: impl IntoIterator<Item = Note>) {
        self.out.extend(notes.into_iter().map(Output::Note));
    }

    /// Starts an HTTP call, and returns the ID that its result will carry.
    pub(crate) fn http(&mut self, request: Call) -> CallId {
        let call = self.next_call();
        self.out.push(Output::Http { call, request });
        call
    }

    /// Starts a DNS lookup, and returns the ID that its result will carry.
    pub(crate) fn dns(&mut self, query: DnsQuery) -> CallId {
        let call = self.next_call();
        self.out.push(Output::Dns { call, query });
        call
    }

    /// Starts a task, and returns the ID that its result will carry.
    pub(crate) fn run(&mut self, task: NodeTask) -> CallId {
        let call = self.next_call();
        self.out.push(Output::Compute { call, task });
        call
    }

    /// Allocates a new call ID.
    pub(crate) const fn next_call(&mut self) -> CallId {
        *self.last_call += 1;
        CallId(*self.last_call)
    }
}

impl CheckpointIo for Effects<'_> {
    fn disk_ops(&mut self) -> &mut DiskOps {
        self.ops
    }

    fn compute(&mut self, work: TaskKind) -> CallId {
        self.run(NodeTask::Storage(StorageTask(Box::new(work))))
    }
}
