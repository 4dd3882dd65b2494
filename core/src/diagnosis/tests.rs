use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use alloc::{format, vec};

use serde_json::{Value, json};

use super::*;
use crate::base::http::Answer;
use crate::base::time::Wall;
use crate::base::time::rfc3339;

const NOW: &str = "2026-01-31T12:00:00Z";

fn url(member: usize) -> String {
    format!("http://10.0.0.{member}:2379")
}

fn answer(status: u16, body: &str) -> Answer {
    let headers = vec![("x-etcd-cluster-id".to_string(), "c1".to_string())];
    Answer { status, headers, body: body.to_string().into() }
}

/// The answers of a member of three, whose IDs are their numbers. `leader` is 0 if there is none.
fn answers(member: usize, leader: usize, condition: &Value) -> Vec<Answer> {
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
        answer(200, &members.to_string()),
        answer(200, &vars.to_string()),
        answer(200, &metrics),
        answer(if leader == 0 { 503 } else { 200 }, health),
        answer(200, r#"{"etcdserver":"3.4.45","etcdcluster":"3.4.0"}"#),
        answer(if leader == member { 200 } else { 403 }, &progress.to_string()),
    ]
}

/// Asks member 1 first. `up` says what becomes of each member.
fn survey(up: impl Fn(usize) -> Result<Vec<Answer>, String>) -> Report {
    let mut survey = Survey::new(&[url(1) + "/"]);
    let mut asked = Vec::new();
    loop {
        let next = survey.next_urls();
        if next.is_empty() {
            break;
        }
        for url in next {
            let member = url.as_bytes()["http://10.0.0.".len()] - b'0';
            let answers = match up(member.into()) {
                Ok(answers) => answers.into_iter().map(Ok).collect(),
                Err(cause) => vec![Err(cause); PATHS.len()],
            };
            survey.answered(&url, answers);
            asked.push(url);
        }
    }
    assert!(asked.len() <= 3, "{asked:?}");
    survey.report(Wall::from_unix_nanos(rfc3339::parse(NOW).unwrap()))
}

fn well() -> Value {
    json!({"version": "0.1.0"})
}

fn severities(report: &Report) -> Vec<Severity> {
    report.findings.iter().map(|finding| finding.severity).collect()
}

#[test]
fn a_sound_cluster_has_no_findings() {
    let report = survey(|member| Ok(answers(member, 1, &well())));
    assert!(report.well && report.findings.is_empty(), "{:?}", report.findings);
    assert_eq!((report.leader.as_str(), report.cluster_id.as_str()), ("1", "c1"));
    let roles: Vec<Role> = report.members.iter().map(|member| member.role).collect();
    assert_eq!(roles, [Role::Leader, Role::Follower, Role::Follower]);
    let second = &report.members[1];
    assert_eq!((second.behind, second.disk_ms, second.network_ms), (Some(4), Some(2.0), Some(3.0)));
    assert_eq!(report.members[2].behind, Some(1), "by its own word");
    assert_eq!(second.release, "0.1.0");
}

#[test]
fn one_silent_member_is_a_warning_that_says_what_else_may_fail() {
    let report = survey(|member| match member {
        3 => Err("connection refused".to_string()),
        member => Ok(answers(member, 1, &well())),
    });
    assert_eq!(severities(&report), [Severity::Warning]);
    assert!(!report.well);
    assert_eq!(
        report.findings[0].what,
        "infra3 does not answer at http://10.0.0.3:2379: connection refused. If one more voter \
         fails, writes stop"
    );
}

#[test]
fn without_a_quorum_the_missing_members_are_named_first() {
    let waits = json!({"version": "0.1.0", "waitsFor": ["infra2 (2): no answer at its peer URLs"]});
    let report = survey(|member| match member {
        1 => Ok(answers(member, 0, &waits)),
        _ => Err("connection refused".to_string()),
    });
    assert_eq!(severities(&report), [Severity::Error, Severity::Warning, Severity::Warning]);
    let first = &report.findings[0];
    assert!(
        first.what.contains("1 of 3 voters are there. infra1 waits for infra2 (2)"),
        "{first:?}"
    );
    assert!(first.remedy.starts_with("start infra2 and infra3. "), "{first:?}");
    let report = survey(|member| Ok(answers(member, 0, &well())));
    assert!(report.findings[0].remedy.contains("cannot reach each other"), "{report:?}");
}

