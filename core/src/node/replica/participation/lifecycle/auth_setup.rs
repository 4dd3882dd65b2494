//! Creates root and enables v3 auth for `-root-password-file`. The member serves no client until then.
//!
//! The entries are those of `user add` and `auth enable`, so every release applies them. Each is
//! harmless if repeated, so all members propose them, and any one completes an interrupted setup.
//!
//! The role `root` is added last. `auth enable` adds it too. So if it exists while auth is off, an
//! operator has disabled auth, and a restart must not undo that. A role that is older than root's
//! grant is no such evidence.
//!
//! Without a readable file, the member serves only a state in which auth is enabled. It exits if it
//! has caught up and auth is still off, so a missing file never leaves the store open.

use serde::{Deserialize, Serialize};

use crate::base::time::Instant;
use crate::internal::{Effects, Exit, Notice, Output};
use crate::node::boot::refusals;
use crate::node::replica::context::Context;
use crate::proto::auth::{
    EmptyRequest, RoleAddRequest, RoleRequest, UserAddRequest, UserGrantRoleRequest, UserRequest,
};
use crate::proto::log::Proposal;
use crate::proto::maintenance::AlarmType;
use crate::state::v3::auth::{ROOT, UsersImage, password};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum AuthSetupStep {
    AddUser,
    GrantRole,
    Enable,
    AddRole,
}

fn has_root_role(users: &UsersImage) -> bool {
    users.role(&RoleRequest { role: ROOT.into() }).is_ok()
}

impl AuthSetupStep {
    fn next(users: &UsersImage, is_role_older: bool) -> Option<Self> {
        match users.user(&UserRequest { name: ROOT.into() }) {
            Err(_) => Some(Self::AddUser),
            Ok(root) if !root.roles.iter().any(|role| role == ROOT) => Some(Self::GrantRole),
            Ok(_) if has_root_role(users) && (users.enabled() || !is_role_older) => None,
            Ok(_) if users.enabled() => Some(Self::AddRole),
            Ok(_) => Some(Self::Enable),
        }
    }

    fn proposal(self, hash: &str) -> Proposal {
        let name = ROOT.into();
        match self {
            Self::AddUser => {
                let mut proposal = Proposal::UserAdd(UserAddRequest { name, ..Default::default() });
                password::set_hash(&mut proposal, hash);
                proposal
            }
            Self::GrantRole => {
                Proposal::UserGrantRole(UserGrantRoleRequest { user: name, role: ROOT.into() })
            }
            Self::Enable => Proposal::AuthEnable(EmptyRequest {}),
            Self::AddRole => Proposal::RoleAdd(RoleAddRequest { name }),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AuthSetup {
    is_done: bool,
    /// Whether the role `root` existed while this member still had steps to propose.
    is_role_older: bool,
    /// The last proposed step, and when to propose it again.
    retry: Option<(AuthSetupStep, Instant)>,
}

impl AuthSetup {
    fn hash<'a>(&self, cx: &'a Context) -> Option<&'a str> {
        let hash = cx.config.first_start.host.root_hash.as_deref();
        // This alarm refuses all writes, the setup too, and only a client can disarm it.
        hash.filter(|_| !self.is_done && !cx.state.alarms.has(AlarmType::Corrupt))
    }

    /// Why the file is unreadable, while it may still be needed.
    fn file_error<'a>(&self, cx: &'a Context) -> Option<&'a str> {
        cx.config.first_start.host.root_password_error.as_deref().filter(|_| !self.is_done)
    }

    /// Whether the applied state would let in clients that this member must refuse.
    pub(crate) fn is_pending(&self, cx: &Context) -> bool {
        if self.file_error(cx).is_some() {
            return !cx.state.users.as_image().enabled();
        }
        self.hash(cx).is_some()
            && AuthSetupStep::next(cx.state.users.as_image(), self.is_role_older).is_some()
    }

    /// `None` until the member has caught up, because an old state may lack a finished setup.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        if self.file_error(cx).is_some() {
            return cx.ready.then_some(cx.now);
        }
        self.hash(cx).filter(|_| cx.ready && cx.state.mode().has_v3())?;
        let next = AuthSetupStep::next(cx.state.users.as_image(), self.is_role_older);
        Some(self.retry.filter(|(step, _)| Some(*step) == next).map_or(cx.now, |(_, at)| at))
    }

    pub(crate) fn advance(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        let is_due = self.deadline(cx).is_some_and(|at| at <= cx.now);
        if let Some(error) = self.file_error(cx).filter(|_| is_due) {
            self.is_done = cx.state.users.as_image().enabled();
            if !self.is_done {
                let refusal = refusals::no_root_password(error);
                cx.exit.get_or_insert_with(|| Exit::refused(refusal));
            }
            return;
        }
        let Some(hash) = self.hash(cx).filter(|_| is_due) else { return };
        let users = cx.state.users.as_image();
        let Some(step) = AuthSetupStep::next(users, self.is_role_older) else {
            self.is_done = true;
            return fx
                .out
                .extend((!users.enabled()).then_some(Output::Notice(Notice::AuthLeftOff)));
        };
        self.is_role_older = has_root_role(users);
        cx.propose(step.proposal(hash));
        self.retry = Some((step, cx.now + cx.config.election_timeout));
    }
}
