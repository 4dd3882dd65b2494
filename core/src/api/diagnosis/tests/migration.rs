//! Tests the status of a cluster in which etcd and Quorate members run side by side.

use super::*;
use crate::api::migration::Software;

/// Member 1 runs Quorate, and its hash matched at `matched`. Member 2 runs etcd and leads.
fn mixed_status(matched: &str, is_third_up: bool) -> ClusterStatus {
    let up = |member| {
        let mut responses = responses(member, 2, &healthy_condition());
        let mut vars: Value = serde_json::from_slice(&responses[1].body).unwrap();
        if member == 1 {
            vars["quorate.migration"] = json!({
                "members": [{"id": "3", "software": "etcd", "version": "3.5.16"}],
                "hashMatch": {"at": matched, "revision": 9, "peer": "2"},
            });
        } else {
            vars["quorate"] = Value::Null;
            responses[0] = response(404, "404 page not found");
            responses[4] = response(200, r#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0"}"#);
            responses[5] = response(404, "404 page not found");
        }
        responses[1] = response(200, &vars.to_string());
        if member == 3 && !is_third_up { Err("refused".into()) } else { Ok(responses) }
    };
    crawl(Survey::new(&[url(1)]), up).status(now())
}

#[test]
fn etcd_members_of_a_migration_are_healthy() {
    let status = mixed_status("2026-01-31T11:59:00Z", true);
    assert!(
        status.report.well && status.report.findings.is_empty(),
        "{:?}",
        status.report.findings
    );
    let migration = status.migration.unwrap();
    let runs = migration.members.iter().map(|member| (member.software, member.version.as_str()));
    let etcd = (Software::Etcd, "3.5.30");
    assert_eq!(Vec::from_iter(runs), [(Software::Quorate, "0.1.0"), etcd, etcd]);
    assert!(migration.next_step.action.contains("Quorate on infra3"));
}

#[test]
fn peers_tell_what_a_silent_member_runs() {
    let migration = mixed_status("2026-01-31T11:59:00Z", false).migration.unwrap();
    assert_eq!(migration.members[2].version, "3.5.16");
    assert!(migration.next_step.action.starts_with("bring infra3 back"));
}

#[test]
fn old_hash_match_is_a_warning() {
    let report = mixed_status("2026-01-31T09:00:00Z", true).report;
    assert_eq!(severities(&report), [Severity::Warning]);
    assert!(report.findings[0].what.ends_with("by an etcd member for 3 hours"));
}
