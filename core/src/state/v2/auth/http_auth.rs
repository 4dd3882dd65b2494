//! Authorizes HTTP requests by basic authentication or client certificate.

use alloc::string::String;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::password::from_bytes;
use super::{Access, Auth};
use crate::base::http::RequestHead;
use crate::proto::log::RequestHeader;
use crate::state::v3::auth;

/// Whether a request is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthVerdict {
    /// The request is allowed.
    Granted,
    /// The request is denied.
    Refused,
    /// The decision depends on a password, which the caller must verify.
    Password {
        /// The user that the client claims to be.
        user: String,
        /// The password that the client sent.
        password: String,
        /// The stored hash.
        hash: String,
        /// Whether the request is allowed if the password is correct.
        granted: bool,
    },
}

/// Authorizes a v2 request. `common_name` comes from a required and verified client certificate,
/// and is used only without an `Authorization` header or a proxy. If it names no user, the client
/// is a guest.
pub fn authorize(
    auth: &Auth,
    head: &RequestHead,
    common_name: Option<&str>,
    access: Access<'_>,
) -> AuthVerdict {
    if !auth.enabled {
        return AuthVerdict::Granted;
    }
    let header = head.header("authorization").unwrap_or_default();
    if header.is_empty() {
        return verdict(match head.certified_user(common_name).and_then(|name| auth.user(name)) {
            Some(user) => auth.allows(user, access),
            None => auth.allows_guests(access),
        });
    }
    let Some((name, password)) = parse_basic_auth(header) else { return AuthVerdict::Refused };
    let Some(user) = auth.user(&name) else { return AuthVerdict::Refused };
    let granted = auth.allows(user, access);
    AuthVerdict::Password { granted, user: name, password, hash: user.password.clone() }
}

/// Authorizes a v2 request, considering the users of both APIs. v3 users have no effect on v2 keys.
/// But if auth is enabled only for v3, all other requests need a v3 user.
/// Otherwise, the v2 API could be used to bypass v3 auth.
pub fn authorize_both_apis(
    auth: &Auth,
    users: &auth::UsersImage,
    head: &RequestHead,
    common_name: Option<&str>,
    access: Access<'_>,
) -> AuthVerdict {
    if auth.enabled || !users.enabled() || matches!(access, Access::Keys { .. }) {
        return authorize(auth, head, common_name, access);
    }
    authorize_v3_user(users, head, common_name, access)
}

/// Authorizes an HTTP request by the v3 users, if auth is enabled for v3. All but a backup needs `root`.
pub fn authorize_v3_user(
    users: &auth::UsersImage,
    head: &RequestHead,
    common_name: Option<&str>,
    access: Access<'_>,
) -> AuthVerdict {
    if !users.enabled() {
        return AuthVerdict::Granted;
    }
    let is_allowed = |name: &str| {
        let header = RequestHeader { username: name.into(), ..auth::internal_header() };
        let permissions = users.permissions_of(&header);
        permissions.is_ok_and(|permissions| match access {
            Access::Backup => permissions.may_back_up().is_ok(),
            Access::Root | Access::Keys { .. } => permissions.may_administer().is_ok(),
        })
    };
    let header = head.header("authorization").unwrap_or_default();
    if header.is_empty() {
        return verdict(head.certified_user(common_name).is_some_and(is_allowed));
    }
    let Some((user, password)) = parse_basic_auth(header) else { return AuthVerdict::Refused };
    let Ok(hash) = users.password_hash(&user) else { return AuthVerdict::Refused };
    AuthVerdict::Password { granted: is_allowed(&user), hash: hash.into(), user, password }
}

const fn verdict(is_granted: bool) -> AuthVerdict {
    if is_granted { AuthVerdict::Granted } else { AuthVerdict::Refused }
}

