//! Tests when a member that is alone reports flags that describe a larger cluster.

use super::*;
use crate::storage::saved_flags::{self, SavedFlags};

const ALONE: &str = "initial-cluster=default=http://localhost:2380";
const LIST: &str = "initial-cluster=default=http://localhost:2380,b=http://b:1";
const SRV: &str = "discovery-srv=example.com";

fn is_stray(disk: &mut MockDisk, flags: &[&str]) -> bool {
    let no_query = |url: &str| {
        assert!(url.starts_with("http://localhost:2380/"), "{url} is asked");
        None
    };
    let view = run_among(settings(flags), DirLayout::Member, disk, None, no_query).view.unwrap();
    assert!(view.ready, "{flags:?}");
    view.status().unwrap().stray_flags.is_some()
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
