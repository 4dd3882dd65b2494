//! Tests first starts beside running etcd members, whose responses are fixed.

use alloc::string::ToString as _;

use super::*;

const MEMBERS: &str = "default=http://localhost:2380,b=http://b:1";

/// Runs a node beside `b`, which has this version of etcd, and lists the node as never started.
fn run_beside_etcd(flags: &[&str], version: &str, disk: &mut MockDisk) -> Run {
    let list = InitialCluster::parse(MEMBERS).unwrap();
    run_among(settings(flags), DirLayout::Member, disk, None, |url| {
        let body = match url.strip_prefix("http://b:1")?.split('?').next()? {
            "/members" => json::encode_members(&list.members("etcd-cluster")),
            "/version" => format!(r#"{{"etcdserver":"{version}","etcdcluster":"3.0.0"}}"#),
            _ => return None,
        };
        let id = list.cluster_id("etcd-cluster").to_string();
        let headers = [("x-etcd-cluster-id".into(), id)].into();
        Some(CallResponse { status: 200, headers, body: body.into() })
    })
}

#[test]
fn founder_that_starts_after_etcd_3_5_migrates_also_after_a_restart() {
    let list = format!("initial-cluster={MEMBERS}");
    for (version, migrates) in [("3.4.23", false), ("3.5.30", true), ("3.7.0", true)] {
        let disk = &mut MockDisk::default();
        for is_first in [true, false] {
            let run = run_beside_etcd(&[&list], version, disk);
            assert_eq!(run.notes.contains(&Note::Formed), is_first, "{version}: {:?}", run.exit);
            assert_eq!(run.view.unwrap().migration().is_some(), migrates, "{version}");
        }
    }
}

#[test]
fn proxy_keeps_its_file_until_it_has_joined() {
    let flags = [&format!("initial-cluster={MEMBERS}"), "initial-cluster-state=existing"];
    let is_marked = |disk: &MockDisk| disk.list("").iter().any(|entry| entry.name == PROXY);
    let disk = &mut MockDisk::default();
    disk.add_durable(PROXY, b"");
    let (_, cause) = refusal(settings(&flags), DirLayout::Member, disk);
    assert_eq!((cause.kind, is_marked(disk)), (FailureKind::NoCluster, true));

    assert!(run_beside_etcd(&flags, "3.5.30", disk).notes.contains(&Note::Joined));

    // The leader has sent no entry. Only a proxy reads the file, which is empty here.
    let alone = settings(&["initial-cluster=default=http://localhost:2380"]);
    let (refusal, _) = refusal(alone, DirLayout::Member, disk);
    assert!(refusal.message.contains(PROXY), "{refusal:?}");

    let disk = &mut used_disk(DirLayout::Member);
    disk.add_durable(PROXY, b"");
    let (_, exit) = run(Settings::new(), DirLayout::Member, disk);
    assert!(exit.is_none() && !is_marked(disk), "{exit:?}");
}
