//! Tests that a continuous backup restores exactly what the cluster had, or says why it cannot.

use std::collections::BTreeMap;
use std::fs;
use std::time::UNIX_EPOCH;

use quorate_core::base::time::rfc3339::Rfc3339;
use serde_json::{Value, json};

use crate::support::backup::restore_command;
use crate::support::cluster::{Cluster, copy_dir, dir_contents};
use crate::support::process::{Process, Signal};
use crate::support::rng::{SplitMix64, env_number};
use crate::support::sandbox;
use crate::support::undo::{
    all_keys, archive, assert_prints, await_stored, call, command, files, follow, put, revision,
    run,
};
use crate::support::v3_client::base64;
use crate::support::wait::{wait_for, wait_until};

/// Restores without a raise, so that the revision shows which state it is.
fn restore(source: &Cluster, flags: &[&str]) -> Cluster {
    let cluster = Cluster::new(1);
    let mut command = restore_command(&cluster, 0, &archive(source));
    let output = command.args(["-bump-revision", "0"]).args(flags).output();
    assert!(output.as_ref().is_ok_and(|it| it.status.success()), "{flags:?}: {output:?}");
    cluster.launch()
}

/// The revision, and the keys of both APIs, the leases and the users.
fn observe(cluster: &Cluster) -> (u64, Value) {
    let read = |path, body: &Value| {
        wait_for("a read succeeds", || {
            Some(cluster.post_v3(0, path, body)).filter(|it| it.status == 200)
        })
        .json()
    };
    let keys = read("kv/range", &all_keys());
    let leases = read("lease/leases", &json!({}));
    let mut leases = leases["leases"].as_array().cloned().unwrap_or_default();
    leases.sort_by_key(Value::to_string);
    let users = read("auth/user/list", &json!({}));
    let v2 = cluster.get(0, "/v2/keys/old").json();
    (revision(&keys), json!([keys["kvs"], leases, users["users"], v2["node"]]))
}

fn write_at_random(cluster: &Cluster, rng: &mut SplitMix64, step: usize, revision: u64) {
    let [key, other] = [(); 2].map(|()| base64(&format!("k{}", rng.below(10))));
    let value = base64(&step.to_string().repeat(rng.below(70)));
    let (lease, member) = (1 + rng.below(3), rng.below(3));
    let put = json!({"key": key, "value": value});
    let (path, body) = match rng.below(14) {
        0 => ("kv/deleterange", json!({"key": key, "range_end": other})),
        1 => ("kv/compaction", json!({"revision": revision})),
        2 | 3 => ("lease/grant", json!({"ID": lease, "TTL": 3600})),
        4 => ("lease/revoke", json!({"ID": lease})),
        5 | 6 => ("kv/put", json!({"key": key, "value": value, "lease": lease})),
        7 => {
            ("auth/user/add", json!({"name": format!("u{step}"), "options": {"no_password": true}}))
        }
        8 => return drop(cluster.put(member, "/old", &step.to_string())),
        9 | 10 => {
            let compare = json!([{"key": other, "target": "VERSION", "version": 1}]);
            let both = json!([{"request_put": put}, {"request_delete_range": {"key": other}}]);
            ("kv/txn", json!({"compare": compare, "success": [both[0]], "failure": both}))
        }
        _ => ("kv/put", put),
    };
    cluster.post_v3(member, path, &body);
}

