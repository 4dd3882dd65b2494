//! Tests calls against a member whose view lags, and whose writes race with those of other clients.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::*;
use crate::api::v2::fixture;
use crate::api::v3::call::{self, Caller, V3Settings};
use crate::api::v3::caller::Credentials;
use crate::api::v3::{RpcRequest, RpcResponse};
use crate::base::migration::MigrationStatus;
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::interface::Response;
use crate::proto::auth::{RoleAddRequest, RoleRevokePermissionRequest};
use crate::proto::cluster::MemberUpdateRequest;
use crate::proto::kv::CompactionRequest;
use crate::proto::lease::LeaseGrantRequest;
use crate::proto::maintenance::{DowngradeAction, DowngradeRequest};
use crate::state::cluster::version::Version;
use crate::state::machine::fixture::*;
use crate::state::machine::{Applied, Rejection, V3Change};

const NOW: Now = Now { mono: Instant::from_nanos(0), wall: WallTime::from_unix_nanos(0) };

struct TestServer {
    state: TestState,
    view: View,
    /// An entry that is committed just before the next write.
    racing: Option<Proposal>,
    proposed: Vec<WriteRequest>,
}

impl TestServer {
    fn new(state: TestState) -> Self {
        let mut server = Self { state, view: fixture::view(), racing: None, proposed: Vec::new() };
        server.publish();
        server
    }

    fn publish(&mut self) {
        let state = &self.state.state;
        self.view.store = state.store.image();
        self.view.keys = state.keys.image();
        self.view.users = state.users.image();
        self.view.alarms = state.alarms.clone();
        self.view.applied = self.state.index;
        self.view.has_v3 = true;
        let status = || MigrationStatus::new(Version::new(3, 5, 0), BTreeMap::new());
        self.view.status.migration = state.is_migrating().then(status);
        self.view = fixture::with_cluster(&self.view, |it| it.nonce = state.cluster.nonce);
    }

    fn call(&mut self, user: &str, request: RpcRequest) -> Result<RpcResponse, Status> {
        let credentials = Credentials { common_name: Some(user), ..Credentials::default() };
        let caller = credentials.identify(&self.view, NOW, Duration::ZERO).caller;
        let settings = V3Settings::default();
        let mut step = call::begin(request, context(&self.view, &settings, &caller));
        loop {
            let (request, next) = match step {
                CallStep::Done(outcome) => return outcome,
                CallStep::Ask(request, next) => (request, next),
                other => panic!("{other:?}"),
            };
            let response = match *request {
                NodeRequest::Write(write) => self.write(write),
                _ => NodeResponse::Latest,
            };
            self.publish();
            step = next.answered(Response::V3(response), context(&self.view, &settings, &caller));
        }
    }

    fn write(&mut self, write: WriteRequest) -> NodeResponse {
        if let Some(racing) = self.racing.take() {
            self.state.must(racing);
        }
        self.proposed.push(write.clone());
        let WriteRequest { proposal, user: username, auth_revision } = write;
        let header = RequestHeader { id: 1, username, auth_revision };
        let Applied::V3 { result, .. } = self.state.apply(header, proposal, true) else {
            panic!("a v3 request");
        };
        let outcome = match result {
            Ok(V3Change::Put(put)) => WriteOutcome::Put(put.response),
            Ok(V3Change::Txn(Ok(txn))) => WriteOutcome::Txn(txn.response),
            Ok(V3Change::Txn(Err(error))) | Err(Rejection::Keys(error)) => {
                return NodeResponse::Refused(error.into());
            }
            Ok(_) => WriteOutcome::Done,
            Err(Rejection::Auth(error)) => return NodeResponse::Refused(error.into()),
            Err(Rejection::NoSpace) => return NodeResponse::Refused(NodeError::NoSpace),
            Err(Rejection::Corrupt) => return NodeResponse::Refused(NodeError::Corrupt),
        };
        NodeResponse::Written { outcome, revision: self.state.revision() }
    }
}

const fn context<'a>(
    view: &'a View,
    settings: &'a V3Settings,
    caller: &'a Caller,
) -> CallContext<'a> {
    CallContext { view, settings, needs_leader: false, chance: 77, caller }
}

/// Auth is enabled, and `a` was written at the revisions 2 and 3.
fn migrating() -> TestState {
    let mut state = TestState::with_version("3.5.0").with_auth();
    state.must(Proposal::Put(put("a")));
    state.must(Proposal::Put(put("a")));
    state
}

