//! The work that a node has done outside its event loop, and the results.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::task_failure::{Necessity, PanicCause, TaskFailure};
use crate::base::disk::DiskError;
use crate::interface::{Task, TaskResult};
use crate::state::machine::{KeyWriteResults, KeyWrites};
use crate::state::v3::keyspace::Prefetch;
use crate::storage::checkpoint::{ResultKind, StorageTask, StorageTaskResult, TaskKind};

/// Work that would block the event loop for too long. A task may run again after it has failed.
#[derive(Clone, Debug)]
pub enum NodeTask {
    /// Apply log entries to a copy of the state. All later entries wait for it.
    Apply(KeyWrites),
    /// Encode, decode, hash or measure the state.
    Pure(Task),
    /// Write, verify, load or repair stored data. Two of these tasks move values that all images
    /// of the keyspace share, which changes where they are stored, but not their content.
    Storage(StorageTask),
}

/// The result of a [`NodeTask`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum NodeTaskResult {
    /// The effects of the entries.
    Applied(KeyWriteResults),
    /// The result of [`NodeTask::Pure`].
    Pure(TaskResult),
    /// The result of [`NodeTask::Storage`].
    Storage(StorageTaskResult),
}

impl NodeTaskResult {
    /// Whether a scan has found damaged values, for which the member needs a peer's copies.
    pub fn has_damaged_values(&self) -> bool {
        let Self::Storage(result) = self else { return false };
        matches!(&*result.0, ResultKind::FoundDamagedValues(found) if !found.queries.is_empty())
    }
}

impl NodeTask {
    /// Computes the result.
    ///
    /// `read` returns a file of the data directory, if possible from the device and not from a cache.
    /// It gets the path, and the number of leading bytes that are enough.
    ///
    /// # Panics
    /// If the task meets a [damaged value](super::DamagedValue), or has a bug. The driver catches
    /// the panic, and reports the [failure](Self::failure).
    pub fn run(self, read: impl FnOnce(&str, u64) -> Result<Bytes, DiskError>) -> NodeTaskResult {
        match self {
            Self::Storage(task) => NodeTaskResult::Storage(task.run_with_files(read)),
            other => other.run_without_files(),
        }
    }

    /// Like [`run`](Self::run), but takes every file for intact.
    pub(crate) fn run_without_files(self) -> NodeTaskResult {
        match self {
            Self::Apply(writes) => NodeTaskResult::Applied(writes.run()),
            Self::Pure(task) => NodeTaskResult::Pure(task.run()),
            Self::Storage(task) => NodeTaskResult::Storage(task.run()),
        }
    }

    /// Whether this task applies log entries, so that all later writes wait for it.
    pub const fn applies_entries(&self) -> bool {
        matches!(self, Self::Apply(_))
    }

    /// Lets the task request the scattered values that it will read.
    #[must_use]
    pub fn with_prefetch(mut self, prefetch: Prefetch) -> Self {
        if let Self::Apply(writes) = &mut self {
            writes.set_prefetch(prefetch);
        }
        self
    }

    /// Describes a panic of this task, if the node has requested it.
    pub fn failure(&self, cause: PanicCause) -> TaskFailure {
        let necessity = match self {
            // The comparison with etcd is repeated later.
            Self::Pure(Task::HashKeys { .. }) => Necessity::Optional,
            // So is a corruption check.
            Self::Storage(task) if matches!(*task.0, TaskKind::Hash(_)) => Necessity::Optional,
            // Only a response may need the value. The entries are applied again once it has timed out.
            Self::Apply(writes) if writes.has_responses() => Necessity::Optional,
            // A part of the node waits for each of these, without a timeout.
            Self::Apply(_) | Self::Pure(_) | Self::Storage(_) => Necessity::Essential,
        };
        TaskFailure { cause, necessity }
    }
}
