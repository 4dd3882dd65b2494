//! Users and their calls at a member that lags: it shows what was applied only when it must.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::*;
use crate::api::v2::fixture::{self, with_cluster};
use crate::api::v3::call::{self, Caller, Settings};
use crate::api::v3::caller::{Credentials, Guard};
use crate::base::time::{Duration, Instant, Wall};
use crate::cluster::identity::Nonce;
use crate::interface::Response;
use crate::interface::v3::{Outcome, Refused, Told};
use crate::keyspace::watch::Stream;
use crate::keyspace::{Keyspace, Lease};
use crate::messages::ResponseHeader;
use crate::messages::auth::{
    EmptyRequest, Permission, PermissionType, RoleAddRequest, RoleGrantPermissionRequest,
    RoleRequest, RoleRevokePermissionRequest, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest, UserRequest,
};
use crate::messages::kv::{PutRequest, RangeRequest};
use crate::messages::lease::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest};
use crate::messages::lock::LockRequest;
use crate::messages::maintenance::{DefragmentRequest, StatusRequest};
use crate::messages::watch::{WatchCreateRequest, WatchResponse};
use crate::users::signed::{Algorithm, Terms, Unverified};
use crate::users::{self, Users};

const TTL: Duration = Duration::from_secs(300);

struct Server {
    users: Users,
    keys: Keyspace,
    applied: u64,
    view: View,
    settings: Settings,
    /// What somebody else changes before the next login is applied.
    meanwhile: Option<Proposal>,
}

fn at(seconds: u64) -> Now {
    let nanos = i64::try_from(seconds * 1_000_000_000).unwrap();
    Now {
        mono: Instant::default() + Duration::from_secs(seconds),
        wall: Wall::from_unix_nanos(nanos),
    }
}

/// The hash is readable, so that tests are quick.
fn hash_of(password: &str) -> String {
    format!("hash of {password}")
}

/// The key is public, so that tests are quick.
fn sign(text: &str) -> Vec<u8> {
    text.bytes().rev().collect()
}

impl Server {
    fn new() -> Self {
        let nonce = Some(Nonce::new(&[1; 32]));
        let view = with_cluster(&fixture::view(), |cluster| cluster.nonce = nonce);
        let (users, keys, settings) = (Users::new(), Keyspace::new(), Settings::default());
        Self { users, keys, applied: view.applied, view, settings, meanwhile: None }
    }

    fn publish(&mut self) {
        self.view.users = self.users.image();
        self.view.keys = self.keys.image();
        self.view.applied = self.applied;
    }

    fn call(&mut self, caller: &Caller, request: Request) -> Result<Answer, Error> {
        let mut step = call::begin(request, self.scene(caller));
        loop {
            step = match step {
                Step::Done(outcome) => return outcome.map_err(|status| known(&status)),
                Step::Ask(ask, next) => {
                    let told = self.told(*ask);
                    next.answered(Response::V3(told), self.scene(caller))
                }
                Step::Hash(password, next) => next.hashed(&hash_of(&password), self.scene(caller)),
                Step::Sign(text, next) => next.signed(Some(&sign(&text)), self.scene(caller)),
                Step::Verify(claim, next) => {
                    if self.settings.signed_tokens.is_some()
                        && let Some(proposal) = self.meanwhile.take()
                    {
                        self.users.change(&proposal).unwrap().unwrap();
                        self.publish();
                    }
                    let fits = claim.hash == hash_of(&claim.password);
                    next.verified(fits, [7; 32], at(10), self.scene(caller))
                }
                other => panic!("{other:?}"),
            };
        }
    }

    fn scene<'a>(&'a self, caller: &'a Caller) -> Scene<'a> {
        let Self { view, settings, .. } = self;
        Scene { view, settings, needs_leader: false, chance: 77, caller }
    }

