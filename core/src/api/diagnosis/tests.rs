mod health;
mod migration;
mod quorum;
mod status;
mod stop;

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use alloc::{format, vec};

use serde_json::{Value, json};

use super::*;
use crate::base::http::CallResponse;
use crate::base::http::call_error::{CallError, CallErrorKind};
use crate::base::time::{WallTime, rfc3339};

const NOW: &str = "2026-01-31T12:00:00Z";

fn url(member: usize) -> String {
    format!("http://10.0.0.{member}:2379")
}

fn response(status: u16, body: &str) -> CallResponse {
    let headers = vec![("x-etcd-cluster-id".to_string(), "c1".to_string())];
    CallResponse { status, headers, body: body.to_string().into() }
}

/// The responses of one of three members with the IDs 1 to 3. `leader` is 0 if there is none.
fn responses(member: usize, leader: usize, condition: &Value) -> Vec<CallResponse> {
    let listed = |id: usize| {
        json!({"id": id.to_string(), "name": format!("infra{id}"), "clientURLs": [url(id)],
            "peerURLs": [format!("http://10.0.0.{id}:2380")]})
    };
    let members = json!({"members": [listed(1), listed(2), listed(3)]});
    let raft = json!({"id": member.to_string(), "lead": leader.to_string(), "term": 7,
        "commit": 100, "applied": 99});
    let vars = json!({"raft.status": raft, "quorate": condition});
    let metrics = format!(
        "etcd_disk_wal_fsync_duration_seconds_sum 0.{member}\n\
         etcd_disk_wal_fsync_duration_seconds_count 100\n\
         etcd_network_peer_round_trip_time_seconds_sum{{To=\"2\"}} 0.3\n\
         etcd_network_peer_round_trip_time_seconds_count{{To=\"2\"}} 100\n"
    );
    let progress = json!({"members": [{"id": "2", "role": "voter", "behind": 4, "healthy": true}]});
    let health = if leader == 0 { r#"{"health":"false","reason":"RAFT NO LEADER"}"# } else { "{}" };
    vec![
        response(200, &members.to_string()),
        response(200, &vars.to_string()),
        response(200, &metrics),
        response(if leader == 0 { 503 } else { 200 }, health),
        response(200, r#"{"etcdserver":"3.4.45","etcdcluster":"3.4.0"}"#),
        response(if leader == member { 200 } else { 403 }, &progress.to_string()),
    ]
}

/// Runs a survey that starts at member 1. `up` returns each member's responses or error.
fn survey(up: impl Fn(usize) -> Result<Vec<CallResponse>, CallError>) -> ClusterReport {
    crawl(Survey::new(&[url(1) + "/"]), up).report(now())
}

fn connection_refused() -> CallError {
    CallError::new(CallErrorKind::Refused, "connection refused")
}

fn now() -> WallTime {
    WallTime::from_unix_nanos(rfc3339::parse(NOW).unwrap())
}

/// Queries the URLs that `survey` has left.
fn crawl(mut survey: Survey, up: impl Fn(usize) -> Result<Vec<CallResponse>, CallError>) -> Survey {
    let mut queried = Vec::new();
    loop {
        let next = survey.next_urls();
        if next.is_empty() {
            break;
        }
        for url in next {
            let member = url.as_bytes()["http://10.0.0.".len()] - b'0';
            let responses = match up(member.into()) {
                Ok(responses) => responses.into_iter().map(Ok).collect(),
                Err(cause) => vec![Err(cause); SURVEY_PATHS.len()],
            };
            survey.record(&url, responses);
            queried.push(url);
        }
    }
    assert!(queried.len() <= 3, "{queried:?}");
    survey
}

fn healthy_condition() -> Value {
    json!({"version": "0.1.0"})
}

fn severities(report: &ClusterReport) -> Vec<Severity> {
    report.findings.iter().map(|finding| finding.severity).collect()
}

#[test]
fn healthy_cluster_has_no_findings() {
    let report = survey(|member| Ok(responses(member, 1, &healthy_condition())));
    assert!(report.well && report.findings.is_empty(), "{:?}", report.findings);
    assert_eq!((report.leader.as_str(), report.cluster_id.as_str()), ("1", "c1"));
    let roles: Vec<MemberRole> = report.members.iter().map(|member| member.role).collect();
    assert_eq!(roles, [MemberRole::Leader, MemberRole::Follower, MemberRole::Follower]);
    let second = &report.members[1];
    assert_eq!((second.behind, second.disk_ms, second.network_ms), (Some(4), Some(2.0), Some(3.0)));
    assert_eq!(report.members[2].behind, Some(1), "derived from its own applied index");
    assert_eq!(second.release, "0.1.0");
}

#[test]
fn refused_release_is_the_first_finding_with_a_remedy_that_keeps_the_quorum() {
    for (upgraded, remedy) in
        [(1, "start the earlier binary on infra1 again"), (2, "upgrade infra3;")]
    {
        let report = survey(|member| {
            let version = if member <= upgraded { "0.10.0" } else { "0.6.2" };
            Ok(responses(member, 2, &json!({"version": version})))
        });
        let [only] = &report.findings[..] else { panic!("{:?}", report.findings) };
        assert!(only.what.contains("runs Quorate 0.6.2"), "{only:?}");
        assert!(only.severity == Severity::Error && only.remedy.starts_with(remedy), "{only:?}");
    }
}

#[test]
fn mismatch_is_reported_once_with_the_members_names() {
    let findings = |out_of_service: &str, mismatches: Value| -> Vec<String> {
        let report = survey(|member| {
            let mut all = responses(member, 1, &healthy_condition());
            let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
            let cause = if member == 3 { out_of_service } else { "" };
            vars["quorate.corruption"] = json!({"outOfService": cause, "mismatches": mismatches});
            all[1] = response(200, &vars.to_string());
            Ok(all)
        });
        assert!(!report.well);
        report.findings.into_iter().map(|finding| finding.what).collect()
    };
    let mismatch =
        |id, outvoted| json!({"member": id, "index": 9, "parts": "keys", "outvoted": outvoted});
    assert_eq!(
        findings("its keys differ", json!([mismatch("3", true)])),
        ["infra3 is out of service: its keys differ"]
    );
    assert_eq!(
        findings("", json!([mismatch("3", true)])),
        ["the keys of infra3 differ from those of the majority at log index 9"]
    );
    assert_eq!(
        findings("", json!([mismatch("1", false), mismatch("2", false)])),
        ["the keys of these members do not all match, and no majority shows which are right: \
          infra1, infra2"]
    );
}

#[test]
fn unreachable_member_is_a_warning_with_remaining_tolerance() {
    let report = survey(|member| match member {
        3 => Err(connection_refused()),
        member => Ok(responses(member, 1, &healthy_condition())),
    });
    assert_eq!(severities(&report), [Severity::Warning]);
    assert!(!report.well);
    assert_eq!(
        report.findings[0].what,
        "infra3 is unreachable at http://10.0.0.3:2379: connection refused. If one more voter \
         fails, writes stop"
    );
}

#[test]
fn quorum_loss_is_reported_first_with_missing_members() {
    let waits =
        json!({"version": "0.1.0", "waitsFor": ["infra2 (2): no response at its peer URLs"]});
    let report = survey(|member| match member {
        1 => Ok(responses(member, 0, &waits)),
        _ => Err(connection_refused()),
    });
    assert_eq!(severities(&report), [Severity::Error, Severity::Warning, Severity::Warning]);
    let first = &report.findings[0];
    assert!(
        first.what.contains("1 of 3 voters are reachable. infra1 waits for infra2 (2)"),
        "{first:?}"
    );
    assert!(first.remedy.starts_with("start infra2 and infra3. "), "{first:?}");
    let report = survey(|member| Ok(responses(member, 0, &healthy_condition())));
    assert!(report.findings[0].remedy.contains("cannot reach each other"), "{report:?}");
}

#[test]
fn process_without_a_cluster_reports_what_it_waits_for() {
    let waits = json!({"waitsFor": ["infra2: connection refused"]});
    let report = survey(|_| {
        let mut replies = responses(1, 0, &waits);
        replies[0] = response(200, r#"{"members":[]}"#);
        Ok(replies)
    });
    let expected = "http://10.0.0.1:2379 waits for infra2: connection refused";
    assert_eq!((report.findings.len(), report.findings[0].what.as_str()), (1, expected));
}

#[test]
fn founders_that_all_run_are_referred_to_the_cause_of_their_wait() {
    let waits = json!({"waitsFor": ["7: it dials this address"]});
    let report = survey(|member| {
        let mut replies = responses(member, 0, &waits);
        let vars =
            json!({"raft.status": {"id": member.to_string(), "lead": "0"}, "quorate": waits});
        replies[1] = response(200, &vars.to_string());
        Ok(replies)
    });
    let first = &report.findings[0];
    assert!(first.what.starts_with("the cluster has not formed yet: 3 of 3"), "{first:?}");
    assert!(first.what.contains("infra1 waits for 7: it dials this address"), "{first:?}");
    assert!(first.remedy.is_empty(), "{first:?}");
}

/// The status if only member 1 responds, which has no cluster and reports this wait.
fn status_while_waiting(wait: &Value) -> ClusterStatus {
    let up = |member: usize| {
        if member != 1 {
            return Err("no response".into());
        }
        let waits = json!({"waitsFor": ["infra2: a cause"]});
        let mut replies = responses(1, 0, &waits);
        let vars = json!({"raft.status": {"id": "1"}, "quorate": waits, "quorate.wait": wait});
        replies[1] = response(200, &vars.to_string());
        Ok(replies)
    };
    crawl(Survey::new(&[url(1)]), up).status(now())
}

#[test]
fn status_prints_the_remedy_of_a_waiting_founder() {
    let status = status_while_waiting(&json!({"remedy": "use the same token"}));
    assert!(status.report.findings[0].remedy.starts_with("use the same token. "), "{status:?}");
}

#[test]
fn cluster_state_is_unknown_if_only_a_joiner_responds() {
    let status = status_while_waiting(&json!({"isJoining": true}));
    assert_eq!(status.headline, "The state of the cluster is unknown");
    assert_eq!(
        status.report.findings[0].what,
        "there is no report from infra2 and infra3. infra1 waits for infra2: a cause"
    );
}

#[test]
fn endpoints_are_named_if_no_member_responds() {
    let report = survey(|_| Err(connection_refused()));
    assert_eq!(severities(&report), [Severity::Error]);
    assert!(report.findings[0].what.contains("http://10.0.0.1:2379: connection refused"));
    let other = survey(|_| Ok(vec![response(404, "<html>")]));
    assert_eq!(severities(&other), [Severity::Error]);
}

#[test]
fn tls_mistake_gets_no_advice_to_start_or_restore() {
    for (outcome, advice) in [
        (Ok(vec![CallResponse { headers: Vec::new(), ..response(400, "") }]), "https://"),
        (
            Err(CallError::new(
                CallErrorKind::Certificate,
                "the certificate is from an unknown CA",
            )),
            "--cacert",
        ),
        (Err(CallError::new(CallErrorKind::Certificate, "the certificate has expired")), "Renew"),
    ] {
        let report = survey(|_| outcome.clone());
        assert_eq!(severities(&report), [Severity::Error]);
        let remedy = &report.findings[0].remedy;
        assert!(remedy.contains(advice), "{remedy}");
        assert!(!remedy.contains("start") && !remedy.contains("restore"), "{remedy}");
    }
}

#[test]
fn each_member_condition_gets_its_severity() {
    let certificate = |expiry| json!({"certificates": [{"flag": "cert-file", "subject": "CN=a", "ends": expiry}]});
    let refused = |at| json!({"refusedPeers": [{"at": at, "cause": "another cluster"}]});
    let disk = |free: u64| json!({"disks": [{"path": "/d", "free": free, "size": 100_u64 << 30}]});
    let elections = json!({"elections": vec![json!({"at": NOW, "term": 1, "leader": "1"}); 4]});
    for (condition, expected) in [
        (certificate("2026-01-30T00:00:00Z"), Some((Severity::Warning, "(CN=a) has expired"))),
        (certificate("2026-02-03T13:00:00Z"), Some((Severity::Warning, "expires in 3 days"))),
        (certificate("2026-02-20T13:00:00Z"), Some((Severity::Advice, "expires in 20 days"))),
        (certificate("2026-05-20T13:00:00Z"), None),
        (refused("2026-01-31T11:59:00Z"), Some((Severity::Warning, "another cluster"))),
        (refused("2026-01-31T10:59:00Z"), None),
        (disk(100 << 20), Some((Severity::Warning, "100 MiB left in /d"))),
        (disk(5 << 30), None),
        (json!({"diskFull": "no space"}), Some((Severity::Warning, "refuses writes: no space"))),
        (json!({"lostData": "a copy"}), Some((Severity::Warning, "does not vote: a copy"))),
        (elections, Some((Severity::Advice, "4 elections within an hour"))),
    ] {
        let healthy = json!({});
        let report = survey(|member| {
            Ok(responses(member, 1, if member == 2 { &condition } else { &healthy }))
        });
        let found: Vec<_> =
            report.findings.iter().map(|it| (it.severity, it.what.as_str())).collect();
        match expected {
            None => assert!(found.is_empty(), "{condition}: {found:?}"),
            Some((severity, text)) => assert!(
                matches!(found.as_slice(), [(actual, what)] if *actual == severity && what.contains(text)),
                "{condition}: {found:?}"
            ),
        }
    }
}

/// Adds the variable `quorate.health` to the responses of a member.
fn with_health_report(mut all: Vec<CallResponse>, health: Value) -> Vec<CallResponse> {
    let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
    vars["quorate.health"] = health;
    all[1] = response(200, &vars.to_string());
    all
}

#[test]
fn only_current_refusals_are_reported() {
    let logged = json!({"refusedPeers": [{"at": NOW, "cause": "past"}]});
    let report = survey(|member| {
        let current = Vec::from_iter((member == 2).then_some("current"));
        Ok(with_health_report(responses(member, 1, &logged), json!({"refusals": current})))
    });
    let found = Vec::from_iter(report.findings.iter().map(|it| it.what.as_str()));
    assert_eq!(found, ["infra2 refuses a peer: current"]);
}

#[test]
fn election_reason_comes_from_the_winner() {
    let election = |reason: &str| {
        json!({"elections": [
        {"at": "2026-01-01T00:00:00Z", "term": 3, "leader": "3", "reason": "old"},
        {"at": NOW, "term": 7, "leader": "1", "reason": reason}]})
    };
    let report = survey(|member| {
        let reason = ["", "the leader did not respond", "", "another reason"][member];
        Ok(responses(member, 1, &election(reason)))
    });
    assert_eq!(report.election.unwrap().reason, "the leader did not respond");
}

#[test]
fn member_reachable_only_by_the_leader_is_advice() {
    let report = survey(|member| match member {
        2 => Err("timeout".into()),
        member => Ok(responses(member, 1, &healthy_condition())),
    });
    assert_eq!(severities(&report), [Severity::Advice]);
    assert!(report.findings[0].what.ends_with("The leader can reach it"), "{report:?}");
}

#[test]
fn untrusted_certificates_are_no_loss_of_quorum() {
    for leader in [2, 0] {
        let report = survey(|member| match member {
            1 => Ok(responses(1, leader, &healthy_condition())),
            _ => Err(CallError::new(
                CallErrorKind::Certificate,
                "invalid peer certificate: UnknownIssuer",
            )),
        });
        let remedies = |text| report.findings.iter().filter(|it| it.remedy.contains(text)).count();
        assert_eq!(
            (remedies("-trusted-ca-file"), remedies("-force-new-cluster")),
            (2, 0),
            "{report:?}"
        );
        assert_eq!(severities(&report).contains(&Severity::Error), leader == 0, "{report:?}");
    }
}

#[test]
fn quorum_loss_is_reported_despite_a_stale_leader() {
    let report = survey(|member| match member {
        1 => {
            let mut responses = responses(1, 1, &healthy_condition());
            responses[5] = response(200, r#"{"members":[]}"#);
            Ok(responses)
        }
        _ => Err(connection_refused()),
    });
    assert!(report.findings[0].what.starts_with("there is no quorum"), "{report:?}");
}

#[test]
fn forming_cluster_is_not_advised_to_force_a_new_one() {
    let waits = json!({"waitsFor": ["infra2: connection refused"]});
    let report = survey(|member| match member {
        1 => {
            let mut responses = responses(1, 0, &waits);
            let vars = json!({"raft.status": {"id": "1", "lead": "0"}, "quorate": waits});
            responses[1] = response(200, &vars.to_string());
            Ok(responses)
        }
        _ => Err(connection_refused()),
    });
    let first = &report.findings[0];
    assert!(first.what.starts_with("the cluster has not formed yet: 1 of 3"), "{first:?}");
    assert_eq!(
        first.remedy,
        "start infra2 and infra3 if down. If the cluster has run before, start all its members"
    );
}

/// A cluster with a fourth member, a learner that has not published its name yet.
fn with_new_learner(healthy: bool, transfer: &Value) -> ClusterReport {
    survey(|member| {
        let mut responses = responses(member, 1, &healthy_condition());
        let followed =
            json!({"id": "4", "role": "learner", "healthy": healthy, "transfer": transfer});
        let listed = json!({"id": "4", "peerURLs": ["http://10.0.0.4:2380"]});
        for (index, added) in [(0, listed), (5, followed)] {
            let mut body: Value = serde_json::from_slice(&responses[index].body).unwrap();
            body["members"].as_array_mut().unwrap().push(added);
            responses[index].body = body.to_string().into();
        }
        Ok(responses)
    })
}

#[test]
fn new_learner_shows_its_transfer_and_is_not_called_unstarted() {
    let running = json!({"index": 9, "received": 120_000_000, "total": 2_000_000_000});
    let mut failing = running.clone();
    failing["failure"] = "its disk is full".into();
    let progress = "the leader's snapshot: 120 of 2000 MB (6 %)";
    for (healthy, transfer, role, is_healthy, what) in [
        (true, &running, MemberRole::Learner, true, format!("4 is fetching {progress}")),
        (
            true,
            &failing,
            MemberRole::Learner,
            false,
            format!("4 cannot fetch {progress}: its disk is full"),
        ),
        (false, &running, MemberRole::Silent, false, format!("4 has stopped fetching {progress}")),
    ] {
        let report = with_new_learner(healthy, transfer);
        let found: Vec<&String> = report.findings.iter().map(|finding| &finding.what).collect();
        assert_eq!((report.members[0].role, report.well, found), (role, is_healthy, vec![&what]));
    }
    assert_eq!(with_new_learner(false, &Value::Null).members[0].role, MemberRole::Unstarted);
}

#[test]
fn kind_of_an_error_decides_and_its_message_does_not() {
    let suggests_forced_start = |kind, message| {
        let mut survey = Survey::new(&[url(1)]);
        survey.record(&url(1), responses(1, 0, &healthy_condition()).into_iter().map(Ok).collect());
        for member in [2, 3] {
            survey.record(&url(member), vec![Err(CallError::new(kind, message))]);
        }
        survey.report(now()).findings.iter().any(|it| it.remedy.contains("-force-new-cluster"))
    };
    assert!(!suggests_forced_start(CallErrorKind::Certificate, "refused"));
    assert!(suggests_forced_start(CallErrorKind::Other, "cannot resolve certificate.example"));
}
