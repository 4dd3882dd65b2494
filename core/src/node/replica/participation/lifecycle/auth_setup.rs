//! Creates root and enables v3 auth for a configured root password, or refuses the start. The member
//! serves no client while its state has auth off, so such a password never leaves the store open.
//!
//! The entries are those of `user add` and `auth enable`, so every release applies them. Each is
//! harmless if repeated, so all members propose them, and any one completes an interrupted setup.
//!
//! The role `root` is added last. `auth enable` adds it too. So if it exists while auth is off, an
//! operator has disabled auth, and a restart must not undo that. A role that is older than root's
//! grant is no such evidence.

use alloc::format;

use serde::{Deserialize, Serialize};

use crate::base::error::Refusal;
use crate::base::root_password::RootPassword;
use crate::base::time::Instant;
use crate::interface::Exit;
use crate::node::replica::context::Context;
use crate::proto::auth::{
    EmptyRequest, RoleAddRequest, RoleRequest, UserAddRequest, UserGrantRoleRequest, UserRequest,
};
use crate::proto::log::Proposal;
use crate::proto::maintenance::AlarmType;
use crate::state::machine::State;
use crate::state::v2::auth::password::is_configured;
use crate::state::v2::store::KEYS_DIR;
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

/// Why a member neither enables auth nor serves without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle<'a> {
    /// The password is unusable, for this cause.
    Password(&'a str),
    /// A client has created root, or has disabled auth.
    RootExists,
    /// One member's leftover variable must not lock the clients of a whole cluster out.
    ClusterInUse,
    /// The alarm `CORRUPT` refuses the entries, and only a client can disarm it.
    Alarm,
}

impl Obstacle<'_> {
    fn refusal(self, password: &RootPassword) -> Refusal {
        let setting = password.setting();
        let cause = match self {
            Self::Password(cause) => return password.unusable(cause),
            Self::RootExists => "the user root exists already",
            Self::ClusterInUse => "the variable enables auth only in a new cluster",
            Self::Alarm => "the alarm CORRUPT prevents enabling it",
        };
        let first = match self {
            Self::ClusterInUse => "'quorate user add root'",
            Self::Alarm => "'quorate alarm disarm', 'quorate user add root'",
            Self::Password(_) | Self::RootExists => "'quorate user passwd root'",
        };
        Refusal::new(format!("{setting} is set, but auth is off, and {cause}"))
            .hint(format!(
                "to require a password, run {first} and 'quorate auth enable'. If no member serves, \
                 first start this one without {setting}"
            ))
            .hint(format!("to serve clients without auth, remove {setting}"))
    }
}

/// Whether no client has left a trace in the state.
fn is_unused(state: &State) -> bool {
    state.keys.as_image().revision() <= 1
        && state.users.as_image().revision() <= 1
        && state.auth.users.is_empty()
        && !state.store.as_image().has_children(KEYS_DIR)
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
    /// The refusal of a member that catches up with this state, if it has one.
    pub(crate) fn predict(password: &RootPassword, state: &State) -> Option<Refusal> {
        Self::default().next(password, state).err().map(|obstacle| obstacle.refusal(password))
    }

    /// The step to propose, with the hash. `None` if the member may serve this state.
    fn next<'a>(
        &self,
        password: &'a RootPassword,
        state: &State,
    ) -> Result<Option<(AuthSetupStep, &'a str)>, Obstacle<'a>> {
        let users = state.users.as_image();
        let is_ours = users.stored_hash(ROOT).is_some_and(is_configured);
        let has_alarm = state.alarms.has(AlarmType::Corrupt);
        if users.enabled() {
            let lacks_role = is_ours && !has_root_role(users) && !has_alarm;
            let hash = password.hash.as_deref().ok().filter(|_| lacks_role);
            return Ok(hash.map(|hash| (AuthSetupStep::AddRole, hash)));
        }
        let hash = password.hash.as_deref().map_err(|cause| Obstacle::Password(cause))?;
        let step = match users.user(&UserRequest { name: ROOT.into() }) {
            Err(_) if password.is_variable && !is_unused(state) => {
                return Err(Obstacle::ClusterInUse);
            }
            Err(_) => AuthSetupStep::AddUser,
            Ok(_) if !is_ours => return Err(Obstacle::RootExists),
            Ok(root) if !root.roles.iter().any(|role| role == ROOT) => AuthSetupStep::GrantRole,
            Ok(_) if has_root_role(users) && !self.is_role_older => {
                return Err(Obstacle::RootExists);
            }
            Ok(_) => AuthSetupStep::Enable,
        };
        if has_alarm { Err(Obstacle::Alarm) } else { Ok(Some((step, hash))) }
    }

    fn password<'a>(&self, cx: &'a Context) -> Option<&'a RootPassword> {
        cx.config.host.root_password.as_ref().filter(|_| !self.is_done)
    }

    /// Whether the applied state would let in clients that this member must refuse.
    pub(crate) fn is_pending(&self, cx: &Context) -> bool {
        self.password(cx).is_some_and(|password| self.next(password, &cx.state) != Ok(None))
    }

    /// `None` until the member has caught up, because an old state may lack a finished setup.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let password = self.password(cx).filter(|_| cx.ready)?;
        let Ok(Some((next, _))) = self.next(password, &cx.state) else { return Some(cx.now) };
        let due = self.retry.filter(|(step, _)| *step == next).map_or(cx.now, |(_, at)| at);
        cx.state.mode().has_v3().then_some(due)
    }

    pub(crate) fn advance(&mut self, cx: &mut Context) {
        let is_due = self.deadline(cx).is_some_and(|at| at <= cx.now);
        let Some(password) = self.password(cx).filter(|_| is_due) else { return };
        match self.next(password, &cx.state) {
            Ok(None) => self.is_done = true,
            Ok(Some((step, hash))) => {
                self.is_role_older = has_root_role(cx.state.users.as_image());
                cx.propose(step.proposal(hash));
                self.retry = Some((step, cx.now + cx.config.election_timeout));
            }
            Err(obstacle) => {
                let refusal = obstacle.refusal(password);
                cx.exit.get_or_insert_with(|| Exit::refused(refusal));
            }
        }
    }
}
