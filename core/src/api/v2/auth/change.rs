//! Changes v2 users and roles. Unlike etcd, this never loses a concurrent update.
//!
//! A change is a small state machine, because it may have to create directories and hash a
//! password, and its writes depend on the stored state. It begins with a quorum read, so that it
//! sees all acknowledged writes. Every write is a compare-and-swap; on a conflict, it starts over.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;

use bytes::Bytes;

use super::{AuthTarget, failure, role_not_found, user_not_found};
use crate::base::http::{Method, Reply, reply};
use crate::base::json::JsonWriter;
use crate::interface::{Response, Task, View};
use crate::state::v2::auth::password::{DEFAULT_COST, NewPassword, check_length};
use crate::state::v2::auth::{self, Auth, GUEST, ROOT_NAME, RoleForm, UserForm, V2Role, V2User};
use crate::state::v2::store::{Command, StoreErrorCode, Verb};

/// How often a change starts over after a conflicting write.
const MAX_RETRIES: u32 = 16;

/// A change of users, roles or the auth flag that is in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthChange {
    op: AuthOp,
    salt: [u8; 32],
    /// The bcrypt cost of a new password.
    cost: u32,
    /// The hash of the password, once it is computed.
    hash: Option<String>,
    /// The writes that remain, and the reply after the last one.
    writes: VecDeque<Command>,
    reply: Option<Reply>,
    retries: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum AuthOp {
    Enable,
    Disable,
    PutUser(UserForm),
    DeleteUser(String),
    PutRole(RoleForm),
    DeleteRole(String),
}

/// The next step of an [`AuthChange`].
#[derive(Clone, Debug)]
pub enum AuthStep {
    /// Send this command to the node, then call [`AuthChange::answered`].
    Ask(Command),
    /// Run this task, then call [`AuthChange::hashed`].
    Compute(Task),
    /// Send this reply; the change is finished.
    Answer(Reply),
}

impl AuthStep {
    fn with_cluster(self, view: &View) -> Self {
        let Self::Answer(reply) = self else { return self };
        Self::Answer(reply::with_cluster(reply, view.cluster_id))
    }
}

impl AuthChange {
    /// Parses a change request.
    ///
    /// # Errors
    /// The reply to a malformed request.
    pub(super) fn read(
        method: Method,
        target: &AuthTarget,
        body: &[u8],
        salt: [u8; 32],
    ) -> Result<Self, Reply> {
        let is_put = method == Method::Put;
        let op = match target {
            AuthTarget::Enable if is_put => AuthOp::Enable,
            AuthTarget::Enable => AuthOp::Disable,
            AuthTarget::User(name) if is_put => AuthOp::PutUser(user_form(name, body)?),
            AuthTarget::User(name) => AuthOp::DeleteUser(name.clone()),
            AuthTarget::Role(name) if is_put => AuthOp::PutRole(role_form(name, body)?),
            AuthTarget::Role(name) => AuthOp::DeleteRole(name.clone()),
            AuthTarget::Users | AuthTarget::Roles => {
                return Err(reply::method_not_allowed(&[Method::Get]));
            }
        };
        Ok(Self {
            op,
            salt,
            cost: DEFAULT_COST,
            hash: None,
            writes: VecDeque::new(),
            reply: None,
            retries: 0,
        })
    }

    /// Sets the bcrypt cost of a new password.
    #[must_use]
    pub fn with_password_cost(self, cost: u32) -> Self {
        Self { cost, ..self }
    }

    /// Returns the first step.
    pub fn begin(&self) -> AuthStep {
        AuthStep::Ask(Command::new(Verb::Get, auth::ENABLED_KEY))
    }

    /// Handles the node's response to the last step. `view` must not be older than the response.
    pub fn answered(&mut self, response: &Response, view: &View) -> AuthStep {
        let step = match response {
            // The initial quorum read has brought the view up to date; its result is not needed.
            Response::Keys { .. } if self.reply.is_none() => self.plan(&view.auth),
            Response::Keys { result: Ok(_), .. } => self.advance(),
            // Another client has already created a prerequisite of the final write.
            Response::Keys { result: Err(error), .. }
                if error.code == StoreErrorCode::KeyExists && self.writes.len() > 1 =>
            {
                self.advance()
            }
            Response::Keys { .. } if self.retries < MAX_RETRIES => {
                self.retries += 1;
                self.plan(&view.auth)
            }
            // etcd gives the same reply for every internal error.
            _ => AuthStep::Answer(reply::message(500, "Internal Server Error")),
        };
        step.with_cluster(view)
    }

