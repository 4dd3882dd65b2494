//! Tests files and directories as arguments of the commands that work on them.

use super::v3::{sh, started};
use crate::support::cluster::Cluster;

#[test]
#[ignore = "slow"]
fn commands_take_their_file_as_an_argument() {
    let mut cluster = started(Cluster::new(1));
    let with_member = r#"
        quorate put a 1
        quorate backup plain; test -f plain
        quorate backup 'with blanks' --local; test -f 'with blanks'
        quorate backup -local -- -dash; test -f ./-dash
        quorate backup at-10:30; test -f at-10:30
        (quorate backup infra0 || true) 2>&1 | grep 'looks like the source'
        quorate backup -to released; test -f released
        quorate backup new/; mkdir old; quorate backup old; quorate backup kept -keep 1
        for dir in new old kept; do quorate restore $dir -check | grep intact; done
        quorate restore -check plain | grep intact
        quorate restore --check -- -dash | grep intact
        quorate restore 'with blanks' -data-dir restored -initial-cluster default=http://localhost:2380
        test -d restored
        "$QUORATE" backup followed -follow &
        until quorate restore followed -check; do kill -0 $!; sleep 0.1; done"#;
    sh(&cluster, with_member);
    cluster.kill(0);
    let stopped = r#"
        mv infra0 ./-member
        quorate verify -- -member | grep intact
        quorate salvage -to first ./-member; quorate salvage ./-member --to second
        test -f first -a -f second
        quorate reset-root ./-member | grep 'member in ./-member is'
        quorate import absent -data-dir imported 2>&1 | grep '^quorate: .*absent'
        quorate replay -state absent 2>&1 | grep '^quorate: cannot read.*absent'"#;
    sh(&cluster, stopped);
}

#[test]
fn ambiguous_paths_are_refused_without_creating_files() {
    let unstarted = Cluster::new(1);
    sh(&unstarted, "mkdir empty");
    for (line, message) in [
        ("backup a -to b", "'a' and -to 'b' are both given"),
        ("backup -to-dir b a", "'a' and -to-dir 'b' are both given"),
        ("restore -from b a", "'a' and -from 'b' are both given"),
        ("import a --from=b", "'a' and -from 'b' are both given"),
        ("reset-root a -data-dir b", "'a' and -data-dir 'b' are both given"),
        ("dev a -dir b", "'a' and -dir 'b' are both given"),
        ("backup a b", "takes one path, not 'a' and 'b'"),
        ("verify a -- -b", "takes one path, not 'a' and '-b'"),
        ("restore -- a -check", "takes one path, not 'a' and '-check'"),
        ("backup infra0:2379", "looks like the source of a backup"),
        ("backup http://root:secret@infra0/ -keep 3", "looks like the source of a backup"),
        ("backup -local true", "'true' is not a valid flag"),
        ("salvage dir -to -", "-to must be a local path, but '-' names standard output"),
        ("backup -to-dir s3://bucket/prod -keep 7", "an upload needs a key"),
        ("backup -to-dir gs://bucket -follow", "-to-dir has the scheme gs://"),
        ("backup offsite:/srv/backups/", "-to-dir must be a local path"),
        ("salvage dir -to s3://bucket/a", "-to must be a local path"),
        ("restore a -data-dir nfs://host/a", "-data-dir must be a local path"),
        ("reset-root ''", "needs a path, but it is empty"),
        ("backup $'\\xff'", "is not UTF-8"),
        ("backup -to $'\\xff'", "is not UTF-8"),
        ("verify $'\\xff'", "is not UTF-8"),
        ("man page", "'page' is not a valid flag"),
    ] {
        let output = sh(&unstarted, &format!("cd empty; quorate {line} || echo status $?; ls"));
        assert!(output.starts_with("quorate: ") && output.contains(message), "{line}: {output}");
        assert!(output.contains("\n  hint: ") && output.ends_with("status 1\n"), "{output}");
    }
    assert_eq!(sh(&unstarted, "quorate backup help"), sh(&unstarted, "quorate help backup"));
}

#[test]
fn client_writes_no_file_for_a_url_or_a_dash() {
    let cluster = started(Cluster::new(1));
    sh(&cluster, "mkdir -p empty/s3:/bucket");
    let [url, dash] = ["s3://bucket/a", "-"];
    for (command, targets) in
        [("quorate snapshot save", &[url][..]), ("ctl export --to", &[url, dash])]
    {
        for to in targets {
            let output = sh(&cluster, &format!("cd empty; {command} {to} || find -type f | wc -l"));
            assert!(
                output.contains("must be a local path") && output.ends_with("\n0\n"),
                "{output}"
            );
        }
    }
}

#[test]
fn export_is_private_and_fails_on_a_full_disk() {
    let cluster = started(Cluster::new(1));
    let script = "umask 022; ctl export --to a.json >/dev/null; stat -c %a a.json
        ctl export >/dev/full 2>/dev/null || echo $?";
    assert_eq!(sh(&cluster, script), "600\n1\n");
}
