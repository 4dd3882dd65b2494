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
            "/version" => format!(r#"{{"etcdserver":"{version}","etcdcluster":"not_decided"}}"#),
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
