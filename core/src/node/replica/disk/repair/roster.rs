//! Keeps the [roster](crate::storage::roster) current.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskOps, Op, OpResult};
use crate::base::member::Member;
use crate::base::time::Instant;
use crate::node::boot::repair_calls::RETRY_INTERVAL;
use crate::node::replica::context::Context;
use crate::node::replica::small_files::{SmallFile, SmallFiles};
use crate::state::cluster::json;
use crate::storage::roster::{PATH, Roster};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RosterFile {
    written: Vec<Member>,
    retry_at: Instant,
}

impl RosterFile {
    pub(super) fn advance(&mut self, cx: &Context, files: &mut SmallFiles, ops: &mut DiskOps) {
        let cluster = &cx.state.cluster;
        // Until it is ready, a member replays memberships that are long over.
        let Some(nonce) = cluster.nonce.filter(|_| cx.ready) else { return };
        if cluster.iter().eq(&self.written)
            || cx.now < self.retry_at
            || files.is_busy(SmallFile::Roster)
        {
            return;
        }
        self.written = cluster.iter().cloned().collect();
        if cx.other_members().next().is_none() {
            return ops.push(Op::Remove { path: PATH.into() });
        }
        let members = json::encode_members(&self.written);
        let wal_dir = cx.config.storage.wal_dir.clone();
        let roster = Roster { owner: cx.owner, nonce, wal_dir, is_reset: false, members };
        files.track(SmallFile::Roster, roster.write(ops));
    }

    pub(crate) fn handle_written(&mut self, cx: &mut Context, done: &OpResult) {
        match &done.result {
            Ok(_) => {}
            Err(error) if error.kind.is_resource_exhausted() => {
                *self = Self { written: Vec::new(), retry_at: cx.now + RETRY_INTERVAL };
            }
            Err(error) => cx.exit_on_disk_error("writing the roster failed", error),
        }
    }
}