#[test]
#[ignore = "slow"]
fn random_revisions_are_restored_exactly_despite_kills() {
    let restores = env_number("QUORATE_UNDO_RESTORES").unwrap_or(10);
    let mut rng = SplitMix64::from_env("QUORATE_UNDO_SEED");
    let mut cluster = Cluster::new(3).with_flags(&["-snapshot-count", "25"]).launch();
    let mut current = put(&cluster, "first", "1");
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    let mut states = BTreeMap::new();
    for step in 1.. {
        write_at_random(&cluster, &mut rng, step, current);
        let (revision, state) = observe(&cluster);
        states.insert(revision, state);
        current = revision;
        if step % 40 == 20 {
            follower.kill();
        } else if step % 40 == 30 {
            follower = follow(&cluster, "");
        } else if step % 40 == 0 {
            // The follower begins with the first member.
            let victim = if step == 40 { 0 } else { cluster.leader() };
            cluster.kill(victim);
            await_stored(&cluster);
            cluster.start(victim);
            cluster.await_ready();
            if states.len() as u64 >= restores + 20 && step > 40 {
                break;
            }
        }
    }
    assert_prints(
        &cluster,
        "restore -from archive -check",
        0,
        &format!("revisions 2 to {current} can"),
    );
    follower.signal(Signal::TERM);
    assert!(follower.wait().success());
    cluster.kill_all();
    let mut states: Vec<_> = states.into_iter().collect();
    for _ in 0..restores {
        let expected = states.swap_remove(rng.below(states.len()));
        assert_eq!(observe(&restore(&cluster, &["-rev", &expected.0.to_string()])), expected);
    }
}

/// Backs up the revisions 2 to 5: the first in the base, and each other in a file of its own.
fn back_up_four_revisions(cluster: &Cluster, value: &str) {
    put(cluster, "k", value);
    let _follower = follow(cluster, "");
    await_stored(cluster);
    for _ in 0..3 {
        put(cluster, "k", value);
        await_stored(cluster);
    }
}

#[test]
#[ignore = "slow"]
fn missing_damaged_and_foreign_files_are_named() {
    let mut cluster = Cluster::started(1);
    back_up_four_revisions(&cluster, "earlier cluster");
    let (dir, foreign) = (archive(&cluster), cluster.dir().join("foreign"));
    fs::rename(&dir, &foreign).expect("a directory is moved");
    // The same flags give the same cluster ID, indexes and revisions.
    cluster.kill(0);
    fs::remove_dir_all(cluster.data_dir(0)).expect("a directory is removed");
    cluster.start_and_await_all();
    back_up_four_revisions(&cluster, "this cluster");
    for source in [&cluster, &Cluster::started(1)] {
        let line = format!("backup -follow -to-dir {}", foreign.display());
        let before = files(&foreign, ".changes");
        let mut follower = Process::start(command(source, &line), &source.dir().join("other.log"));
        follower.await_log("the base was saved to");
        assert!(follower.log().contains("foreign/lineage-"));
        assert_eq!(files(&foreign, ".changes"), before);
    }
    let assert_named = |text: &str| {
        for line in ["restore -check", "restore -data-dir new", "revert k --yes"] {
            assert_prints(&cluster, &format!("{line} --from archive"), 1, text);
        }
        assert!(!cluster.dir().join("new").exists());
    };
    for (suffix, from_end) in [(".backup", 0), (".changes", 1), (".changes", 0)] {
        let [name, other] = [&dir, &foreign]
            .map(|dir| files(dir, suffix).into_iter().nth_back(from_end).expect("there is a file"));
        let path = dir.join(&name);
        let intact = fs::read(&path).expect("a file is read");
        let flipped = |at: usize| [&intact[..at], &[!intact[at]], &intact[at + 1..]].concat();
        let other = fs::read(foreign.join(other)).expect("a file is read");
        let last = intact.len() - 1;
        for content in [flipped(30), flipped(last), intact[..last].to_vec(), Vec::new(), other] {
            fs::write(&path, content).expect("a file is written");
            assert_named(&name);
        }
        fs::remove_file(&path).expect("a file is removed");
        if suffix == ".backup" {
            assert_named("the base (NUMBER-revision-N.backup) for the changes");
        } else {
            assert_named(&format!("{name} is missing"));
            assert_prints(&cluster, "restore -from archive -check -rev 3", 0, &name);
        }
        fs::write(&path, intact).expect("a file is written");
    }
    fs::write(dir.join("notes.txt"), "text").expect("a file is written");
    assert_prints(&cluster, "restore -from archive -check", 0, "notes.txt is ignored");
    for point in ["-rev 1", "-rev 6", "-time 2001-01-01T00:00:00Z", "-time 2201-01-01T00:00:00Z"] {
        assert_prints(&cluster, &format!("restore -from archive {point}"), 1, "revisions 2 to 5");
    }
    for line in [
        "restore -from archive -time 12:00",
        "backup -follow",
        "backup -to-dir a -follow -keep-for 7",
    ] {
        assert_prints(&cluster, line, 2, "hint: ");
    }
}

