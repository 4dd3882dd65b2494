//! The operator's changes of v2 users and roles, and key requests with their permissions. A model
//! predicts each status.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::base::http::Method;
use serde_json::{Value, json};

use super::http::HttpRequest;
use super::{Failure, Operator, expect};

const ROOT: &str = "root";
const GUEST: &str = "guest";
const USERS: [&str; 3] = [ROOT, "ann", "bob"];
const PASSWORDS: [&str; 2] = ["secret", "with:colon"];
const ROLES: [&str; 4] = ["staff", "audit", GUEST, ROOT];
const KEYS: [&str; 4] = ["/ops/a", "/ops/a/b", "/ops/ab", "/ops/c"];
const PATTERNS: [&str; 5] = ["/ops/a", "/ops/a*", "/ops/a/*", "/ops/c", "/*"];
const KINDS: [&str; 2] = ["read", "write"];

/// Key requests, as a method and a query.
const KEY_REQUESTS: [(Method, &str); 7] = [
    (Method::Get, ""),
    (Method::Head, ""),
    (Method::Get, "quorum=true"),
    (Method::Get, "wait=true"),
    (Method::Put, "value=x"),
    (Method::Post, "value=x"),
    (Method::Delete, ""),
];

/// Queries that are invalid in a PUT, and their error codes.
const MALFORMED: [(&str, u64); 8] = [
    ("prevValue=", 201),
    ("ttl=-1", 202),
    ("prevIndex=x", 203),
    ("prevExist=perhaps", 209),
    ("wait=true", 209),
    ("value=%zz", 210),
    ("refresh=true&ttl=1&value=x", 211),
    ("refresh=true", 212),
];

type Name = &'static str;
type Credentials = Option<(Name, Name)>;

/// Pairs of a kind of access and a pattern.
type Permissions = BTreeSet<(Name, Name)>;

#[derive(Clone, Default)]
struct Model {
    is_enabled: bool,
    users: BTreeMap<Name, User>,
    roles: BTreeMap<Name, Permissions>,
}

#[derive(Clone)]
struct User {
    password: Name,
    roles: BTreeSet<Name>,
}

/// A request that needs the role `root`.
#[derive(Clone, Copy)]
enum Change {
    SetEnabled(bool),
    SetPassword(Name, Name),
    GrantRole(Name, Name),
    RevokeRole(Name, Name),
    DeleteUser(Name),
    AddRole(Name, (Name, Name)),
    Grant(Name, (Name, Name)),
    Revoke(Name, (Name, Name)),
    DeleteRole(Name),
    RemoveUnknownMember,
}

impl Change {
    fn request(self) -> HttpRequest {
        let user = |method, name| HttpRequest::new(method, format!("/v2/auth/users/{name}"));
        let role = |method, name| HttpRequest::new(method, format!("/v2/auth/roles/{name}"));
        let put_user = |name, field: &str, value: Value| {
            user(Method::Put, name).with_json(&json!({ "user": name, field: value }))
        };
        let put_role = |name, field: &str, permission| {
            let permissions = permissions_json(&Permissions::from([permission]));
            role(Method::Put, name).with_json(&json!({ "role": name, field: permissions }))
        };
        match self {
            Self::SetEnabled(true) => HttpRequest::new(Method::Put, "/v2/auth/enable"),
            Self::SetEnabled(false) => HttpRequest::new(Method::Delete, "/v2/auth/enable"),
            Self::SetPassword(name, password) => put_user(name, "password", json!(password)),
            Self::GrantRole(name, role) => put_user(name, "grant", json!([role])),
            Self::RevokeRole(name, role) => put_user(name, "revoke", json!([role])),
            Self::DeleteUser(name) => user(Method::Delete, name),
            Self::AddRole(name, permission) => put_role(name, "permissions", permission),
            Self::Grant(name, permission) => put_role(name, "grant", permission),
            Self::Revoke(name, permission) => put_role(name, "revoke", permission),
            Self::DeleteRole(name) => role(Method::Delete, name),
            Self::RemoveUnknownMember => HttpRequest::new(Method::Delete, "/v2/members/7"),
        }
    }
}

fn permissions_json(permissions: &Permissions) -> Value {
    let patterns = |kind| permissions.iter().filter(move |it| it.0 == kind).map(|it| it.1);
    let [read, write] = KINDS.map(|kind| patterns(kind).collect::<Vec<_>>());
    json!({ "kv": { "read": read, "write": write } })
}

