//! Tests what a survey says about capacity, usage, lag, and clusters of etcd.

use super::*;
use crate::proto::ResponseHeader;
use crate::proto::cluster::{Member, MembersResponse};

const VARS: usize = 1;
const METRICS: usize = 2;
const HEALTH: usize = 3;
const PROGRESS: usize = 5;

/// The status of a cluster in which `edit` changes the responses of each healthy member.
fn status(edit: impl Fn(usize, &mut Vec<CallResponse>)) -> ClusterStatus {
    let up = |member| {
        let mut responses = responses(member, 1, &healthy_condition());
        edit(member, &mut responses);
        Ok(responses)
    };
    crawl(Survey::new(&[url(1)]), up).status(now())
}

/// The status if member 2 has this capacity, and the others have an empty store.
fn with_capacity(capacity: &Value, has_alarm: bool) -> ClusterStatus {
    status(|member, responses| {
        let mut vars: Value = serde_json::from_slice(&responses[VARS].body).unwrap();
        vars["quorate.capacity"] =
            if member == 2 { capacity.clone() } else { json!({"quota": 1000}) };
        responses[VARS] = response(200, &vars.to_string());
        responses[METRICS] = response(200, "etcd_debugging_mvcc_current_revision 77\n");
        if has_alarm {
            responses[HEALTH] = response(503, r#"{"health":"false","reason":"ALARM NOSPACE"}"#);
        }
    })
}

#[test]
fn cluster_is_not_called_down_while_one_member_is_out_of_service() {
    let status = status(|member, responses| {
        let mut vars: Value = serde_json::from_slice(&responses[VARS].body).unwrap();
        let cause = if member == 3 { "its keys differ" } else { "" };
        vars["quorate.corruption"] = json!({"outOfService": cause, "mismatches": []});
        responses[VARS] = response(200, &vars.to_string());
    });
    assert_eq!(status.headline, "The cluster needs urgent attention", "{:?}", status.report);
}

#[test]
fn capacity_is_one_finding_with_a_remedy_that_fits() {
    let store = |bytes: u64, live: u64| json!({"bytes": bytes, "liveBytes": live, "quota": 1000});
    let with = |mut capacity: Value, name: &str, value: Value| {
        capacity[name] = value;
        capacity
    };
    let full = |capacity| with(capacity, "full", true.into());
    let in_memory =
        with(with(store(500, 500), "memoryBytes", 90.into()), "memoryLimit", 100.into());
    for (capacity, headline, problem, remedy) in [
        (
            full(store(990, 990)),
            "The cluster refuses writes",
            "is full, and refuses writes: it holds 990 B, 99 % of its quota of 1000 B",
            "delete keys and compact the history, or raise -quota-backend-bytes",
        ),
        (
            full(store(990, 100)),
            "The cluster refuses writes",
            "is full",
            "free 890 B of history: quorate compaction 77.",
        ),
        (full(store(100, 100)), "The cluster refuses writes", "only holds 100 B", "alarm disarm"),
        (store(800, 800), "The cluster works, but needs attention", "80 %", "delete keys"),
        (in_memory, "The cluster works, but needs attention", "90 % of its memory", "more memory"),
        (
            with(store(100, 100), "secondsUntilFull", 600.into()),
            "The cluster is healthy",
            "will be full in 10 minutes at this rate",
            "delete keys",
        ),
    ] {
        let status = with_capacity(&capacity, capacity["full"] == true);
        let [finding] = &status.report.findings[..] else { panic!("{status:?}") };
        assert_eq!(status.headline, headline, "{capacity}");
        assert!(finding.what.contains(problem) && finding.remedy.contains(remedy), "{finding:?}");
    }
    assert_eq!(with_capacity(&store(799, 799), false).report.findings, []);
}

#[test]
fn member_with_a_smaller_quota_is_named() {
    let findings = with_capacity(&json!({"bytes": 90, "quota": 100}), false).report.findings;
    assert!(findings[0].what.starts_with("the store of infra2 holds 90 B"), "{findings:?}");
    assert!(findings[1].what.starts_with("infra2 has a quota of 100 B"), "{findings:?}");
}

#[test]
fn lag_of_a_member_that_the_leader_has_never_heard_is_unknown() {
    let lag = |matched: u64, is_up: bool| {
        let report = survey(|member| {
            let mut responses = responses(member, 1, &healthy_condition());
            let follower = json!({"id": "3", "match": matched, "behind": 592 - matched});
            responses[PROGRESS].body = json!({"members": [follower]}).to_string().into();
            if member != 3 || is_up { Ok(responses) } else { Err(connection_refused()) }
        });
        report.members[2].behind
    };
    assert_eq!([lag(0, false), lag(590, false), lag(0, true)], [None, Some(2), Some(1)]);
}

#[test]
fn usage_of_the_members_is_added_up_and_can_be_withheld() {
    let status = status(|member, responses| {
        let client = json!({"name": "10.0.0.9", "requestsPerSecond": 10.0, "meanMs": member});
        let usage = json!({
            "largestPrefixes": [{"prefix": "/secret/", "bytes": member}],
            "activity": {"seconds": 60, "clients": [client]},
            "slowRequests": [{"at": format!("2026-01-31T11:00:0{member}Z"), "key": "/secret/a"}],
        });
        responses.push(response(if member == 3 { 401 } else { 200 }, &usage.to_string()));
    });
    let usage = status.usage.as_ref().unwrap();
    let [client] = &usage.activity.as_ref().unwrap().clients[..] else { panic!("{usage:?}") };
    assert_eq!((client.requests_per_second, client.mean_ms), (20.0, Some(1.5)));
    assert_eq!(usage.largest_prefixes[0].bytes, 2);
    assert_eq!(Vec::from_iter(usage.slow_requests.iter().map(|slow| &slow.member)), ["2", "1"]);
    assert_eq!(status.usage_withheld, ["3"]);
    let public = serde_json::to_string(&status.without_usage()).unwrap();
    assert!(!public.contains("secret") && !public.contains("10.0.0.9"), "{public}");
}

/// The responses of etcd 3.5, which serves neither the v2 API nor Quorate's resources.
fn etcd_responses(member: usize) -> Vec<CallResponse> {
    let mut responses = responses(member, 1, &Value::Null);
    for missing in [0, PROGRESS] {
        responses[missing] = response(404, "404 page not found\n");
    }
    let metrics = "etcd_mvcc_db_total_size_in_bytes 20480\netcd_server_quota_backend_bytes 2e+09";
    responses[METRICS] = response(200, metrics);
    for response in &mut responses {
        response.headers.clear();
    }
    responses
}

#[test]
fn members_of_etcd_without_v2_are_listed_by_the_v3_api() {
    let up = |member| Ok(etcd_responses(member));
    let mut survey = crawl(Survey::new(&[url(1)]), up);
    assert_eq!(survey.next_v3_url(), Some(url(1)));

    let mut refused = survey.clone();
    refused.record_member_list(&url(1), Err("user name is empty".into()));
    assert_eq!(refused.next_v3_url(), None);
    let findings = refused.report(now()).findings;
    assert!(findings[0].what.ends_with("list its members: user name is empty"), "{findings:?}");

    let member = |id: usize| Member {
        id: id as u64,
        name: format!("infra{id}"),
        client_ur_ls: vec![url(id)],
        ..Member::default()
    };
    let header = Some(ResponseHeader { cluster_id: 0xc1, ..ResponseHeader::default() });
    let list = MembersResponse { header, members: [1, 2, 3].map(member).into() };
    survey.record_member_list(&url(1), Ok(list));
    let survey = crawl(survey, up);
    let ClusterStatus { headline, report, capacity, .. } = survey.status(now());
    assert_eq!((survey.next_v3_url(), headline), (None, "The cluster is healthy"), "{report:?}");
    let roles: Vec<MemberRole> = report.members.iter().map(|member| member.role).collect();
    assert_eq!(roles, [MemberRole::Leader, MemberRole::Follower, MemberRole::Follower]);
    assert_eq!(report.cluster_id, "c1");
    assert_eq!(capacity.map(|it| (it.bytes, it.quota)), Some((20480, Some(2_000_000_000))));
}
