//! Tests which client may make which call, for every auth state of the v2 and the v3 API.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

use super::*;
use crate::api::v2::fixture::{self, with_cluster};
use crate::api::v3::call::{CallStep, V3Settings, begin};
use crate::api::v3::caller::{Credentials, StreamGuard};
use crate::api::v3::{Caller, GrpcCode, RpcError, RpcMethod, Status};
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::interface::v3::{NodeRequest, NodeResponse};
use crate::interface::{Response, View};
use crate::proto::ResponseHeader;
use crate::proto::auth::{
    AuthenticateRequest, EmptyRequest, RoleAddRequest, UserAddRequest, UserGrantRoleRequest,
    UserRequest,
};
use crate::proto::cluster::{
    MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
};
use crate::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use crate::proto::lease::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use crate::proto::lock::{
    CampaignRequest, LeaderKey, LeaderRequest, LockRequest, ProclaimRequest, ResignRequest,
    UnlockRequest,
};
use crate::proto::maintenance::{AlarmAction, AlarmRequest};
use crate::proto::watch::WatchCreateRequest;
use crate::state::cluster::identity::Nonce;
use crate::state::v2::auth::{Auth, V2Credentials};
use crate::state::v2::store::{Command, Store, Verb};
use crate::state::v3::auth::{Users, password};
use crate::state::v3::keyspace::Keyspace;
use crate::state::v3::keyspace::watch::WatchStream;

/// Permissions for the role `guest`, from the default (everything) down to nothing.
const ALLOW_ALL: &str = r#""read":["/*"],"write":["/*"]"#;
const ALLOW_READ: &str = r#""read":["*"],"write":["/a*","/one"]"#;
const ALLOW_WRITE: &str = r#""read":null,"write":["/*"]"#;
const ALLOW_SOME: &str = r#""read":["/","/a*"],"write":["/"]"#;
const ALLOW_NONE: &str = "";