#[test]
#[ignore = "slow"]
fn gap_is_reported_and_old_files_expire() {
    let mut cluster = Cluster::new(1).with_flags(&["-snapshot-count", "5"]).launch();
    put(&cluster, "k", "before");
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    assert_prints(&cluster, "backup -to-dir archive -follow", 1, "another backup");
    follower.kill();
    let saved = || cluster.metric(0, r#"quorate_snapshots_total{outcome="saved"}"#).unwrap_or(0.0);
    let goal = saved() + 2.0;
    let last = wait_for("snapshots are saved", || {
        let revision = put(&cluster, "k", "lost");
        (saved() >= goal && revision > 3).then_some(revision)
    });
    cluster.kill(0);
    follower = follow(&cluster, "");
    follower.await_log("no member sends changes");
    cluster.start_and_await_all();
    follower.await_log("the backup has a gap after revision 2");
    follower.await_log("the base was saved");
    let spans = run(&cluster, "restore -from archive -check", 0);
    assert!(spans.contains("revisions 2 to 2 ") && spans.contains(&format!(" {last} to {last} ")));
    assert_prints(&cluster, "history k --from archive", 0, "3 - PUT");
    assert_prints(&cluster, "restore -from archive -rev 3", 1, "cannot be restored to revision 3");
    follower.kill();
    assert_prints(&cluster, "revert k --from archive --rev 2 --dry-run", 0, "gap after revision 2");
    // The later base has revision 3 in its own history.
    for point in ["--rev 3", ""] {
        let plan = run(&cluster, &format!("revert k --from archive --dry-run {point}"), 0);
        assert!(!plan.contains("has a gap"), "{plan}");
    }

    let last = put(&cluster, "k", "after");
    let _follower = follow(&cluster, "-keep-for 1s");
    wait_until("only new bases remain", || {
        files(&archive(&cluster), ".backup")[0].ends_with(&format!("revision-{last}.backup"))
    });
    assert_eq!(observe(&restore(&cluster, &[])), observe(&cluster));
}

#[test]
#[ignore = "slow"]
fn time_selects_a_state_and_tokens_are_not_stored() {
    let cluster = Cluster::new(1).with_flags(&["-bcrypt-cost", "4"]).launch();
    put(&cluster, "k", "first");
    let _follower = follow(&cluster, "--user root:secret");
    await_stored(&cluster);
    put(&cluster, "k", "wanted");
    let expected = observe(&cluster);
    let now = UNIX_EPOCH.elapsed().expect("the clock is set");
    let time = Rfc3339(now.as_nanos() as i64).to_string();
    wait_until("the gauge shows that an idle cluster is followed", || {
        cluster.metric(0, "quorate_continuous_backup_timestamp_seconds") > Some(now.as_secs_f64())
    });
    run(&cluster, &format!("restore -from archive -check -time {time}"), 0);
    let deleted = revision(&call(&cluster, "kv/deleterange", &all_keys()));
    call(&cluster, "kv/compaction", &json!({"revision": deleted}));
    await_stored(&cluster);
    assert_eq!(observe(&restore(&cluster, &["-time", &time.replace('T', " ")])), expected);
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        run(&cluster, line, 0);
    }
    let login = call(&cluster, "auth/authenticate", &json!({"name": "root", "password": "secret"}));
    run(&cluster, &format!("revert k --from archive --time {time} --yes --user root:secret"), 0);
    assert_eq!(run(&cluster, "get k --user root:secret", 0), "k\nwanted\n");
    assert_prints(
        &cluster,
        "backup -to-dir other -follow",
        1,
        "a backup needs a user with the role",
    );
    await_stored(&cluster);
    let token = &login["token"].as_str().expect("a token")[..16];
    for name in files(&archive(&cluster), ".changes") {
        let content = fs::read(archive(&cluster).join(name)).expect("a file is read");
        let text = String::from_utf8_lossy(&content);
        assert!(!text.contains(token) && !text.contains("secret"));
    }
    assert_prints(&restore(&cluster, &[]), "get k --user root:secret", 0, "wanted");
}

