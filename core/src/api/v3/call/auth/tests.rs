//! Tests auth calls against a lagging member, which publishes a view only when asked for one.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::*;
use crate::api::v2::fixture::{self, with_cluster};
use crate::api::v3::RpcResponse;
use crate::api::v3::call::{self, Caller, V3Settings};
use crate::api::v3::caller::{Credentials, StreamGuard};
use crate::base::time::{Duration, Instant, WallTime};
use crate::interface::v3::{NodeError, NodeResponse, WriteOutcome};
use crate::interface::{Response, View};
use crate::proto::ResponseHeader;
use crate::proto::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest,
    RoleRequest, RoleRevokePermissionRequest, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRequest,
};
use crate::proto::kv::{PutRequest, RangeRequest};
use crate::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest};
use crate::proto::lock::LockRequest;
use crate::proto::maintenance::{DefragmentRequest, StatusRequest};
use crate::proto::watch::{WatchCreateRequest, WatchResponse};
use crate::state::cluster::identity::Nonce;
use crate::state::v3::auth::jwt::{JwtAlgorithm, JwtOptions, UnverifiedJwt};
use crate::state::v3::auth::{self, Users};
use crate::state::v3::keyspace::watch::WatchStream;
use crate::state::v3::keyspace::{Keyspace, Lease};

const TTL: Duration = Duration::from_secs(300);

struct TestServer {
    users: Users,
    keys: Keyspace,
    applied: u64,
    view: View,
    settings: V3Settings,
    /// A change that another client makes just before the next login is applied.
    racing_change: Option<Proposal>,
}

fn at(seconds: u64) -> Now {
    let nanos = i64::try_from(seconds * 1_000_000_000).unwrap();
    Now {
        mono: Instant::default() + Duration::from_secs(seconds),
        wall: WallTime::from_unix_nanos(nanos),
    }
}

/// A fake hash, to keep the tests fast.
fn hash_of(password: &str) -> String {
    format!("hash of {password}")
}

/// A fake signature, to keep the tests fast.
fn sign(text: &str) -> Vec<u8> {
    text.bytes().rev().collect()
}

impl TestServer {
    fn new() -> Self {
        let nonce = Some(Nonce::new(&[1; 32]));
        let view = with_cluster(&fixture::view(), |cluster| cluster.nonce = nonce);
        Self {
            users: Users::new(),
            keys: Keyspace::new(),
            applied: view.applied,
            view,
            settings: V3Settings::default(),
            racing_change: None,
        }
    }

    fn publish(&mut self) {
        self.view.users = self.users.image();
        self.view.keys = self.keys.image();
        self.view.applied = self.applied;
    }

    fn call(&mut self, caller: &Caller, request: RpcRequest) -> Result<RpcResponse, RpcError> {
        let mut step = call::begin(request, self.call_context(caller));
        loop {
            step = match step {
                CallStep::Done(outcome) => return outcome.map_err(|status| error_of(&status)),
                CallStep::Ask(node_request, next) => {
                    let response = self.respond(*node_request);
                    next.answered(Response::V3(response), self.call_context(caller))
                }
                CallStep::Hash(new, next) => {
                    next.hashed(&hash_of(&new.password), self.call_context(caller))
                }
                CallStep::Sign(text, next) => {
                    next.signed(Some(&sign(&text)), self.call_context(caller))
                }
                CallStep::Verify(claim, next) => {
                    if self.settings.signed_tokens.is_some()
                        && let Some(proposal) = self.racing_change.take()
                    {
                        self.users.change(&proposal).unwrap().unwrap();
                        self.publish();
                    }
                    let is_valid = claim.hash == hash_of(&claim.password);
                    next.verified(is_valid, [7; 32], at(10), self.call_context(caller))
                }
                other => panic!("{other:?}"),
            };
        }
    }

    fn call_context<'a>(&'a self, caller: &'a Caller) -> CallContext<'a> {
        let Self { view, settings, .. } = self;
        CallContext { view, settings, needs_leader: false, chance: 77, caller }
    }