    /// Handles the computed password hash.
    pub fn hashed(&mut self, hash: String, view: &View) -> AuthStep {
        self.hash = Some(hash);
        self.plan(&view.auth).with_cluster(view)
    }

    fn advance(&mut self) -> AuthStep {
        self.writes.pop_front();
        self.next_step()
    }

    fn next_step(&self) -> AuthStep {
        match self.writes.front() {
            Some(write) => AuthStep::Ask(write.clone()),
            None => AuthStep::Answer(self.reply.clone().expect("a planned change has a reply")),
        }
    }

    /// Derives the writes from the stored state, after hashing the password if there is one.
    fn plan(&mut self, auth: &Auth) -> AuthStep {
        if let AuthOp::PutUser(form) = &self.op
            && !form.password.is_empty()
            && self.hash.is_none()
        {
            let salt = core::array::from_fn(|index| self.salt[index]);
            let current = auth.user(&form.user).map(|user| user.password.clone());
            let password = NewPassword { password: form.password.clone(), current };
            return AuthStep::Compute(Task::HashPassword { cost: self.cost, password, salt });
        }
        match self.plan_writes(auth) {
            Err(refused) => AuthStep::Answer(refused),
            Ok((writes, reply)) => {
                self.writes = missing_directories(auth).chain(writes).collect();
                self.reply = Some(reply);
                self.next_step()
            }
        }
    }

    fn plan_writes(&self, auth: &Auth) -> Result<(VecDeque<Command>, Reply), Reply> {
        let empty = || reply::json(200, Bytes::new());
        let one = |write| VecDeque::from([write]);
        let delete = |path: String| Ok((one(Command::new(Verb::Delete, path)), empty()));
        match &self.op {
            AuthOp::Enable if auth.enabled => Err(failure(409, "already enabled")),
            AuthOp::Enable if auth.user(ROOT_NAME).is_none() => {
                Err(failure(409, "No root user available, please create one"))
            }
            AuthOp::Enable => {
                // etcd gives this role all permissions, so that enabling auth protects no key.
                let guest = V2Role { role: GUEST.into(), ..V2Role::default() };
                let guest = auth.role(GUEST).is_none().then(|| create_role(&guest));
                Ok((guest.into_iter().chain([enable(auth, true)]).collect(), empty()))
            }
            AuthOp::Disable if !auth.enabled => Err(failure(409, "already disabled")),
            AuthOp::Disable => Ok((one(enable(auth, false)), empty())),
            AuthOp::PutUser(form) => {
                let (user, write, status) = self.put_user(form, auth)?;
                Ok((one(write), reply::json(status, user.public_json())))
            }
            AuthOp::DeleteUser(name) if name == ROOT_NAME && auth.enabled => {
                Err(failure(403, "Cannot delete root user while auth is enabled."))
            }
            AuthOp::DeleteUser(name) if auth.user(name).is_none() => {
                Err(failure(404, &format!("User {name} does not exist")))
            }
            AuthOp::DeleteUser(name) => delete(path(auth::USERS_DIR, name)),
            AuthOp::PutRole(form) => {
                let (role, write, status) = put_role(form, auth)?;
                let mut body = JsonWriter::default();
                role.write(&mut body);
                Ok((one(write), reply::json(status, body.finish_line())))
            }
            AuthOp::DeleteRole(name) if name == ROOT_NAME => Err(root_role_error()),
            AuthOp::DeleteRole(name) if !auth.roles.contains_key(name) => {
                Err(failure(404, &format!("Role {name} doesn't exist.")))
            }
            AuthOp::DeleteRole(name) => delete(path(auth::ROLES_DIR, name)),
        }
    }

