//! Collects the outputs that a node produces while it handles one input.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::output::Output;
use super::task::Task;
use crate::base::corruption::CheckEvent;
use crate::base::decision_event::DecisionEvent;
use crate::base::disk::DiskOps;
use crate::base::dns::DnsQuery;
use crate::base::http::Call;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::repair::RepairEvent;
use crate::storage::checkpoint::{CheckpointIo, StorageTask, TaskKind};

/// The effects of one input, from all parts of a node.
pub(crate) struct Effects<'a> {
    /// Disk operations. They follow all other outputs of the input.
    pub(crate) ops: &'a mut DiskOps,
    /// All other outputs.
    pub(crate) out: &'a mut Vec<Output>,
    last_call: &'a mut u64,
    /// The calls and tasks of this input that have an owner.
    owned_calls: Vec<(CallId, Owner)>,
}

impl<'a> Effects<'a> {
    pub(crate) const fn new(
        ops: &'a mut DiskOps,
        last_call: &'a mut u64,
        out: &'a mut Vec<Output>,
    ) -> Self {
        Self { ops, out, last_call, owned_calls: Vec::new() }
    }

    /// Runs `work`. The results of its calls, tasks and disk operations go to `owner`, unless it
    /// names another one. Only the parts of a replica need that: the other phases have one part.
    pub(crate) fn with_owner<T>(&mut self, owner: Owner, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.ops.replace_owner(Some(owner));
        let result = work(self);
        self.ops.replace_owner(outer);
        result
    }

    /// Removes and returns the owners of the calls and tasks so far.
    pub(crate) fn take_owned_calls(&mut self) -> Vec<(CallId, Owner)> {
        core::mem::take(&mut self.owned_calls)
    }

    pub(crate) fn log(&mut self, note: Note) {
        self.out.push(Output::Note(note));
    }

    pub(crate) fn report(&mut self, decision: DecisionEvent) {
        self.log(Note::Decision(decision));
    }

    pub(crate) fn log_repair(&mut self, event: RepairEvent) {
        self.log(Note::CorruptionCheck(CheckEvent::Repair(event)));
    }

    pub(crate) fn log_all(&mut self, notes: impl IntoIterator<Item = Note>) {
        self.out.extend(notes.into_iter().map(Output::Note));
    }

    /// Starts an HTTP call, and returns the ID that its result will carry.
    pub(crate) fn http(&mut self, request: Call) -> CallId {
        let call = self.begin_call();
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
    pub(crate) fn run(&mut self, task: Task) -> CallId {
        let call = self.begin_call();
        self.out.push(Output::Compute { call, task });
        call
    }

    /// Like [`http`](Self::http), for one part of a replica.
    pub(crate) fn http_for(&mut self, owner: Owner, request: Call) -> CallId {
        self.with_owner(owner, |fx| fx.http(request))
    }

    /// Like [`run`](Self::run), for one part of a replica.
    pub(crate) fn run_for(&mut self, owner: Owner, task: Task) -> CallId {
        self.with_owner(owner, |fx| fx.run(task))
    }

    /// Like [`run_for`](Self::run_for), for a task on stored data.
    pub(crate) fn compute_for(&mut self, owner: Owner, work: TaskKind) -> CallId {
        self.with_owner(owner, |fx| fx.compute(work))
    }

    fn begin_call(&mut self) -> CallId {
        let call = self.next_call();
        if let Some(owner) = self.ops.owner() {
            self.owned_calls.push((call, owner));
        }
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
        self.run(Task::Storage(StorageTask(Box::new(work))))
    }
}
