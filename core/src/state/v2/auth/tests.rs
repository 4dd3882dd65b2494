use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::*;
use crate::base::http::{Method, PROXY_HEADER, RequestHead};
use crate::state::v2::store::{Command, Store, Verb};

fn permissions(json: &str) -> V2Permissions {
    let role = alloc::format!(r#"{{"permissions":{json}}}"#);
    V2Role::decode(role.as_bytes()).unwrap().permissions
}

#[test]
fn patterns_match_exact_keys_or_prefixes() {
    let some = permissions(r#"{"kv":{"read":["/app/*","/one"],"write":["/w*",""]}}"#);
    for (key, recursive, write, allowed) in [
        ("/app/x", false, false, true),
        ("/app/", false, false, true),
        ("/app", false, false, false),
        ("/app/x", true, false, true),
        ("/app", true, false, false),
        ("/one", false, false, true),
        ("/one", true, false, false),
        ("/one/x", false, false, false),
        ("/app/x", false, true, false),
        ("/wide", false, true, true),
        ("/w", true, true, true),
        ("", false, true, true),
        ("", true, true, false),
    ] {
        assert_eq!(some.allows(key, recursive, write), allowed, "{key} {recursive} {write}");
    }
    let all = permissions(r#"{"kv":{"read":["*"]}}"#);
    assert!(all.allows("", true, false) && !all.allows("/a", false, true));
    assert!(!permissions("{}").allows("/a", false, false));
}

fn auth_from(records: &[(&str, &str)]) -> Auth {
    let mut store = Store::new();
    for (path, value) in records {
        let mut command = Command::new(Verb::Put, *path);
        command.value = value.as_bytes().to_vec().into();
        store.apply(&command).result.unwrap().unwrap();
    }
    Auth::from_image(store.as_image())
}

#[test]
fn etcd_records_are_decoded() {
    assert_eq!(auth_from(&[]), Auth::default());
    let auth = auth_from(&[
        ("/2/enabled", "true"),
        ("/2/users/root", r#"{"user":"root","password":"$2a$10$x","roles":["root"]}"#),
        ("/2/users/_bob", r#"{"user":"_bob","password":"h","roles":["app","gone"]}"#),
        ("/2/users/plain", r#"{"user":"plain","password":"h","roles":null,"more":1}"#),
        ("/2/users/broken", "{"),
        ("/2/roles/app", r#"{"role":"app","permissions":{"kv":{"read":["/a*"],"write":null}}}"#),
    ]);
    assert!(auth.enabled && auth.enabled_index == 1);
    assert_eq!(auth.directories, [true; 3]);
    assert!(auth.user("broken").is_none());
    assert_eq!(auth.user("plain").map(|user| user.roles.clone()), Some(None));
    let keys = |write| Access::Keys { key: "/ab", recursive: false, write };
    let [root, bob, plain] = ["root", "_bob", "plain"].map(|name| auth.user(name).unwrap());
    assert!(auth.allows(root, keys(true)) && auth.allows(root, Access::Root));
    assert!(auth.allows(bob, keys(false)) && !auth.allows(bob, keys(true)));
    assert!(!auth.allows(bob, Access::Root) && !auth.allows(plain, keys(false)));
    assert!(!auth.allows_guests(keys(false)), "the role is missing");
}

#[test]
fn guest_pattern_for_one_key_covers_no_recursive_request() {
    let auth = auth_from(&[
        ("/2/enabled", "true"),
        ("/2/roles/guest", r#"{"role":"guest","permissions":{"kv":{"read":["/one"]}}}"#),
    ]);
    let keys = |recursive, write| Access::Keys { key: "/one", recursive, write };
    assert!(auth.allows_guests(keys(false, false)) && !auth.allows_guests(keys(true, false)));
    assert!(!auth.allows_guests(keys(false, true)) && !auth.allows_guests(Access::Root));
}

#[test]
fn records_are_encoded_as_in_etcd() {
    let user = r#"{"user":"a","password":"$2a$10$x","roles":["r"]}"#;
    assert_eq!(V2User::decode(user.as_bytes()).unwrap().encode(), user);
    let none = r#"{"user":"a\u003c","password":"h","roles":null}"#;
    assert_eq!(V2User::decode(none.as_bytes()).unwrap().encode(), none);
    let role = r#"{"role":"r","permissions":{"kv":{"read":["/a"],"write":null}}}"#;
    assert_eq!(V2Role::decode(role.as_bytes()).unwrap().encode(), role);
}

#[test]
fn certificate_is_used_without_authorization_header() {
    let auth = auth_from(&[
        ("/2/enabled", "true"),
        ("/2/users/bob", r#"{"user":"bob","password":"h","roles":["app"]}"#),
        ("/2/roles/app", r#"{"role":"app","permissions":{"kv":{"read":["/a"]}}}"#),
        ("/2/roles/guest", r#"{"role":"guest","permissions":{"kv":{"read":["/g"]}}}"#),
    ]);
    let check = |header: Option<&str>, name, key| {
        let header = header.map(|value| ("authorization".to_string(), value.to_string()));
        let head = RequestHead {
            method: Method::Get,
            path: "/v2/keys/a".to_string(),
            query: "".to_string(),
            headers: header.into_iter().collect::<Vec<_>>(),
        };
        authorize(&auth, &head, name, Access::Keys { key, recursive: false, write: false })
    };
    for (name, key, verdict) in [
        (Some("bob"), "/a", AuthVerdict::Granted),
        (Some("bob"), "/g", AuthVerdict::Refused),
        (Some("nobody"), "/g", AuthVerdict::Granted),
        (Some("nobody"), "/a", AuthVerdict::Refused),
        (None, "/g", AuthVerdict::Granted),
        (None, "/a", AuthVerdict::Refused),
    ] {
        assert_eq!(check(None, name, key), verdict, "{name:?} {key}");
        assert_eq!(check(Some(""), name, key), verdict, "an empty header is ignored");
    }
    assert_eq!(check(Some("Bearer x"), Some("bob"), "/a"), AuthVerdict::Refused);
    let AuthVerdict::Password { user, granted, .. } = check(Some("Basic Ym9iOnB3"), None, "/a")
    else {
        panic!("the password has to be verified");
    };
    assert_eq!((user.as_str(), granted), ("bob", true));
}

#[test]
fn certificate_of_a_proxy_grants_nothing_to_its_clients() {
    let auth = auth_from(&[
        ("/2/enabled", "true"),
        ("/2/users/root", r#"{"user":"root","password":"h","roles":["root"]}"#),
    ]);
    let path = "/v2/auth/users".into();
    let mut head = RequestHead { method: Method::Get, path, query: "".into(), headers: Vec::new() };
    assert_eq!(authorize(&auth, &head, Some("root"), Access::Root), AuthVerdict::Granted);
    head.headers.push((PROXY_HEADER.into(), "*/*".into()));
    assert_eq!(authorize(&auth, &head, Some("root"), Access::Root), AuthVerdict::Refused);
}
