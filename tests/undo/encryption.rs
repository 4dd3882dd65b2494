//! Tests encrypted backups in local files, with the keys and the decryption of the `age` program.

use std::fs;
use std::path::Path;

use memchr::memmem;

use crate::support::bucket::create_key;
use crate::support::cluster::{Cluster, clean_command, copy_dir, dir_contents};
use crate::support::undo::{archive, assert_prints, command, files, follow, put, run};
use crate::support::wait::wait_until;

const SECRET: &str = "a-value-that-must-not-leak";

fn age(cluster: &Cluster, flags: &str, file: &Path) -> Vec<u8> {
    let mut age = clean_command("age");
    let output = age.current_dir(cluster.dir()).args(flags.split(' ')).arg(file).output();
    let output = output.expect("age runs");
    assert!(output.status.success(), "{}: {output:?}", file.display());
    output.stdout
}

fn await_restorable(cluster: &Cluster, flags: &str, revision: u64) {
    wait_until("the revision can be restored", || {
        let mut check = command(cluster, &format!("restore -check -rev {revision} {flags}"));
        check.output().expect("the command runs").status.success()
    });
}

#[test]
#[ignore = "needs age"]
fn each_recipient_decrypts_and_each_mistake_is_named() {
    let cluster = Cluster::started(1);
    let [one, two, _] = ["one", "two", "other"].map(|name| create_key(cluster.dir(), name));
    put(&cluster, "k", &SECRET.repeat(10_000));
    run(&cluster, &format!("backup daily/ -recipient {one} -recipient {two}"), 0);
    let file = cluster.dir().join("daily").join(&files(&cluster.dir().join("daily"), ".backup")[0]);
    let stored = fs::read(&file).expect("the backup is read");
    assert_eq!(memmem::find(&stored, SECRET.as_bytes()), None);
    fs::write(cluster.dir().join("clear"), age(&cluster, "-d -i two", &file))
        .expect("a file is written");
    run(&cluster, "restore -check clear", 0);
    run(&cluster, "restore -check daily -identity one", 0);
    run(&cluster, "restore -check daily -identity one -identity other", 0);
    run(&cluster, "revert k --from daily --identity two --identity other --dry-run", 0);
    run(&cluster, "snapshot restore daily --identity two --data-dir restored", 0);
    let mut lines = command(&cluster, "backup lines");
    lines.args(["-recipient", &format!("{one}\r\n{two}")]);
    assert!(lines.status().expect("it runs").success());
    run(&cluster, "restore -check lines -identity two", 0);

    let mut altered = stored.clone();
    altered[stored.len() / 2] ^= 1;
    for (name, content) in
        [("altered", &altered[..]), ("short", &stored[..stored.len() - 1]), ("head", &stored[..90])]
    {
        fs::write(cluster.dir().join(name), content).expect("a file is written");
        let line = format!("restore {name} -identity one -data-dir new");
        assert_prints(&cluster, &line, 1, "truncated or altered");
    }
    assert_prints(&cluster, "restore daily -data-dir new", 1, "-identity FILE");
    assert_prints(
        &cluster,
        "restore daily -identity other -data-dir new",
        1,
        "not encrypted for any key in other",
    );
    assert_eq!(files(cluster.dir(), "new").len() + files(cluster.dir(), ".restoring").len(), 0);

    assert_prints(&cluster, "backup daily -keep 1", 1, "has encrypted backups");
    assert_prints(&cluster, &format!("backup daily -keep 1 -recipient {two}"), 0, "was deleted");
}

#[test]
#[ignore = "needs age"]
fn continuous_backup_resumes_and_notices_a_fork_without_the_private_key() {
    let mut cluster = Cluster::started(1);
    let flags = format!("-recipient {}", create_key(cluster.dir(), "key"));
    put(&cluster, "k", SECRET);
    let mut follower = follow(&cluster, &flags);
    follower.await_log("the base was saved");
    follower.kill();
    let revision = put(&cluster, "k", SECRET);
    follower.start_again();
    await_restorable(&cluster, "archive -identity key", revision);
    follower.kill();
    assert_eq!(files(&archive(&cluster), ".backup").len(), 1, "{}", follower.log());
    assert_prints(&cluster, "backup archive -follow", 1, "has encrypted backups");
    for (file, content) in dir_contents(&archive(&cluster)) {
        assert_eq!(memmem::find(&content, SECRET.as_bytes()), None, "{}", file.display());
        if !file.to_string_lossy().contains("/.quorate") {
            assert!(age(&cluster, "-d -i key", &file).starts_with(b"QUOR"));
        }
    }

    // Both histories reach the same index, term and revision.
    cluster.kill(0);
    let copy = cluster.dir().join("copy");
    copy_dir(&cluster.data_dir(0), &copy);
    cluster.start_and_await_all();
    let lost = put(&cluster, "k", "lost");
    follower.start_again();
    await_restorable(&cluster, "archive -identity key", lost);
    follower.kill();
    cluster.kill(0);
    fs::remove_dir_all(cluster.data_dir(0)).expect("a directory is removed");
    fs::rename(copy, cluster.data_dir(0)).expect("a directory is moved");
    cluster.start_and_await_all();
    assert_eq!(put(&cluster, "k", "kept"), lost);
    follower.start_again();
    follower.await_log("the base was saved to archive/lineage-2");
    assert_prints(&cluster, "history k --from archive/lineage-1 --identity key", 0, "lost");
}

#[test]
#[ignore = "needs age"]
fn other_recipients_get_a_new_base_and_files_without_a_label_a_new_lineage() {
    let cluster = Cluster::started(1);
    let [old, new] = ["old", "new"].map(|name| create_key(cluster.dir(), name));
    let mut revisions = Vec::new();
    for flags in [String::new(), format!("-recipient {old}"), format!("-recipient {new}")] {
        let mut follower = follow(&cluster, &flags);
        follower.await_log("the base was saved");
        revisions.push(put(&cluster, "k", "v"));
        let key = ["", "-identity old", "-identity new"][revisions.len() - 1];
        await_restorable(&cluster, &format!("archive {key}"), revisions[revisions.len() - 1]);
    }
    run(&cluster, "restore archive -identity new -data-dir latest", 0);
    assert_prints(&cluster, "restore -check archive -identity new", 1, "not encrypted for any key");
    let both =
        ["old", "new"].map(|name| fs::read(cluster.dir().join(name)).expect("a key is read"));
    fs::write(cluster.dir().join("both"), both.concat()).expect("a file is written");
    run(&cluster, "restore -check archive -identity both", 0);

    let clear = cluster.dir().join("clear");
    for name in files(&archive(&cluster), "").iter().filter(|name| !name.starts_with('.')) {
        let file = archive(&cluster).join(name);
        if fs::read(&file).expect("a file is read").starts_with(b"age") {
            fs::write(&clear, age(&cluster, "-d -i both", &file)).expect("a file is written");
            fs::write(&file, age(&cluster, &format!("-r {new}"), &clear))
                .expect("a file is written");
        }
    }
    run(&cluster, "restore -check archive -identity new", 0);
    follow(&cluster, &format!("-recipient {new}"))
        .await_log("the base was saved to archive/lineage-2");
}
