//! Sets root's password to the one that `quorate reset-root` has left in the data directory, in the
//! v2 API and, if it has such a user, in the v3 API.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskErrorKind, DiskOps, Op, OpOutput, OpResult};
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::time::Instant;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::state::v2::auth::{self, ROOT_NAME, new_root};
use crate::state::v2::store::{Command, Verb};
use crate::state::v3::auth::password;
use crate::storage::disk_state::ROOT;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RootReset {
    /// The hash of the new password, until root has it.
    hash: Option<String>,
    propose_at: Instant,
    is_reading: bool,
}

impl RootReset {
    pub(crate) fn begin_read(&mut self, ops: &mut DiskOps) {
        ops.read_for(Owner::RootReset, new_root::PATH);
        self.is_reading = true;
    }

    pub(crate) const fn is_reading(&self) -> bool {
        self.is_reading
    }

    pub(crate) fn handle_read(&mut self, cx: &Context, done: &OpResult, fx: &mut Effects<'_>) {
        self.is_reading = false;
        let hash = match &done.result {
            Ok(OpOutput::Bytes(file)) => new_root::decode(file)
                .map_err(|failure| cx.config.layout().render(&failure.message)),
            Err(error) if error.kind != DiskErrorKind::NotFound => Err(error.message.clone()),
            _ => return,
        };
        match hash {
            Ok(hash) => (self.hash, self.propose_at) = (Some(hash), cx.now),
            Err(cause) => fx.log(Note::RootUnchanged { cause }),
        }
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        (self.hash.is_some() && cx.ready).then_some(self.propose_at)
    }

    /// Proposes the password until both users have it, then removes the file.
    pub(crate) fn advance(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        if !cx.ready {
            return;
        }
        let Some(hash) = &self.hash else { return };
        // A v2 user would keep etcd 3.6 from starting, so a migrating cluster gets no new one.
        let has_v2_users = !cx.is_migrating() || cx.state.auth.enabled;
        let root = if has_v2_users { new_root::record(&cx.state.auth, hash) } else { None };
        let v3_root = password::reset_proposal(cx.state.users.as_image(), ROOT_NAME, hash);
        if root.is_none() && v3_root.is_none() {
            let ticket = fx.ops.ticket();
            fx.ops.push(Op::Remove { path: new_root::PATH.into() });
            fx.ops.push(Op::SyncDir { path: ROOT.into(), ticket });
            let enabled = cx.state.auth.enabled || cx.state.users.as_image().enabled();
            fx.log(Note::RootChanged { enabled });
            self.hash = None;
        } else if cx.now >= self.propose_at {
            let command = root.map(|root| {
                let path = format!("{}/{ROOT_NAME}", auth::USERS_DIR);
                Command { value: root.encode(), ..Command::new(Verb::Put, path) }
            });
            let proposed = command.is_none_or(|command| cx.propose(command).is_some())
                && v3_root.is_none_or(|proposal| cx.propose(proposal).is_some());
            let delay = if proposed { cx.request_timeout() } else { cx.config.heartbeat_interval };
            self.propose_at = cx.now + delay;
        }
    }
}