impl Model {
    fn authenticate(&self, credentials: Credentials) -> Option<&User> {
        let (name, password) = credentials?;
        self.users.get(name).filter(|user| user.password == password)
    }

    fn is_root(&self, credentials: Credentials) -> bool {
        !self.is_enabled || self.authenticate(credentials).is_some_and(|it| it.roles.contains(ROOT))
    }

    fn allows(&self, credentials: Credentials, kind: Name, key: &str, recursive: bool) -> bool {
        let role_allows = |role: &Name, recursive: bool| {
            let granted = self.roles.get(role).into_iter().flatten().filter(|it| it.0 == kind);
            granted.map(|it| it.1).any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => key.starts_with(prefix),
                None => key == pattern && !recursive,
            })
        };
        let mut roles = self.authenticate(credentials).into_iter().flat_map(|user| &user.roles);
        // As in etcd, `recursive` does not restrict guests.
        self.is_root(credentials)
            || credentials.is_none() && role_allows(&GUEST, false)
            || roles.any(|role| role_allows(role, recursive))
    }

    /// Applies a change, and returns its status.
    fn apply(&mut self, change: Change) -> u16 {
        let status = |has_changed, otherwise| if has_changed { 200 } else { otherwise };
        let (users, roles) = (&mut self.users, &mut self.roles);
        match change {
            Change::SetEnabled(on) if on == self.is_enabled || !users.contains_key(ROOT) => 409,
            Change::SetEnabled(on) => {
                if on {
                    roles.entry(GUEST).or_insert_with(|| KINDS.map(|kind| (kind, "/*")).into());
                }
                self.is_enabled = on;
                200
            }
            Change::SetPassword(name, password) => {
                let is_new = !users.contains_key(name);
                let roles = (name == ROOT).then_some(ROOT).into_iter().collect();
                users.entry(name).or_insert(User { password, roles }).password = password;
                status(!is_new, 201)
            }
            Change::GrantRole(name, role) => {
                users.get_mut(name).map_or(404, |user| status(user.roles.insert(role), 409))
            }
            Change::RevokeRole(name, role) => {
                users.get_mut(name).map_or(404, |user| status(user.roles.remove(role), 409))
            }
            Change::DeleteUser(ROOT) if self.is_enabled => 403,
            Change::DeleteUser(name) => status(users.remove(name).is_some(), 404),
            Change::AddRole(ROOT, _)
            | Change::Grant(ROOT, _)
            | Change::Revoke(ROOT, _)
            | Change::DeleteRole(ROOT) => 403,
            Change::AddRole(name, _) if roles.contains_key(name) => 409,
            Change::AddRole(name, permission) => {
                roles.insert(name, [permission].into());
                201
            }
            Change::Grant(name, permission) => {
                roles.get_mut(name).map_or(404, |role| status(role.insert(permission), 409))
            }
            Change::Revoke(name, permission) => {
                roles.get_mut(name).map_or(404, |role| status(role.remove(&permission), 400))
            }
            Change::DeleteRole(name) => status(roles.remove(name).is_some(), 404),
            Change::RemoveUnknownMember => 404,
        }
    }
}

