//! Tests that the log has the formats, files and lines that tools written for etcd expect.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::generated::root;
use crate::support::wait::wait_until;

#[test]
fn json_log_has_the_keys_of_etcd_and_reports_peer_streams() {
    let mut cluster = Cluster::new(2).with_flags(&["-log-format=json", "-log-level=debug"]);
    cluster.start_all();
    cluster.await_log(0, "established TCP streaming connection with remote peer");
    let log = cluster.process(0).log();
    // The member may be writing the last line.
    for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let object: Value = serde_json::from_str(line).expect("each line is JSON");
        let has_keys =
            ["level", "ts", "caller", "msg", "event"].iter().all(|key| object[key].is_string());
        assert!(has_keys, "{line}");
    }
}

#[test]
fn every_log_statement_names_its_event() {
    let mut paths = vec![root().join("shell/daemon/src"), root().join("shell/driver/src")];
    let mut statements = 0;
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.flatten().map(|entry| entry.path()));
            continue;
        }
        let source = fs::read_to_string(&path).expect("a source file is text");
        let source = source.replace("compile_error!(", "");
        for call in ["error!(", "warn!(", "info!(", "debug!(", "trace!("] {
            for arguments in source.split(call).skip(1).map(str::trim_start) {
                assert!(arguments.starts_with("event = \""), "{path:?}: {call}{arguments:.80}");
                statements += 1;
            }
        }
    }
    assert!(statements > 100, "only {statements} statements were found");
}

#[test]
fn full_log_file_is_rotated_and_compressed() {
    let cluster = Cluster::new(1);
    let dir = cluster.dir().join("logs");
    let path = dir.join("member.log");
    fs::create_dir(&dir).expect("a directory is created");
    fs::write(&path, "earlier\n".repeat(1 << 17)).expect("a file is written");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o660)).expect("the mode is set");
    // This works only for root.
    let _ = chown(&path, Some(1), Some(4));
    let access = |file: fs::Metadata| (file.mode(), file.uid(), file.gid());
    let original = fs::metadata(&path).map(access).ok();
    let in_new_dir = cluster.dir().join("new/logs/member.log");
    let mut cluster = cluster.with_flags(&[
        &format!("-log-outputs=stderr,{},{}", path.display(), in_new_dir.display()),
        "-enable-log-rotation",
        r#"-log-rotation-config-json={"maxsize": 1, "compress": true}"#,
    ]);
    cluster.start_all();
    wait_until("the backup is compressed", || {
        let files = fs::read_dir(&dir).expect("a directory is listed").flatten();
        let mut names: Vec<_> = files.map(|file| file.file_name().display().to_string()).collect();
        names.sort();
        matches!(&names[..], [backup, _] if backup.ends_with(".log.gz"))
    });
    let log = fs::read_to_string(&path).expect("the log is text");
    assert!(log.contains("with data directory") && !log.contains("earlier\n"), "{log}");
    for file in fs::read_dir(&dir).expect("a directory is listed").flatten() {
        assert_eq!(file.metadata().map(access).ok(), original, "{file:?}");
    }
    assert!(in_new_dir.exists());
}
