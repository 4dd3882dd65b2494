//! Tests which flags a start takes from an earlier one that has left no log.

use super::*;
use crate::storage::saved_flags::PATH;

const LIST: &str = "initial-cluster=default=http://localhost:2380,b=http://b:1";
const EXISTING: &str = "initial-cluster-state=existing";

/// Returns how a start ends, followed by the flags that it has resumed.
fn start(disk: &mut MockDisk, flags: &[&str]) -> Vec<String> {
    let (notes, exit) = run_with_contact(settings(flags), DirLayout::Member, disk, None);
    let end = match exit {
        Some(_) => "exits",
        None if notes.contains(&Note::Formed) => "forms",
        None => "waits",
    };
    let mut outcome = Vec::from([end.into()]);
    for note in notes {
        if let Note::BootstrapResumed { flags } = note {
            outcome.extend(flags.iter().map(|(flag, value)| format!("{flag}={value}")));
        }
    }
    outcome
}

#[test]
fn second_start_resumes_unless_it_names_other_members() {
    const AUTO: &str = "initial-cluster-state=auto";
    const TOKEN: &str = "initial-cluster-token=t";
    const JOINS: &str = "auto-join=true";
    let reordered = "initial-cluster=b=http://b:1,default=http://localhost:2380";
    let table: [[&[&str]; 3]; 11] = [
        [&[LIST, TOKEN], &[], &["waits", LIST, TOKEN]],
        [&[LIST, TOKEN], &["initial-cluster=", "initial-cluster-token="], &["waits", LIST, TOKEN]],
        // As in etcd, even an empty flag conflicts with a list. Alone, it would form a cluster of one.
        [&[LIST], &["discovery="], &["exits", LIST]],
        [&[LIST], &[EXISTING], &["waits", LIST, AUTO]],
        [&[LIST, TOKEN], &[reordered, EXISTING], &["waits", AUTO, TOKEN]],
        [&[LIST, TOKEN], &[LIST], &["waits"]],
        [&[LIST], &[LIST, TOKEN, EXISTING], &["exits"]],
        [&[LIST], &["initial-cluster=default=http://localhost:2380"], &["forms"]],
        [&[LIST, JOINS], &[], &["waits", JOINS, LIST]],
        [&[LIST, JOINS], &[LIST, EXISTING], &["waits", AUTO]],
        [&[LIST, JOINS, EXISTING], &[], &["waits", JOINS, LIST, EXISTING]],
    ];
    for [first, second, expected] in table {
        let disk = &mut MockDisk::default();
        assert_eq!(start(disk, first), ["waits"]);
        assert_eq!(start(disk, second), expected, "{first:?}, then {second:?}");
    }
}

#[test]
fn corrected_flags_replace_the_saved_ones_but_refused_flags_do_not() {
    let disk = &mut MockDisk::default();
    start(disk, &[LIST, "initial-cluster-token=typo"]);
    start(disk, &[LIST]);
    assert_eq!(start(disk, &["initial-cluster=b=http://b:1"]), ["exits"]);
    assert_eq!(start(disk, &[]), ["waits", LIST]);
}

#[test]
fn existing_rules_out_forming_once_a_cluster_has_shown_itself() {
    let disk = &mut MockDisk::default();
    run_with_contact(settings(&[LIST]), DirLayout::Member, disk, Some(MemberId(9)));
    assert_eq!(start(disk, &[]), ["waits", LIST]);
    let (_, cause) = refusal(settings(&[LIST, EXISTING]), DirLayout::Member, disk);
    assert_eq!(cause.kind, FailureKind::NoCluster);
}

#[test]
fn damaged_or_unfinished_record_needs_the_flags_again() {
    for path in [PATH, &format!("{PATH}.tmp")] {
        let disk = &mut MockDisk::default();
        damage(disk, path);
        assert_eq!(start(disk, &[]), ["exits"]);
        assert_eq!(start(disk, &[LIST]), ["waits"]);
        assert_eq!(start(disk, &[]), ["waits", LIST]);
    }
}

#[test]
fn passwords_and_tls_flags_must_be_repeated() {
    let with_password = LIST.replace("//b", "//user:hunter2@b");
    for (first, flag) in [
        (&[&*with_password][..], "-initial-cluster"),
        (&[LIST, "discovery-password=hunter2"], "-discovery-password"),
        (&[LIST, "discovery-user=user:hunter2"], "-discovery-user"),
        (&[LIST, "discovery-proxy=user:hunter2@proxy:1"], "-discovery-proxy"),
        (&[LIST, "discovery-cacert=ca.pem"], "-discovery-cacert"),
    ] {
        let disk = &mut MockDisk::default();
        start(disk, first);
        assert!(!String::from_utf8_lossy(&disk.read(PATH)).contains("hunter2"));
        let (refusal, _) = refusal(Settings::new(), DirLayout::Member, disk);
        assert!(refusal.message.ends_with(flag), "{refusal:?}");
        assert_eq!(start(disk, &first[first.len() - 1..])[0], "waits");
    }
}

#[test]
fn copy_of_a_waiting_founder_only_joins_at_another_peer_url() {
    for (name, url, expected) in
        [("name=default", "http://localhost:2380", "waits"), ("name=b", "http://b:1", "exits")]
    {
        let url = format!("initial-advertise-peer-urls={url}");
        for flags in [&[name, &url, EXISTING, LIST][..], &[name, &url, EXISTING]] {
            let disk = &mut MockDisk::default();
            start(disk, &[LIST]);
            assert_eq!(start(disk, flags)[0], expected, "{flags:?}");
        }
    }
}