    fn respond(&mut self, node_request: NodeRequest) -> NodeResponse {
        match node_request {
            NodeRequest::Latest => {
                self.publish();
                NodeResponse::Latest
            }
            NodeRequest::KeepAlive(_) | NodeRequest::TimeToLive(_) => NodeResponse::Lease(None),
            NodeRequest::Write(write) => {
                if let Proposal::Authenticate(_) = write.proposal
                    && let Some(proposal) = self.racing_change.take()
                {
                    self.users.change(&proposal).unwrap().unwrap();
                }
                let revision = self.keys.as_image().revision();
                match self.apply(&write) {
                    Ok(outcome) => NodeResponse::Written { outcome, revision },
                    Err(refused) => NodeResponse::Refused(refused),
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn apply(&mut self, write: &WriteRequest) -> Result<WriteOutcome, NodeError> {
        self.applied += 1;
        let WriteRequest { proposal, user, auth_revision } = write;
        let header = crate::proto::log::RequestHeader {
            id: 1,
            username: user.clone(),
            auth_revision: *auth_revision,
        };
        let leases = self.keys.as_image();
        let keys_of = |id| leases.lease(id).into_iter().flat_map(Lease::keys);
        self.users.as_image().authorize(&header, proposal, keys_of)?;
        if let Some(changed) = self.users.change(proposal) {
            changed?;
            return Ok(WriteOutcome::Done);
        }
        Ok(match proposal {
            Proposal::Authenticate(login) => {
                let time = WallTime::from_unix_nanos(login.time);
                WriteOutcome::Authenticate(self.users.log_in(login, &header, self.applied, time)?)
            }
            Proposal::Put(request) => WriteOutcome::Put(self.keys.put(request)?.response),
            Proposal::LeaseGrant(request) => WriteOutcome::LeaseGrant(self.keys.grant(request)?),
            other => panic!("{other:?}"),
        })
    }

    /// The client with this token, as the driver identifies it.
    fn identify(&mut self, token: &str) -> Caller {
        let options = self.settings.signed_tokens;
        let read = options.and_then(|options| UnverifiedJwt::read(token, options.algorithm));
        let read = read.filter(|read| read.signature == sign(read.signed));
        let claims = read.and_then(|read| read.claims());
        let signed = claims.as_ref();
        let credentials = Credentials { token: Some(token), signed, ..Credentials::default() };
        let mut identified = credentials.identify(&self.view, at(20), TTL);
        if identified.is_early {
            self.publish();
            identified = credentials.identify(&self.view, at(20), TTL);
        }
        identified.caller
    }

    fn log_in(&mut self, name: &str, password: &str) -> Result<String, RpcError> {
        match self.call(&Caller::default(), login(name, password))? {
            RpcResponse::Authenticate(response) => Ok(response.token),
            other => panic!("{other:?}"),
        }
    }
}

/// The error with this status.
fn error_of(status: &Status) -> RpcError {
    let is_same = |error: &&RpcError| Status::from(**error) == *status;
    *RpcError::ALL.iter().find(is_same).unwrap_or_else(|| panic!("{status:?}"))
}

fn login(name: &str, password: &str) -> RpcRequest {
    RpcRequest::Authenticate(AuthenticateRequest { name: name.into(), password: password.into() })
}

fn add_user(name: &str) -> RpcRequest {
    let password = format!("{name}pw");
    RpcRequest::UserAdd(UserAddRequest { name: name.into(), password, ..Default::default() })
}

fn grant_role(user: &str, role: &str) -> RpcRequest {
    RpcRequest::UserGrantRole(UserGrantRoleRequest { user: user.into(), role: role.into() })
}

/// Grants the role `r` read and write access to a range.
fn permit(key: &'static str, range_end: &'static str) -> RpcRequest {
    let perm_type = PermissionType::Readwrite.into();
    let perm = Some(Permission { perm_type, key: key.into(), range_end: range_end.into() });
    RpcRequest::RoleGrantPermission(RoleGrantPermissionRequest { name: "r".to_string(), perm })
}

fn put(key: &'static str, lease: i64) -> RpcRequest {
    RpcRequest::Put(PutRequest { key: key.into(), lease, ..PutRequest::default() })
}

fn range(key: &'static str) -> RpcRequest {
    RpcRequest::Range(RangeRequest { key: key.into(), ..RangeRequest::default() })
}

/// The IDs of the leases that a client sees.
fn leases(server: &mut TestServer, caller: &Caller) -> Vec<i64> {
    let listed = server.call(caller, RpcRequest::LeaseLeases(Default::default()));
    let Ok(RpcResponse::LeaseLeases(listed)) = listed else { panic!("{listed:?}") };
    listed.leases.iter().map(|lease| lease.id).collect()
}

/// Authentication is on. Besides `root`, there is `ann`, who may read and write `a`.
fn server_with_auth() -> TestServer {
    let mut server = TestServer::new();
    for request in [
        add_user("root"),
        grant_role("root", "root"),
        add_user("ann"),
        RpcRequest::RoleAdd(RoleAddRequest { name: "r".to_string() }),
        permit("a", "b"),
        grant_role("ann", "r"),
        RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 5 }),
        RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 6 }),
        put("z", 5),
        put("a1", 6),
        RpcRequest::AuthEnable(EmptyRequest {}),
    ] {
        server.call(&Caller::default(), request).unwrap();
    }
    server
}