/// The users and roles of the v2 API. Each password is `pw`.
fn v2_auth(enabled: bool, guest: &str) -> Auth {
    let mut store = Store::new();
    let mut write = |path: String, value: String| {
        let command = Command { value: value.into(), ..Command::new(Verb::Put, path) };
        store.apply(&command).result.unwrap().unwrap();
    };
    write("/2/enabled".to_string(), enabled.to_string());
    for (name, kv) in [("guest", guest), ("all", ALLOW_ALL), ("part", ALLOW_SOME)] {
        if !kv.is_empty() {
            let role = format!(r#"{{"role":"{name}","permissions":{{"kv":{{{kv}}}}}}}"#);
            write(format!("/2/roles/{name}"), role);
        }
    }
    for (name, role) in [("root", "root"), ("ops", "all"), ("app", "part")] {
        let user = format!(r#"{{"user":"{name}","password":"hash of pw","roles":["{role}"]}}"#);
        write(format!("/2/users/{name}"), user);
    }
    Auth::from_image(store.as_image())
}

/// The v3 users: only `root`.
fn v3_users(enabled: bool) -> Users {
    let mut users = Users::new();
    let name = "root".to_string();
    let mut root = Proposal::UserAdd(UserAddRequest { name, ..UserAddRequest::default() });
    password::set_hash(&mut root, "hash");
    let role = UserGrantRoleRequest { user: "root".to_string(), role: "root".to_string() };
    let enable = enabled.then_some(Proposal::AuthEnable(EmptyRequest {}));
    for proposal in [root, Proposal::UserGrantRole(role)].into_iter().chain(enable) {
        users.change(&proposal).unwrap().unwrap();
    }
    users
}

fn view(v2: Auth, v3: &Users) -> View {
    let nonce = Some(Nonce::new(&[1; 32]));
    let view = with_cluster(&fixture::view(), |cluster| cluster.nonce = nonce);
    View { auth: v2.into(), users: v3.image(), ..view }
}

/// A client with these credentials, as the driver identifies it:
/// - `basic NAME:PASSWORD`: a user of the v2 API,
/// - `certificate NAME`: the same, by a certificate at the gateway,
/// - `user NAME`: a user of the v3 API,
/// - `token TOKEN`: a v3 token, in the same header that would carry a password.
fn client(credentials: &str, view: &View) -> Caller {
    let presented = |kind: &str| {
        let mut parts = credentials.split(", ");
        parts.find_map(|part| part.strip_prefix(kind)?.strip_prefix(' '))
    };
    let basic = presented("basic").map(|pair| format!("Basic {}", STANDARD.encode(pair)));
    let authorization = basic.as_deref().or_else(|| presented("token"));
    let common_name = presented("user");
    let credentials = Credentials {
        token: authorization.filter(|_| common_name.is_none()),
        signed: None,
        common_name,
        v2: V2Credentials { authorization, common_name: presented("certificate") },
    };
    let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(0) };
    let caller = credentials.identify(view, now, Duration::from_secs(300)).caller;
    match credentials.claim(view) {
        Some(claim) if claim.hash == format!("hash of {}", claim.password) => {
            caller.verified(claim)
        }
        _ => caller,
    }
}

/// Returns the authorization error of a request, if there is one.
fn denial(request: &RpcRequest, caller: &Caller, view: &View) -> Option<RpcError> {
    let settings = V3Settings::default();
    let context = CallContext { view, settings: &settings, needs_leader: false, chance: 7, caller };
    let mut step = begin(request.clone(), context);
    loop {
        step = match step {
            CallStep::Ask(node_request, next) => match *node_request {
                NodeRequest::Latest => next.answered(Response::V3(NodeResponse::Latest), context),
                NodeRequest::TimeToLive(_) => {
                    next.answered(Response::V3(NodeResponse::Lease(None)), context)
                }
                _ => return None,
            },
            CallStep::Done(Err(status)) => {
                let errors = [
                    RpcError::DeniedByV2,
                    RpcError::NeedsV2Root,
                    RpcError::PermissionDenied,
                    RpcError::AuthenticationFailed,
                    RpcError::EmptyUserName,
                    RpcError::InvalidAuthToken,
                ];
                return errors.into_iter().find(|error| Status::from(*error) == status);
            }
            _ => return None,
        };
    }
}

/// Sample requests, each with the kind of permission that it needs.
fn requests() -> Vec<(&'static str, RpcRequest)> {
    let key = || Bytes::from_static(b"k");
    let range = |serializable| RangeRequest { key: key(), serializable, ..Default::default() };
    let txn = |operation| {
        let success = [RequestOp { request: Some(operation) }].into();
        RpcRequest::Txn(TxnRequest { success, ..TxnRequest::default() })
    };
    let put = || PutRequest { key: key(), ..PutRequest::default() };
    let leader = || Some(LeaderKey { key: key(), ..LeaderKey::default() });
    let alarm = |action: AlarmAction| {
        RpcRequest::Alarm(AlarmRequest { action: action.into(), ..AlarmRequest::default() })
    };
    let name = || "root".to_string();
    let peer_ur_ls = || [String::from("http://10.0.0.9:2380")].into();
    let empty = TxnRequest::default();
    [
        ("open", RpcRequest::MemberList(Default::default())),
        ("open", RpcRequest::AuthStatus(EmptyRequest {})),
        ("open", RpcRequest::HealthCheck(Default::default())),
        (
            "open",
            RpcRequest::Authenticate(AuthenticateRequest { name: name(), ..Default::default() }),
        ),
        ("status", RpcRequest::Status(Default::default())),
        ("read", RpcRequest::Range(range(true))),
        ("read", RpcRequest::Range(range(false))),
        ("read", RpcRequest::RangeStream(range(true))),
        ("read", RpcRequest::RangeStream(range(false))),
        ("read", txn(Operation::Range(range(false)))),
        ("read", RpcRequest::LeaseLeases(Default::default())),
        ("read", RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 5, keys: true })),
        ("read", RpcRequest::Leader(LeaderRequest { name: key() })),
        ("read", alarm(AlarmAction::Get)),
        ("write", RpcRequest::Put(put())),
        ("write", RpcRequest::DeleteRange(DeleteRangeRequest { key: key(), ..Default::default() })),
        ("write", txn(Operation::Put(put()))),
        ("write", txn(Operation::Txn(empty))),
        ("write", RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 5 })),
        ("write", RpcRequest::LeaseRevoke(LeaseRevokeRequest { id: 0 })),
        ("write", RpcRequest::LeaseRevoke(LeaseRevokeRequest { id: 5 })),
        ("write", RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: 5 })),
        ("write", RpcRequest::Unlock(UnlockRequest { key: key() })),
        ("both", RpcRequest::Proclaim(ProclaimRequest { leader: leader(), value: key() })),
        ("both", RpcRequest::Resign(ResignRequest { leader: leader() })),
        ("both", RpcRequest::Lock(LockRequest { name: key(), lease: 0 })),
        ("both", RpcRequest::Lock(LockRequest { name: key(), lease: 5 })),
        ("both", RpcRequest::Campaign(CampaignRequest { name: key(), lease: 5, value: key() })),
        ("compact", RpcRequest::Compact(CompactionRequest { revision: 1, physical: false })),
        ("administer", RpcRequest::AuthEnable(EmptyRequest {})),
        ("administer", RpcRequest::AuthDisable(EmptyRequest {})),
        ("administer", RpcRequest::UserAdd(UserAddRequest { name: name(), ..Default::default() })),
        ("administer", RpcRequest::UserGet(UserRequest { name: name() })),
        ("administer", RpcRequest::UserList(EmptyRequest {})),
        ("administer", RpcRequest::UserDelete(UserRequest { name: name() })),
        ("administer", RpcRequest::RoleAdd(RoleAddRequest { name: name() })),
        ("administer", RpcRequest::RoleList(EmptyRequest {})),
        ("administer", alarm(AlarmAction::Activate)),
        ("administer", alarm(AlarmAction::Deactivate)),
        ("administer", RpcRequest::Defragment(Default::default())),
        ("administer", RpcRequest::Hash(Default::default())),
        ("administer", RpcRequest::HashKv(Default::default())),
        ("snapshot", RpcRequest::Snapshot(Default::default())),
        ("administer", RpcRequest::Downgrade(Default::default())),
        (
            "cluster",
            RpcRequest::MemberAdd(MemberAddRequest { peer_ur_ls: peer_ur_ls(), is_learner: false }),
        ),
        (
            "cluster",
            RpcRequest::MemberUpdate(MemberUpdateRequest { id: 7, peer_ur_ls: peer_ur_ls() }),
        ),
        ("cluster", RpcRequest::MemberRemove(MemberRemoveRequest { id: 7 })),
        ("cluster", RpcRequest::MemberPromote(MemberPromoteRequest { id: 7 })),
        ("cluster", RpcRequest::MoveLeader(Default::default())),
    ]
    .into()
}

