use super::*;
use crate::api::diagnosis::report::Finding;

/// The responses of a member without a leader, whose log ends at this term and index.
fn leaderless(member: usize, (term, index): (u64, u64), problems: &[&str]) -> Vec<CallResponse> {
    let mut all = responses(member, 0, &healthy_condition());
    let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
    vars["quorate.log"] = json!({"last": {"term": term, "index": index}});
    vars["quorate.health"] = json!({"problems": problems});
    all[1] = response(200, &vars.to_string());
    all
}

#[test]
fn forced_start_is_suggested_for_the_newest_log_if_a_majority_has_lost_data() {
    let report = survey(|member| {
        Ok(match member {
            1 => leaderless(1, (5, 900), &[]),
            2 => leaderless(2, (6, 100), &["data_lost"]),
            _ => leaderless(3, (6, 99), &["data_lost"]),
        })
    });
    let first = &report.findings[0];
    assert!(first.what.ends_with("reachable, but infra2 and infra3 cannot vote"), "{first:?}");
    assert!(first.remedy.contains("start infra2 with -force-new-cluster"), "{first:?}");
    assert!(first.remedy.contains("directory of each other member aside"), "{first:?}");
}

/// The first finding if members 1 and 2 run, and 2 has the newer log and has applied these voters.
fn finding_if_newest_counts(voters: &[&str], is_third_up: bool) -> Finding {
    let report = survey(|member| {
        if member == 3 && !is_third_up {
            return Err(connection_refused());
        }
        let (index, voters) = if member == 2 { (101, voters) } else { (100, &["1", "2", "3"][..]) };
        let mut all = leaderless(member, (5, index), &[]);
        let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
        vars["quorate.log"]["voters"] = json!(voters);
        all[1] = response(200, &vars.to_string());
        Ok(all)
    });
    report.findings[0].clone()
}

#[test]
fn forced_start_is_suggested_if_the_newest_log_blocks_each_election() {
    // It has not applied the removal of 4, or its own addition.
    for voters in [&["1", "2", "3", "4"][..], &["1", "3"]] {
        let first = finding_if_newest_counts(voters, false);
        assert!(first.what.contains("elected: infra2 has the newest log"), "{first:?}");
        assert!(first.remedy.starts_with("start infra3"), "{first:?}");
        assert!(first.remedy.contains("start infra2 with -force-new-cluster"), "{first:?}");
        let first = finding_if_newest_counts(voters, true);
        assert!(!first.remedy.contains("-force-new-cluster"), "1 and 3 can elect: {first:?}");
    }
    let first = finding_if_newest_counts(&["1", "2", "3"], false);
    assert!(first.remedy.contains("cannot reach each other"), "{first:?}");
}

#[test]
fn remedy_looks_for_newer_data_before_a_forced_start() {
    for (index, is_named) in [(101, true), (100, false)] {
        let report = survey(|member| match member {
            1 => Ok(leaderless(1, (6, index), &["directory_lost", "data_lost"])),
            2 => Ok(leaderless(2, (6, 100), &[])),
            _ => Err(connection_refused()),
        });
        let remedy = &report.findings[0].remedy;
        assert!(remedy.contains("start infra2 with -force-new-cluster"), "{remedy}");
        assert_eq!(remedy.contains("first look for newer data on infra1:"), is_named, "{remedy}");
    }
}

#[test]
fn forced_start_is_suggested_if_a_running_majority_has_lost_its_directories() {
    let remedy = |lost| {
        let problems = |member| if member <= lost { &["directory_lost"][..] } else { &[] };
        let report = survey(|member| Ok(leaderless(member, (6, 100), problems(member))));
        report.findings[0].remedy.clone()
    };
    assert!(remedy(2).contains("start infra3 with -force-new-cluster"), "{}", remedy(2));
    assert_eq!(remedy(3), "follow the remedy for each disk or data directory below");
}

/// The remedy if `infra1` has committed index 120, but its disk has stalled at 100. `infra2` has
/// `index` on disk, and the other voters are down.
fn remedy_beside_stalled_disk(index: u64, is_older_release: bool) -> String {
    let report = survey(|member| {
        let (mut all, commit) = match member {
            1 => (leaderless(1, (6, 100), &["disk_stalled"]), 120),
            2 => (leaderless(2, (6, index), &["data_lost"]), index),
            _ => return Err(connection_refused()),
        };
        let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
        vars["raft.status"]["commit"] = json!(commit);
        if member == 2 && is_older_release {
            vars["quorate.log"] = Value::Null;
        }
        all[1] = response(200, &vars.to_string());
        Ok(all)
    });
    report.findings[0].remedy.clone()
}

