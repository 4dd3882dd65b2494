use super::*;

/// The responses of a member that follows member 1, and serves this verdict.
fn with_health(member: usize, health: Value) -> Vec<CallResponse> {
    let mut all = responses(member, 1, &healthy_condition());
    let mut vars: Value = serde_json::from_slice(&all[1].body).unwrap();
    vars["quorate.health"] = health;
    all[1] = response(200, &vars.to_string());
    all
}

#[track_caller]
fn assert_only_finding(report: &ClusterReport, severity: Severity, start: &str) {
    assert_eq!((severities(report), report.well), (vec![severity], false), "{:?}", report.findings);
    assert!(report.findings[0].what.starts_with(start), "{:?}", report.findings);
}

#[test]
fn member_without_a_leader_is_a_warning() {
    let report = survey(|member| Ok(responses(member, (member < 3).into(), &healthy_condition())));
    assert_only_finding(&report, Severity::Warning, "infra3 has no leader");
}

#[test]
fn two_leaders_are_an_error() {
    let report = survey(|member| Ok(responses(member, member.min(2), &healthy_condition())));
    let what = "there are 2 leaders: infra1 in term 7, infra2 in term 7";
    assert_only_finding(&report, Severity::Error, what);
}

#[test]
fn disk_fault_is_a_warning_until_it_costs_the_quorum() {
    for (problem, what) in [
        (
            "disk_stalled",
            "infra1 has a stalled disk: its fsync latency exceeds the election timeout, or the \
             process was paused",
        ),
        ("disk_full", "infra1 has a full disk"),
        ("directory_lost", "infra1 has lost its data directory"),
    ] {
        let report = |faulty| {
            let problem = |member| if member <= faulty { problem } else { "of_a_later_release" };
            survey(|member| Ok(with_health(member, json!({"problems": [problem(member)]}))))
        };
        assert_only_finding(&report(1), Severity::Warning, what);
        assert_eq!(severities(&report(2)), [Severity::Error, Severity::Warning, Severity::Warning]);
    }
}

#[test]
fn clock_skew_names_the_member_that_differs_from_the_others() {
    let offsets = [
        json!({"2": 0, "3": 599_998}),
        json!({"1": 0, "3": 599_998}),
        json!({"1": -599_998, "2": -599_998}),
    ];
    let health = |at: usize| json!({"problems": ["clock_skew"], "clockOffsetsMs": offsets[at - 1]});
    let report = survey(|member| Ok(with_health(member, health(member))));
    assert_only_finding(&report, Severity::Warning, "the clock of infra3 is 10 minutes ahead of");
}

#[test]
fn failed_or_hanging_health_check_is_a_warning() {
    for health in [Ok(response(503, r#"{"health":"false"}"#)), Err("timeout".into())] {
        let mut survey = Survey::new(&[url(3)]);
        survey.next_urls();
        let mut replies = Vec::from_iter(with_health(3, json!({})).into_iter().map(Ok));
        replies[3] = health;
        survey.record(&url(3), replies);
        let report = crawl(survey, |member| Ok(with_health(member, json!({})))).report(now());
        assert_only_finding(&report, Severity::Warning, "infra3 fails its health check");
    }
}

#[test]
fn member_whose_url_leads_to_another_is_not_healthy() {
    let report = survey(|member| Ok(with_health(member.min(2), json!({}))));
    assert_only_finding(&report, Severity::Warning, "infra3 is unreachable");
}

#[test]
fn stalled_disk_does_not_show_its_earlier_latency() {
    let latency = |problems: Value| {
        survey(|member| Ok(with_health(member, json!({"problems": problems})))).members[0].disk_ms
    };
    assert!(latency(json!([])).is_some());
    assert_eq!(latency(json!(["disk_stalled"])), None);
}

#[test]
fn stray_cluster_of_one_is_an_error() {
    let flags = |member| (member == 1).then_some("it now has -discovery");
    let report = survey(|member| Ok(with_health(member, json!({"strayFlags": flags(member)}))));
    let what = "http://10.0.0.1:2379 is a single-member cluster, although it now has -discovery";
    assert_only_finding(&report, Severity::Error, what);
}

#[test]
fn leadership_transfers_are_not_counted_as_frequent_elections() {
    let election = |term| json!({"at": NOW, "term": term, "reason": "leadership was transferred"});
    let condition = json!({"elections": ([2, 3, 4, 5].map(election))});
    assert_eq!(survey(|member| Ok(responses(member, 1, &condition))).findings, []);
}

#[test]
fn members_with_the_same_client_url_are_named() {
    let report = survey(|member| {
        let mut all = responses(member, 1, &healthy_condition());
        all[0] = response(200, &String::from_utf8_lossy(&all[0].body).replace(&url(2), &url(1)));
        Ok(all)
    });
    let what = "infra1 and infra2 advertise the same client URL, http://10.0.0.1:2379";
    assert!(report.findings.iter().any(|it| it.what == what), "{:?}", report.findings);
}

/// The status if member 3 is down, and the leader has these problems and this view of member 2.
fn status_of_two(problems: &[&str], follower: &Value) -> ClusterStatus {
    let up = |member| {
        let mut all = match member {
            1 => with_health(1, json!({"problems": problems})),
            2 => responses(2, 1, &healthy_condition()),
            _ => return Err(connection_refused()),
        };
        if member == 1 {
            all[5] = response(200, &json!({"members": [follower]}).to_string());
        }
        Ok(all)
    };
    crawl(Survey::new(&[url(1)]), up).status(now())
}

#[test]
fn cluster_does_not_work_if_its_quorum_waits_for_a_damaged_leader() {
    for fed in ["probe", "snapshot"] {
        let status = status_of_two(&["damaged_files"], &json!({"id": "2", "fed": fed}));
        assert_eq!(status.headline, "The cluster does not work");
        let first = &status.report.findings[0];
        assert!(first.what.starts_with("writes wait until infra2 can catch up"), "{first:?}");
        assert!(first.remedy.contains("do not stop infra1 yet"), "{first:?}");
        let mut findings = status.report.findings.iter();
        assert!(!findings.any(|it| it.remedy.contains("join -replace")), "{status:?}");
    }
}

#[test]
fn salvage_is_not_suggested_if_the_follower_advances_or_the_leader_is_intact() {
    let fetching = json!({"id": "2", "fed": "probe", "transfer": {"index": 90, "total": 5}});
    for status in [
        status_of_two(&["damaged_files"], &json!({"id": "2", "fed": "log"})),
        status_of_two(&["damaged_files"], &fetching),
        status_of_two(&[], &json!({"id": "2", "fed": "probe"})),
    ] {
        assert_eq!(status.headline, "The cluster works, but needs attention");
    }
}

#[test]
fn cluster_does_not_work_if_its_quorum_waits_for_a_failing_transfer() {
    let transfer = json!({"index": 90, "total": 5, "failure": "connection refused"});
    let status = status_of_two(&[], &json!({"id": "2", "fed": "snapshot", "transfer": transfer}));
    assert_eq!(status.headline, "The cluster does not work");
    let findings = &status.report.findings;
    assert!(findings[0].what.starts_with("writes wait until infra2 can catch up"), "{status:?}");
    assert!(!findings[0].remedy.contains("salvage"), "{status:?}");
    assert!(findings.iter().any(|it| it.what.contains("connection refused")), "{status:?}");
}
