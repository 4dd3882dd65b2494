//! Tests calls against a fake node that has only a keyspace.

use alloc::vec::Vec;

use super::*;
use crate::api::v2::fixture::{self, MEMBER, with_cluster};
use crate::api::v3::RpcError;
use crate::api::v3::caller::Credentials;
use crate::api::v3::observe::ElectionObserver;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::interface::v3::{NodeError, WriteOutcome, WriteRequest};
use crate::proto::cluster::{MemberPromoteRequest, MemberUpdateRequest};
use crate::proto::kv::{
    CompactionRequest, DeleteRangeRequest, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use crate::proto::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};
use crate::proto::lock::{
    CampaignRequest, LeaderKey, LeaderRequest, LockRequest, ProclaimRequest, ResignRequest,
    UnlockRequest,
};
use crate::proto::maintenance::{
    AlarmAction, AlarmRequest, AlarmType, DowngradeAction, DowngradeInfo, DowngradeRequest,
    StatusRequest,
};
use crate::state::cluster::identity::Nonce;
use crate::state::v3::alarms::Alarms;
use crate::state::v3::keyspace::Keyspace;

struct TestServer {
    keys: Keyspace,
    view: View,
    settings: V3Settings,
    caller: Caller,
}

#[derive(Debug)]
enum CallState {
    Done(Result<RpcResponse, Status>),
    Waits(Bytes, Continuation),
}

impl TestServer {
    fn new() -> Self {
        let nonce = Some(Nonce::new(&[1; 32]));
        let view = with_cluster(&fixture::view(), |cluster| cluster.nonce = nonce);
        Self {
            keys: Keyspace::new(),
            view,
            settings: V3Settings::default(),
            caller: Caller::default(),
        }
    }

    fn call_context(&self) -> CallContext<'_> {
        let Self { view, settings, caller, .. } = self;
        CallContext { view, settings, needs_leader: true, chance: 77, caller }
    }

    fn call(&mut self, request: RpcRequest) -> CallState {
        let step = begin(request, self.call_context());
        self.execute(step)
    }

    fn finish(&mut self, request: RpcRequest) -> Result<RpcResponse, Status> {
        match self.call(request) {
            CallState::Done(response) => response,
            waits @ CallState::Waits(..) => panic!("{waits:?}"),
        }
    }

    fn execute(&mut self, mut step: CallStep) -> CallState {
        loop {
            step = match step {
                CallStep::Done(outcome) => return CallState::Done(outcome),
                CallStep::Wait(key, next) => return CallState::Waits(key, next),
                CallStep::List(_) => panic!("no test has so many keys"),
                CallStep::Compute(task, next) => next.computed(task.run(), self.call_context()),
                CallStep::Change(..) => panic!("no test changes the membership"),
                CallStep::Verify(..) | CallStep::Hash(..) | CallStep::Sign(..) => {
                    panic!("no test has passwords")
                }
                CallStep::Ask(node_request, next) => {
                    let response = self.respond(*node_request);
                    next.answered(Response::V3(response), self.call_context())
                }
            };
        }
    }

    fn respond(&mut self, node_request: NodeRequest) -> NodeResponse {
        let write = match node_request {
            NodeRequest::Write(write) => write,
            NodeRequest::Latest => return NodeResponse::Latest,
            other => panic!("no test asks for {other:?}"),
        };
        let outcome = self.write(write);
        self.view.keys = self.keys.image();
        let revision = self.view.keys.revision();
        match outcome {
            Ok(outcome) => NodeResponse::Written { outcome, revision },
            Err(error) => NodeResponse::Refused(NodeError::Keys(error)),
        }
    }

    fn write(
        &mut self,
        write: WriteRequest,
    ) -> Result<WriteOutcome, crate::state::v3::keyspace::KeyspaceError> {
        let keys = &mut self.keys;
        Ok(match write.proposal {
            Proposal::Put(request) => WriteOutcome::Put(keys.put(&request)?.response),
            Proposal::DeleteRange(request) => {
                WriteOutcome::DeleteRange(keys.delete_range(&request).response)
            }
            Proposal::Txn(request) => WriteOutcome::Txn(keys.txn(&request)?.response),
            Proposal::LeaseGrant(request) => WriteOutcome::LeaseGrant(keys.grant(&request)?),
            Proposal::Compaction(request) => keys.compact(&request).map(|_| WriteOutcome::Done)?,
            other => panic!("no test writes {other:?}"),
        })
    }

    fn grant_leases(&mut self, ids: &[i64]) {
        for id in ids {
            let grant = LeaseGrantRequest { ttl: 10, id: *id };
            self.finish(RpcRequest::LeaseGrant(grant)).unwrap();
        }
    }

    fn lock(&mut self, lease: i64) -> CallState {
        self.call(RpcRequest::Lock(LockRequest { name: "job".into(), lease }))
    }

    fn unlock(&mut self, key: &'static str) {
        self.finish(RpcRequest::Unlock(UnlockRequest { key: key.into() })).unwrap();
    }

    /// The keys of all contenders.
    fn contenders(&self) -> Vec<Bytes> {
        let found = self.view.keys.range(&contenders(b"job")).unwrap();
        found.kvs.into_iter().map(|kv| kv.key).collect()
    }
}

