//! Tests the judgement on clusters that the members' responses describe.

use alloc::string::ToString as _;
use alloc::{format, vec};

use serde_json::{Value, json};

use super::*;
use crate::base::http::CallResponse;
use crate::proto::ResponseHeader;
use crate::proto::cluster::Member;
use crate::proto::maintenance::{DowngradeInfo, HashKvResponse, StatusResponse};

const MANIFEST: &str = "spec:\n  containers:\n  - name: etcd\n    command: [etcd, --name=m1]\n";

fn ok(body: &Value) -> CallResponse {
    CallResponse { status: 200, headers: Vec::new(), body: body.to_string().into() }
}

/// Member 1 leads. A version is etcd's, or `migrating` or `finished` for Quorate.
fn cluster(versions: &[&str]) -> Observation {
    let member = |(id, version): (u64, &&str)| {
        let client_ur_ls = vec![format!("http://m{id}:2379")];
        let listed = Member { id, name: format!("m{id}"), client_ur_ls, ..Member::default() };
        let status = StatusResponse {
            header: Some(ResponseHeader { revision: 1001, ..ResponseHeader::default() }),
            version: version.to_string(),
            leader: 1,
            db_size: 2 << 20,
            db_size_in_use: 1 << 20,
            ..StatusResponse::default()
        };
        let mut member = ObservedMember::new(listed, Ok(status));
        member.hash = Some(Ok(HashKvResponse { hash: 7, ..HashKvResponse::default() }));
        let vars = match *version {
            "migrating" => json!({"quorate": {}, "quorate.migration": {"hashMatch": {}}}),
            "finished" => json!({"quorate": {}}),
            _ => json!({"cmdline": ["etcd", "--name", format!("m{id}"), "--data-dir=/it's here"]}),
        };
        member.record("/debug/vars", &ok(&vars));
        member
    };
    Observation {
        members: (1..).zip(versions).map(member).collect(),
        keys: Some(KeyCounts { current: 400, key_len: 20, ..KeyCounts::default() }),
        hashed_revision: Some(1001),
        ..Observation::default()
    }
}

fn assess(observation: &Observation) -> Assessment {
    assess_with(observation, None)
}

fn assess_with(observation: &Observation, settings: Option<&EtcdSettings>) -> Assessment {
    let options =
        CommandOptions { connection_flags: vec!["--user=root".into()], image: "q:1".into() };
    Assessment::of(observation, settings, &options)
}

fn flags(line: &str) -> EtcdSettings {
    EtcdSettings::from_command_line(&Vec::from_iter(line.split(' ').map(String::from)), [])
}

fn findings(assessment: &Assessment, severity: Severity) -> Vec<&str> {
    let found = assessment.findings.iter().filter(|finding| finding.severity == severity);
    found.map(|finding| finding.what.as_str()).collect()
}

fn command(assessment: &Assessment) -> &str {
    &assessment.next_step.as_ref().unwrap().command
}

fn status(observation: &mut Observation, member: usize) -> &mut StatusResponse {
    observation.members[member].status.as_mut().unwrap()
}

#[test]
fn healthy_cluster_begins_with_a_follower_and_its_own_flags() {
    for version in ["3.5.33", "3.6.14"] {
        let assessment = assess(&cluster(&[version; 3]));
        assert_eq!(
            (assessment.verdict, assessment.hashes_equal_at),
            (Readiness::Ready, Some(1001))
        );
        assert_eq!(assessment.ways[0], MigrationPath::InPlace);
        assert_eq!(findings(&assessment, Severity::Warning), [""; 0]);
        let expected = r"quorate --migrate-from-etcd '--data-dir=/it'\''s here' --name=m2";
        assert_eq!(command(&assessment), expected);
    }
}

#[test]
fn verdict_follows_the_move() {
    let midway = assess(&cluster(&["3.5.33", "migrating", "migrating"]));
    assert_eq!(midway.headline, "Quorate runs on 2 of 3 members. The way back to etcd is open");
    assert!(command(&midway).ends_with("--name=m1"));
    let moved = assess(&cluster(&["migrating"; 3]));
    assert_eq!(moved.verdict, Readiness::Migrating);
    assert_eq!(command(&moved), "quorate migrate finish --user=root");
    let finished = assess(&cluster(&["finished"; 3]));
    assert_eq!((finished.verdict, finished.next_step), (Readiness::Finished, None));
    assert!(finished.findings.is_empty() && finished.differences.is_empty());
}

#[test]
fn silent_member_of_a_cluster_with_v2_data_may_run_etcd() {
    for (version, verdict) in [("3.4.0", Readiness::Blocked), ("3.6.0", Readiness::Finished)] {
        let mut observation = cluster(&["finished", "3.4.23"]);
        observation.members[0].record("/version", &ok(&json!({"etcdcluster": version})));
        observation.members[1].status = Err("refused".into());
        assert_eq!(assess(&observation).verdict, verdict);
    }
}