#[test]
fn requests_are_authorized_by_role() {
    let mut server = server_with_auth();
    let anonymous = Caller::default();
    let [ann, root] = ["ann", "root"].map(|name| {
        let token = server.log_in(name, &format!("{name}pw")).unwrap();
        server.identify(&token)
    });
    let bad_token = server.identify("abc.5");
    let user = |name: &str| RpcRequest::UserGet(UserRequest { name: name.to_string() });
    let role = |role: &str| RpcRequest::RoleGet(RoleRequest { role: role.to_string() });
    let denied = Err(RpcError::PermissionDenied);
    let empty = Err(RpcError::EmptyUserName);
    let password = UserChangePasswordRequest { name: "bob".to_string(), ..Default::default() };
    for (request, by_anonymous, by_ann) in [
        (put("a", 0), empty, Ok(())),
        (put("b", 0), empty, denied),
        (put("a", 5), empty, denied),
        (range("a"), empty, Ok(())),
        (range("z"), empty, denied),
        (user("ann"), empty, Ok(())),
        (user("root"), empty, denied),
        (role("r"), empty, Ok(())),
        (RpcRequest::UserList(EmptyRequest {}), empty, denied),
        (RpcRequest::AuthStatus(EmptyRequest {}), Ok(()), Ok(())),
        (RpcRequest::MemberList(Default::default()), Ok(()), Ok(())),
        (RpcRequest::Status(StatusRequest::default()), empty, Ok(())),
        (RpcRequest::Defragment(DefragmentRequest::default()), empty, denied),
        (RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: 5 }), empty, denied),
        (RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: 6 }), empty, Ok(())),
        (RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 5, keys: false }), empty, Ok(())),
        (RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 5, keys: true }), empty, denied),
        (RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 6, keys: true }), empty, Ok(())),
        (RpcRequest::Lock(LockRequest { name: "l".into(), lease: 5 }), empty, denied),
        (add_user("bob"), empty, denied),
        (RpcRequest::UserChangePassword(password), empty, denied),
    ] {
        let mut outcome = |caller| server.call(caller, request.clone()).map(drop);
        let by_bad_token = by_anonymous.and(Ok(())).map_err(|_| RpcError::InvalidAuthToken);
        assert_eq!(outcome(&anonymous), by_anonymous, "{request:?}");
        assert_eq!(outcome(&bad_token), by_bad_token, "{request:?}");
        assert_eq!(outcome(&ann), by_ann, "{request:?}");
        if !matches!(request, RpcRequest::Lock(_)) {
            assert_eq!(outcome(&root), Ok(()), "{request:?}");
        }
    }
    assert_eq!(leases(&mut server, &root), [5, 6]);
    let list = RpcRequest::LeaseLeases(Default::default());
    assert_eq!(server.call(&ann, list), Err(RpcError::PermissionDenied), "5 has a foreign key");
    // The member has not yet published the grant when the request arrives.
    server.call(&root, permit("b", "c")).unwrap();
    server.call(&ann, put("b", 0)).unwrap();
    server.call(&root, permit("z", "")).unwrap();
    assert_eq!(leases(&mut server, &ann), [5, 6]);
}