fn expect_lock(outcome: CallState) -> Bytes {
    match outcome {
        CallState::Done(Ok(RpcResponse::Lock(lock))) => lock.key,
        other => panic!("{other:?}"),
    }
}

fn expect_wait(outcome: CallState) -> (Bytes, Continuation) {
    match outcome {
        CallState::Waits(key, next) => (key, next),
        other @ CallState::Done(_) => panic!("{other:?}"),
    }
}

#[test]
fn lock_goes_to_the_oldest_waiter() {
    let mut server = TestServer::new();
    server.grant_leases(&[16, 17, -18]);
    assert_eq!(expect_lock(server.lock(16)), "job/10");
    assert_eq!(expect_lock(server.lock(16)), "job/10", "the holder acquires the lock again");
    let first = expect_wait(server.lock(17));
    let second = expect_wait(server.lock(-18));
    assert_eq!((&*first.0, &*second.0), (&b"job/10"[..], &b"job/11"[..]));
    server.unlock("job/10");
    let step = second.1.changed(server.call_context());
    let second = expect_wait(server.execute(step));
    let step = first.1.changed(server.call_context());
    assert_eq!(expect_lock(server.execute(step)), "job/11");
    server.unlock("job/11");
    let step = second.1.changed(server.call_context());
    assert_eq!(expect_lock(server.execute(step)), "job/-12");
}

#[test]
fn abandoned_contender_does_not_block_others() {
    let mut server = TestServer::new();
    server.grant_leases(&[16, 17]);
    expect_lock(server.lock(16));
    let (_, next) = expect_wait(server.lock(17));
    let response = server.respond(*next.abandoned().expect("a waiting call has a cleanup"));
    assert!(matches!(response, NodeResponse::Written { .. }));
    assert_eq!(server.contenders(), ["job/10"]);
    let step = next.changed(server.call_context());
    let CallState::Done(lost) = server.execute(step) else { panic!("the call still waits") };
    assert_eq!(lost, Err(Status::LOST_LOCK));
    // If the client has no lease, one is granted with a random ID.
    server.unlock("job/10");
    assert_eq!(expect_lock(server.lock(0)), "job/26");
    assert_eq!(server.keys.as_image().lease(38).map(|lease| lease.granted_ttl()), Some(60));
}