    fn told(&mut self, ask: Ask) -> Told {
        match ask {
            Ask::Latest => {
                self.publish();
                Told::Latest
            }
            Ask::KeepAlive(_) | Ask::TimeToLive(_) => Told::Lease(None),
            Ask::Write(write) => {
                if let Proposal::Authenticate(_) = write.proposal
                    && let Some(proposal) = self.meanwhile.take()
                {
                    self.users.change(&proposal).unwrap().unwrap();
                }
                let revision = self.keys.as_image().revision();
                match self.apply(&write) {
                    Ok(outcome) => Told::Written { outcome, revision },
                    Err(refused) => Told::Refused(refused),
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn apply(&mut self, write: &Write) -> Result<Outcome, Refused> {
        self.applied += 1;
        let Write { proposal, user, auth_revision } = write;
        let header = crate::messages::log::RequestHeader {
            id: 1,
            username: user.clone(),
            auth_revision: *auth_revision,
        };
        let leases = self.keys.as_image();
        let keys_of = |id| leases.lease(id).into_iter().flat_map(Lease::keys);
        self.users.as_image().authorize(&header, proposal, keys_of)?;
        if let Some(changed) = self.users.change(proposal) {
            changed?;
            return Ok(Outcome::Done);
        }
        Ok(match proposal {
            Proposal::Authenticate(login) => {
                let time = Wall::from_unix_nanos(login.time);
                Outcome::Authenticate(self.users.log_in(login, &header, self.applied, time)?)
            }
            Proposal::Put(request) => Outcome::Put(self.keys.put(request)?.response),
            Proposal::LeaseGrant(request) => Outcome::LeaseGrant(self.keys.grant(request)?),
            other => panic!("{other:?}"),
        })
    }

    /// The client with this token, as the driver identifies it.
    fn identify(&mut self, token: &str) -> Caller {
        let terms = self.settings.signed_tokens;
        let read = terms.and_then(|terms| Unverified::read(token, terms.algorithm));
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

    fn log_in(&mut self, name: &str, password: &str) -> Result<String, Error> {
        match self.call(&Caller::default(), login(name, password))? {
            Answer::Authenticate(response) => Ok(response.token),
            other => panic!("{other:?}"),
        }
    }
}

/// The error with this status.
fn known(status: &Status) -> Error {
    let is_same = |error: &&Error| Status::from(**error) == *status;
    *Error::ALL.iter().find(is_same).unwrap_or_else(|| panic!("{status:?}"))
}

fn login(name: &str, password: &str) -> Request {
    let (name, password) = (name.to_string(), password.to_string());
    Request::Authenticate(AuthenticateRequest { name, password })
}

fn add_user(name: &str) -> Request {
    let (name, password) = (name.to_string(), format!("{name}pw"));
    Request::UserAdd(UserAddRequest { name, password, ..UserAddRequest::default() })
}

fn grant_role(user: &str, role: &str) -> Request {
    let (user, role) = (user.to_string(), role.to_string());
    Request::UserGrantRole(UserGrantRoleRequest { user, role })
}

/// The role `r` may do everything with keys from here up to the next letter.
fn permit(key: &'static str, range_end: &'static str) -> Request {
    let perm_type = PermissionType::Readwrite.into();
    let perm = Some(Permission { perm_type, key: key.into(), range_end: range_end.into() });
    Request::RoleGrantPermission(RoleGrantPermissionRequest { name: "r".to_string(), perm })
}

fn put(key: &'static str, lease: i64) -> Request {
    Request::Put(PutRequest { key: key.into(), lease, ..PutRequest::default() })
}

fn range(key: &'static str) -> Request {
    Request::Range(RangeRequest { key: key.into(), ..RangeRequest::default() })
}

/// The IDs of the leases that a client sees.
fn leases(server: &mut Server, caller: &Caller) -> Vec<i64> {
    let listed = server.call(caller, Request::LeaseLeases(Default::default()));
    let Ok(Answer::LeaseLeases(listed)) = listed else { panic!("{listed:?}") };
    listed.leases.iter().map(|lease| lease.id).collect()
}

/// Authentication is on. Besides `root`, there is `ann`, who may read and write `a`.
fn guarded() -> Server {
    let mut server = Server::new();
    for request in [
        add_user("root"),
        grant_role("root", "root"),
        add_user("ann"),
        Request::RoleAdd(RoleAddRequest { name: "r".to_string() }),
        permit("a", "b"),
        grant_role("ann", "r"),
        Request::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 5 }),
        Request::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 6 }),
        put("z", 5),
        put("a1", 6),
        Request::AuthEnable(EmptyRequest {}),
    ] {
        server.call(&Caller::default(), request).unwrap();
    }
    server
}

#[test]
fn users_may_do_what_their_roles_permit() {
    let mut server = guarded();
    let nobody = Caller::default();
    let [ann, root] = ["ann", "root"].map(|name| {
        let token = server.log_in(name, &format!("{name}pw")).unwrap();
        server.identify(&token)
    });
    let stranger = server.identify("abc.5");
    let user = |name: &str| Request::UserGet(UserRequest { name: name.to_string() });
    let role = |role: &str| Request::RoleGet(RoleRequest { role: role.to_string() });
    let (denied, empty) = (Err(Error::PermissionDenied), Err(Error::EmptyUserName));
    let password = UserChangePasswordRequest { name: "bob".to_string(), ..Default::default() };
    for (request, by_nobody, by_ann) in [
        (put("a", 0), empty, Ok(())),
        (put("b", 0), empty, denied),
        (put("a", 5), empty, denied),
        (range("a"), empty, Ok(())),
        (range("z"), empty, denied),
        (user("ann"), empty, Ok(())),
        (user("root"), empty, denied),
        (role("r"), empty, Ok(())),
        (Request::UserList(EmptyRequest {}), empty, denied),
        (Request::AuthStatus(EmptyRequest {}), Ok(()), Ok(())),
        (Request::MemberList(Default::default()), Ok(()), Ok(())),
        (Request::Status(StatusRequest::default()), empty, Ok(())),
        (Request::Defragment(DefragmentRequest::default()), empty, denied),
        (Request::LeaseKeepAlive(LeaseKeepAliveRequest { id: 5 }), empty, denied),
        (Request::LeaseKeepAlive(LeaseKeepAliveRequest { id: 6 }), empty, Ok(())),
        (Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 5, keys: false }), empty, Ok(())),
        (Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 5, keys: true }), empty, denied),
        (Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id: 6, keys: true }), empty, Ok(())),
        (Request::Lock(LockRequest { name: "l".into(), lease: 5 }), empty, denied),
        (add_user("bob"), empty, denied),
        (Request::UserChangePassword(password), empty, denied),
    ] {
        let mut outcome = |caller| server.call(caller, request.clone()).map(drop);
        let by_stranger = by_nobody.and(Ok(())).map_err(|_| Error::InvalidAuthToken);
        assert_eq!(outcome(&nobody), by_nobody, "{request:?}");
        assert_eq!(outcome(&stranger), by_stranger, "{request:?}");
        assert_eq!(outcome(&ann), by_ann, "{request:?}");
        if !matches!(request, Request::Lock(_)) {
            assert_eq!(outcome(&root), Ok(()), "{request:?}");
        }
    }
    assert_eq!(
        (leases(&mut server, &root), leases(&mut server, &ann)),
        ([5, 6].into(), [6].into())
    );
    // The member has not seen the change when the request comes.
    server.call(&root, permit("b", "c")).unwrap();
    server.call(&ann, put("b", 0)).unwrap();
}