#[test]
fn login_accepts_only_the_current_password() {
    let mut server = server_with_auth();
    for (name, password) in [("ann", "rootpw"), ("ann", ""), ("bob", "bobpw")] {
        assert_eq!(server.log_in(name, password), Err(RpcError::AuthenticationFailed));
    }
    let token = server.log_in("ann", "annpw").unwrap();
    let ann = server.identify(&token);
    let mut change = Proposal::UserChangePassword(UserChangePasswordRequest {
        name: "ann".to_string(),
        ..UserChangePasswordRequest::default()
    });
    password::set_hash(&mut change, &hash_of("new"));
    server.racing_change = Some(change.clone());
    assert_eq!(server.log_in("ann", "annpw"), Err(RpcError::AuthenticationFailed));
    assert_eq!(server.call(&ann, put("a", 0)), Err(RpcError::OldAuthRevision));
    server.racing_change = Some(change);
    let new_token = server.log_in("ann", "new").unwrap();
    let old = server.identify(&token);
    let new = server.identify(&new_token);
    assert_eq!(server.call(&old, put("a", 0)), Err(RpcError::InvalidAuthToken));
    server.call(&new, put("a", 0)).unwrap();
}

#[test]
fn signed_token_needs_no_log_entry() {
    let mut server = server_with_auth();
    let algorithm = JwtAlgorithm::named("RS256").unwrap();
    let options = JwtOptions { algorithm, ttl: TTL, issues: true };
    let session = server.log_in("ann", "annpw").unwrap();
    server.settings.signed_tokens = Some(options);
    let before = server.applied;
    let token = server.log_in("ann", "annpw").unwrap();
    assert_eq!(server.applied, before);
    // Earlier sessions stay valid.
    for token in [&token, &session] {
        let ann = server.identify(token);
        server.call(&ann, put("a", 0)).unwrap();
        assert_eq!(server.call(&ann, put("z", 0)), Err(RpcError::PermissionDenied));
    }
    for forged in [token.replace('.', ".e"), token.to_uppercase(), token[1..].to_string()] {
        let caller = server.identify(&forged);
        assert_eq!(server.call(&caller, put("a", 0)), Err(RpcError::InvalidAuthToken));
    }

    let mut change = Proposal::UserChangePassword(UserChangePasswordRequest {
        name: "ann".to_string(),
        ..UserChangePasswordRequest::default()
    });
    password::set_hash(&mut change, &hash_of("new"));
    server.racing_change = Some(change);
    assert_eq!(server.log_in("ann", "annpw"), Err(RpcError::AuthenticationFailed));
    let ann = server.identify(&token);
    assert_eq!(server.call(&ann, put("a", 0)), Err(RpcError::InvalidAuthToken));

    server.settings.signed_tokens = Some(JwtOptions { issues: false, ..options });
    let anonymous = Caller::default();
    let RpcRequest::Authenticate(login) = login("ann", "new") else { unreachable!() };
    let refused = check_login(login, server.call_context(&anonymous)).unwrap_err();
    assert_eq!(refused.code, GrpcCode::FailedPrecondition);
    assert!(refused.message.contains("its -auth-token has no priv-key"), "{refused}");
}

#[test]
fn signed_token_follows_the_wall_clock_while_v2_keys_have_ttls() {
    let mut server = server_with_auth();
    let algorithm = JwtAlgorithm::named("RS256").unwrap();
    server.settings.signed_tokens = Some(JwtOptions { algorithm, ttl: TTL, issues: true });
    // The wall clock was set back by an hour, and the clock of the TTLs has not followed.
    server.view.clock.tick(at(0), true);
    server.view.clock.set(at(0).mono, at(3600).wall);
    let token = server.log_in("ann", "annpw").unwrap();
    let claims = UnverifiedJwt::read(&token, algorithm).unwrap().claims().unwrap();
    assert_eq!(claims.end, Some(310));
    let ann = server.identify(&token);
    server.call(&ann, put("a", 0)).unwrap();
    let guard = StreamGuard::new(ann);
    assert_eq!(
        [200, 400].map(|it| guard.check_token(&server.view, at(it), TTL).is_ok()),
        [true, false]
    );
}