/// Returns the encoded credentials of an `Authorization: Basic` header.
pub(super) fn basic_payload(header: &str) -> Option<&str> {
    let (scheme, encoded) = header.split_once(' ')?;
    scheme.eq_ignore_ascii_case("basic").then_some(encoded)
}

/// Returns the user name and password of an `Authorization: Basic` header.
pub(super) fn parse_basic_auth(header: &str) -> Option<(String, String)> {
    let decoded = STANDARD.decode(basic_payload(header)?).ok()?;
    let (name, password) = decoded.split_at(decoded.iter().position(|byte| *byte == b':')?);
    Some((str::from_utf8(name).ok()?.into(), from_bytes(&password[1..])))
}

/// Decodes as much of the user name in an `Authorization: Basic` header as fits into `buffer`.
pub(crate) fn basic_auth_user<'a>(header: &str, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let encoded = basic_payload(header)?.as_bytes();
    let fitting = encoded.len().min(buffer.len() / 3 * 4);
    let len = STANDARD.decode_slice(&encoded[..fitting], buffer).ok()?;
    buffer[..len].split(|byte| *byte == b':').next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::head;
    use crate::base::http::Method;
    use crate::proto::auth::{EmptyRequest, UserAddRequest, UserGrantRoleRequest};
    use crate::proto::log::Proposal;
    use crate::state::v3::auth::Users;

    #[test]
    fn v3_auth_protects_v2_admin_requests() {
        let mut users = Users::new();
        let change = |users: &mut Users, proposal| users.change(&proposal).unwrap().unwrap();
        for name in ["root", "ann"] {
            let mut request =
                Proposal::UserAdd(UserAddRequest { name: name.into(), ..Default::default() });
            auth::password::set_hash(&mut request, name);
            change(&mut users, request);
        }
        let root = UserGrantRoleRequest { user: "root".into(), role: "root".into() };
        change(&mut users, Proposal::UserGrantRole(root));
        let check = |users: &Users, header: Option<&str>, name, access| {
            let headers = header.map(|value| ("authorization".into(), value.into()));
            let headers = headers.into_iter().collect();
            let head = RequestHead { headers, ..head(Method::Get, "/") };
            authorize_both_apis(&Auth::default(), users.as_image(), &head, name, access)
        };
        assert_eq!(check(&users, None, None, Access::Root), AuthVerdict::Granted);
        change(&mut users, Proposal::AuthEnable(EmptyRequest {}));
        assert_eq!(check(&users, None, None, Access::Root), AuthVerdict::Refused);
        assert_eq!(check(&users, None, Some("ann"), Access::Root), AuthVerdict::Refused);
        assert_eq!(check(&users, None, Some("root"), Access::Root), AuthVerdict::Granted);
        assert_eq!(check(&users, Some("Basic Ym9iOnB3"), None, Access::Root), AuthVerdict::Refused);
        for (header, name, granted) in
            [("Basic cm9vdDpwdw==", "root", true), ("Basic YW5uOnB3", "ann", false)]
        {
            let [user, hash] = [name, name].map(Into::into);
            let expected = AuthVerdict::Password { user, password: "pw".into(), hash, granted };
            assert_eq!(check(&users, Some(header), None, Access::Root), expected);
        }
        let keys = Access::Keys { key: "/a", recursive: false, write: true };
        assert_eq!(check(&users, None, None, keys), AuthVerdict::Granted, "v2 keys are separate");
    }

    #[test]
    fn basic_auth_header_is_parsed() {
        let pair = |name: &str, password: &str| Some((name.into(), password.into()));
        for (header, read) in [
            ("Basic cm9vdDpyb290cHc=", pair("root", "rootpw")),
            ("basic YTpiOmM=", pair("a", "b:c")),
            ("BASIC YTo=", pair("a", "")),
            ("Basic YQ==", None),
            ("Basic !", None),
            ("Basic", None),
            ("Bearer abc", None),
        ] {
            assert_eq!(parse_basic_auth(header), read, "{header}");
        }
    }
}
