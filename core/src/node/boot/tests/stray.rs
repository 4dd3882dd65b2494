//! Tests when a member that is alone reports flags that describe a larger cluster.

use alloc::string::ToString as _;

use super::*;
use crate::api::peer::members;
use crate::base::http::Reply;
use crate::peer::join::process_id;
use crate::storage::saved_flags::{self, SavedFlags};

const ALONE: &str = "initial-cluster=default=http://localhost:2380";
const LIST: &str = "initial-cluster=default=http://localhost:2380,b=http://b:1";
const SRV: &str = "discovery-srv=example.com";

fn is_stray(disk: &mut MockDisk, flags: &[&str]) -> bool {
    let no_query = |url: &str| {
        let is_listed = url == "http://b:1/members" && flags.iter().any(|it| it.contains("b:1"));
        assert!(is_listed || url.starts_with("http://localhost:2380/"), "{url} is asked");
        None
    };
    let view = run_among(settings(flags), DirLayout::Member, disk, None, no_query).view.unwrap();
    assert!(view.ready, "{flags:?}");
    view.status.stray_flags.is_some()
}

#[test]
fn member_that_formed_alone_is_a_stray_while_its_flags_describe_a_cluster() {
    let elsewhere = ["initial-cluster=b=http://b:1", "initial-advertise-peer-urls=http://a:2"];
    for first in [&[][..], &[ALONE]] {
        let disk = &mut MockDisk::default();
        assert!(!is_stray(disk, first));
        for flags in [&[LIST][..], &[SRV], &["discovery=http://service/token"], &elsewhere] {
            assert!(is_stray(disk, flags), "{first:?}, then {flags:?}");
        }
        for flags in [&[][..], &[ALONE], &[ALONE, "name=renamed"], &["initial-cluster=%"]] {
            assert!(!is_stray(disk, flags), "{first:?}, then {flags:?}");
        }
    }
}

#[test]
fn discovery_flags_count_only_if_the_first_start_is_known_to_have_had_none() {
    let disk = &mut used_disk(DirLayout::Member);
    let values = [("discovery-srv".into(), "example.com".into())].into();
    let mut ops = DiskOps::default();
    let mut file = SavedFlags { values, ..SavedFlags::default() }.write(&mut ops);
    disk.submit(&mut ops);
    while let Some(done) = disk.run_all().pop() {
        file.done(done.ticket, &mut ops);
        disk.submit(&mut ops);
    }
    assert!(!is_stray(disk, &[SRV]) && is_stray(disk, &[LIST]));
    damage(disk, saved_flags::PATH);
    assert!(!is_stray(disk, &[SRV]));
}

#[test]
fn member_of_another_origin_is_no_stray() {
    let forced = &mut used_disk(DirLayout::Member);
    assert!(!is_stray(forced, &[LIST, "force-new-cluster=true"]) && !is_stray(forced, &[LIST]));
    // This counts as a missing file, as after a restore or an import.
    let unknown = &mut used_disk(DirLayout::Member);
    damage(unknown, origin::PATH);
    assert!(!is_stray(unknown, &[LIST]));
}

/// The exit of a lone member with a longer list, if `b` gives this response.
fn exit_beside(disk: &mut MockDisk, peer: impl Fn(&View) -> Option<Reply>) -> Option<Exit> {
    let own = run_among(Settings::new(), DirLayout::Member, disk, None, |_| None).view.unwrap();
    let respond = |url: &str| {
        let reply = peer(&own).filter(|_| url == "http://b:1/members")?;
        let headers = reply.headers.into_iter().map(|(name, it)| (name.to_lowercase(), it));
        Some(CallResponse { status: reply.status, headers: headers.collect(), body: reply.body })
    };
    run_among(settings(&[LIST]), DirLayout::Member, disk, None, respond).exit
}

fn with_header(mut reply: Reply, name: &'static str, value: &str) -> Reply {
    reply.headers.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
    reply.headers.push((name, value.into()));
    reply
}

#[test]
fn lone_member_stops_only_beside_another_cluster() {
    let disk = &mut used_disk(DirLayout::Member);
    let peer = |own: &View| with_header(members(own), "X-Quorate-Member", "b");
    let other_nonce = Nonce::new(&[9; 32]).to_string();
    // A copy of the machine has the same IDs and the same nonce.
    for exit in [
        exit_beside(disk, |own| Some(members(own))),
        exit_beside(disk, |own| Some(with_header(peer(own), "X-Etcd-Cluster-ID", "1"))),
        exit_beside(disk, |own| Some(with_header(peer(own), "X-Quorate-Nonce", &other_nonce))),
    ] {
        let Some(Exit::Refused(refusal, cause)) = exit else { panic!("{exit:?}") };
        assert_eq!(cause.kind, FailureKind::OtherCluster, "{refusal:?}");
    }
    let process = process_id(&[7; 32]);
    for exit in [
        exit_beside(disk, |_| None),
        exit_beside(disk, |own| Some(peer(own))),
        exit_beside(disk, |own| Some(with_header(members(own), "X-Quorate-State", "forming"))),
        exit_beside(disk, |own| Some(with_header(members(own), "X-Quorate-Process", &process))),
    ] {
        assert!(exit.is_none(), "{exit:?}");
    }
}