impl Operator<'_> {
    /// Sets up users, mixes changes with key requests, and finally disables auth.
    pub(super) fn change_users(&mut self) -> Result<(), Failure> {
        let mut model = Model::default();
        let mut setup = USERS.map(|user| Change::SetPassword(user, PASSWORDS[0])).to_vec();
        for (user, role) in USERS[1..].iter().zip(ROLES) {
            setup.extend([Change::AddRole(role, self.permission()), Change::GrantRole(user, role)]);
        }
        for change in setup.into_iter().chain([Change::SetEnabled(true)]) {
            self.call(&change.request(), model.apply(change))?;
        }
        for (is_proxied, status) in [(false, 200), (true, 401)] {
            let mut request = HttpRequest::new(Method::Get, "/v2/auth/users");
            (request.certificate, request.is_proxied) = (Some(ROOT), is_proxied);
            self.call(&request, status)?;
        }
        for _ in 0..self.world.options.operations {
            if self.rng.below(3) == 0 {
                self.send_change(&mut model)?;
            } else {
                self.send_key_request(&model)?;
            }
        }
        let (query, code) = self.pick(&MALFORMED);
        let request = HttpRequest::new(Method::Put, format!("/v2/keys/ops/a?{query}"));
        let error = self.call(&request, 400)?;
        expect(request, &error["errorCode"], &json!(code))?;
        self.check_roles(&model)?;
        let mut request = Change::SetEnabled(false).request();
        request.credentials = root_credentials(&model);
        self.call(&request, model.apply(Change::SetEnabled(false))).map(drop)
    }

    fn permission(&mut self) -> (Name, Name) {
        (self.pick(&KINDS), self.pick(&PATTERNS))
    }

    fn credentials(&mut self, model: &Model) -> Credentials {
        let name = self.pick(&USERS);
        match (self.rng.below(6), model.users.get(name)) {
            (0, _) => None,
            (1, _) | (_, None) => Some((name, self.pick(&PASSWORDS))),
            (_, Some(user)) => Some((name, user.password)),
        }
    }

    /// Sometimes adds the certificate of a client or a proxy. Returns the credentials that have the
    /// same effect as the request's.
    fn add_certificate(&mut self, request: &mut HttpRequest, model: &Model) -> Credentials {
        request.certificate = (self.rng.below(4) > 0).then(|| self.pick(&USERS));
        request.is_proxied = self.rng.coin();
        let name = request.certificate.filter(|_| !request.is_proxied);
        request.credentials.or_else(|| Some((name?, model.users.get(name?)?.password)))
    }

    fn send_change(&mut self, model: &mut Model) -> Result<(), Failure> {
        let (user, role, permission) = (self.pick(&USERS), self.pick(&ROLES), self.permission());
        let change = match self.rng.below(14) {
            _ if !model.is_enabled && self.rng.coin() => Change::SetEnabled(true),
            0 => Change::SetEnabled(self.rng.coin()),
            1 | 2 => Change::SetPassword(user, self.pick(&PASSWORDS)),
            3 | 4 => Change::GrantRole(user, role),
            // The operator does not lock itself out.
            5 if (user, role) != (ROOT, ROOT) => Change::RevokeRole(user, role),
            6 => Change::DeleteUser(user),
            7 => Change::AddRole(role, permission),
            8 | 9 => {
                let granted = model.roles.get(role).and_then(BTreeSet::first);
                Change::Revoke(
                    role,
                    granted.copied().filter(|_| self.rng.coin()).unwrap_or(permission),
                )
            }
            10 => Change::DeleteRole(role),
            11 => Change::RemoveUnknownMember,
            _ => Change::Grant(role, permission),
        };
        let mut request = change.request();
        request.credentials =
            if self.rng.below(4) == 0 { self.credentials(model) } else { root_credentials(model) };
        let identity = self.add_certificate(&mut request, model);
        let status = if model.is_root(identity) { model.apply(change) } else { 401 };
        self.call(&request, status).map(drop)
    }

    fn send_key_request(&mut self, model: &Model) -> Result<(), Failure> {
        let ((method, query), key) = (self.pick(&KEY_REQUESTS), self.pick(&KEYS));
        let recursive = self.rng.coin();
        let target = format!("/v2/keys{key}?recursive={recursive}&{query}");
        let mut request = HttpRequest::new(method, target);
        request.credentials = self.credentials(model);
        let kind = KINDS[usize::from(!matches!(method, Method::Get | Method::Head))];
        let identity = self.add_certificate(&mut request, model);
        let is_allowed = model.allows(identity, kind, key, recursive);
        let host = self.any_voter();
        let status = self.call_at(host, &request)?.status;
        let outcome = (status != 401, status < 500);
        expect(("is allowed and served", request, status), &outcome, &(is_allowed, true))
    }

    fn check_roles(&mut self, model: &Model) -> Result<(), Failure> {
        for (name, permissions) in &model.roles {
            let mut request = HttpRequest::new(Method::Get, format!("/v2/auth/roles/{name}"));
            request.credentials = root_credentials(model);
            let role = self.call(&request, 200)?;
            expect(request, &role["permissions"], &permissions_json(permissions))?;
        }
        Ok(())
    }
}

fn root_credentials(model: &Model) -> Credentials {
    model.users.get(ROOT).map(|root| (ROOT, root.password))
}
