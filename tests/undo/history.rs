//! Tests how the moment of a mistake is found in a continuous backup.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, UNIX_EPOCH};

use quorate_core::base::time::rfc3339::Rfc3339;
use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::undo::{archive, assert_prints, await_stored, files, follow, put, run};

#[test]
fn raise_is_no_gap_in_the_history() {
    let mut cluster = Cluster::started(2);
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    let before = put(&cluster, "/a", "v");
    await_stored(&cluster);
    cluster.kill_all();
    cluster.start_with_args(0, &["-force-new-cluster"]);
    cluster.await_member(0);
    let after = put(&cluster, "/a", "v");
    await_stored(&cluster);
    follower.kill();
    let history = run(&cluster, "history --prefix / --from archive", 0);
    let revisions = Vec::from_iter(history.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(revisions, [before, after].map(|revision| revision.to_string()));
    let skipped = format!("restore -from archive -rev {} -data-dir restored", before + 1);
    assert_prints(&cluster, &skipped, 1, &format!("before the raise is {before}"));
}

#[test]
fn backup_lists_compacted_changes_with_times_and_names_what_it_lacks() {
    let mut cluster = Cluster::started(1);
    for key in ["/a/x/1", "/a/x/2", "/a/y/1"] {
        put(&cluster, key, "v");
    }
    let mut follower = follow(&cluster, "");
    for line in ["del --prefix /a/", "put /a/z v", "del /a/z"] {
        await_stored(&cluster);
        run(&cluster, line, 0);
    }
    let summary = "DELETE 3 keys: \"/a/x/\" (2), \"/a/y/1\" (1)\n";
    assert_eq!(run(&cluster, "history --prefix / --deletions 2", 0), format!("5 {summary}"));
    run(&cluster, "compaction 7", 0);
    await_stored(&cluster);
    follower.kill();
    // Only the history in the base has this revision.
    assert_prints(&cluster, "revert --prefix / --from archive --rev 3 --dry-run", 0, "2 to create");
    cluster.kill(0);

    let history = |flags, status| {
        run(&cluster, &format!("history --prefix / --from archive {flags}"), status)
    };
    let revisions = |text: String| String::from_iter(text.lines().map(|line| &line[..1]));
    assert_eq!(revisions(history("", 0)), "23455567");
    assert_eq!(revisions(history("--rev 3 --segment x", 0)), "355");
    assert!(history("--hex", 0).starts_with(r#"2 - PUT "\x2f\x61"#));
    assert!(history("--deletions 2", 0).ends_with(&format!("Z {summary}")));
    history("--deletions 0", 128);
    history("--rev 8", 1);
    let deletion: Value = serde_json::from_str(&history("--deletions 3 -w json", 0)).expect("JSON");
    assert!(deletion["deleted"] == 3 && deletion["time"].is_string(), "{deletion}");

    let has_put = |name: &String| {
        let content = fs::read(archive(&cluster).join(name)).expect("a file is read");
        content.windows(4).any(|it| it == b"/a/z")
    };
    let name = files(&archive(&cluster), ".changes").into_iter().find(has_put).expect("a file");
    fs::remove_file(archive(&cluster).join(&name)).expect("a file is removed");
    let partial = history("--deletions 1", 5);
    for expected in [summary, "lacks the revisions 6 to 7", &name] {
        assert!(partial.contains(expected), "{partial}");
    }
}

#[test]
#[ignore = "slow"]
fn time_at_which_the_backup_was_down_is_refused_with_both_revisions() {
    let mut cluster = Cluster::started(1);
    put(&cluster, "before", "v");
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    follower.kill();
    put(&cluster, "during", "v");
    let time = Rfc3339(UNIX_EPOCH.elapsed().expect("the clock is set").as_nanos() as i64);
    put(&cluster, "after", "v");
    // The member applies both writes again, later than the precision of a time allows.
    cluster.kill(0);
    sleep(Duration::from_secs(2));
    cluster.start_and_await_all();
    let _follower = follow(&cluster, "");
    await_stored(&cluster);
    for command in ["restore -check", "revert during --yes"] {
        let line = format!("{command} --from archive --time {time}");
        assert_prints(&cluster, &line, 1, "between revision 2 and revision 4");
    }
    assert_prints(&cluster, "history during --from archive", 0, "Z..");
    run(&cluster, "restore -check -from archive -rev 3", 0);
}
