//! Calls, carried out by a node that has only a keyspace.

use alloc::vec::Vec;

use super::*;
use crate::api::v2::fixture::{self, MEMBER, with_cluster};
use crate::api::v3::observe::Observer;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::cluster::identity::Nonce;
use crate::interface::v3::{Outcome, Refused, Write};
use crate::keyspace::Keyspace;
use crate::messages::cluster::{MemberAddRequest, MemberPromoteRequest, MemberUpdateRequest};
use crate::messages::kv::{
    CompactionRequest, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use crate::messages::lease::{LeaseGrantRequest, LeaseKeepAliveRequest};
use crate::messages::lock::{
    CampaignRequest, LeaderKey, LeaderRequest, LockRequest, ProclaimRequest, ResignRequest,
    UnlockRequest,
};

struct Server {
    keys: Keyspace,
    view: View,
    settings: Settings,
    caller: Caller,
}

/// How far a call has come.
#[derive(Debug)]
enum Outcomes {
    Done(Result<Answer, Status>),
    Waits(Bytes, Next),
}

impl Server {
    fn new() -> Self {
        let nonce = Some(Nonce::new(&[1; 32]));
        let view = with_cluster(&fixture::view(), |cluster| cluster.nonce = nonce);
        let (settings, caller) = (Settings::default(), Caller::default());
        Self { keys: Keyspace::new(), view, settings, caller }
    }

    fn scene(&self) -> Scene<'_> {
        let Self { view, settings, caller, .. } = self;
        Scene { view, settings, needs_leader: true, chance: 77, caller }
    }

    fn call(&mut self, request: Request) -> Outcomes {
        let step = begin(request, self.scene());
        self.carry_out(step)
    }

    fn answer(&mut self, request: Request) -> Result<Answer, Status> {
        match self.call(request) {
            Outcomes::Done(answer) => answer,
            waits @ Outcomes::Waits(..) => panic!("{waits:?}"),
        }
    }

    fn carry_out(&mut self, mut step: Step) -> Outcomes {
        loop {
            step = match step {
                Step::Done(outcome) => return Outcomes::Done(outcome),
                Step::Wait(key, next) => return Outcomes::Waits(key, next),
                Step::List(_) => panic!("no test has so many keys"),
                Step::Compute(task, next) => next.computed(task.run(), self.scene()),
                Step::Change(..) => panic!("no test changes the membership"),
                Step::Verify(..) | Step::Hash(..) | Step::Sign(..) => {
                    panic!("no test has passwords")
                }
                Step::Ask(ask, next) => {
                    let told = self.told(*ask);
                    next.answered(Response::V3(told), self.scene())
                }
            };
        }
    }

    fn told(&mut self, ask: Ask) -> Told {
        let write = match ask {
            Ask::Write(write) => write,
            Ask::Latest => return Told::Latest,
            other => panic!("no test asks for {other:?}"),
        };
        let outcome = self.write(write);
        self.view.keys = self.keys.image();
        let revision = self.view.keys.revision();
        match outcome {
            Ok(outcome) => Told::Written { outcome, revision },
            Err(error) => Told::Refused(Refused::Keys(error)),
        }
    }

    fn write(&mut self, write: Write) -> Result<Outcome, crate::keyspace::Error> {
        let keys = &mut self.keys;
        Ok(match write.proposal {
            Proposal::Put(request) => Outcome::Put(keys.put(&request)?.response),
            Proposal::DeleteRange(request) => {
                Outcome::DeleteRange(keys.delete_range(&request).response)
            }
            Proposal::Txn(request) => Outcome::Txn(keys.txn(&request)?.response),
            Proposal::LeaseGrant(request) => Outcome::LeaseGrant(keys.grant(&request)?),
            Proposal::Compaction(request) => keys.compact(&request).map(|_| Outcome::Done)?,
            other => panic!("no test writes {other:?}"),
        })
    }

    fn lease(&mut self, ids: &[i64]) {
        for id in ids {
            let grant = LeaseGrantRequest { ttl: 10, id: *id };
            self.answer(Request::LeaseGrant(grant)).unwrap();
        }
    }

    fn lock(&mut self, lease: i64) -> Outcomes {
        self.call(Request::Lock(LockRequest { name: "job".into(), lease }))
    }

    fn unlock(&mut self, key: &'static str) {
        self.answer(Request::Unlock(UnlockRequest { key: key.into() })).unwrap();
    }

    /// The keys of all contenders.
    fn contenders(&self) -> Vec<Bytes> {
        let found = self.view.keys.range(&all_of(b"job")).unwrap();
        found.kvs.into_iter().map(|kv| kv.key).collect()
    }
}