/// For each state and client, the kinds of requests that are allowed.
#[test]
fn permissions_follow_the_auth_state_of_both_apis() {
    const EVERYTHING: &str = "status read write compact administer cluster";
    const KEYS: &str = "status read write compact";
    let requests = requests();
    for (v2_is_on, guest, v3_is_on, credentials, allowed) in [
        // Without authentication, credentials make no difference.
        (false, ALLOW_ALL, false, "", EVERYTHING),
        (false, ALLOW_NONE, false, "basic root:bad", EVERYTHING),
        (false, ALLOW_NONE, false, "token abc.5", EVERYTHING),
        // Only v2 auth is on: the role `guest` applies to clients without credentials.
        (true, ALLOW_ALL, false, "", KEYS),
        (true, ALLOW_READ, false, "", "status read"),
        (true, ALLOW_WRITE, false, "", "status write compact"),
        (true, ALLOW_SOME, false, "", "status"),
        (true, ALLOW_NONE, false, "", "status"),
        (true, ALLOW_ALL, false, "token abc.5", KEYS),
        (true, ALLOW_NONE, false, "token abc.5", "status"),
        (true, ALLOW_NONE, false, "user root", "status"),
        // Authenticated clients have their own roles, as in the v2 API.
        (true, ALLOW_ALL, false, "basic root:pw", EVERYTHING),
        (true, ALLOW_NONE, false, "basic root:pw", EVERYTHING),
        (true, ALLOW_NONE, false, "basic ops:pw", KEYS),
        (true, ALLOW_ALL, false, "basic app:pw", "status"),
        (true, ALLOW_ALL, false, "basic root:bad", ""),
        (true, ALLOW_ALL, false, "basic nobody:pw", ""),
        (true, ALLOW_ALL, false, "basic :", ""),
        (true, ALLOW_NONE, false, "certificate root", EVERYTHING),
        (true, ALLOW_ALL, false, "certificate app", "status"),
        (true, ALLOW_ALL, false, "certificate nobody", KEYS),
        (true, ALLOW_ALL, false, "certificate root, basic root:bad", ""),
        // Only v3 auth is on.
        (false, ALLOW_ALL, true, "", ""),
        (false, ALLOW_ALL, true, "user root", EVERYTHING),
        (false, ALLOW_ALL, true, "basic root:pw", ""),
        // Both are on: each protects its own API, and v2 auth also protects the membership.
        (true, ALLOW_ALL, true, "", ""),
        (true, ALLOW_ALL, true, "user root", "status read write compact administer"),
        (true, ALLOW_ALL, true, "basic root:pw", "cluster"),
        (true, ALLOW_ALL, true, "certificate root", "cluster"),
        (true, ALLOW_ALL, true, "basic ops:pw", ""),
        (true, ALLOW_ALL, true, "user root, basic root:pw", EVERYTHING),
        (
            true,
            ALLOW_ALL,
            true,
            "user root, basic root:bad",
            "status read write compact administer",
        ),
    ] {
        let view = view(v2_auth(v2_is_on, guest), &v3_users(v3_is_on));
        let caller = client(credentials, &view);
        let allows = |kind| allowed.split(' ').any(|allowed| allowed == kind);
        for (kind, request) in &requests {
            let expected = match *kind {
                "open" => true,
                "both" => allows("read") && allows("write"),
                "snapshot" => allows("administer") && allows("cluster"),
                kind => allows(kind),
            };
            let denial = denial(request, &caller, &view);
            let case = format!("{v2_is_on} {guest} {v3_is_on} {credentials}: {request:?}");
            assert_eq!(denial.is_none(), expected, "{case}: {denial:?}");
        }
        let guard = StreamGuard::new(caller);
        let watch = WatchCreateRequest::default();
        assert_eq!(guard.admit(&watch, &view).is_ok(), allows("read"), "{credentials}");
    }
}

