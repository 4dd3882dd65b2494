//! `/v2/auth`: reads and changes v2 users and roles, and enables or disables authentication.

pub mod change;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::json::JsonWriter;
use crate::interface::View;
use crate::state::v2::auth::{Access, Auth, ROOT_NAME, V2Role, V2User};

/// The maximum body size, in bytes.
pub const BODY_LIMIT: usize = 1 << 20;

/// A resource below `/v2/auth`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthTarget {
    /// `/v2/auth/enable`
    Enable,
    /// `/v2/auth/users`
    Users,
    /// `/v2/auth/users/…`
    User(String),
    /// `/v2/auth/roles`
    Roles,
    /// `/v2/auth/roles/…`
    Role(String),
}

/// The action that the driver takes for a parsed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthAction {
    /// Send this reply.
    Read(Reply),
    /// Run this change step by step.
    Change(Box<change::AuthChange>),
}

impl AuthTarget {
    /// Returns the resource and its allowed methods for the part of a path below `/v2/auth`.
    ///
    /// # Errors
    /// The reply to an unknown path.
    pub(crate) fn find(path: &[u8]) -> Result<(Self, &'static [Method]), Reply> {
        const READ: &[Method] = &[Method::Get];
        const ALL: &[Method] = &[Method::Get, Method::Put, Method::Delete];
        let path = str::from_utf8(path).map_err(|_| reply::not_found())?;
        let (list, make): (_, fn(String) -> Self) = match path.split('/').nth(1) {
            Some("enable") if path == "/enable" => return Ok((Self::Enable, ALL)),
            Some("users") => (Self::Users, Self::User),
            Some("roles") => (Self::Roles, Self::Role),
            _ => return Err(reply::not_found()),
        };
        let path = path.strip_suffix('/').unwrap_or(path);
        match *path.split('/').collect::<Vec<_>>() {
            [_, _] => Ok((list, READ)),
            [_, _, name] => Ok((make(name.into()), ALL)),
            _ => Err(reply::message(400, "Invalid path")),
        }
    }

    /// Returns the permission that the client needs, or `None` if the resource is public.
    pub fn access(&self, method: Method) -> Option<Access<'static>> {
        (*self != Self::Enable || method != Method::Get).then_some(Access::Root)
    }

    /// Whether to read the body, up to [`BODY_LIMIT`] bytes.
    pub fn reads_body(&self, method: Method) -> bool {
        method == Method::Put && matches!(self, Self::User(_) | Self::Role(_))
    }
}

/// The reply to an unauthorized request that is not about a key.
pub fn unauthorized() -> Reply {
    reply::message(401, "Insufficient credentials")
}

/// The reply when too many passwords are already waiting to be verified.
pub fn busy() -> Reply {
    reply::message(503, "too many passwords are waiting to be verified")
}

/// Parses a request. `salt` must come from the platform's entropy source.
pub fn parse(
    head: &RequestHead,
    target: &AuthTarget,
    body: &[u8],
    view: &View,
    salt: [u8; 32],
) -> AuthAction {
    if view.cluster.version.is_none() {
        let message = "Not capable of accessing auth feature during rolling upgrades.";
        return AuthAction::Read(reply::message(500, message));
    }
    if head.method == Method::Get {
        return AuthAction::Read(reply::with_cluster(read(target, &view.auth), view.cluster_id));
    }
    match change::AuthChange::read(head.method, target, body, salt) {
        Ok(change) => AuthAction::Change(Box::new(change)),
        Err(refused) => AuthAction::Read(reply::with_cluster(refused, view.cluster_id)),
    }
}

fn read(target: &AuthTarget, auth: &Auth) -> Reply {
    let mut body = JsonWriter::default();
    match target {
        AuthTarget::Enable => body.object(|fields| fields.bool("enabled", auth.enabled)),
        AuthTarget::Users if auth.users.is_empty() => body.object(|fields| fields.null("users")),
        AuthTarget::Users => body.object(|fields| {
            let users = auth.users.values().map(|stored| &stored.value);
            fields.value("users", |w| w.array(users, |w, user| write_user(w, user, auth)));
        }),
        AuthTarget::User(name) => {
            let Some(user) = auth.user(name) else { return user_not_found(name) };
            let mut roles = user.roles.iter().flatten();
            if let Some(missing) = roles.find(|role| auth.role(role).is_none()) {
                return role_not_found(missing);
            }
            write_user(&mut body, user, auth);
        }
        AuthTarget::Roles => {
            let mut names: Vec<&str> = auth.roles.keys().map(String::as_str).collect();
            names.push(ROOT_NAME);
            names.sort_unstable();
            let roles = names.into_iter().filter_map(|name| auth.role(name));
            body.object(|fields| {
                fields.value("roles", |w| w.array(roles, |w, role: V2Role| role.write(w)));
            });
        }
        AuthTarget::Role(name) => {
            let Some(role) = auth.role(name) else { return role_not_found(name) };
            role.write(&mut body);
        }
    }
    reply::json(200, body.finish_line())
}

/// Writes a user with its roles in full. Roles that no longer exist are left out.
fn write_user(writer: &mut JsonWriter, user: &V2User, auth: &Auth) {
    let roles = user.roles.iter().flatten().filter_map(|name| auth.role(name));
    let roles: Vec<V2Role> = roles.collect();
    writer.object(|fields| {
        fields.string("user", user.user.as_bytes());
        if !roles.is_empty() {
            fields.value("roles", |w| w.array(&roles, |w, role| role.write(w)));
        }
    });
}

/// An error reply with the prefix that etcd's auth store uses.
fn failure(status: u16, message: &str) -> Reply {
    reply::message(status, &format!("auth: {message}"))
}

fn user_not_found(name: &str) -> Reply {
    failure(404, &format!("User {name} does not exist."))
}

fn role_not_found(name: &str) -> Reply {
    failure(404, &format!("Role {name} does not exist."))
}
