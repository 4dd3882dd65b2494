//! Proptest strategies that generate random v3 requests.
//!
//! There are few keys, leases, users and roles, so that the requests hit one another.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::Union;
use serde_json::{Value, json};

use super::release::Release;

/// Users with a password, which is their name.
pub(crate) const USERS: [&str; 3] = ["root", "u1", "u2"];

/// One request.
#[derive(Clone, Debug)]
pub(crate) struct V3Request {
    /// The user who sends the request while auth is enabled. Only [`USERS`] can log in.
    pub(crate) user: &'static str,
    /// The path below `/v3/`, or `hash` for the checksum of the keys.
    pub(crate) path: &'static str,
    /// The body, which may be malformed. `"@N"` stands for the current revision plus `N`.
    pub(crate) body: String,
}

impl V3Request {
    /// The body, in which each `"@N"` is replaced with a revision relative to `revision`.
    pub(crate) fn body_at(&self, revision: i64) -> String {
        let mut parts = self.body.split("\"@");
        let mut resolved = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (distance, rest) = part.split_once('"').expect("the string ends");
            let distance: i64 = distance.parse().expect("a number");
            resolved += &format!("\"{}\"{rest}", (revision + distance).max(1));
        }
        resolved
    }
}

/// Requests that are made one after the other.
#[derive(Clone, Debug)]
pub(crate) struct Sequence {
    /// Whether authentication is turned on first.
    pub(crate) with_auth: bool,
    pub(crate) requests: Vec<V3Request>,
}