#[test]
fn a_process_that_looks_for_its_cluster_says_what_it_waits_for() {
    let waits = json!({"waitsFor": ["infra2: connection refused"]});
    let report = survey(|_| {
        let mut said = answers(1, 0, &waits);
        said[0] = answer(200, r#"{"members":[]}"#);
        Ok(said)
    });
    let expected = "http://10.0.0.1:2379 waits for infra2: connection refused";
    assert_eq!((report.findings.len(), report.findings[0].what.as_str()), (1, expected));
}

#[test]
fn with_nobody_there_the_endpoints_are_named() {
    let report = survey(|_| Err("connection refused".to_string()));
    assert_eq!(severities(&report), [Severity::Error]);
    assert!(report.findings[0].what.contains("http://10.0.0.1:2379: connection refused"));
    let other = survey(|_| Ok(vec![answer(404, "<html>")]));
    assert_eq!(severities(&other), [Severity::Error]);
}

#[test]
fn each_condition_is_judged() {
    let certificate =
        |ends| json!({"certificates": [{"flag": "cert-file", "subject": "CN=a", "ends": ends}]});
    let refused = |at| json!({"refusedPeers": [{"at": at, "cause": "another cluster"}]});
    let disk = |free: u64| json!({"disks": [{"path": "/d", "free": free, "size": 100_u64 << 30}]});
    let elections = json!({"elections": vec![json!({"at": NOW, "term": 1, "leader": "1"}); 4]});
    for (condition, wanted) in [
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
        let sound = json!({});
        let report =
            survey(|member| Ok(answers(member, 1, if member == 2 { &condition } else { &sound })));
        let found: Vec<_> =
            report.findings.iter().map(|it| (it.severity, it.what.as_str())).collect();
        match wanted {
            None => assert!(found.is_empty(), "{condition}: {found:?}"),
            Some((severity, words)) => assert!(
                matches!(found.as_slice(), [(said, what)] if *said == severity && what.contains(words)),
                "{condition}: {found:?}"
            ),
        }
    }
}

#[test]
fn the_winner_says_why_there_was_an_election() {
    let election = |reason: &str| {
        json!({"elections": [
        {"at": "2026-01-01T00:00:00Z", "term": 3, "leader": "3", "reason": "old"},
        {"at": NOW, "term": 7, "leader": "1", "reason": reason}]})
    };
    let report = survey(|member| {
        let reason = ["", "the leader did not answer", "", "another reason"][member];
        Ok(answers(member, 1, &election(reason)))
    });
    assert_eq!(report.election.unwrap().reason, "the leader did not answer");
}

#[test]
fn a_member_that_only_the_leader_reaches_is_no_loss() {
    let report = survey(|member| match member {
        2 => Err("timeout".to_string()),
        member => Ok(answers(member, 1, &well())),
    });
    assert_eq!(severities(&report), [Severity::Advice]);
    assert!(report.findings[0].what.ends_with("The leader hears from it"), "{report:?}");
}

#[test]
fn a_leader_that_has_just_lost_its_quorum_is_no_comfort() {
    let report = survey(|member| match member {
        1 => {
            let mut answers = answers(1, 1, &well());
            answers[5] = answer(200, r#"{"members":[]}"#);
            Ok(answers)
        }
        _ => Err("connection refused".to_string()),
    });
    assert!(report.findings[0].what.starts_with("there is no quorum"), "{report:?}");
}

#[test]
fn members_that_wait_for_each_other_need_no_new_cluster() {
    let waits = json!({"waitsFor": ["infra2: connection refused"]});
    let report = survey(|member| match member {
        1 => {
            let mut answers = answers(1, 0, &waits);
            let vars = json!({"raft.status": {"id": "1", "lead": "0"}, "quorate": waits});
            answers[1] = answer(200, &vars.to_string());
            Ok(answers)
        }
        _ => Err("connection refused".to_string()),
    });
    let first = &report.findings[0];
    assert!(first.what.starts_with("the cluster has not formed yet: 1 of 3"), "{first:?}");
    assert_eq!(first.remedy, "start infra2 and infra3. All members need the same -initial-cluster");
}

/// A cluster with a fourth member, a learner that has not published its name yet.
fn with_new_learner(healthy: bool, transfer: &Value) -> Report {
    survey(|member| {
        let mut answers = answers(member, 1, &well());
        let followed =
            json!({"id": "4", "role": "learner", "healthy": healthy, "transfer": transfer});
        let listed = json!({"id": "4", "peerURLs": ["http://10.0.0.4:2380"]});
        for (place, added) in [(0, listed), (5, followed)] {
            let mut body: Value = serde_json::from_slice(&answers[place].body).unwrap();
            body["members"].as_array_mut().unwrap().push(added);
            answers[place].body = body.to_string().into();
        }
        Ok(answers)
    })
}

#[test]
fn new_learner_shows_its_transfer_and_is_not_called_unstarted() {
    let running = json!({"index": 9, "received": 120_000_000, "total": 2_000_000_000});
    let mut failing = running.clone();
    failing["failure"] = "its disk is full".into();
    let progress = "the leader's snapshot: 120 of 2000 MB (6 %)";
    for (healthy, transfer, role, well, what) in [
        (true, &running, Role::Learner, true, format!("4 is fetching {progress}")),
        (
            true,
            &failing,
            Role::Learner,
            false,
            format!("4 cannot fetch {progress}: its disk is full"),
        ),
        (false, &running, Role::Silent, false, format!("4 has stopped fetching {progress}")),
    ] {
        let report = with_new_learner(healthy, transfer);
        let found: Vec<&String> = report.findings.iter().map(|finding| &finding.what).collect();
        assert_eq!((report.members[0].role, report.well, found), (role, well, vec![&what]));
    }
    assert_eq!(with_new_learner(false, &Value::Null).members[0].role, Role::Unstarted);
}
