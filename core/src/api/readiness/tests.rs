//! Tests what each phase means for calls, probes and the service manager.

use super::CallVerdict::{RefuseAfter, Serve, Wait, WaitAlone};
use super::*;
use crate::api::health::{HealthQuery, Probe};
use crate::api::v2::fixture::{self, with_cluster};
use crate::api::v3::client_version::ClientApiVersion;
use crate::api::v3::unapplied::{GrpcRefusal, is_unapplied_call};
use crate::base::fitness::Impairment::{self, *};
use crate::base::url::Url;
use crate::state::cluster::identity::Nonce;

const REFUSE: CallVerdict = RefuseAfter(Duration::ZERO);

fn view(causes: &[Impairment]) -> View {
    let mut view = with_cluster(&fixture::view(), |it| it.nonce = Some(Nonce::new(&[1; 32])));
    view.ready = !causes.contains(&CatchingUp);
    let status = view.status_mut();
    status.fitness = causes.iter().fold(status.fitness, |all, cause| all.with(*cause, true));
    status.client_urls = Url::parse_list("https://10.0.0.1:2379").unwrap();
    view
}

fn put() -> CallNeeds {
    CallNeeds::v3(RpcMethod::Put, false, false)
}

#[test]
fn calls_and_signals_follow_the_phase() {
    let brief = RefuseAfter(BRIEF_WAIT);
    for (causes, write, local_read, is_healthy, is_started) in [
        (&[CatchingUp][..], Wait, Wait, false, false),
        (&[CatchingUp, LongCatchUp], WaitAlone, WaitAlone, false, false),
        (&[CatchingUp, StartStalled], REFUSE, REFUSE, false, false),
        (&[CatchingUp, StartStalled, ClusterNotStarted], brief, brief, false, true),
        (&[AwaitingPromotion], Wait, Serve, false, false),
        (&[AwaitingPromotion, StartStalled], REFUSE, Serve, false, false),
        (&[], Serve, Serve, true, true),
        (&[Stopping], Serve, Serve, false, false),
        (&[Stopping, CatchingUp], REFUSE, REFUSE, false, false),
    ] {
        let view = view(causes);
        for (needs, verdict) in [
            (put(), write),
            (CallNeeds::V2_CLUSTER, write),
            (CallNeeds::v3(RpcMethod::Range, true, false), local_read),
            (CallNeeds::V2_STATE, local_read),
            (CallNeeds::v3(RpcMethod::Status, false, true), Serve),
        ] {
            assert_eq!(needs.verdict(&view), verdict, "{causes:?}, {needs:?}");
        }
        let probe = |path: &[u8]| Probe::find(path, "").unwrap().reply(&view).status == 200;
        let health = |query| HealthQuery::new(query).reply(&view).status == 200;
        assert_eq!([probe(b"/readyz"), health("")], [is_healthy; 2], "{causes:?}");
        assert!(probe(b"/livez") && health("serializable=true"), "{causes:?}");
        assert_eq!(has_started(&view, LastReport::Member), is_started, "{causes:?}");
    }
}

#[test]
fn call_that_requires_a_leader_waits_until_the_election_is_overdue() {
    let watch = CallNeeds::v3(RpcMethod::Watch, false, true);
    let mut view = View { leader: None, ..view(&[]) };
    assert_eq!(watch.verdict(&view), Serve);
    view.status_mut().is_electing = true;
    assert_eq!([watch.verdict(&view), put().verdict(&view)], [Wait, Serve]);
}

#[test]
fn refusal_leaves_the_client_time_for_another_member() {
    let (phase, ms) = (Some(view(&[CatchingUp]).phase()), Duration::from_millis);
    for (time_left, wait) in [(None, 7000), (Some(5000), 4000), (Some(1000), 500), (Some(400), 0)] {
        assert_eq!(put().max_wait(phase, time_left.map(ms), ms(7000)), ms(wait));
    }
}

#[test]
fn grpc_refusal_has_the_form_that_the_client_retries() {
    let view = view(&[CatchingUp, StartStalled]);
    let cause = put().refusal(&view);
    let learner = Status::from(RpcError::NotForLearners);
    let [old, new] = [b"3.4", b"3.5"].map(|it| ClientApiVersion::parse(Some(it)).unwrap());
    for (method, client, authority, status, goes_away) in [
        (RpcMethod::Put, new, "10.0.0.1:2379", Some(&learner), false),
        (RpcMethod::Put, new, "etcd-endpoints", Some(&learner), false),
        (RpcMethod::Watch, new, "10.0.0.1:2379", Some(&cause), false),
        (RpcMethod::Put, old, "10.0.0.1:2379", None, true),
        (RpcMethod::Put, new, "127.0.0.1:23790", None, true),
        (RpcMethod::Range, new, "127.0.0.1:23790", Some(&cause), true),
    ] {
        let expected = GrpcRefusal { status: status.cloned(), goes_away };
        assert_eq!(GrpcRefusal::of(&cause, method, client, authority, &view), Some(expected));
    }
    let timeout = Status::from(RpcError::TimedOut);
    assert_eq!(GrpcRefusal::of(&timeout, RpcMethod::Put, new, "", &view), None);
    let is_unapplied = |status: Status| is_unapplied_call(status.message.as_bytes());
    assert_eq!([cause, learner, timeout].map(is_unapplied), [true, true, false]);
}