#[test]
fn only_the_current_password_fits() {
    let mut server = guarded();
    for (name, password) in [("ann", "rootpw"), ("ann", ""), ("bob", "bobpw")] {
        assert_eq!(server.log_in(name, password), Err(Error::AuthenticationFailed));
    }
    let token = server.log_in("ann", "annpw").unwrap();
    let ann = server.identify(&token);
    let mut change = Proposal::UserChangePassword(UserChangePasswordRequest {
        name: "ann".to_string(),
        ..UserChangePasswordRequest::default()
    });
    password::set_hash(&mut change, &hash_of("new"));
    server.meanwhile = Some(change.clone());
    assert_eq!(server.log_in("ann", "annpw"), Err(Error::AuthenticationFailed));
    assert_eq!(server.call(&ann, put("a", 0)), Err(Error::OldAuthRevision));
    server.meanwhile = Some(change);
    let again = server.log_in("ann", "new").unwrap();
    let (old, new) = (server.identify(&token), server.identify(&again));
    assert_eq!(server.call(&old, put("a", 0)), Err(Error::InvalidAuthToken));
    server.call(&new, put("a", 0)).unwrap();
}

#[test]
fn a_signed_token_needs_no_entry_in_the_log() {
    let mut server = guarded();
    let algorithm = Algorithm::named("RS256").unwrap();
    let terms = Terms { algorithm, ttl: TTL, issues: true };
    let session = server.log_in("ann", "annpw").unwrap();
    server.settings.signed_tokens = Some(terms);
    let before = server.applied;
    let token = server.log_in("ann", "annpw").unwrap();
    assert_eq!(server.applied, before);
    // Earlier sessions go on.
    for token in [&token, &session] {
        let ann = server.identify(token);
        server.call(&ann, put("a", 0)).unwrap();
        assert_eq!(server.call(&ann, put("z", 0)), Err(Error::PermissionDenied));
    }
    for forged in [token.replace('.', ".e"), token.to_uppercase(), token[1..].to_string()] {
        let caller = server.identify(&forged);
        assert_eq!(server.call(&caller, put("a", 0)), Err(Error::InvalidAuthToken));
    }

    let mut change = Proposal::UserChangePassword(UserChangePasswordRequest {
        name: "ann".to_string(),
        ..UserChangePasswordRequest::default()
    });
    password::set_hash(&mut change, &hash_of("new"));
    server.meanwhile = Some(change);
    assert_eq!(server.log_in("ann", "annpw"), Err(Error::AuthenticationFailed));
    let ann = server.identify(&token);
    assert_eq!(server.call(&ann, put("a", 0)), Err(Error::InvalidAuthToken));

    server.settings.signed_tokens = Some(Terms { issues: false, ..terms });
    let nobody = Caller::default();
    let Request::Authenticate(login) = login("ann", "new") else { unreachable!() };
    let refused = check(login, server.scene(&nobody)).unwrap_err();
    assert_eq!(refused.code, Code::FailedPrecondition);
    assert!(refused.message.contains("its -auth-token has no priv-key"), "{refused}");
}

