//! The JSON forms of v2 users and roles, in the store and in requests.

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::ROOT_NAME;
use crate::base::json::go::read::{self, FieldMut, GoObject};
use crate::base::json::{JsonWriter, ObjectWriter};

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2User {
    /// The name.
    pub user: String,
    /// The hash of the password.
    pub password: String,
    /// The roles. As in etcd, `null` differs from an empty list, because responses show it.
    pub roles: Option<Vec<String>>,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Role {
    /// The name.
    pub role: String,
    /// The permissions.
    pub permissions: V2Permissions,
}

/// The key patterns that a role may read and write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2Permissions {
    kv: KvPermissions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct KvPermissions {
    read: Option<Vec<String>>,
    write: Option<Vec<String>>,
}

/// The body of a request that creates or updates a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserForm {
    /// The name.
    pub user: String,
    /// The password in plain text.
    pub password: String,
    roles: Option<Vec<String>>,
    grant: Option<Vec<String>>,
    revoke: Option<Vec<String>>,
}

/// The body of a request that creates or updates a role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleForm {
    /// The name.
    pub role: String,
    permissions: Option<V2Permissions>,
    grant: Option<V2Permissions>,
    revoke: Option<V2Permissions>,
}

impl GoObject for V2User {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        Some(match name {
            "user" => FieldMut::String(&mut self.user),
            "password" => FieldMut::String(&mut self.password),
            "roles" => FieldMut::Strings(&mut self.roles),
            _ => return None,
        })
    }
}

impl GoObject for V2Role {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        Some(match name {
            "role" => FieldMut::String(&mut self.role),
            "permissions" => FieldMut::GoObject(&mut self.permissions),
            _ => return None,
        })
    }
}

impl GoObject for V2Permissions {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        (name == "kv").then_some(FieldMut::GoObject(&mut self.kv))
    }
}

impl GoObject for KvPermissions {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        Some(match name {
            "read" => FieldMut::Strings(&mut self.read),
            "write" => FieldMut::Strings(&mut self.write),
            _ => return None,
        })
    }
}

impl GoObject for UserForm {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        Some(match name {
            "user" => FieldMut::String(&mut self.user),
            "password" => FieldMut::String(&mut self.password),
            "roles" => FieldMut::Strings(&mut self.roles),
            "grant" => FieldMut::Strings(&mut self.grant),
            "revoke" => FieldMut::Strings(&mut self.revoke),
            _ => return None,
        })
    }
}

impl GoObject for RoleForm {
    fn field(&mut self, name: &str) -> Option<FieldMut<'_>> {
        Some(match name {
            "role" => FieldMut::String(&mut self.role),
            "permissions" => FieldMut::GoObject(&mut self.permissions),
            "grant" => FieldMut::GoObject(&mut self.grant),
            "revoke" => FieldMut::GoObject(&mut self.revoke),
            _ => return None,
        })
    }
}

impl V2User {
    pub(super) fn decode(text: &[u8]) -> Option<Self> {
        read::decode_first(text).ok()
    }

    /// Returns the stored form.
    pub(crate) fn encode(&self) -> Bytes {
        self.json(&self.password).finish()
    }

    /// Returns the form for clients, without the password hash.
    pub(crate) fn public_json(&self) -> Bytes {
        self.json("").finish_line()
    }

    fn json(&self, hash: &str) -> JsonWriter {
        let mut text = JsonWriter::default();
        text.object(|fields| {
            fields.string("user", self.user.as_bytes());
            if !hash.is_empty() {
                fields.string("password", hash.as_bytes());
            }
            nullable(fields, "roles", self.roles.as_deref());
        });
        text
    }
}

impl V2Role {
    /// Creates a role that permits everything.
    pub(crate) fn all(name: &str) -> Self {
        let all = || Some(Vec::from(["/*".to_owned()]));
        let permissions = V2Permissions { kv: KvPermissions { read: all(), write: all() } };
        Self { role: name.to_owned(), permissions }
    }

    pub(super) fn decode(text: &[u8]) -> Option<Self> {
        read::decode_first(text).ok()
    }

    /// Returns the stored form.
    pub(crate) fn encode(&self) -> Bytes {
        let mut text = JsonWriter::default();
        self.write(&mut text);
        text.finish()
    }

    /// Writes the form for clients.
    pub(crate) fn write(&self, text: &mut JsonWriter) {
        let KvPermissions { read, write } = &self.permissions.kv;
        let kv = |fields: &mut ObjectWriter<'_>| {
            nullable(fields, "read", read.as_deref());
            nullable(fields, "write", write.as_deref());
        };
        let permissions =
            |fields: &mut ObjectWriter<'_>| fields.value("kv", |text| text.object(kv));
        text.object(|fields| {
            fields.string("role", self.role.as_bytes());
            fields.value("permissions", |text| text.object(permissions));
        });
    }
}

fn nullable(fields: &mut ObjectWriter<'_>, name: &str, list: Option<&[String]>) {
    match list {
        Some(list) => fields.strings(name, list.iter().map(String::as_str)),
        None => fields.null(name),
    }
}