fn locked(outcome: Outcomes) -> Bytes {
    match outcome {
        Outcomes::Done(Ok(Answer::Lock(lock))) => lock.key,
        other => panic!("{other:?}"),
    }
}

fn waits(outcome: Outcomes) -> (Bytes, Next) {
    match outcome {
        Outcomes::Waits(key, next) => (key, next),
        other @ Outcomes::Done(_) => panic!("{other:?}"),
    }
}

#[test]
fn a_lock_goes_to_the_one_that_has_waited_longest() {
    let mut server = Server::new();
    server.lease(&[16, 17, -18]);
    assert_eq!(locked(server.lock(16)), "job/10");
    assert_eq!(locked(server.lock(16)), "job/10", "it has the lock already");
    let (first, second) = (waits(server.lock(17)), waits(server.lock(-18)));
    assert_eq!((&*first.0, &*second.0), (&b"job/10"[..], &b"job/11"[..]));
    server.unlock("job/10");
    let step = second.1.changed(server.scene());
    let second = waits(server.carry_out(step));
    let step = first.1.changed(server.scene());
    assert_eq!(locked(server.carry_out(step)), "job/11");
    server.unlock("job/11");
    let step = second.1.changed(server.scene());
    assert_eq!(locked(server.carry_out(step)), "job/-12");
}

#[test]
fn a_contender_that_gives_up_or_dies_holds_nobody_up() {
    let mut server = Server::new();
    server.lease(&[16, 17]);
    locked(server.lock(16));
    let (_, next) = waits(server.lock(17));
    let told = server.told(*next.abandoned().expect("its key exists"));
    assert!(matches!(told, Told::Written { .. }));
    assert_eq!(server.contenders(), ["job/10"]);
    let step = next.changed(server.scene());
    let Outcomes::Done(lost) = server.carry_out(step) else { panic!("it waits") };
    assert_eq!(lost, Err(Status::LOST_LOCK));
    // Without a lease of the client, a new one is drawn.
    server.unlock("job/10");
    assert_eq!(locked(server.lock(0)), "job/26");
    assert_eq!(server.keys.as_image().lease(38).map(|lease| lease.granted_ttl()), Some(60));
}

#[test]
fn revisions_ascend_from_holder_to_holder() {
    let revision = |outcome| match outcome {
        Outcomes::Done(Ok(Answer::Lock(lock))) => lock.header.unwrap().revision,
        Outcomes::Done(Ok(Answer::Campaign(won))) => won.header.unwrap().revision,
        other => panic!("{other:?}"),
    };
    let lock = |lease| Request::Lock(LockRequest { name: "job".into(), lease });
    let campaign =
        |lease| Request::Campaign(CampaignRequest { name: "job".into(), lease, value: "".into() });
    for request in [lock, campaign] {
        let mut server = Server::new();
        server.lease(&[16, 17, 18]);
        let first = revision(server.call(request(16)));
        let (_, waiting) = waits(server.call(request(17)));
        // The member of the third client applies its key together with what follows.
        let Step::Ask(ask, late) = begin(request(18), server.scene()) else { panic!("no write") };
        let entered = Response::V3(server.told(*ask));
        server.unlock("job/10");
        let step = waiting.changed(server.scene());
        let second = revision(server.carry_out(step));
        server.unlock("job/11");
        let step = late.answered(entered, server.scene());
        assert_eq!([first, second, revision(server.carry_out(step))], [2, 5, 6]);
    }
}