fn compact(revision: i64) -> CompactionRequest {
    CompactionRequest { revision, physical: false }
}

fn grant_permission(proposal: Proposal) -> RpcRequest {
    let Proposal::RoleGrantPermission(request) = proposal else { panic!("{proposal:?}") };
    RpcRequest::RoleGrantPermission(request)
}

#[test]
fn client_gets_the_same_response_as_after_the_migration() {
    let write = || Operation::Put(put("a1"));
    let requests = [
        RpcRequest::Put(put("a")),
        RpcRequest::Put(put("z")),
        RpcRequest::Txn(txn([write(), range("a1", 0)])),
        RpcRequest::Txn(txn([write(), range("z", 0)])),
        RpcRequest::Txn(txn([write(), range("a", 2)])),
        RpcRequest::Txn(txn([write(), range("a", 9)])),
        RpcRequest::Txn(txn([nested(write()), range("a1", 0)])),
        RpcRequest::Txn(txn([nested(Operation::DeleteRange(delete("a", "b")))])),
        RpcRequest::Txn(txn([nested(range("a", 0))])),
        RpcRequest::Compact(compact(2)),
        RpcRequest::RoleAdd(RoleAddRequest { name: "new".into() }),
        grant_permission(permit(9, "x", "")),
        grant_permission(permit(READ, "y", "x")),
    ];
    let races = [
        None,
        Some(Proposal::Compaction(compact(3))),
        Some(add_role("other")),
        Some(raise(AlarmType::Nospace)),
    ];
    let mut corrupt = migrating();
    corrupt.must(raise(AlarmType::Corrupt));
    // During the alarm, Quorate's rules refuse the racing entries.
    let cases = races.map(|racing| (migrating(), racing)).into_iter().chain([(corrupt, None)]);
    let mut succeeded = 0;
    for (state, racing) in cases {
        for (request, user) in requests.iter().flat_map(|it| [(it, "ann"), (it, "root")]) {
            let [during, after] = [state.clone(), state.clone().finished()].map(|state| {
                let mut server = TestServer { racing: racing.clone(), ..TestServer::new(state) };
                (server.call(user, request.clone()), server.state.revision())
            });
            assert_eq!(during, after, "{user}: {request:?} after {racing:?}");
            succeeded += usize::from(during.0.is_ok());
        }
    }
    assert!(succeeded > 2 * requests.len(), "only {succeeded} calls have succeeded");
}

#[test]
fn write_is_authorized_again_if_it_meets_a_change_of_roles() {
    let revoke =
        RoleRevokePermissionRequest { role: "r".into(), key: "a".into(), range_end: "b".into() };
    for (racing, error, proposals) in [
        (add_role("other"), None, 2),
        (Proposal::RoleRevokePermission(revoke), Some(RpcError::PermissionDenied.into()), 1),
    ] {
        let mut server = TestServer { racing: Some(racing), ..TestServer::new(migrating()) };
        let revision = server.view.users.revision();
        assert_eq!(server.call("ann", RpcRequest::Put(put("a"))).err(), error);
        assert_eq!(
            (server.proposed[0].auth_revision, server.proposed.len()),
            (revision, proposals)
        );
        assert_eq!(server.state.revision(), 3 + i64::from(error.is_none()));
    }
}

/// Earlier patch releases of etcd see only the operations that are not nested.
#[test]
fn nested_write_is_repeated_where_it_never_runs() {
    let deletion = Operation::DeleteRange(delete("a", "a0"));
    let write = Operation::Put(put("a1"));
    for (operations, repeated) in [
        (vec![nested(write.clone()), nested(deletion.clone())], &write),
        (vec![nested(deletion.clone()), write.clone()], &write),
        (vec![nested(deletion.clone())], &deletion),
    ] {
        let mut server = TestServer::new(migrating());
        let request = txn(operations);
        server.call("ann", RpcRequest::Txn(request.clone())).unwrap();
        let failure = txn([repeated.clone()]).success;
        let envelope = TxnRequest { failure, ..txn([Operation::Txn(request)]) };
        assert_eq!(server.proposed[0].proposal, Proposal::Txn(envelope));
    }
}