#[test]
fn revisions_ascend_from_holder_to_holder() {
    let revision = |outcome| match outcome {
        CallState::Done(Ok(RpcResponse::Lock(lock))) => lock.header.unwrap().revision,
        CallState::Done(Ok(RpcResponse::Campaign(won))) => won.header.unwrap().revision,
        other => panic!("{other:?}"),
    };
    let lock = |lease| RpcRequest::Lock(LockRequest { name: "job".into(), lease });
    let campaign = |lease| {
        RpcRequest::Campaign(CampaignRequest { name: "job".into(), lease, value: "".into() })
    };
    for request in [lock, campaign] {
        let mut server = TestServer::new();
        server.grant_leases(&[16, 17, 18]);
        let first = revision(server.call(request(16)));
        let (_, waiting) = expect_wait(server.call(request(17)));
        // The third client's member applies its key in one batch with the later writes.
        let CallStep::Ask(node_request, late) = begin(request(18), server.call_context()) else {
            panic!("no write")
        };
        let entered = Response::V3(server.respond(*node_request));
        server.unlock("job/10");
        let step = waiting.changed(server.call_context());
        let second = revision(server.execute(step));
        server.unlock("job/11");
        let step = late.answered(entered, server.call_context());
        assert_eq!([first, second, revision(server.execute(step))], [2, 5, 6]);
    }
}

#[test]
fn abandoned_call_leaves_the_key_to_its_retry() {
    for (retries_as_holder, compacts) in [(false, false), (true, false), (true, true)] {
        let mut server = TestServer::new();
        server.grant_leases(&[16, 17]);
        expect_lock(server.lock(16));
        let (_, abandoned) = expect_wait(server.lock(17));
        if retries_as_holder {
            server.unlock("job/10");
        }
        if compacts {
            let revision = server.view.keys.revision();
            server
                .finish(RpcRequest::Compact(CompactionRequest { revision, physical: false }))
                .unwrap();
        }
        assert_eq!(matches!(server.lock(17), CallState::Done(Ok(_))), retries_as_holder);
        server.respond(*abandoned.abandoned().unwrap());
        assert_eq!(server.contenders().last().unwrap(), "job/11");
    }
}

#[test]
fn abandoned_call_after_its_retry_leaves_the_key_to_the_holder() {
    let mut server = TestServer::new();
    server.grant_leases(&[16, 17]);
    expect_lock(server.lock(16));
    let (_, retry) = expect_wait(server.lock(17));
    let (_, abandoned) = expect_wait(server.lock(17));
    server.unlock("job/10");
    let step = retry.changed(server.call_context());
    expect_lock(server.execute(step));
    server.respond(*abandoned.abandoned().unwrap());
    assert_eq!(server.contenders(), ["job/11"]);
}

#[test]
fn abandoned_call_deletes_a_key_that_no_other_call_uses() {
    let mut server = TestServer::new();
    server.grant_leases(&[16, 17, 18]);
    expect_lock(server.lock(16));
    let (_, next_holder) = expect_wait(server.lock(17));
    let calls = [server.lock(18), server.lock(18)].map(|call| expect_wait(call).1);
    server.unlock("job/10");
    for call in calls.iter().chain([&next_holder]) {
        server.respond(*call.abandoned().unwrap());
    }
    assert_eq!(server.contenders(), [""; 0]);
}

#[test]
fn renewal_that_requires_a_leader_waits_for_an_election() {
    let mut server = TestServer::new();
    server.view.leader = None;
    let step =
        begin(RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id: 7 }), server.call_context());
    assert!(
        matches!(step, CallStep::Ask(node_request, _) if *node_request == NodeRequest::KeepAlive(7))
    );
}

