//! Tracks the task that applies entries which would block the event loop.

use alloc::collections::BTreeSet;

use super::Context;
use crate::base::id::CallId;
use crate::base::thresholds::Threshold;
use crate::base::time::Instant;
use crate::proto::log::Proposal;
use crate::state::machine::{KeyWriteResults, key_write};

/// While this exists, the keys of both APIs must not change.
#[derive(Clone, Debug)]
pub(crate) struct BackgroundApply {
    pub(crate) call: CallId,
    pub(crate) since: Instant,
    /// The number of entries, which follow the applied index.
    pub(crate) len: usize,
    pub(crate) results: Option<KeyWriteResults>,
}

impl Context {
    /// Discards the result of the running task, because a snapshot has replaced the state that the
    /// task began with.
    pub(crate) fn abandon_background_apply(&mut self) {
        plant!(AdoptAfterSnapshot, return);
        self.background_apply = None;
    }

    /// Returns the leases that committed entries will revoke, if the task has delayed those entries
    /// for a heartbeat interval. Renewals of all other leases need not wait for it.
    pub(crate) fn delayed_revocations(&self) -> Option<BTreeSet<i64>> {
        let heartbeats = self.thresholds().get(Threshold::OvertakeHeartbeats) as u32;
        let delay = self.config.heartbeat_interval * heartbeats;
        self.background_apply.as_ref().filter(|it| self.now >= it.since + delay)?;
        let first = self.raft.applied_index() + 1;
        plant!(
            RenewDuringRevocation,
            let first = first + self.background_apply.as_ref()?.len as u64
        );
        let unapplied = first..=self.raft.commit();
        Some(unapplied.filter_map(|index| self.lease_revoked_at(index)).collect())
    }

    /// The lease that an entry of the log revokes, if any.
    fn lease_revoked_at(&self, index: u64) -> Option<i64> {
        match key_write(self.raft.log().get(index)?)?.proposal? {
            Proposal::LeaseRevoke(request) => Some(request.id),
            _ => None,
        }
    }
}
