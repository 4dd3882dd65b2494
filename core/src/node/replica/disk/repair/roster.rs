//! Keeps the [roster](crate::storage::roster) current.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskOps, Op, OpResult};
use crate::base::peer_secret::SecretHash;
use crate::base::retry::Retry;
use crate::base::time::Instant;
use crate::node::replica::context::Context;
use crate::node::replica::durable_file::{DurableFile, DurableFileKind};
use crate::state::cluster::identity::{Incarnation, Nonce};
use crate::state::cluster::{Cluster, json};
use crate::storage::roster::{PATH, Roster};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RosterFile {
    /// The file has the members of this cluster, or will have them once it is saved.
    cluster: Arc<Cluster>,
    required_secret: Option<SecretHash>,
    pub(super) file: DurableFile,
}

impl Default for RosterFile {
    fn default() -> Self {
        let file = DurableFile::new(DurableFileKind::Roster, Retry::default());
        Self { cluster: Arc::default(), required_secret: None, file }
    }
}

impl RosterFile {
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        current_nonce(cx)?;
        self.file.deadline()
    }

    pub(super) fn advance(
        &mut self,
        cx: &Context,
        incarnation: Incarnation,
        is_marked_migrating: bool,
        required_secret: Option<SecretHash>,
        ops: &mut DiskOps,
    ) {
        let Some(nonce) = current_nonce(cx) else { return };
        let cluster = &cx.state.cluster;
        plant!(KeepOutdatedRoster if !self.cluster.members.is_empty(), {
            self.cluster = Arc::clone(cluster);
        });
        if !Arc::ptr_eq(cluster, &self.cluster) {
            if cluster.members != self.cluster.members {
                self.file.mark_dirty();
            }
            self.cluster = Arc::clone(cluster);
        }
        if core::mem::replace(&mut self.required_secret, required_secret) != required_secret {
            self.file.mark_dirty();
        }
        if !self.file.is_due(cx.now) {
            return;
        }
        // The last record of a removed member says whether it may ask for a place again.
        if !cluster.members.contains_key(&cx.owner.member) {
            return self.file.mark_clean();
        }
        if cx.other_members().next().is_none() {
            self.file.mark_clean();
            return ops.push(Op::Remove { path: PATH.into() });
        }
        let members = json::encode_members(cluster.iter());
        let wal_dir = cx.config.storage.wal_dir.clone();
        let roster = Roster {
            owner: cx.owner,
            nonce,
            wal_dir,
            is_reset: false,
            members,
            members_index: cx.members_index(),
            incarnation: Some(incarnation),
            is_marked_migrating,
            required_secret,
        };
        self.write(&roster, ops);
    }

    pub(crate) fn write(&mut self, roster: &Roster, ops: &mut DiskOps) {
        self.file.begin(ops, |ops| roster.write(ops));
    }

    pub(crate) fn handle_disk(&mut self, cx: &mut Context, done: &OpResult, ops: &mut DiskOps) {
        self.file.handle_disk(cx, done, ops);
    }
}

/// The nonce of the cluster, if the roster may be written. Until it is ready, a member replays
/// memberships that are long over, so it must not record them.
fn current_nonce(cx: &Context) -> Option<Nonce> {
    if cx.ready { cx.state.cluster.nonce } else { None }
}