#[test]
fn observer_sees_every_leader_and_proclamation() {
    let mut server = TestServer::new();
    server.grant_leases(&[16, 17]);
    let leader = RpcRequest::Leader(LeaderRequest { name: "job".into() });
    assert_eq!(server.finish(leader.clone()), Err(Status::NO_ELECTED_LEADER));
    let mut observer = ElectionObserver::new(LeaderRequest { name: "job".into() }, &server.view);
    assert_eq!(observer.next(&server.view), None);
    let campaign = |lease, value: &'static str| {
        RpcRequest::Campaign(CampaignRequest { name: "job".into(), lease, value: value.into() })
    };
    let leader_key = |server: &mut TestServer, value| match server.finish(campaign(16, value)) {
        Ok(RpcResponse::Campaign(won)) => won.leader.unwrap(),
        other => panic!("{other:?}"),
    };
    let first = leader_key(&mut server, "a");
    let expected = LeaderKey { name: "job".into(), key: "job/10".into(), rev: 2, lease: 16 };
    assert_eq!(first, expected);
    assert_eq!(leader_key(&mut server, "b"), first, "the value changes");
    let (_, next) = expect_wait(server.call(campaign(17, "d")));
    let proclaim = |value: &'static str| {
        let leader = Some(expected.clone());
        RpcRequest::Proclaim(ProclaimRequest { leader, value: value.into() })
    };
    server.finish(proclaim("c")).unwrap();
    server.finish(RpcRequest::Resign(ResignRequest { leader: Some(first) })).unwrap();
    assert_eq!(server.finish(proclaim("x")), Err(Status::NOT_ELECTED));
    let step = next.changed(server.call_context());
    let CallState::Done(Ok(RpcResponse::Campaign(won))) = server.execute(step) else {
        panic!("expected a won campaign")
    };
    assert_eq!(won.leader.unwrap().key, "job/11");
    // The observer misses no change, although it is polled only now.
    let seen = core::iter::from_fn(|| match observer.next(&server.view)? {
        RpcResponse::Leader(leader) => leader.kv.map(|kv| kv.value),
        other => panic!("{other:?}"),
    });
    assert_eq!(seen.collect::<Vec<_>>(), ["a", "b", "c", "d"]);
    assert!(matches!(server.finish(leader), Ok(RpcResponse::Leader(_))));
}

#[test]
fn only_writes_go_through_the_log() {
    let server = TestServer::new();
    let range = |serializable| {
        let key = "a".into();
        Operation::Range(RangeRequest { key, serializable, ..RangeRequest::default() })
    };
    let put = Operation::Put(PutRequest { key: "a".into(), ..PutRequest::default() });
    let nested = Operation::Txn(TxnRequest::default());
    for (operations, expected) in [
        (Vec::from([range(true), range(true)]), "at once"),
        (Vec::from([range(true), range(false)]), "latest"),
        (Vec::new(), "latest"),
        (Vec::from([range(true), put]), "log"),
        (Vec::from([nested]), "log"),
    ] {
        let failure = operations.into_iter().map(|request| RequestOp { request: Some(request) });
        let txn = TxnRequest { failure: failure.collect(), ..TxnRequest::default() };
        let path = match begin(RpcRequest::Txn(txn), server.call_context()) {
            CallStep::Done(Ok(_)) => "at once",
            CallStep::Ask(node_request, _) if *node_request == NodeRequest::Latest => "latest",
            CallStep::Ask(..) => "log",
            other => panic!("{other:?}"),
        };
        assert_eq!(path, expected);
    }
}

#[test]
fn promotion_is_refused_unless_the_member_is_a_learner() {
    let mut server = TestServer::new();
    for (id, error) in [(5, RpcError::MemberNotFound), (MEMBER.0, RpcError::NotALearner)] {
        let promoted = server.finish(RpcRequest::MemberPromote(MemberPromoteRequest { id }));
        assert_eq!(promoted, Err(error.into()));
    }
}

#[test]
fn status_has_the_fields_of_3_6_and_lists_alarms() {
    let mut server = TestServer::new();
    let mut alarms = Alarms::default();
    for (member_id, alarm) in [(0, AlarmType::Corrupt), (7, AlarmType::Nospace)] {
        let action = AlarmAction::Activate.into();
        alarms.apply(&AlarmRequest { action, member_id, alarm: alarm.into() });
    }
    server.view.alarms = alarms.into();
    let Ok(RpcResponse::Status(mut status)) = server.finish(RpcRequest::Status(StatusRequest {}))
    else {
        panic!("expected a status");
    };
    assert_eq!([status.version, status.storage_version], ["3.6.14", "3.6.0"]);
    assert_eq!(status.downgrade_info, Some(DowngradeInfo::default()));
    status.errors.sort();
    assert_eq!(status.errors, ["alarm:CORRUPT ", "memberID:7 alarm:NOSPACE "]);
}