#[test]
fn abandoned_call_leaves_the_key_to_its_retry() {
    for (retries_as_holder, compacts) in [(false, false), (true, false), (true, true)] {
        let mut server = Server::new();
        server.lease(&[16, 17]);
        locked(server.lock(16));
        let (_, abandoned) = waits(server.lock(17));
        if retries_as_holder {
            server.unlock("job/10");
        }
        if compacts {
            let revision = server.view.keys.revision();
            server
                .answer(Request::Compact(CompactionRequest { revision, physical: false }))
                .unwrap();
        }
        assert_eq!(matches!(server.lock(17), Outcomes::Done(Ok(_))), retries_as_holder);
        server.told(*abandoned.abandoned().unwrap());
        assert_eq!(server.contenders().last().unwrap(), "job/11");
    }
}

#[test]
fn abandoned_call_that_arrives_after_its_retry_leaves_the_key_to_the_holder() {
    let mut server = Server::new();
    server.lease(&[16, 17]);
    locked(server.lock(16));
    let (_, retry) = waits(server.lock(17));
    let (_, abandoned) = waits(server.lock(17));
    server.unlock("job/10");
    let step = retry.changed(server.scene());
    locked(server.carry_out(step));
    server.told(*abandoned.abandoned().unwrap());
    assert_eq!(server.contenders(), ["job/11"]);
}

#[test]
fn abandoned_call_deletes_a_key_that_no_other_call_uses() {
    let mut server = Server::new();
    server.lease(&[16, 17, 18]);
    locked(server.lock(16));
    let (_, next_holder) = waits(server.lock(17));
    let calls = [server.lock(18), server.lock(18)].map(|call| waits(call).1);
    server.unlock("job/10");
    for call in calls.iter().chain([&next_holder]) {
        server.told(*call.abandoned().unwrap());
    }
    assert_eq!(server.contenders(), [""; 0]);
}

#[test]
fn renewal_that_requires_a_leader_waits_for_an_election() {
    let mut server = Server::new();
    server.view.leader = None;
    let step = begin(Request::LeaseKeepAlive(LeaseKeepAliveRequest { id: 7 }), server.scene());
    assert!(matches!(step, Step::Ask(ask, _) if *ask == Ask::KeepAlive(7)));
}

#[test]
fn an_election_is_seen_by_all() {
    let mut server = Server::new();
    server.lease(&[16, 17]);
    let leader = Request::Leader(LeaderRequest { name: "job".into() });
    assert_eq!(server.answer(leader.clone()), Err(Status::NO_ELECTED_LEADER));
    let mut observer = Observer::new(LeaderRequest { name: "job".into() }, &server.view);
    assert_eq!(observer.next(&server.view), None);
    let campaign = |lease, value: &'static str| {
        Request::Campaign(CampaignRequest { name: "job".into(), lease, value: value.into() })
    };
    let proof = |server: &mut Server, value| match server.answer(campaign(16, value)) {
        Ok(Answer::Campaign(won)) => won.leader.unwrap(),
        other => panic!("{other:?}"),
    };
    let first = proof(&mut server, "a");
    let expected = LeaderKey { name: "job".into(), key: "job/10".into(), rev: 2, lease: 16 };
    assert_eq!(first, expected);
    assert_eq!(proof(&mut server, "b"), first, "the value changes");
    let (_, next) = waits(server.call(campaign(17, "d")));
    let proclaim = |value: &'static str| {
        let leader = Some(expected.clone());
        Request::Proclaim(ProclaimRequest { leader, value: value.into() })
    };
    server.answer(proclaim("c")).unwrap();
    server.answer(Request::Resign(ResignRequest { leader: Some(first) })).unwrap();
    assert_eq!(server.answer(proclaim("x")), Err(Status::NOT_ELECTED));
    let step = next.changed(server.scene());
    let Outcomes::Done(Ok(Answer::Campaign(won))) = server.carry_out(step) else {
        panic!("it has not won")
    };
    assert_eq!(won.leader.unwrap().key, "job/11");
    // The observer misses nothing, although it looks only now.
    let seen = core::iter::from_fn(|| match observer.next(&server.view)? {
        Answer::Leader(leader) => leader.kv.map(|kv| kv.value),
        other => panic!("{other:?}"),
    });
    assert_eq!(seen.collect::<Vec<_>>(), ["a", "b", "c", "d"]);
    assert!(matches!(server.answer(leader), Ok(Answer::Leader(_))));
}

