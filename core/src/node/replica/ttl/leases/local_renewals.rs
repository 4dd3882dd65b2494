//! Decides whether the leader may renew a lease without asking a quorum.
//!
//! A quorum has responded to heartbeats that the leader sent at some time, so no successor was elected
//! before that time. Within the [window](Context::renewal_window) after it, a renewal is safe even if
//! a successor exists by now:
//!
//! - **The lease does not expire early.** A successor adds an election timeout to each TTL, which is
//!   more than the window.
//! - **The lease was not revoked.** This leader's log has no revocation of it. And no member proposes
//!   one to a successor until a window has passed, unless this leader has handed over, after which it
//!   always asks a quorum.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::node::replica::context::Context;

/// The revocations in a leader's log that are not applied yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct LocalRenewals {
    /// The last entry that was searched.
    searched: u64,
    /// The index of the last revocation of each lease.
    revocations: BTreeMap<i64, u64>,
}

impl LocalRenewals {
    /// Returns a test for the leases that this leader may renew now, provided that they exist.
    pub(super) fn permitted(&mut self, cx: &Context) -> Option<impl Fn(i64) -> bool + use<'_>> {
        // A tenth of the window is left for clocks that run at different rates.
        cx.raft.confirmed_at().filter(|at| cx.now < *at + cx.renewal_window() * 9 / 10)?;
        let (applied, last) = (cx.raft.applied_index(), cx.raft.log().last().index);
        self.revocations.retain(|_, index| *index > applied);
        let unsearched = self.searched.max(applied) + 1..=last;
        self.revocations.extend(unsearched.filter_map(|at| Some((cx.lease_revoked_at(at)?, at))));
        self.searched = last;
        Some(|lease| !self.revocations.contains_key(&lease))
    }
}