#[test]
fn v2_denial_names_cause_and_remedy() {
    let put = RpcRequest::Put(PutRequest { key: "k".into(), ..PutRequest::default() });
    let lock = RpcRequest::Lock(LockRequest { name: "k".into(), lease: 0 });
    let users = RpcRequest::UserList(EmptyRequest {});
    let remove = RpcRequest::MemberRemove(MemberRemoveRequest { id: 7 });
    for (v3_is_on, credentials, request, error) in [
        (false, "", &put, RpcError::DeniedByV2),
        (false, "", &lock, RpcError::DeniedByV2),
        (false, "", &users, RpcError::NeedsV2Root),
        (false, "basic ops:pw", &remove, RpcError::NeedsV2Root),
        (true, "user root", &remove, RpcError::NeedsV2Root),
        (false, "basic root:bad", &put, RpcError::AuthenticationFailed),
    ] {
        let view = view(v2_auth(true, ALLOW_NONE), &v3_users(v3_is_on));
        let caller = client(credentials, &view);
        assert_eq!(denial(request, &caller, &view), Some(error), "{credentials} {request:?}");
    }
    for error in [RpcError::DeniedByV2, RpcError::NeedsV2Root] {
        let status = Status::from(error).for_method(RpcMethod::Lock);
        assert_eq!(status.code, GrpcCode::PermissionDenied);
        assert!(status.message.starts_with("etcdserver: permission denied: auth is on for the v2"));
    }
}

/// A stream outlives the check at its start.
#[test]
fn stream_is_canceled_when_v2_permission_is_lost() {
    let open = view(v2_auth(false, ALLOW_NONE), &v3_users(false));
    let guarded = view(v2_auth(true, ALLOW_NONE), &v3_users(false));
    let keys = Keyspace::new().image();
    for (initial, credentials, survives) in [
        (&open, "", false),
        (&open, "basic root:pw", false),
        (&guarded, "basic root:pw", true),
        (&guarded, "basic ops:pw", true),
    ] {
        let mut guard = StreamGuard::new(client(credentials, initial));
        let mut stream = WatchStream::new();
        let request = WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() };
        guard.admit(&request, initial).unwrap();
        stream.create(&keys, &request);
        guard.review(&mut stream, initial);
        assert!(stream.next(&keys, ResponseHeader::default()).unwrap().created);
        guard.review(&mut stream, &guarded);
        let ended = stream.next(&keys, ResponseHeader::default());
        assert_eq!(ended.is_none(), survives, "{credentials}: {ended:?}");
    }
    // A verified password is valid only until it is changed.
    let root = client("basic root:pw", &guarded);
    let mut changed = v2_auth(true, ALLOW_NONE);
    for user in changed.users.values_mut() {
        user.value.password = "hash of new".to_string();
    }
    let changed = view(changed, &v3_users(false));
    let users = RpcRequest::UserList(EmptyRequest {});
    assert_eq!(denial(&users, &root, &guarded), None);
    assert_eq!(denial(&users, &root, &changed), Some(RpcError::AuthenticationFailed));
    let (mut guard, mut stream) = (StreamGuard::new(root), WatchStream::new());
    stream.create(&keys, &WatchCreateRequest::default());
    guard.review(&mut stream, &changed);
    assert!(
        core::iter::from_fn(|| stream.next(&keys, ResponseHeader::default())).any(|it| it.canceled)
    );
    assert!(guard.admit(&WatchCreateRequest::default(), &changed).is_err());
}