#[test]
fn member_of_kubeadm_is_not_started_by_hand() {
    let settings = flags("--name=m1 --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt");
    let assessment = assess_with(&cluster(&["3.5.33"]), Some(&settings));
    assert!(command(&assessment).ends_with("--manifest=/etc/kubernetes/manifests/etcd.yaml"));
}

#[test]
fn unsupported_releases_can_only_be_imported() {
    for versions in [["3.4.23", "3.4.23"], ["3.5.30", "3.4.45"], ["3.7.1", "3.8.0"]] {
        let assessment = assess(&cluster(&versions));
        assert_eq!(assessment.verdict, Readiness::Blocked);
        assert_eq!(assessment.ways, [MigrationPath::Import]);
        assert!(findings(&assessment, Severity::Error)[0].contains(versions[1]));
        assert!(command(&assessment).starts_with("quorate import"));
    }
}

#[test]
fn etcd_3_4_without_v3_data_moves_by_adding_members() {
    let mut observation = cluster(&["3.4.23"]);
    status(&mut observation, 0).header.as_mut().unwrap().revision = 1;
    let assessment = assess(&observation);
    assert_eq!(
        (assessment.verdict, assessment.ways[0]),
        (Readiness::Ready, MigrationPath::AddMembers)
    );
    assert!(!observation.may_query_auth(), "that query would make this release exit");
}

#[test]
fn each_obstacle_blocks_the_move_by_name() {
    type Damage = fn(&mut Observation);
    let cases: [(&str, Damage); 10] = [
        ("m2 gives no status: refused", |it| it.members[1].status = Err("refused".into())),
        ("m3 has no leader", |it| status(it, 2).leader = 0),
        ("alarm NOSPACE", |it| status(it, 0).errors.push("memberID:1 alarm:NOSPACE ".into())),
        ("alarm CORRUPT", |it| status(it, 0).errors.push("alarm:CORRUPT ".into())),
        ("m3 is a learner", |it| it.members[2].listed.is_learner = true),
        ("a downgrade", |it| it.is_downgrading = true),
        ("a downgrade", |it| {
            status(it, 0).downgrade_info =
                Some(DowngradeInfo { enabled: true, ..Default::default() });
        }),
        ("different minor versions", |it| status(it, 0).version = "3.6.14".into()),
        ("m1 has 7, m2 has 0, m3 has 7", |it| it.members[1].hash = Some(Ok(Default::default()))),
        ("has not started", |it| {
            it.members.push(ObservedMember::new(Member::default(), Err("".into())));
        }),
    ];
    for (expected, damage) in cases {
        let mut observation = cluster(&["3.5.33"; 3]);
        damage(&mut observation);
        let assessment = assess(&observation);
        let errors = findings(&assessment, Severity::Error);
        assert!(errors.len() == 1 && errors[0].contains(expected), "{expected}: {errors:?}");
        assert_eq!(assessment.verdict, Readiness::Blocked);
        assert_eq!(command(&assessment), "quorate migrate check --user=root");
    }
}

#[test]
fn hashes_after_different_compactions_are_not_compared() {
    let mut observation = cluster(&["3.5.33"; 3]);
    let hash = HashKvResponse { hash: 8, compact_revision: 900, ..HashKvResponse::default() };
    observation.members[1].hash = Some(Ok(hash));
    let assessment = assess(&observation);
    assert_eq!((assessment.verdict, assessment.hashes_equal_at), (Readiness::Ready, None));
    assert!(findings(&assessment, Severity::Warning)[0].contains("a compaction ran meanwhile"));
}

#[test]
fn permission_rules_of_earlier_patch_releases_matter_only_with_auth() {
    for (version, has_auth, warnings) in [
        ("3.5.29", true, 1),
        ("3.5.29", false, 0),
        ("3.5.30", true, 0),
        ("3.6.10", true, 1),
        ("3.6.11", true, 0),
        ("3.5.15", false, 1),
    ] {
        let assessment = assess(&Observation { has_auth, ..cluster(&[version]) });
        assert_eq!(
            findings(&assessment, Severity::Warning).len(),
            warnings,
            "{version} {has_auth}"
        );
    }
}

#[test]
fn v2_keys_get_a_warning() {
    for (root, warnings) in [(json!({"dir": true}), 0), (json!({"nodes": [{"key": "/a"}]}), 1)] {
        let mut observation = cluster(&["3.5.33"]);
        observation.members[0].record("/v2/keys/", &ok(&json!({"node": root})));
        assert_eq!(findings(&assess(&observation), Severity::Warning).len(), warnings);
    }
}

