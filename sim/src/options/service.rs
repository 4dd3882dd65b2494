//! The options of the service phase.

use super::Options;
use crate::rng::{RngStream, SimRng};

/// What hits one more member for good, once the others have converged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceFault {
    Partition,
    /// A partition that lets the member send.
    InboundPartition,
    Kill,
    Pause,
    HungDisk,
}

impl ServiceFault {
    /// Returns `None` if the run has no service phase.
    pub(crate) const fn of(options: &Options) -> Option<Self> {
        match options.service_fault {
            0 => None,
            1 => Some(Self::Partition),
            2 => Some(Self::InboundPartition),
            3 => Some(Self::Kill),
            4 => Some(Self::Pause),
            _ => Some(Self::HungDisk),
        }
    }
}

impl Options {
    /// Gives one in `runs` runs a service phase.
    pub(super) fn draw_service(&mut self, seed: u64, runs: u64) {
        let rng = &mut SimRng::new(seed, RngStream::ServiceOptions);
        self.service_fault = if rng.below(runs) == 0 { rng.between(1, 5) } else { 0 };
    }

    /// In `lockstep`, the other last phases need all members. So the service phase replaces them,
    /// unless a theme has set up its clients or data for them.
    #[must_use]
    pub(crate) fn with_one_last_phase(mut self, seed: u64) -> Self {
        // Only runs without sick disks have late mounts, so more of those keep their phase.
        let may_replace = self.lasting_faults > 0 || SimRng::new(seed, RngStream::LastPhase).coin();
        if self.service_fault > 0 && self.operations + self.divergence == 0 && may_replace {
            (self.lasting_faults, self.neighbours) = (0, 0);
        } else {
            self.service_fault = 0;
        }
        self
    }

    /// Turns the phase off if the clients overload the leader. It then drops forwarded writes, as etcd does.
    pub(super) const fn normalize_service(&mut self) {
        if self.uncommitted_bytes > 0 {
            self.service_fault = 0;
        }
    }

    /// Whether a run of `lockstep` ends with another phase.
    pub(crate) const fn has_last_phase(&self) -> bool {
        self.has_operations() || self.divergence + self.neighbours > 0
    }

    /// Whether backpressure may hold requests until a checkpoint ends. With such a small log, that takes
    /// a sync for every few bytes of the state.
    pub(crate) const fn may_wait_for_checkpoints(&self) -> bool {
        self.log_bytes > 0 && self.backpressure + self.low_thresholds > 0
    }

    /// Whether a client pipelines puts and deletions. It has no login, and needs room for both.
    pub(crate) const fn has_pipelines(&self) -> bool {
        self.may_wait_for_checkpoints() && self.v3_tenants == 0 && !self.has_low_limits()
    }

    /// Whether no limit of the run splits an ordinary request into many steps. Low thresholds do that to
    /// large responses, and a small flow-control window to large messages.
    pub(crate) const fn has_prompt_requests(&self) -> bool {
        let splits_large = self.low_thresholds + self.v3_window_bytes + self.v3_bulk > 0;
        !self.may_wait_for_checkpoints()
            && self.tight_budget == 0
            && !(self.v3_wide > 0 && splits_large)
    }

    /// Whether a healthy member may refuse ordinary requests.
    pub(crate) const fn has_low_limits(&self) -> bool {
        self.waiting_requests + self.quota_bytes + self.tight_budget > 0
    }
}