#[test]
fn downgrade_has_no_valid_target_and_can_be_canceled() {
    let mut server = TestServer::new();
    let mut downgrade = |action: i32, version: &str| {
        let request = DowngradeRequest { action, version: version.into() };
        match server.finish(RpcRequest::Downgrade(request))? {
            RpcResponse::Downgrade(response) => Ok::<_, Status>(response.version),
            other => panic!("{other:?}"),
        }
    };
    for action in [DowngradeAction::Validate, DowngradeAction::Enable] {
        for target in ["3.5", "3.5.0", "3.5.0-rc.1", "3.6"] {
            let invalid = Err(RpcError::InvalidDowngradeTarget.into());
            assert_eq!(downgrade(action.into(), target), invalid, "{target}");
        }
        for target in ["", "3", "v3.5", "3.5.0.0", "+3.5"] {
            let malformed = Err(RpcError::WrongDowngradeFormat.into());
            assert_eq!(downgrade(action.into(), target), malformed, "{target}");
        }
    }
    assert_eq!(downgrade(DowngradeAction::Cancel.into(), ""), Ok("3.6".into()));
    assert_eq!(downgrade(7, "3.5").unwrap_err().message, "etcdserver: unknown method");
}

#[test]
fn leases_are_listed_by_id() {
    let mut server = TestServer::new();
    for (id, ttl) in [(9, 10), (5, 60), (7, 30)] {
        server.finish(RpcRequest::LeaseGrant(LeaseGrantRequest { ttl, id })).unwrap();
    }
    let listed = server.finish(RpcRequest::LeaseLeases(Default::default()));
    let Ok(RpcResponse::LeaseLeases(listed)) = listed else { panic!("{listed:?}") };
    assert!(listed.leases.iter().map(|lease| lease.id).eq([5, 7, 9]));
}

#[test]
fn uncontended_campaign_has_the_revision_at_which_it_began() {
    let mut server = TestServer::new();
    server.finish(RpcRequest::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 5 })).unwrap();
    let mut revision = |value: &'static str| {
        let request = CampaignRequest { name: "e".into(), lease: 5, value: value.into() };
        match server.finish(RpcRequest::Campaign(request)) {
            Ok(RpcResponse::Campaign(response)) => response.header.unwrap().revision,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(["a", "b", "b"].map(&mut revision), [2, 2, 3]);
}

#[test]
fn member_update_response_shows_learner_as_learner() {
    let mut server = TestServer::new();
    let id = MemberId(9);
    let peer_urls = [Url::parse("http://10.0.0.9:2380").unwrap()].into();
    server.view = with_cluster(&server.view, |cluster| {
        cluster.members.insert(
            id,
            Member { id, name: "".into(), peer_urls, client_urls: Vec::new(), learner: true },
        );
    });
    let request = MemberUpdateRequest { id: 9, peer_ur_ls: ["http://10.0.0.9:2380".into()].into() };
    let CallStep::Change(_, next) = begin(RpcRequest::MemberUpdate(request), server.call_context())
    else {
        panic!("expected a membership change");
    };
    let CallStep::Done(Ok(RpcResponse::Members(response))) =
        next.answered(Response::Members(Ok(None)), server.call_context())
    else {
        panic!("expected a member list");
    };
    assert!(response.members.iter().any(|member| member.id == 9 && member.is_learner));
}

#[test]
fn entry_of_a_user_needs_the_permission_for_prev_kv_although_the_view_has_no_auth() {
    let mut server = TestServer::new();
    let credentials = Credentials { common_name: Some("writer"), ..Credentials::default() };
    let user = credentials.identify(&server.view, Default::default(), Default::default()).caller;
    server.caller = user;
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: true };
    let step = begin(RpcRequest::DeleteRange(delete), server.call_context());
    let CallStep::Ask(request, _) = step else { panic!("nothing is proposed") };
    let NodeRequest::Write(WriteRequest { proposal: Proposal::Txn(txn), .. }) = *request else {
        panic!("the entry has no branch that reads");
    };
    assert!(matches!(txn.failure[..], [RequestOp { request: Some(Operation::Range(_)) }]));
}