#[test]
fn writes_that_are_only_in_memory_decide_no_forced_start_and_are_saved_first() {
    for is_older_release in [false, true] {
        let remedy = remedy_beside_stalled_disk(120, is_older_release);
        assert!(remedy.contains("start infra2 with -force-new-cluster"), "{remedy}");
        for index in [90, 119] {
            let remedy = remedy_beside_stalled_disk(index, is_older_release);
            assert!(remedy.contains("repair the disk of infra1, and do not stop"), "{remedy}");
            assert!(!remedy.contains("-force-new-cluster"), "{remedy}");
        }
    }
}

#[test]
fn forced_start_is_not_suggested_while_a_member_has_a_leader() {
    for (health, works) in [(r#"{"health":"true"}"#, true), ("{}", false)] {
        let report = survey(|member| match member {
            1 => {
                let mut all = responses(1, 2, &healthy_condition());
                all[3] = response(200, health);
                Ok(all)
            }
            _ => Err(connection_refused()),
        });
        assert_eq!(severities(&report).contains(&Severity::Error), !works, "{report:?}");
        assert!(report.findings.iter().all(|it| !it.remedy.contains("-force")), "{report:?}");
    }
}

/// The links of a member without any stream.
fn no_links(member: usize) -> Value {
    let peers = (1..=3).filter(|peer| *peer != member);
    peers.map(|peer| (peer.to_string(), json!({"outgoing": false, "incoming": false}))).collect()
}

#[test]
fn forced_start_is_suggested_if_members_refuse_each_other() {
    let report = survey(|member| {
        if member == 3 {
            return Err(connection_refused());
        }
        let health = json!({"rejectedBy": [(3 - member).to_string()], "links": no_links(member)});
        Ok(with_health_report(leaderless(member, (6, 100), &[]), health))
    });
    let remedy = &report.findings[0].remedy;
    assert!(remedy.starts_with("start infra3") && remedy.contains("-force-new"), "{remedy}");
    let cause = "infra1 refuses a peer: infra2 had another data directory before";
    assert!(report.findings.iter().any(|it| it.what == cause), "{report:?}");
    assert!(report.findings.iter().all(|it| !it.remedy.contains("firewall")), "{report:?}");
}

#[test]
fn firewalls_are_not_blamed_beside_a_certificate_error() {
    let certificate =
        json!({"flag": "peer-cert-file", "subject": "CN=a", "ends": "2026-01-30T00:00:00Z"});
    let expired = survey(|member| {
        let all = responses(member, 0, &json!({"certificates": [certificate]}));
        Ok(with_health_report(all, json!({"links": no_links(member)})))
    });
    let untrusted = survey(|member| match member {
        2 => Err(CallError::new(CallErrorKind::Certificate, "invalid peer certificate")),
        _ => Ok(responses(member, 1, &healthy_condition())),
    });
    for report in [expired, untrusted] {
        assert!(report.findings[0].remedy.contains("certificate"), "{report:?}");
        assert!(report.findings.iter().all(|it| !it.remedy.contains("firewall")), "{report:?}");
    }
}

#[test]
fn remedy_starts_unlisted_members_if_only_a_learner_has_listed_them() {
    for (learner, is_named) in [("1", true), ("3", false)] {
        let report = survey(|member| {
            if member > 1 {
                return Err(connection_refused());
            }
            let mut all = leaderless(1, (6, 100), &[]);
            let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
            vars["quorate.log"]["learners"] = json!([learner]);
            all[1] = response(200, &vars.to_string());
            Ok(all)
        });
        let (before_force, _) = report.findings[0].remedy.split_once("If no majority").unwrap();
        assert_eq!(before_force.contains("member that is not listed"), is_named, "{before_force}");
    }
}

/// The status of members that have restarted in term 3. Each has a log from a first to a last index, and
/// has committed all of it. Only `infra1` knows that it has lost data.
fn status_of_copies(logs: [(u64, u64); 3]) -> ClusterReport {
    survey(|member| {
        let (first, last) = logs[member - 1];
        let problems: &[&str] = if member == 1 { &["data_lost"] } else { &[] };
        let mut all = leaderless(member, (3, last), problems);
        let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
        let entry = |index| json!({"term": 3, "index": index});
        vars["quorate.log"]["summary"] = json!({
            "term": 4, "isLeader": false, "isReady": false, "isDiscarded": false,
            "last": entry(last), "committed": entry(last), "termStarts": [entry(first)],
            "hasLostData": member == 1,
        });
        all[1] = response(200, &vars.to_string());
        Ok(all)
    })
}

#[test]
fn operator_must_choose_a_log_if_the_newest_does_not_reach_back_to_an_intact_one() {
    for logs in [[(900, 1000), (1, 950), (1, 500)], [(900, 1000), (1, 500), (1, 500)]] {
        let first = &status_of_copies(logs).findings[0];
        assert!(first.what.starts_with("writes fail, because the logs of infra1 and"), "{first:?}");
        assert!(first.remedy.contains("start either infra1 or infra"), "{first:?}");
    }
    // The members elect a leader by themselves: the newest log has proof, or an intact one has its commits.
    for logs in [[(400, 1000), (1, 950), (1, 500)], [(900, 1000), (1, 1000), (1, 500)]] {
        let report = status_of_copies(logs);
        assert!(report.findings.iter().all(|it| !it.remedy.contains("-force")), "{report:?}");
    }
}

#[test]
fn member_that_lacks_its_own_addition_is_not_offered_for_a_forced_start() {
    for lacks_own_addition in [false, true] {
        let report = survey(|member| {
            let mut all = leaderless(1, (6, 1), &[]);
            let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
            vars["quorate.log"]["learners"] = json!(["1"]);
            vars["quorate.log"]["lacksOwnAddition"] = json!(lacks_own_addition);
            vars["raft.status"]["commit"] = json!(1);
            all[1] = response(200, &vars.to_string());
            if member == 1 { Ok(all) } else { Err(connection_refused()) }
        });
        let remedy = &report.findings[0].remedy;
        assert!(remedy.starts_with("start infra2 and infra3"), "{remedy}");
        assert_eq!(remedy.contains("-force-new-cluster"), !lacks_own_addition, "{remedy}");
    }
}

#[test]
fn endpoint_that_is_down_and_not_listed_is_started_before_a_forced_start() {
    for (endpoint, is_unlisted) in [(3, false), (4, true)] {
        let mut survey = Survey::new(&[url(1), url(endpoint)]);
        survey.record(&url(1), leaderless(1, (6, 100), &[]).into_iter().map(Ok).collect());
        survey.record(&url(endpoint), vec![Err(connection_refused())]);
        let remedy = &survey.report(now()).findings[0].remedy;
        assert_eq!(remedy.contains("each member that is not listed"), is_unlisted, "{remedy}");
    }
}

#[test]
fn cluster_does_not_work_while_its_leader_commits_nothing() {
    let status = |stalled_seconds: Option<u64>| {
        let survey = crawl(Survey::new(&[url(1)]), |member| {
            let mut all = responses(member, 1, &healthy_condition());
            let follower = json!({"id": "2", "match": 40, "fed": "snapshot", "healthy": true});
            let progress =
                json!({"committed": 100, "stalledSeconds": stalled_seconds, "members": [follower]});
            all[5] = response(if member == 1 { 200 } else { 403 }, &progress.to_string());
            if member == 3 { Err(connection_refused()) } else { Ok(all) }
        });
        survey.status(now())
    };
    assert_eq!(status(None).headline, "The cluster works, but needs attention");
    let stalled = status(Some(12));
    assert_eq!(stalled.headline, "The cluster does not work");
    let Finding { what, remedy, .. } = &stalled.report.findings[0];
    assert!(what.starts_with("writes wait until infra2 can store"), "{what}");
    assert!(what.ends_with("the leader infra1 has committed none for 12 s"), "{what}");
    assert!(remedy.starts_with("start each member that is down"), "{remedy}");
}

#[test]
fn cluster_with_an_empty_learner_has_formed() {
    let report = survey(|member| {
        let mut all = responses(1, 0, &healthy_condition());
        let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
        vars["raft.status"] = json!({"id": "1", "lead": "0"});
        vars["quorate.log"] = json!({"last": {"term": 0, "index": 0}, "learners": ["1"]});
        all[1] = response(200, &vars.to_string());
        if member == 1 { Ok(all) } else { Err(connection_refused()) }
    });
    let Finding { what, remedy, .. } = &report.findings[0];
    assert!(what.starts_with("there is no leader, so writes fail: 0 of 2 voters"), "{what}");
    assert!(remedy.starts_with("start infra2 and infra3"), "{remedy}");
    assert!(!remedy.contains("-force-new-cluster"), "{remedy}");
}

#[test]
fn leader_that_steps_down_during_its_health_check_does_not_count() {
    let survey = crawl(Survey::new(&[url(1)]), |member| {
        let mut all = responses(member, 1, &healthy_condition());
        all[3] = response(503, r#"{"health":"false","reason":"RAFT NO LEADER"}"#);
        if member == 1 { Ok(all) } else { Err(connection_refused()) }
    });
    let status = survey.status(now());
    assert_eq!(status.headline, "The cluster does not work");
    assert!(status.report.members.iter().all(|member| !member.heard), "{:?}", status.report);

    let survey = crawl(Survey::new(&[url(1)]), |member| {
        let mut all = responses(member, 1, &healthy_condition());
        all[3] = response(503, r#"{"health":"false","reason":"RAFT NO LEADER"}"#);
        Ok(all)
    });
    assert_eq!(survey.status(now()).headline, "The cluster does not work");
}