type JsonStrategy = BoxedStrategy<Value>;
type FieldStrategy = BoxedStrategy<(&'static str, Value)>;

fn field(name: &'static str, value: impl Strategy<Value = Value> + 'static) -> FieldStrategy {
    value.prop_map(move |value| (name, value)).boxed()
}

/// Generates an object with all fields of `always`, and a weighted choice of `options`.
fn object(always: Vec<FieldStrategy>, options: Vec<(u32, FieldStrategy)>) -> JsonStrategy {
    let options = match options.len() {
        0 => Just(Vec::new()).boxed(),
        len => vec(Union::new_weighted(options), 0..=len.min(4)).boxed(),
    };
    let object = (always, options).prop_map(|(always, options)| {
        let fields = always.into_iter().chain(options);
        Value::Object(fields.map(|(name, value)| (name.to_owned(), value)).collect())
    });
    object.boxed()
}

fn one_of(values: &[Value]) -> JsonStrategy {
    select(values.to_vec()).boxed()
}

pub(crate) fn b64(plain: &[u8]) -> Value {
    STANDARD.encode(plain).into()
}

/// With the keys of locks, there are at most 12 keys. With more, etcd's sort is not stable.
fn key() -> JsonStrategy {
    let keys: [&[u8]; 8] = [b"a", b"aa", b"ab", b"b", b"b\0", b"c", b"\xff", b"\xff\xff"];
    let keys = keys.map(b64);
    prop_oneof![60 => one_of(&keys), 1 => one_of(&[json!(""), json!("?"), json!(null), json!("Y")])]
        .boxed()
}

fn range_end() -> JsonStrategy {
    let ends: [&[u8]; 7] = [b"\0", b"\0", b"b", b"b\0", b"c", b"\xff", b"a"];
    one_of(&ends.map(b64))
}

fn value() -> JsonStrategy {
    one_of(&["", "1", "2", "22", "é"].map(|text| b64(text.as_bytes())))
}

fn revision() -> JsonStrategy {
    prop_oneof![
        12 => (0..12).prop_map(|back| json!(format!("@-{back}"))),
        1 => one_of(&[json!("@1"), json!("@5"), json!(-1), json!("0"), json!(1), json!("x")]),
    ]
    .boxed()
}

/// Later etcd releases, and Quorate, refuse a watch from a negative revision at once.
fn start_revision() -> JsonStrategy {
    revision().prop_map(|revision| if revision == -1 { json!(0) } else { revision }).boxed()
}

fn boolean() -> JsonStrategy {
    one_of(&[json!(true), json!(true), json!(true), json!(false)])
}

fn lease() -> JsonStrategy {
    prop_oneof![9 => one_of(&[json!("1"), json!(2), json!(-3)]), 1 => one_of(&[json!(9), json!(0)])]
        .boxed()
}

fn range() -> JsonStrategy {
    let orders = [json!("ASCEND"), json!("DESCEND"), json!("NONE"), json!(2), json!("UP")];
    let targets = ["KEY", "VERSION", "CREATE", "MOD", "VALUE"].map(|target| json!(target));
    let limits = [json!(1), json!("2"), json!(3), json!(5), json!(0), json!(-1)];
    object(
        vec![field("key", key())],
        vec![
            (12, field("range_end", range_end())),
            (4, field("limit", one_of(&limits))),
            (5, field("revision", revision())),
            (4, field("sort_order", one_of(&orders))),
            (4, field("sort_target", one_of(&targets))),
            (1, field("serializable", boolean())),
            (1, field("keys_only", boolean())),
            (1, field("count_only", boolean())),
            (1, field("min_mod_revision", revision())),
            (1, field("max_mod_revision", revision())),
            (1, field("min_create_revision", revision())),
            (1, field("max_create_revision", revision())),
        ],
    )
}

fn put() -> JsonStrategy {
    object(
        vec![field("key", key())],
        vec![
            (9, field("value", value())),
            (3, field("lease", lease())),
            (3, field("prev_kv", boolean())),
            (1, field("ignore_value", boolean())),
            (1, field("ignore_lease", boolean())),
            (1, field("unknown", one_of(&[json!(1), json!({"a": [null]})]))),
        ],
    )
}

fn delete() -> JsonStrategy {
    let options = vec![(2, field("range_end", range_end())), (2, field("prev_kv", boolean()))];
    object(vec![field("key", key())], options)
}

fn compare() -> JsonStrategy {
    let small = || one_of(&[json!(0), json!(1), json!("2"), json!(3)]);
    let target = |name| field("target", Just(json!(name)));
    // If the target is unknown, or the operand belongs to another target, the operand is zero.
    let odd = one_of(&[json!(9), json!("VALUE"), json!("MOD"), json!("LEASE"), json!(0)]);
    let operand = Union::new_weighted(vec![
        (5, vec![target("VERSION"), field("version", small())].boxed()),
        (3, vec![target("CREATE"), field("create_revision", revision())].boxed()),
        (5, vec![target("MOD"), field("mod_revision", revision())].boxed()),
        (5, vec![target("VALUE"), field("value", value())].boxed()),
        (2, vec![target("LEASE"), field("lease", lease())].boxed()),
        (1, vec![field("target", odd), field("version", small())].boxed()),
    ]);
    let results = ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"].map(|result| json!(result));
    let results = [&results[..], &[json!(7)]].concat();
    let options =
        vec![(3, field("result", one_of(&results))), (1, field("range_end", range_end()))];
    let rest = object(vec![field("key", key())], options);
    (operand, rest)
        .prop_map(|(operand, mut rest)| {
            for (name, value) in operand {
                rest[name] = value;
            }
            rest
        })
        .boxed()
}

/// Generates transactions that nest up to `levels` deep.
fn txn(levels: u32) -> JsonStrategy {
    let operation = |name, request| object(vec![field(name, request)], vec![]);
    let mut operations = vec![
        (30, operation("request_range", range())),
        (50, operation("request_put", put())),
        (20, operation("request_delete_range", delete())),
        (1, Just(json!({})).boxed()),
    ];
    if let Some(levels) = levels.checked_sub(1) {
        operations.push((20, operation("request_txn", txn(levels))));
    }
    let operation = Union::new_weighted(operations).boxed();
    let list = |max_len| {
        let many = operation.clone().prop_map(|operation| vec![operation; 129]);
        prop_oneof![150 => vec(operation.clone(), 0..max_len), 1 => many].prop_map(Value::Array)
    };
    let compare = vec(compare(), 0..3).prop_map(Value::Array);
    let branches = vec![field("success", list(5)), field("failure", list(3))];
    object([vec![field("compare", compare)], branches].concat(), vec![])
}

/// One or several messages to a stream of watches.
fn watch() -> BoxedStrategy<String> {
    let filters = one_of(&[json!(["NOPUT"]), json!(["NODELETE"]), json!([1, 0]), json!([])]);
    let with = |option| {
        let options = vec![
            option,
            (5, field("range_end", range_end())),
            (2, field("filters", filters.clone())),
            (3, field("prev_kv", boolean())),
            (1, field("fragment", boolean())),
        ];
        object(vec![field("key", key())], options)
    };
    // A watch from a compacted revision ends at once, but its ID may not be free at once.
    let named = with((3, field("watch_id", one_of(&[json!(1), json!("7")]))));
    let create = prop_oneof![5 => with((5, field("start_revision", start_revision()))), 1 => named];
    let create = create.prop_map(|create| json!({"create_request": create}));
    let cancel = one_of(&[json!(0), json!(1), json!(7)]);
    let cancel = cancel.prop_map(|id| json!({"cancel_request": {"watch_id": id}}));
    let more = vec(prop_oneof![3 => create.clone(), 1 => cancel], 0..2);
    (create, more)
        .prop_map(|(first, more)| {
            let messages = std::iter::once(first).chain(more);
            messages.map(|message| message.to_string()).collect::<Vec<_>>().join("\n")
        })
        .boxed()
}

fn json_request(
    path: &'static str,
    body: impl Strategy<Value = Value> + 'static,
) -> BoxedStrategy<V3Request> {
    text_request(path, body.prop_map(|body| body.to_string()))
}

fn text_request(
    path: &'static str,
    body: impl Strategy<Value = String> + 'static,
) -> BoxedStrategy<V3Request> {
    let users = select(vec!["root", "root", "u1", "u1", "u1", "u2", "u2", "", "nobody"]);
    (users, body).prop_map(move |(user, body)| V3Request { user, path, body }).boxed()
}

fn auth_request() -> BoxedStrategy<V3Request> {
    let names = |names: &[&str]| one_of(&names.iter().map(|name| json!(name)).collect::<Vec<_>>());
    // Hashing a password is slow, so the users that have one are never deleted.
    let new = || names(&["u3", "u3", "u3", "u4", "u1", ""]);
    let user = || names(&["u3", "u3", "u1", "u2", "root", "u4"]);
    let role = || names(&["r1", "r1", "r2", "r3", "r3", "root", "r4"]);
    let fields = |fields| object(fields, vec![]);
    let options = one_of(&[json!({"no_password": true})]);
    let kind = one_of(&[json!("READ"), json!("WRITE"), json!("READWRITE"), json!(1)]);
    let permission = object(
        vec![field("key", key())],
        vec![(2, field("range_end", range_end())), (2, field("permType", kind))],
    );
    let revoked = object(
        vec![field("role", role()), field("key", key())],
        vec![(1, field("range_end", range_end()))],
    );
    let wrong = json!({"name": "u1", "password": "wrong"});
    Union::new_weighted(vec![
        (
            4,
            json_request(
                "auth/user/add",
                fields(vec![field("name", new()), field("options", options)]),
            ),
        ),
        (1, json_request("auth/user/delete", fields(vec![field("name", names(&["u3", "u4"]))]))),
        (3, json_request("auth/user/get", fields(vec![field("name", user())]))),
        (2, json_request("auth/user/list", Just(json!({})))),
        (
            6,
            json_request(
                "auth/user/grant",
                fields(vec![field("user", user()), field("role", role())]),
            ),
        ),
        (
            3,
            json_request(
                "auth/user/revoke",
                fields(vec![field("name", user()), field("role", role())]),
            ),
        ),
        (
            4,
            json_request(
                "auth/role/add",
                fields(vec![field("name", names(&["r1", "r2", "r3", ""]))]),
            ),
        ),
        (2, json_request("auth/role/delete", fields(vec![field("role", role())]))),
        (3, json_request("auth/role/get", fields(vec![field("role", role())]))),
        (2, json_request("auth/role/list", Just(json!({})))),
        (
            9,
            json_request(
                "auth/role/grant",
                fields(vec![field("name", role()), field("perm", permission)]),
            ),
        ),
        (3, json_request("auth/role/revoke", revoked)),
        (1, json_request("auth/enable", Just(json!({})))),
        (1, json_request("auth/disable", Just(json!({})))),
        (1, json_request("auth/authenticate", Just(wrong))),
    ])
    .boxed()
}

/// Generates lock and election requests. Each lease uses its own names, so that no request blocks.
fn lock_or_election() -> BoxedStrategy<V3Request> {
    let owned = |name: &'static str| {
        let lease = select(vec![1, 2, 9]);
        lease.prop_map(
            move |lease| json!({"name": b64(format!("{name}{lease}").as_bytes()), "lease": lease}),
        )
    };
    let campaign = (owned("e"), value()).prop_map(|(mut campaign, value)| {
        campaign["value"] = value;
        campaign
    });
    let leader = || {
        (select(vec![1, 2]), revision()).prop_map(|(lease, rev)| {
            let name = format!("e{lease}");
            let key = b64(format!("{name}/{lease}").as_bytes());
            json!({"name": b64(name.as_bytes()), "key": key, "rev": rev, "lease": lease})
        })
    };
    let locked = one_of(&[json!({"key": b64(b"l1/1")}), json!({"key": b64(b"l2/2")}), json!({})]);
    let elected = one_of(&[json!({"name": b64(b"e1")}), json!({"name": b64(b"e2")})]);
    let proclaim =
        (leader(), value()).prop_map(|(leader, value)| json!({"leader": leader, "value": value}));
    Union::new_weighted(vec![
        (3, json_request("lock/lock", owned("l"))),
        (1, json_request("lock/unlock", locked)),
        (3, json_request("election/campaign", campaign)),
        (2, json_request("election/proclaim", proclaim)),
        (1, json_request("election/resign", leader().prop_map(|leader| json!({"leader": leader})))),
        (2, json_request("election/leader", elected)),
    ])
    .boxed()
}