#[test]
fn every_refused_flag_and_every_ineffective_one_is_named() {
    let settings = flags(
        "etcd --nmae x --quota-backend-bytes -1 --bogus=1 --debug --snapshot-count many \
         --experimental-enable-v2v3=/p --backend-batch-limit 8",
    );
    let assessment = assess_with(&cluster(&["3.5.33"]), Some(&settings));
    let errors = findings(&assessment, Severity::Error);
    let expected = ["-nmae", "-bogus", "-snapshot-count", "v2 keys among the v3 keys"];
    assert_eq!(errors.len(), expected.len(), "{errors:?}");
    assert!(errors.iter().zip(expected).all(|(error, flag)| error.contains(flag)), "{errors:?}");
    assert!(assessment.differences[0].starts_with("-backend-batch-limit has no effect"));
    assert!(!assessment.differences.iter().any(|line| line.contains("default quota")));
}

#[test]
fn restriction_that_etcd_ignores_is_an_error() {
    let variable = [("ETCD_CLIENT_CERT_AUHT".into(), "true".into())];
    for (settings, cause) in [
        (flags("--client-cert-auth --trusted-ca-file=ca"), "needs an https URL"),
        (EtcdSettings::from_command_line(&[], variable), "ETCD_CLIENT_CERT_AUHT is unknown"),
    ] {
        let assessment = assess_with(&cluster(&["3.5.33"; 3]), Some(&settings));
        let errors = findings(&assessment, Severity::Error);
        assert!(errors.iter().any(|error| error.contains(cause)), "{errors:?}");
    }
}

#[test]
fn passwords_in_flags_are_redacted() {
    let settings = flags("--discovery-password=secret --discovery=https://u:secret@d/x");
    let assessment = assess_with(&cluster(&["3.5.33"]), Some(&settings));
    assert!(!serde_json::to_string(&assessment).unwrap().contains("secret"));
}

#[test]
fn configuration_file_replaces_the_flags() {
    let mut settings = flags("--config-file=e.yml");
    settings.load_config_file("e.yml", b"name: m1\npre-vote: false\n").unwrap();
    let assessment = assess_with(&cluster(&["3.5.33"; 3]), Some(&settings));
    assert!(assessment.differences[0].starts_with("pre-vote in line 2"));
    assert_eq!(command(&assessment), "quorate --migrate-from-etcd --config-file=e.yml");
}

#[test]
fn manifest_gets_a_patch_and_its_memory_limit_is_checked() {
    let assess = |manifest: &str| {
        let settings = EtcdSettings::from_manifest("/m/etcd.yaml", manifest.as_bytes()).unwrap();
        assess_with(&cluster(&["3.5.33"; 3]), Some(&settings))
    };
    let patched = assess(MANIFEST);
    for part in ["-f /m/etcd.yaml", r#""value":"q:1""#, "--migrate-from-etcd", "runAsUser"] {
        assert!(command(&patched).contains(part), "{part}: {}", command(&patched));
    }
    let with_user = assess(&format!("{MANIFEST}  securityContext: {{runAsUser: 7}}\n"));
    assert!(!command(&with_user).contains("runAsUser"));
    let limited = assess(&format!("{MANIFEST}    resources: {{limits: {{memory: 100Mi}}}}\n"));
    assert_eq!(
        findings(&limited, Severity::Error),
        ["the pod of m1 may use only 100 MiB of memory"]
    );
}

#[test]
fn size_counts_the_history_and_is_checked_against_the_quota() {
    let observation = cluster(&["3.5.33"]);
    let sizing = assess(&observation).sizing.unwrap();
    // 1,000 versions of about 1 KiB each.
    assert!((1 << 20..5 << 18).contains(&sizing.store_bytes), "{sizing:?}");
    // The index has 200 to 300 bytes for each, and the reserve for deletions adds half.
    assert!((300_000..450_000).contains(&sizing.index_bytes), "{sizing:?}");
    let assessment = assess_with(&observation, Some(&flags("--quota-backend-bytes=1100000")));
    assert!(findings(&assessment, Severity::Error)[0].contains("above the quota"));
}

#[test]
fn size_that_a_quorate_member_reports_replaces_the_estimate() {
    let mut observation = cluster(&["3.5.33", "migrating", "3.5.33"]);
    let capacity = json!({"bytes": 7_000_000_000_u64, "memoryBytes": 320_000_000});
    observation.members[1]
        .record("/debug/vars", &ok(&json!({"quorate": {}, "quorate.capacity": capacity})));
    let Sizing { is_measured, memory_bytes, disk_bytes, .. } = assess(&observation).sizing.unwrap();
    assert_eq!((is_measured, memory_bytes), (true, 1_000_000_000));
    assert_eq!(disk_bytes, 10_000_000_000 + (258 << 20));
}

#[test]
fn store_that_outgrows_the_quota_of_etcd_is_a_warning() {
    for (bytes, warnings) in [(800, 0), (801, 1)] {
        let mut observation = cluster(&["migrating"; 3]);
        let vars = json!({
            "quorate": {},
            "quorate.capacity": {"bytes": bytes},
            "quorate.migration": {"etcdQuota": 1000},
        });
        observation.members[1].record("/debug/vars", &ok(&vars));
        assert_eq!(findings(&assess(&observation), Severity::Warning).len(), warnings);
    }
}