impl V2Permissions {
    /// Whether a key may be read or written. A pattern that ends in `*` covers all keys with that
    /// prefix. Any other pattern covers one key, and no `recursive` request.
    pub(super) fn allows(&self, key: &str, recursive: bool, write: bool) -> bool {
        let patterns = if write { &self.kv.write } else { &self.kv.read };
        patterns.iter().flatten().any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => key.starts_with(prefix),
            None => !recursive && key == pattern,
        })
    }

    pub(super) fn has_exact_pattern(&self) -> bool {
        let mut patterns = self.kv.read.iter().chain(&self.kv.write).flatten();
        patterns.any(|pattern| !pattern.ends_with('*'))
    }

    /// Whether any key may be written.
    pub(super) fn allows_writes(&self) -> bool {
        !is_empty(&self.kv.write)
    }

    fn is_empty(&self) -> bool {
        is_empty(&self.kv.read) && is_empty(&self.kv.write)
    }
}

fn is_empty<T>(list: &Option<Vec<T>>) -> bool {
    list.as_ref().is_none_or(Vec::is_empty)
}

/// A rejected change: the HTTP status, and the message after the prefix `auth: `.
pub(crate) type AuthRefusal = (u16, String);

impl UserForm {
    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        read::decode_first(text).ok()
    }

    pub(crate) fn changes_roles(&self) -> bool {
        !is_empty(&self.grant) || !is_empty(&self.revoke)
    }

    pub(crate) fn has_roles(&self) -> bool {
        !is_empty(&self.roles)
    }

    /// Builds a new user. `root` always gets the role `root`.
    pub(crate) fn build(&self, hash: String) -> V2User {
        let mut roles = self.roles.clone();
        if self.user == ROOT_NAME && !roles.iter().flatten().any(|role| role == ROOT_NAME) {
            roles.get_or_insert_default().push(ROOT_NAME.to_owned());
        }
        V2User { user: self.user.clone(), password: hash, roles }
    }

    /// Applies the changes to a user. `hash` is the hash of the new password, if there is one.
    pub(crate) fn apply_to(
        &self,
        old: &V2User,
        hash: Option<String>,
    ) -> Result<V2User, AuthRefusal> {
        let mut roles: BTreeSet<String> = old.roles.iter().flatten().cloned().collect();
        let user = &self.user;
        for role in self.grant.iter().flatten() {
            if !roles.insert(role.clone()) {
                return Err((409, format!("Granting duplicate role {role} for user {user}")));
            }
        }
        for role in self.revoke.iter().flatten() {
            if !roles.remove(role) {
                return Err((409, format!("Revoking ungranted role {role} for user {user}")));
            }
        }
        let password = hash.unwrap_or_else(|| old.password.clone());
        Ok(V2User { user: user.clone(), password, roles: Some(roles.into_iter().collect()) })
    }
}

impl RoleForm {
    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        read::decode_first(text).ok()
    }

    pub(crate) fn changes_permissions(&self) -> bool {
        [&self.grant, &self.revoke].into_iter().flatten().any(|part| !part.is_empty())
    }

    pub(crate) fn has_permissions(&self) -> bool {
        self.permissions.as_ref().is_some_and(|permissions| !permissions.is_empty())
    }

    pub(crate) fn build(&self) -> V2Role {
        let permissions = self.permissions.clone().unwrap_or_default();
        V2Role { role: self.role.clone(), permissions }
    }

    pub(crate) fn apply_to(&self, old: &V2Role) -> Result<V2Role, AuthRefusal> {
        let KvPermissions { mut read, mut write } = old.permissions.kv.clone();
        if let Some(V2Permissions { kv }) = &self.grant {
            read = Some(grant_patterns("read", read, &kv.read)?);
            write = Some(grant_patterns("write", write, &kv.write)?);
        }
        if let Some(V2Permissions { kv }) = &self.revoke {
            read = Some(revoke_patterns(read, &kv.read));
            write = Some(revoke_patterns(write, &kv.write));
        }
        let permissions = V2Permissions { kv: KvPermissions { read, write } };
        Ok(V2Role { role: old.role.clone(), permissions })
    }
}

type PatternList = Option<Vec<String>>;

fn grant_patterns(
    kind: &str,
    old: PatternList,
    added: &PatternList,
) -> Result<Vec<String>, AuthRefusal> {
    let mut all: BTreeSet<String> = old.into_iter().flatten().collect();
    for pattern in added.iter().flatten() {
        if !all.insert(pattern.clone()) {
            return Err((409, format!("Granting duplicate {kind} permission {pattern}")));
        }
    }
    Ok(all.into_iter().collect())
}

/// Revoking a permission that was not granted does nothing, as in etcd.
fn revoke_patterns(old: PatternList, removed: &PatternList) -> Vec<String> {
    let mut all: BTreeSet<String> = old.into_iter().flatten().collect();
    for pattern in removed.iter().flatten() {
        all.remove(pattern);
    }
    all.into_iter().collect()
}
