//! Decides whether the credentials of a request are sufficient.

use alloc::string::String;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::password::from_bytes;
use super::{Access, Auth};
use crate::base::http::Head;
use crate::messages::log::RequestHeader;
use crate::users;

/// Whether a request is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is allowed.
    Granted,
    /// It is not allowed.
    Refused,
    /// It depends on a password, which must be verified first.
    Password {
        /// The user that the client claims to be.
        user: String,
        /// The password that it gave.
        password: String,
        /// The stored hash.
        hash: String,
        /// Whether the request is allowed if the password is right.
        granted: bool,
    },
}

/// Judges a request. `common_name` is that of the client's certificate, if one was required and
/// verified. It counts only if the request has no credentials. If no user has that name, the client
/// is a guest.
pub fn judge(auth: &Auth, head: &Head, common_name: Option<&str>, access: Access<'_>) -> Verdict {
    let granted = |granted| if granted { Verdict::Granted } else { Verdict::Refused };
    if !auth.enabled {
        return Verdict::Granted;
    }
    let header = head.header("authorization").unwrap_or_default();
    if header.is_empty() {
        return granted(match common_name.and_then(|name| auth.user(name)) {
            Some(user) => auth.allows(user, access),
            None => auth.allows_guests(access),
        });
    }
    let Some((name, password)) = basic(header) else { return Verdict::Refused };
    let Some(user) = auth.user(&name) else { return Verdict::Refused };
    Verdict::Password {
        granted: auth.allows(user, access),
        user: name,
        password,
        hash: user.password.clone(),
    }
}

/// Judges a request to a member that has users of both APIs. Those of the v3 API do not count for keys
/// of the v2 API. But if only the v3 API has authentication on, its administrators alone may change or
/// copy what belongs to the whole cluster. Otherwise its users could be passed by.
pub fn judge_by_both(
    auth: &Auth,
    users: &users::Image,
    head: &Head,
    common_name: Option<&str>,
    access: Access<'_>,
) -> Verdict {
    if auth.enabled || !users.enabled() || access != Access::Root {
        return judge(auth, head, common_name, access);
    }
    judge_v3_root(users, head, common_name)
}

/// Judges an HTTP request that needs a user of the v3 API with the role `root`, if that API has
/// authentication on.
pub fn judge_v3_root(users: &users::Image, head: &Head, common_name: Option<&str>) -> Verdict {
    if !users.enabled() {
        return Verdict::Granted;
    }
    let administers = |name: &str| {
        let header = RequestHeader { username: name.into(), ..users::header_of_member() };
        let rights = users.rights(&header);
        rights.is_ok_and(|rights| rights.may_administer().is_ok())
    };
    let header = head.header("authorization").unwrap_or_default();
    if header.is_empty() {
        let granted = common_name.is_some_and(administers);
        return if granted { Verdict::Granted } else { Verdict::Refused };
    }
    let Some((user, password)) = basic(header) else { return Verdict::Refused };
    let Ok(hash) = users.password_hash(&user) else { return Verdict::Refused };
    Verdict::Password { granted: administers(&user), hash: hash.into(), user, password }
}

/// The text after `Basic` in a header for basic authentication.
pub(super) fn encoded(header: &str) -> Option<&str> {
    let (scheme, encoded) = header.split_once(' ')?;
    scheme.eq_ignore_ascii_case("basic").then_some(encoded)
}

/// The name and password in a header `Basic …`.
pub(super) fn basic(header: &str) -> Option<(String, String)> {
    let decoded = STANDARD.decode(encoded(header)?).ok()?;
    let (name, password) = decoded.split_at(decoded.iter().position(|byte| *byte == b':')?);
    Some((str::from_utf8(name).ok()?.into(), from_bytes(&password[1..])))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::head;
    use crate::base::http::Method;
    use crate::messages::auth::{EmptyRequest, UserAddRequest, UserGrantRoleRequest};
    use crate::messages::log::Proposal;
    use crate::users::Users;

    #[test]
    fn users_of_the_v3_api_protect_the_cluster() {
        let mut users = Users::new();
        let change = |users: &mut Users, proposal| users.change(&proposal).unwrap().unwrap();
        for name in ["root", "ann"] {
            let mut request =
                Proposal::UserAdd(UserAddRequest { name: name.into(), ..Default::default() });
            users::password::set_hash(&mut request, name);
            change(&mut users, request);
        }
        let root = UserGrantRoleRequest { user: "root".into(), role: "root".into() };
        change(&mut users, Proposal::UserGrantRole(root));
        let judge = |users: &Users, header: Option<&str>, name, access| {
            let headers = header.map(|value| ("authorization".into(), value.into()));
            let headers = headers.into_iter().collect();
            let head = Head { headers, ..head(Method::Get, "/") };
            judge_by_both(&Auth::default(), users.as_image(), &head, name, access)
        };
        assert_eq!(judge(&users, None, None, Access::Root), Verdict::Granted);
        change(&mut users, Proposal::AuthEnable(EmptyRequest {}));
        assert_eq!(judge(&users, None, None, Access::Root), Verdict::Refused);
        assert_eq!(judge(&users, None, Some("ann"), Access::Root), Verdict::Refused);
        assert_eq!(judge(&users, None, Some("root"), Access::Root), Verdict::Granted);
        assert_eq!(judge(&users, Some("Basic Ym9iOnB3"), None, Access::Root), Verdict::Refused);
        for (header, name, granted) in
            [("Basic cm9vdDpwdw==", "root", true), ("Basic YW5uOnB3", "ann", false)]
        {
            let [user, hash] = [name, name].map(Into::into);
            let expected = Verdict::Password { user, password: "pw".into(), hash, granted };
            assert_eq!(judge(&users, Some(header), None, Access::Root), expected);
        }
        let keys = Access::Keys { key: "/a", recursive: false, write: true };
        assert_eq!(judge(&users, None, None, keys), Verdict::Granted, "it has other keys");
    }

    #[test]
    fn basic_authentication() {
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
            assert_eq!(basic(header), read, "{header}");
        }
    }
}
