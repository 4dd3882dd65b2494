//! The options for the status, and for the outages that make an operator follow it.

use super::Options;
use crate::rng::{RngStream, SimRng};

/// What happens to a majority of the voters when the other faults end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// They stop, and no supervisor starts them.
    Stop,
    /// They lose all their data.
    Wipe,
    /// All members return from volume snapshots of different moments.
    Rollback,
}

/// Where a firewall drops the dials in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Firewall {
    /// A new member can only dial out, as with a wrong peer URL.
    BeforeJoiner,
    /// One of three voters cannot dial another, and the operator removes the third.
    BetweenVoters,
}

impl Firewall {
    pub(crate) const fn of(options: &Options) -> Option<Self> {
        match options.firewall {
            1 => Some(Self::BeforeJoiner),
            2 if options.unchecked_changes == 0 => Some(Self::BetweenVoters),
            _ => None,
        }
    }
}

impl Outage {
    pub(crate) const fn of(options: &Options) -> Option<Self> {
        match options.outage {
            0 => None,
            1 => Some(Self::Stop),
            2 => Some(Self::Wipe),
            _ => Some(Self::Rollback),
        }
    }
}

impl Options {
    /// Draws these options from their own stream. The last phases must be drawn before.
    pub(super) fn draw_outages(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::Outages);
        self.status_interval_ms = [0, 2000, 5000][rng.index(3)];
        // No last phase follows a forced start.
        let has_last_phase = self.operations + self.divergence > 0;
        self.outage = match rng.below(12) {
            0 => 1,
            1 if !has_last_phase => 2,
            2.. => 3,
            _ => 0,
        };
        self.firewall = [0, 0, 0, 0, 0, 0, 1, 2][rng.index(8)];
    }

    /// A rollback needs members that are settled and have their data, so it takes the place of the
    /// faults that prevent that. A run that has such faults as its subject keeps them instead.
    pub(super) fn prepare_rollback(&mut self) {
        if Outage::of(self) != Some(Outage::Rollback) {
            return;
        }
        let subjects =
            self.log_bytes + self.manual_learners + self.divergence + self.wrong_list_mean_ms;
        if subjects > 0 || self.auto_joins() || self.members < 2 {
            self.outage = 0;
            return;
        }
        (self.safety_ms, self.down_ms) = (25_000, self.down_ms.min(1000));
        (self.operations, self.firewall, self.triggers, self.aimed_triggers) = (0, 0, 0, 0);
        (self.change_mean_ms, self.careless_changes, self.twin_mean_ms) = (0, 0, 0);
        (self.wipe_mean_ms, self.old_copy_mean_ms, self.swap_mean_ms) = (0, 0, 0);
        (self.rot_mean_ms, self.damaged_files, self.file_losses) = (0, 0, 0);
        (self.certificate_mean_ms, self.dns_mean_ms) = (0, 0);
        self.think_mean_ms = self.think_mean_ms.min(50);
    }
}