/// The follower would take a minute for this, so the test does its I/O.
#[test]
#[ignore = "slow"]
fn small_files_are_merged_and_a_copy_may_keep_their_parts() {
    use quorate_core::tools::backup::continuous::{Archive, BackupFollower, FileStart, PollTimes};
    use quorate_core::tools::backup::fetch::BackupSources;

    let cluster = Cluster::started(1);
    put(&cluster, "k", "first");
    let mut process = follow(&cluster, "");
    await_stored(&cluster);
    process.kill();
    let (dir, copy) = (archive(&cluster), cluster.dir().join("copy"));
    copy_dir(&dir, &copy);
    let mut catalog = Archive::default();
    for (path, content) in dir_contents(&dir) {
        let name = path.file_name().expect("a name").to_string_lossy();
        catalog.add(&name, Ok(FileStart::of(&content)));
    }
    let sources = BackupSources::parse(&cluster.url(0, ""), false).expect("a URL");
    let mut follower = BackupFollower::new(sources, std::time::Duration::MAX, &catalog);
    let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
    for _ in 0..65 {
        put(&cluster, "k", "next");
        let response = agent.get(follower.next_call().expect("a call").url).call();
        let body = response.and_then(|it| it.into_body().read_to_vec()).expect("a response");
        let now = UNIX_EPOCH.elapsed().expect("the clock is set").as_nanos() as i64;
        let now = quorate_core::base::time::WallTime::from_unix_nanos(now);
        let poll = PollTimes { sent: now, received: now };
        let step = follower.handle_body(&body.into(), poll).expect("it continues the backup");
        for (name, content) in step.write {
            for dir in [&dir, &copy] {
                fs::write(dir.join(&name), &content).expect("a file is written");
            }
        }
        step.delete.iter().for_each(|it| fs::remove_file(dir.join(it)).expect("the file exists"));
    }
    assert!(files(&dir, ".changes").len() < 10);
    for from in ["archive", "copy"] {
        assert_prints(&cluster, &format!("restore -from {from} -check"), 0, "revisions 2 to 67 ");
        assert_prints(&cluster, &format!("revert k --from {from}"), 0, "revision 67\n");
    }
}

#[test]
#[ignore = "needs root"]
fn follower_stops_before_its_volume_is_full() {
    if !sandbox::enter(&["--mount"], &["mount"]) {
        return;
    }
    let cluster = Cluster::started(1);
    let dir = archive(&cluster);
    fs::create_dir(&dir).expect("a directory is created");
    sandbox::sh(&format!("mount -t tmpfs -o size=1m,mode=700 none {}", dir.display()));
    let mut follower = follow(&cluster, "");
    await_stored(&cluster);
    // This would fit, both as a change and as a base, but not beside the reserve.
    put(&cluster, "k", &"v".repeat(970_000));
    assert_eq!(follower.wait().code(), Some(1));
    assert!(follower.log().contains("the latest state needs only"), "{}", follower.log());
    run(&cluster, "restore -from archive -check", 0);
    sandbox::sh(&format!("rm {}/*", dir.display()));
    follow(&cluster, "").await_log("will be retried: cannot write archive: its volume has");
}
