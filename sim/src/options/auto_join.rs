//! The options for members with `-auto-join`, and for the orchestrator that runs them.

use super::Options;
use crate::rng::{RngStream, SimRng};

impl Options {
    /// Gives a quarter of the runs `-auto-join`. The options that exclude it must be drawn before.
    pub(super) fn draw_auto_join(&mut self, seed: u64) {
        let mut rng = SimRng::new(seed, RngStream::AutoJoin);
        self.successors = 1;
        let has_other_theme =
            self.manual_learners + self.imported + self.unchecked_changes + self.old_release_ms > 0;
        if rng.coin() && !has_other_theme {
            self.auto_join = 1;
        }
        self.lists_all_pods = rng.below(2);
        self.state_existing = u64::from(rng.below(4) == 0);
        self.pod_events = [6, 12, 12, 20][rng.index(4)];
        // Five founders leave no room to grow, but some themes need them.
        if self.auto_joins() && rng.below(2) > 0 {
            self.members = 3;
        }
    }

    /// Turns off what `-auto-join` excludes, and makes room for five pods and a duplicate.
    pub(super) fn normalize_auto_join(&mut self) {
        if !self.auto_joins() {
            self.auto_join = 0;
            return;
        }
        self.spares = self.spares.max(6_u64.saturating_sub(self.members).max(1));
        // A member is replaced only at the very URL that the cluster lists.
        self.addresses = 0;
        // These need members that only an operator adds, or a cluster that stays mixed.
        (self.manual_learners, self.imported, self.grows) = (0, 0, 0);
        (self.unchecked_changes, self.old_release_ms) = (0, 0);
        // Voters are replaced one after the other.
        self.liveness_ms = self.liveness_ms.max(90_000);
    }

    /// Whether all members have `-auto-join`, and an orchestrator.
    pub(crate) const fn auto_joins(&self) -> bool {
        self.auto_join > 0 && self.bootstrap == 0 && self.members >= 3
    }
}