/// Generates bodies that only some JSON parsers accept.
fn malformed_request() -> BoxedStrategy<V3Request> {
    let texts = [
        "",
        "{",
        "[]",
        "5",
        "null",
        "{\"key\": 5}",
        "{\"key\": \"YQ==\"} {",
        "{\"key\": \"YQ==\", \"rangeEnd\": \"AA==\", \"sortOrder\": \"DESCEND\"}",
        "{\"key\": \"YQ==\", \"lease\": \"1.5\"}",
        "{\"key\": \"YQ==\", \"limit\": 2, \"prev_kv\": 1} 5",
        "{\"compare\": {}}",
        "{\"success\": null}",
    ];
    let paths = vec!["kv/range", "kv/put", "kv/deleterange", "kv/txn", "lease/grant"];
    let texts = select(texts.map(str::to_owned).to_vec());
    (select(paths), texts).prop_map(|(path, body)| V3Request { user: "root", path, body }).boxed()
}

fn any_request() -> BoxedStrategy<V3Request> {
    let ttl = [json!(90000), json!("500000"), json!("9000000001")];
    let grant = vec![field("TTL", one_of(&ttl)), field("ID", lease())];
    let with_lease = |options| object(vec![field("ID", lease())], options);
    // Compactions are physical: until the keys are gone from its file, etcd may still hash them.
    let physical = field("physical", Just(json!(true)));
    let hash = object(vec![], vec![(1, field("revision", revision()))]);
    Union::new_weighted(vec![
        (60, json_request("kv/range", range())),
        (60, json_request("kv/put", put())),
        (20, json_request("kv/deleterange", delete())),
        (60, json_request("kv/txn", txn(2))),
        (
            6,
            json_request(
                "kv/compaction",
                object(vec![field("revision", revision()), physical], vec![]),
            ),
        ),
        (12, json_request("lease/grant", object(grant, vec![]))),
        (5, json_request("lease/revoke", with_lease(vec![]))),
        (3, json_request("lease/keepalive", with_lease(vec![]))),
        (6, json_request("lease/timetolive", with_lease(vec![(1, field("keys", boolean()))]))),
        (3, json_request("lease/leases", Just(json!({})))),
        (5, text_request("watch", watch())),
        (8, json_request("hash", hash)),
        (8, auth_request()),
        (8, lock_or_election()),
        (3, malformed_request()),
    ])
    .boxed()
}

/// Generates requests that the gateway of etcd 3.4 does not have.
fn later_request() -> BoxedStrategy<V3Request> {
    let hash = object(vec![], vec![(1, field("revision", revision()))]);
    prop_oneof![3 => json_request("maintenance/hashkv", hash), 1 => json_request("auth/status", Just(json!({})))].boxed()
}

/// Random sequences of at most `max_len` requests.
pub(crate) fn sequences(max_len: usize, release: &Release) -> BoxedStrategy<Sequence> {
    let mut requests = vec![(40, any_request())];
    requests.extend(release.is_after_3_4().then(|| (1, later_request())));
    let with_auth =
        prop::bool::weighted(if release.authorizes_all_requests() { 0.3 } else { 0.06 });
    (with_auth, vec(Union::new_weighted(requests), 1..=max_len))
        .prop_map(|(with_auth, requests)| Sequence { with_auth, requests })
        .boxed()
}
