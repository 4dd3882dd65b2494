//! The checkpoint reserve: a preallocated file whose space is lent to checkpoints on a full disk.
//!
//! Only a checkpoint frees the space of deleted data, and it must first write the records since the
//! previous one. The file grows in steps, so it takes back whatever a checkpoint has left. Until it
//! is complete again, the disk counts as full. It has no content, so it is never synced.

use alloc::format;
use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskErrorKind, DiskOps, FileId, Op, OpResult, Ticket};
use crate::base::retry::Retry;
use crate::base::thresholds::Threshold;
use crate::base::time::Instant;
use crate::config::Config;
use crate::storage::disk_state::ROOT;
use crate::storage::wal::allocation_chunk;

/// The number of steps up to the largest size.
const STEPS: u64 = 8;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct CheckpointReserve {
    /// The wanted size, and the size that is known to be allocated.
    target: u64,
    held: u64,
    state: ReserveState,
    retry: Retry,
    /// Whether the file was lent or has found no space, and has not been complete since.
    is_depleted: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum ReserveState {
    #[default]
    Idle,
    Growing {
        file: FileId,
        len: u64,
        step: u64,
        ticket: Ticket,
    },
    Lent,
}

impl CheckpointReserve {
    pub(super) const fn is_depleted(&self) -> bool {
        self.is_depleted
    }

    pub(super) const fn is_growing(&self) -> bool {
        matches!(self.state, ReserveState::Growing { .. })
    }

    pub(super) fn is_lent(&self) -> bool {
        self.state == ReserveState::Lent
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.retry.deadline()
    }

    /// Sets the size to about `bytes`. A small store gets no reserve: it has little to free.
    pub(super) fn resize(&mut self, config: &Config, bytes: u64, may_shrink: bool) {
        let step = step_bytes(config);
        let target = (bytes / step).min(STEPS) * step;
        if may_shrink || target > self.target {
            self.target = target;
        }
    }

    /// Frees the space, until it is [reclaimed](Self::reclaim).
    pub(super) fn lend(&mut self, ops: &mut DiskOps) {
        plant!(KeepCheckpointReserve, return);
        if self.target > 0 && !self.is_lent() && !self.is_growing() {
            self.remove(ops);
            self.retry.cancel();
            (self.state, self.is_depleted) = (ReserveState::Lent, true);
        }
    }

    pub(super) fn reclaim(&mut self) {
        if self.is_lent() {
            self.state = ReserveState::Idle;
        }
    }

    /// Takes the next step towards the wanted size.
    pub(super) fn advance(&mut self, config: &Config, now: Instant, ops: &mut DiskOps) {
        self.retry.take_due(now);
        if self.state != ReserveState::Idle || self.retry.is_scheduled() {
            return;
        }
        if self.held > self.target * 2 {
            self.remove(ops);
        }
        if self.held >= self.target {
            self.is_depleted = false;
            return;
        }
        if self.held == 0 {
            // This fails without harm if an earlier process has left the file.
            let file = ops.file();
            ops.extend([Op::Create { file, path: path() }, Op::Close { file }]);
        }
        let step = step_bytes(config);
        let len = (self.held + allocation_chunk(config.storage.wal_segment_bytes))
            .min((self.held / step + 1) * step);
        let (file, ticket) = (ops.file(), ops.ticket());
        ops.extend([Op::Open { file, path: path() }, Op::Preallocate { file, len, ticket }]);
        self.state = ReserveState::Growing { file, len, step, ticket };
    }

    /// Returns whether the result belongs to the reserve.
    pub(super) fn handle(&mut self, now: Instant, done: &OpResult, ops: &mut DiskOps) -> bool {
        let ReserveState::Growing { file, len, step, ticket } = self.state else { return false };
        if ticket != done.ticket {
            return false;
        }
        self.state = ReserveState::Idle;
        if done.result.is_err() {
            self.retry.schedule(now);
        }
        match &done.result {
            Ok(_) => self.held = len,
            Err(error) if error.kind == DiskErrorKind::NoSpace => {
                // A part of a step would leave nothing for the small files.
                self.held -= self.held % step;
                ops.push(Op::Truncate { file, len: self.held });
                self.is_depleted = true;
            }
            // The file may have been deleted. Freeing space would not help, so writes continue.
            Err(_) => (self.held, self.is_depleted) = (0, false),
        }
        ops.push(Op::Close { file });
        true
    }

    fn remove(&mut self, ops: &mut DiskOps) {
        ops.push(Op::Remove { path: path() });
        self.held = 0;
    }
}

/// The bytes of entries since the last checkpoint from which a full disk stops the store's growth.
/// The largest reserve is twice as much, because writes continue until a checkpoint has failed.
pub(super) fn max_unsaved_bytes(config: &Config) -> u64 {
    config.thresholds.bytes(Threshold::LogBytes).max(config.storage.wal_segment_bytes / 2)
}

fn step_bytes(config: &Config) -> u64 {
    max_unsaved_bytes(config) / (STEPS / 2)
}

fn path() -> Arc<str> {
    format!("{ROOT}/checkpoint-reserve").into()
}