#[test]
fn sessions_in_use_are_renewed_from_time_to_time() {
    let mut server = guarded();
    let token = server.log_in("ann", "annpw").unwrap();
    server.publish();
    let login = users::login_index(&token);
    let credentials = Credentials { token: Some(&token), ..Credentials::default() };
    let renews = |seconds| credentials.identify(&server.view, at(seconds), TTL).renews;
    assert_eq!([11, 39, 40, 339, 340].map(renews), [None, None, login, login, None]);
}

#[test]
fn a_certificate_names_the_user_of_a_stream_that_is_older_than_authentication() {
    let mut server = Server::new();
    let credentials = Credentials { common_name: Some("ann"), ..Credentials::default() };
    let ann = credentials.identify(&server.view, at(1), TTL).caller;
    server = guarded();
    server.call(&ann, put("a", 0)).unwrap();
    assert_eq!(server.call(&ann, put("z", 0)), Err(Error::PermissionDenied));
}

#[test]
fn watches_end_with_the_permission() {
    let mut server = guarded();
    let token = server.log_in("ann", "annpw").unwrap();
    let (ann, mut stream) = (server.identify(&token), Stream::new());
    let mut guard = Guard::new(ann);
    let watch = |key: &'static str, range_end: &'static str| {
        let (key, range_end) = (key.into(), range_end.into());
        WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() }
    };
    // That is every key from `a` on.
    assert_eq!(guard.admit(&watch("a", "\0"), &server.view), Err(Error::PermissionDenied.into()));
    for request in [watch("a", ""), watch("a1", "a2")] {
        guard.admit(&request, &server.view).unwrap();
        stream.create(&server.view.keys, &request);
    }
    let mut news = |server: &mut Server| {
        server.publish();
        guard.review(&mut stream, &server.view);
        let next = || stream.next(&server.view.keys, ResponseHeader::default());
        core::iter::from_fn(next).collect::<Vec<WatchResponse>>()
    };
    assert!(news(&mut server).iter().all(|message| message.created));
    server.keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
    assert_eq!(news(&mut server)[0].events.len(), 1);
    // Only the key `a1` and those after it are left.
    for proposal in [
        Proposal::RoleRevokePermission(RoleRevokePermissionRequest {
            role: "r".to_string(),
            key: "a".into(),
            range_end: "b".into(),
        }),
        match permit("a1", "b") {
            Request::RoleGrantPermission(request) => Proposal::RoleGrantPermission(request),
            _ => unreachable!(),
        },
    ] {
        server.users.change(&proposal).unwrap().unwrap();
    }
    server.keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
    server.keys.put(&PutRequest { key: "a1".into(), ..PutRequest::default() }).unwrap();
    let after = news(&mut server);
    let ended = (after[0].watch_id, after[0].canceled, &*after[0].cancel_reason);
    let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    assert_eq!(ended, (0, true, reason));
    assert_eq!((after.len(), after[1].watch_id, after[1].events.len()), (2, 1, 1));
}

#[test]
fn new_watch_needs_a_token_that_has_not_expired() {
    let mut server = guarded();
    let session = server.log_in("ann", "annpw").unwrap();
    let algorithm = Algorithm::named("RS256").unwrap();
    server.settings.signed_tokens = Some(Terms { algorithm, ttl: TTL, issues: true });
    let signed = server.log_in("ann", "annpw").unwrap();
    for (token, renews) in [(&session, users::login_index(&session)), (&signed, None)] {
        let guard = Guard::new(server.identify(token));
        assert_eq!(guard.check_token(&server.view, at(200), TTL), Ok(renews));
        let expired = guard.check_token(&server.view, at(1000), TTL);
        assert_eq!(expired, Err(Error::InvalidAuthToken.into()));
    }
}

#[test]
fn flood_of_logins_ends_no_session_of_another_user() {
    let mut server = guarded();
    let root = server.log_in("root", "rootpw").unwrap();
    let mut last = String::new();
    for _ in 0..=users::SESSIONS {
        last = server.log_in("ann", "annpw").unwrap();
    }
    for token in [root, last] {
        let caller = server.identify(&token);
        server.call(&caller, put("a", 0)).unwrap();
    }
    assert_eq!(server.log_in("ann", "wrong"), Err(Error::AuthenticationFailed));
}