#[test]
fn write_whose_permissions_etcd_members_disagree_on_is_proposed_as_root() {
    let mut state = migrating();
    state.must(Proposal::LeaseGrant(LeaseGrantRequest { id: 5, ttl: 60 }));
    let leased = || RpcRequest::Txn(txn([Operation::Put(PutRequest { lease: 5, ..put("a") })]));
    let mut server = TestServer::new(state);
    server.call("ann", leased()).unwrap();
    // The view does not show this key of the lease yet.
    server.state.must(Proposal::Put(PutRequest { lease: 5, ..put("z") }));
    assert_eq!(server.call("ann", leased()), Err(RpcError::PermissionDenied.into()));
    server.state.must(raise(AlarmType::Nospace));
    server.publish();
    let deletion = txn([Operation::DeleteRange(delete("a", ""))]);
    server.call("ann", RpcRequest::Txn(deletion)).unwrap();
    let users: Vec<_> = server.proposed.iter().map(|write| write.user.as_str()).collect();
    assert_eq!(users, ["root", "root"]);
}

/// Earlier patch releases of etcd apply an envelope unchecked, so no other member may refuse it.
#[test]
fn envelope_with_an_inverted_range_is_applied_by_all_members() {
    // The permission for `a` to `b` is the root of etcd's tree, and hides this one from the search.
    let mut state = migrating();
    state.must(permit(READWRITE, "f", ""));
    let inverted = || Operation::DeleteRange(delete("f", "a"));
    let write = || Operation::Put(put("a"));
    for operations in [vec![write(), nested(inverted())], vec![write(), inverted(), range("a", 2)]]
    {
        let mut server = TestServer::new(state.clone());
        server.call("ann", RpcRequest::Txn(txn(operations))).unwrap();
        assert_eq!((server.proposed.len(), server.state.revision()), (1, 4));
    }
}

#[test]
fn transaction_that_makes_etcd_panic_is_not_proposed() {
    let deletion = || Operation::DeleteRange(delete("a", "\0"));
    let keep_value = || Operation::Put(PutRequest { ignore_value: true, ..put("a") });
    let keep_lease = Operation::Put(PutRequest { ignore_lease: true, ..put("b") });
    for (operations, is_proposed) in [
        ([deletion(), keep_value()], false),
        ([nested(deletion()), nested(keep_lease)], false),
        ([keep_value(), deletion()], true),
        ([deletion(), Operation::Put(put("a"))], false),
        ([deletion(), Operation::Put(put("0"))], true),
    ] {
        let mut server = TestServer::new(migrating());
        let error = server.call("root", RpcRequest::Txn(txn(operations))).err();
        assert_eq!(error, (!is_proposed).then(|| RpcError::DuplicateKey.into()));
        assert_eq!(server.proposed.len(), usize::from(is_proposed));
    }
}

#[test]
fn token_is_early_until_the_entry_after_its_index_is_applied() {
    let server = TestServer::new(migrating());
    let is_early = |index: u64| {
        let token = alloc::format!("x.{index}");
        let credentials = Credentials { token: Some(&token), ..Credentials::default() };
        credentials.identify(&server.view, NOW, Duration::ZERO).is_early
    };
    assert!(is_early(server.view.applied) && !is_early(server.view.applied - 1));
}

#[test]
fn learner_is_not_updated() {
    let mut server = TestServer::new(migrating());
    server.view = fixture::with_cluster(&server.view, |cluster| {
        let mut learner = cluster.members[&fixture::MEMBER].clone();
        (learner.id.0, learner.learner) = (2, true);
        cluster.members.insert(learner.id, learner);
    });
    let update = MemberUpdateRequest { id: 2, peer_ur_ls: vec!["http://a:1".into()] };
    let error = server.call("root", RpcRequest::MemberUpdate(update)).unwrap_err();
    assert!(alloc::format!("{error:?}").contains("promote the learner first"), "{error:?}");
}

#[test]
fn downgrade_of_etcd_is_not_reported_as_canceled() {
    let mut state = TestState::with_version("3.6.0");
    state.state.store.set_downgrade_target(Some("3.5.0"));
    let cancel = DowngradeRequest { action: DowngradeAction::Cancel.into(), ..Default::default() };
    let refusal = TestServer::new(state).call("", RpcRequest::Downgrade(cancel)).unwrap_err();
    assert!(refusal.message.contains("only a member of etcd"), "{refusal:?}");
}
