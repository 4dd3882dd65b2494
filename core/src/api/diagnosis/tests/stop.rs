//! Tests whether a member may stop, and the findings about moves, clients and settings.

use super::*;

/// A survey of three linked members. `edit` changes a member's verdict, or returns false to stop it.
fn surveyed(edit: impl Fn(usize, &mut Value) -> bool) -> Survey {
    crawl(Survey::new(&[url(1)]), |member| {
        let peers = (1..=3).filter(|peer| *peer != member);
        let links =
            peers.map(|peer| (peer.to_string(), json!({"outgoing": true, "incoming": true})));
        let mut health = json!({"links": Value::from_iter(links), "refusals": []});
        let is_up = edit(member, &mut health);
        let mut all = with_health_report(responses(member, 1, &healthy_condition()), health);
        all[3] = response(200, r#"{"health":"true"}"#);
        if is_up { Ok(all) } else { Err(connection_refused()) }
    })
}

/// The members that may stop.
fn stoppable(edit: impl Fn(usize, &mut Value) -> bool) -> Vec<usize> {
    let survey = surveyed(edit);
    let can_stop =
        |member: &usize| survey.can_stop(Some(&format!("infra{member}")), now()).unwrap().can_stop;
    (1..=3).filter(can_stop).collect()
}

fn with_field(at: usize, field: &'static str, value: Value) -> impl Fn(usize, &mut Value) -> bool {
    move |member, health| {
        if member == at {
            health[field] = value.clone();
        }
        true
    }
}

#[test]
fn member_may_stop_only_if_the_others_are_a_working_and_linked_quorum() {
    assert_eq!(stoppable(|_, _| true), [1, 2, 3]);
    assert_eq!(stoppable(|member, _| member != 3), [3]);
    for problem in ["disk_stalled", "starting", "data_lost", "peer_url_unlisted"] {
        assert_eq!(stoppable(with_field(2, "problems", json!([problem]))), [2], "{problem}");
    }
    let harmless = json!(["clock_skew", "certificate_expiring"]);
    assert_eq!(stoppable(with_field(2, "problems", harmless)), [1, 2, 3]);
    let linked = json!({"outgoing": true, "incoming": true});
    let one_way = json!({"1": linked, "3": {"outgoing": false, "incoming": true}});
    assert_eq!(stoppable(with_field(2, "links", one_way)), [2, 3]);
    assert_eq!(stoppable(with_field(2, "links", json!({}))), [2], "its links have just changed");
}

#[test]
fn member_is_named_by_its_id_or_its_endpoint_and_silence_is_a_no() {
    let survey = surveyed(|_, _| true);
    assert_eq!(survey.can_stop(None, now()).unwrap().name, "infra1");
    assert_eq!(survey.can_stop(Some("2"), now()).unwrap().name, "infra2");
    assert_eq!(survey.can_stop(Some("x"), now()), Err(UnknownMember::Absent("x".into())));
    let verdict = surveyed(|_, _| false).can_stop(Some("infra1"), now()).unwrap();
    assert!(
        !verdict.can_stop && verdict.obstacles[0].contains("connection refused"),
        "{verdict:?}"
    );
}

#[test]
fn moved_member_gets_its_command_first() {
    let report = surveyed(|member, health| {
        if member == 3 {
            health["problems"] = json!(["peer_url_unlisted", "no_leader"]);
            health["pendingMove"] = json!({"urls": ["http://10.0.0.9:2380"]});
        }
        true
    })
    .report(now());
    let [only] = &report.findings[..] else { panic!("{:?}", report.findings) };
    assert!(only.remedy.ends_with("member update 3 --peer-urls http://10.0.0.9:2380"), "{only:?}");
}

#[test]
fn only_a_client_that_keeps_failing_with_credentials_is_a_warning() {
    for (kind, is_lasting, severity) in [
        ("certificate", true, Severity::Warning),
        ("login", true, Severity::Warning),
        ("login", false, Severity::Advice),
        ("handshake", true, Severity::Advice),
    ] {
        let lockout = json!({"client": "10.0.0.7", "kind": kind, "cause": "why", "attempts": 4, "isLasting": is_lasting});
        let report = surveyed(with_field(2, "lockouts", json!([lockout]))).report(now());
        assert_eq!(severities(&report), [severity], "{kind}");
        assert_eq!(
            report.findings[0].what,
            "the client at 10.0.0.7 was locked out of infra2, 4 times: why"
        );
    }
}

#[test]
fn member_with_another_setting_is_named_first() {
    let report = surveyed(|member, health| {
        health["sharedSettings"] = json!({"max-txn-ops": if member == 3 { "9" } else { "128" }});
        true
    })
    .report(now());
    assert_eq!(
        report.findings[0].what,
        "-max-txn-ops is 9 on infra3, but 128 on infra1 and infra2"
    );
    assert!(report.well);
}