#[test]
fn only_writes_go_through_the_log() {
    let server = Server::new();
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
        let went = match begin(Request::Txn(txn), server.scene()) {
            Step::Done(Ok(_)) => "at once",
            Step::Ask(ask, _) if *ask == Ask::Latest => "latest",
            Step::Ask(..) => "log",
            other => panic!("{other:?}"),
        };
        assert_eq!(went, expected);
    }
}

#[test]
fn promotion_is_refused_unless_the_member_is_a_learner() {
    let mut server = Server::new();
    for (id, error) in [(5, Error::MemberNotFound), (MEMBER.0, Error::NotALearner)] {
        let promoted = server.answer(Request::MemberPromote(MemberPromoteRequest { id }));
        assert_eq!(promoted, Err(error.into()));
    }
}

#[test]
fn clients_can_ask_for_one_learner_at_a_time() {
    let mut server = Server::new();
    let add = |url: &str, is_learner| {
        Request::MemberAdd(MemberAddRequest { peer_ur_ls: [url.into()].into(), is_learner })
    };
    let begins =
        |server: &Server, request| matches!(begin(request, server.scene()), Step::Change(..));
    assert!(begins(&server, add("http://10.0.0.8:2380", true)));
    let url = Url::parse("http://10.0.0.9:2380").unwrap();
    server.view = with_cluster(&server.view, |cluster| {
        let (id, name) = (MemberId(9), "".into());
        let (peer_urls, client_urls) = ([url].into(), Vec::new());
        cluster.members.insert(id, Member { id, name, peer_urls, client_urls, learner: true });
    });
    let refused = server.answer(add("http://10.0.0.8:2380", true));
    assert_eq!(refused, Err(Error::TooManyLearners.into()));
    assert!(begins(&server, add("http://10.0.0.8:2380", false)), "it gets its vote");
    assert!(begins(&server, add("http://10.0.0.9:2380", true)), "the node knows the URL");
}

#[test]
fn uncontended_campaign_has_the_revision_at_which_it_began() {
    let mut server = Server::new();
    server.answer(Request::LeaseGrant(LeaseGrantRequest { ttl: 60, id: 5 })).unwrap();
    let mut revision = |value: &'static str| {
        let (name, value) = ("e".into(), value.into());
        match server.answer(Request::Campaign(CampaignRequest { name, lease: 5, value })) {
            Ok(Answer::Campaign(answer)) => answer.header.unwrap().revision,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(["a", "b", "b"].map(&mut revision), [2, 2, 3]);
}

/// Lists of members call it a learner again. etcd 3.4 does not, and never promotes it.
#[test]
fn the_answer_to_a_change_of_a_learner_calls_it_a_voter() {
    let mut server = Server::new();
    let (id, url) = (MemberId(9), Url::parse("http://10.0.0.9:2380").unwrap());
    server.view = with_cluster(&server.view, |cluster| {
        let (name, peer_urls, client_urls) = ("".into(), [url].into(), Vec::new());
        cluster.members.insert(id, Member { id, name, peer_urls, client_urls, learner: true });
    });
    let request = MemberUpdateRequest { id: 9, peer_ur_ls: ["http://10.0.0.9:2380".into()].into() };
    let Step::Change(_, next) = begin(Request::MemberUpdate(request), server.scene()) else {
        panic!("it is refused");
    };
    let Step::Done(Ok(Answer::Members(answer))) =
        next.answered(Response::Members(Ok(None)), server.scene())
    else {
        panic!("it fails");
    };
    assert!(answer.members.iter().any(|member| member.id == 9));
    assert!(answer.members.iter().all(|member| !member.is_learner));
    assert!(cluster::members(&server.view).members.iter().any(|member| member.is_learner));
}
