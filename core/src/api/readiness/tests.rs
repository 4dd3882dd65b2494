//! Tests what each phase means for calls, probes and the service manager.

use super::Patience::{UntilGoAway, UntilRefusal, UntilTimeout};
use super::*;
use crate::api::diagnosis::SURVEY_PATHS;
use crate::api::health::{HealthQuery, Probe};
use crate::api::v2::fixture::{self, with_cluster};
use crate::api::v3::unapplied::is_unapplied_call;
use crate::base::fitness::Impairment::{self, *};
use crate::base::http::Method;
use crate::proto::cluster::MemberListRequest;
use crate::state::cluster::identity::Nonce;

fn view(causes: &[Impairment]) -> View {
    let mut view = with_cluster(&fixture::view(), |it| it.nonce = Some(Nonce::new(&[1; 32])));
    view.ready = !causes.contains(&CatchingUp);
    let status = &mut view.status;
    status.fitness = causes.iter().fold(status.fitness, |all, cause| all.with(*cause, true));
    view
}

fn put() -> CallNeeds {
    CallNeeds::v3(RpcMethod::Put, false, false)
}

#[test]
fn calls_and_signals_follow_the_phase() {
    for (causes, write, local_read, is_healthy, is_started) in [
        (&[CatchingUp][..], false, false, false, false),
        (&[CatchingUp, StartStalled], false, false, false, false),
        (&[CatchingUp, StartStalled, NoPeerServes], false, false, false, false),
        (&[CatchingUp, StartStalled, ClusterNotStarted], false, false, false, true),
        (&[AwaitingPromotion], false, true, false, false),
        (&[], true, true, true, true),
        (&[Stopping], true, true, false, false),
        (&[Stopping, CatchingUp], false, false, false, false),
    ] {
        let view = view(causes);
        for (needs, are_met) in [
            (put(), write),
            (CallNeeds::V2_CLUSTER, write),
            (CallNeeds::v3(RpcMethod::Range, true, false), local_read),
            (CallNeeds::V2_STATE, local_read),
            (CallNeeds::v3(RpcMethod::Status, false, true), true),
        ] {
            assert_eq!(needs.are_met(&view), are_met, "{causes:?}, {needs:?}");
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
    assert!(watch.are_met(&view));
    view.status.is_electing = true;
    assert_eq!([watch.are_met(&view), put().are_met(&view)], [false, true]);
}

fn gets_go_away(view: &View, patience: Patience) -> bool {
    assert!(
        !is_go_away(&RpcError::TimedOut.into(), RpcMethod::Put, patience, view),
        "it may be applied"
    );
    is_go_away(&put().refusal(view), RpcMethod::Put, patience, view)
}

/// The longest wait in milliseconds, with a request timeout of 7 s.
fn wait(needs: CallNeeds, view: &View, patience: Patience, time_left: Option<u64>) -> Option<u128> {
    let time_left = time_left.map(Duration::from_millis);
    needs.max_wait(view, patience, time_left, Duration::from_secs(7)).map(|it| it.as_millis())
}

#[test]
fn member_is_slow_while_others_may_serve() {
    for causes in
        [&[CatchingUp][..], &[CatchingUp, StartStalled, ClusterNotStarted], &[AwaitingPromotion]]
    {
        let view = View { leader: None, ..view(causes) };
        assert_eq!(Handshake::of(&view), Handshake::Late, "{causes:?}");
        assert!(gets_go_away(&view, UntilGoAway));
        assert_eq!(wait(put(), &view, UntilGoAway, Some(60_000)), Some(0));
        for needs in [put(), CallNeeds::V2_CLUSTER, CallNeeds::VERSION] {
            assert!(!needs.are_met(&view) && !gets_go_away(&view, UntilTimeout));
            assert_eq!(wait(needs, &view, UntilTimeout, None), Some(7000));
        }
        let backup = CallNeeds::v3(RpcMethod::Snapshot, false, false);
        assert_eq!(wait(backup, &view, UntilGoAway, None), Some(7000));
    }
}

#[test]
fn call_waits_until_shortly_before_its_deadline_if_no_peer_serves() {
    let view = view(&[CatchingUp, StartStalled, NoPeerServes]);
    assert_eq!(Handshake::of(&view), Handshake::Now);
    assert!(CallNeeds::VERSION.are_met(&view) && !gets_go_away(&view, UntilGoAway));
    for (time_left, expected) in
        [(None, None), (Some(60_000), Some(59_500)), (Some(5000), Some(4750)), (Some(20), Some(0))]
    {
        assert_eq!(wait(put(), &view, UntilGoAway, time_left), expected);
    }
    let stream = |method| wait(CallNeeds::v3(method, false, false), &view, UntilGoAway, None);
    assert_eq!([RpcMethod::Watch, RpcMethod::LeaseKeepAlive].map(stream), [Some(7000), Some(500)]);
}

#[test]
fn client_that_asks_for_a_refusal_waits_only_for_a_start_that_makes_progress() {
    assert_eq!(UntilGoAway.unless_asked(Some("respond-async, Wait=0"), false), UntilRefusal);
    assert_eq!(UntilTimeout.unless_asked(None, true), UntilRefusal);
    assert_eq!(UntilTimeout.unless_asked(Some("wait=10"), false), UntilTimeout);
    for (causes, expected) in [
        (&[CatchingUp][..], 500),
        (&[CatchingUp, NoPeerServes], 7000),
        (&[CatchingUp, StartStalled], 0),
        (&[CatchingUp, StartStalled, NoPeerServes], 0),
        (&[CatchingUp, Stopping], 0),
    ] {
        let view = view(causes);
        assert_eq!(wait(put(), &view, UntilRefusal, None), Some(expected), "{causes:?}");
        assert!(is_unapplied_call(put().refusal(&view).message.as_bytes()));
    }
    assert!(!is_unapplied_call(RpcError::TimedOut.text().as_bytes()));
}

#[test]
fn handshake_is_withheld_with_a_leader_or_without_data() {
    for causes in [&[CatchingUp][..], &[CatchingUp, StartStalled], &[AwaitingPromotion]] {
        assert_eq!(Handshake::of(&view(causes)), Handshake::Withheld, "{causes:?}");
    }
    let mut loading = View { leader: None, ..view(&[CatchingUp, StartStalled]) };
    loading.users = loading.users.with_provisional(true);
    assert_eq!(Handshake::of(&loading), Handshake::Withheld);
}

#[test]
fn starting_member_serves_only_a_plain_member_list_with_a_client_url() {
    let v3 = |linearizable| {
        CallNeeds::of_request(&RpcRequest::MemberList(MemberListRequest { linearizable }), false)
    };
    let v2 =
        |resource, target| CallNeeds::of_member_list(resource, &fixture::head(Method::Get, target));
    let members = v2(ViewResource::Members, "/v2/members").unwrap();
    let machines = v2(ViewResource::Machines, "/v2/machines").unwrap();
    let served = |view: &View| [v3(true), v3(false), members, machines].map(|it| it.are_met(view));
    let restarted = view(&[CatchingUp]);
    let founder = with_cluster(&restarted, |cluster| {
        cluster.members.values_mut().for_each(|member| member.client_urls.clear());
    });
    assert_eq!(served(&view(&[])), [true; 4]);
    assert_eq!(served(&restarted), [false, true, true, true]);
    assert_eq!(served(&founder), [false; 4]);
    assert_eq!(members.v2_refusal(&founder).status, 503);
    assert_eq!(v2(ViewResource::Members, SURVEY_PATHS[0]), None);
}