#[test]
fn active_sessions_are_renewed_periodically() {
    let mut server = server_with_auth();
    let token = server.log_in("ann", "annpw").unwrap();
    server.publish();
    let login = auth::login_index(&token);
    let credentials = Credentials { token: Some(&token), ..Credentials::default() };
    let renews = |seconds| credentials.identify(&server.view, at(seconds), TTL).renews;
    assert_eq!([11, 39, 40, 339, 340].map(renews), [None, None, login, login, None]);
}

#[test]
fn certificate_identifies_stream_opened_before_auth_was_enabled() {
    let mut server = TestServer::new();
    let credentials = Credentials { common_name: Some("ann"), ..Credentials::default() };
    let ann = credentials.identify(&server.view, at(1), TTL).caller;
    server = server_with_auth();
    server.call(&ann, put("a", 0)).unwrap();
    assert_eq!(server.call(&ann, put("z", 0)), Err(RpcError::PermissionDenied));
}

#[test]
fn watch_is_canceled_when_permission_is_revoked() {
    let mut server = server_with_auth();
    let token = server.log_in("ann", "annpw").unwrap();
    let mut guard = StreamGuard::new(server.identify(&token));
    let mut stream = WatchStream::new();
    let watch = |key: &'static str, range_end: &'static str| WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        ..Default::default()
    };
    // This range is every key from `a` on.
    assert_eq!(
        guard.admit(&watch("a", "\0"), &server.view),
        Err(RpcError::PermissionDenied.into())
    );
    for request in [watch("a", ""), watch("a1", "a2")] {
        guard.admit(&request, &server.view).unwrap();
        stream.create(&server.view.keys, &request);
    }
    let mut poll = |server: &mut TestServer| {
        server.publish();
        guard.review(&mut stream, &server.view);
        let next = || stream.next(&server.view.keys, ResponseHeader::default());
        core::iter::from_fn(next).collect::<Vec<WatchResponse>>()
    };
    assert!(poll(&mut server).iter().all(|message| message.created));
    server.keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
    assert_eq!(poll(&mut server)[0].events.len(), 1);
    // Only the keys from `a1` on remain readable.
    for proposal in [
        Proposal::RoleRevokePermission(RoleRevokePermissionRequest {
            role: "r".to_string(),
            key: "a".into(),
            range_end: "b".into(),
        }),
        match permit("a1", "b") {
            RpcRequest::RoleGrantPermission(request) => Proposal::RoleGrantPermission(request),
            _ => unreachable!(),
        },
    ] {
        server.users.change(&proposal).unwrap().unwrap();
    }
    server.keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
    server.keys.put(&PutRequest { key: "a1".into(), ..PutRequest::default() }).unwrap();
    let after = poll(&mut server);
    let canceled = (after[0].watch_id, after[0].canceled, &*after[0].cancel_reason);
    let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    assert_eq!(canceled, (0, true, reason));
    assert_eq!((after.len(), after[1].watch_id, after[1].events.len()), (2, 1, 1));
}

#[test]
fn new_watch_needs_a_token_that_has_not_expired() {
    let mut server = server_with_auth();
    let session = server.log_in("ann", "annpw").unwrap();
    let algorithm = JwtAlgorithm::named("RS256").unwrap();
    server.settings.signed_tokens = Some(JwtOptions { algorithm, ttl: TTL, issues: true });
    let signed = server.log_in("ann", "annpw").unwrap();
    for (token, renews) in [(&session, auth::login_index(&session)), (&signed, None)] {
        let guard = StreamGuard::new(server.identify(token));
        assert_eq!(guard.check_token(&server.view, at(200), TTL), Ok(renews));
        let expired = guard.check_token(&server.view, at(1000), TTL);
        assert_eq!(expired, Err(RpcError::InvalidAuthToken.into()));
    }
}

#[test]
#[ignore = "slow"]
fn login_flood_evicts_no_session_of_another_user() {
    let mut server = server_with_auth();
    let root = server.log_in("root", "rootpw").unwrap();
    let mut last = String::new();
    for _ in 0..=auth::MAX_SESSIONS {
        last = server.log_in("ann", "annpw").unwrap();
    }
    for token in [root, last] {
        let caller = server.identify(&token);
        server.call(&caller, put("a", 0)).unwrap();
    }
    assert_eq!(server.log_in("ann", "wrong"), Err(RpcError::AuthenticationFailed));
}