    fn put_user(&self, form: &UserForm, auth: &Auth) -> Result<(V2User, Command, u16), Reply> {
        let old = auth.users.get(&form.user);
        let path = path(auth::USERS_DIR, &form.user);
        if form.changes_roles() && form.has_roles() {
            return Err(reply::message(400, "User JSON contains both roles and grant/revoke"));
        }
        match old {
            Some(_) if form.has_roles() => {
                Err(failure(409, &format!("User {} already exists.", form.user)))
            }
            Some(old) => {
                let merged = form.apply_to(&old.value, self.hash.clone());
                let user = merged.map_err(|(status, message)| failure(status, &message))?;
                // A password that is set again keeps its hash.
                if user == old.value && self.hash.is_none() {
                    let message = "User not updated. Use grant/revoke/password to update the user.";
                    return Err(failure(400, message));
                }
                let write = replace(&path, user.encode(), old.index);
                Ok((user, write, 200))
            }
            None if form.changes_roles() => Err(user_not_found(&form.user)),
            None => {
                let Some(hash) = self.hash.clone() else {
                    let message =
                        format!("Cannot create user {} with an empty password", form.user);
                    return Err(failure(400, &message));
                };
                let user = form.build(hash);
                let write = create(&path, user.encode());
                Ok((user, write, if form.has_roles() { 200 } else { 201 }))
            }
        }
    }
}

fn put_role(form: &RoleForm, auth: &Auth) -> Result<(V2Role, Command, u16), Reply> {
    let old = auth.roles.get(&form.role);
    if form.changes_permissions() && form.has_permissions() {
        return Err(reply::message(400, "Role JSON contains both permissions and grant/revoke"));
    }
    match old {
        _ if form.role == ROOT_NAME => Err(root_role_error()),
        None if form.changes_permissions() => Err(role_not_found(&form.role)),
        None => {
            let role = form.build();
            let write = create_role(&role);
            Ok((role, write, 201))
        }
        Some(_) if !form.changes_permissions() => {
            Err(failure(409, &format!("Role {} already exists.", form.role)))
        }
        Some(old) => {
            let role = form.apply_to(&old.value);
            let role = role.map_err(|(status, message)| failure(status, &message))?;
            // Scripts for etcd revoke the permissions of `guest` after they have enabled auth.
            if role == old.value && form.role != GUEST {
                let message = "Role not updated. Use grant/revoke to update the role.";
                return Err(failure(400, message));
            }
            let write = replace(&path(auth::ROLES_DIR, &form.role), role.encode(), old.index);
            Ok((role, write, 200))
        }
    }
}

fn root_role_error() -> Reply {
    failure(403, "Cannot modify role root: is root role.")
}

fn user_form(name: &str, body: &[u8]) -> Result<UserForm, Reply> {
    let form = UserForm::decode(body).ok_or_else(invalid_json)?;
    check_length(&form.password).map_err(|cause| failure(400, cause))?;
    let mismatch = || reply::message(400, "User JSON name does not match the name in the URL");
    if form.user == name { Ok(form) } else { Err(mismatch()) }
}

fn role_form(name: &str, body: &[u8]) -> Result<RoleForm, Reply> {
    let form = RoleForm::decode(body).ok_or_else(invalid_json)?;
    let mismatch = || reply::message(400, "Role JSON name does not match the name in the URL");
    if form.role == name { Ok(form) } else { Err(mismatch()) }
}

fn invalid_json() -> Reply {
    reply::message(400, "Invalid JSON in request body.")
}

fn path(directory: &str, name: &str) -> String {
    format!("{directory}/{name}")
}

fn create(path: &str, value: Bytes) -> Command {
    Command { value, prev_exist: Some(false), ..Command::new(Verb::Put, path) }
}

fn replace(path: &str, value: Bytes, prev_index: u64) -> Command {
    Command { value, prev_exist: Some(true), prev_index, ..Command::new(Verb::Put, path) }
}

fn create_role(role: &V2Role) -> Command {
    create(&path(auth::ROLES_DIR, &role.role), role.encode())
}

fn enable(auth: &Auth, enabled: bool) -> Command {
    let value = if enabled { "true" } else { "false" };
    replace(auth::ENABLED_KEY, Bytes::from_static(value.as_bytes()), auth.enabled_index)
}

/// Returns the writes that create the auth directories and the `enabled` key, where they are
/// missing. etcd creates them on its first auth write.
fn missing_directories(auth: &Auth) -> impl Iterator<Item = Command> {
    let paths =
        [auth::AUTH_DIR, auth::USERS_DIR, auth::ROLES_DIR].into_iter().zip(auth.directories);
    let missing = paths.filter(|(_, exists)| !exists);
    let directory = |(path, _): (&str, _)| Command { dir: true, ..create(path, Bytes::new()) };
    let enabled =
        (auth.enabled_index == 0).then(|| create(auth::ENABLED_KEY, Bytes::from_static(b"false")));
    missing.map(directory).chain(enabled)
}

#[cfg(test)]
mod tests;
