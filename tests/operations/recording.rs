//! Tests that `quorate replay` reproduces what members did from their recorded inputs (`-record`),
//! and that recordings hold no secrets.
//!
//! `QUORATE_RECORDINGS` sets how many clusters are recorded, and `QUORATE_REPLAY` names another
//! binary for the replays.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::security::v2_users::v2_request;
use crate::support::QUORATE;
use crate::support::client::Client;
use crate::support::cluster::{Cluster, dir_contents};
use crate::support::membership::{add, id_of, learner_count, remove};
use crate::support::process::Signal;
use crate::support::rng::{SplitMix64, env_number};
use crate::support::wait::{wait_for, wait_until};
use crate::support::writer::BackgroundWriter;

const PASSWORD: &str = "correct-horse-battery";
const NAME: &str = "confidential-project";
const VALUE: &str = "a-value-that-nobody-else-may-see";

fn recording_dir(cluster: &Cluster, member: usize) -> PathBuf {
    cluster.dir().join(format!("recording{member}"))
}

/// Starts a member that records.
fn start(cluster: &mut Cluster, member: usize, list: &[usize], state: &str) {
    let mut command = cluster.command(member);
    let list = cluster.peer_list(list);
    command.args(["-initial-cluster", &list, "-initial-cluster-state", state, "-record"]);
    command.arg(recording_dir(cluster, member));
    cluster.start_with(member, command);
}

fn replay(arguments: &[&str]) -> Output {
    let program = std::env::var("QUORATE_REPLAY").unwrap_or_else(|_| QUORATE.to_owned());
    Command::new(program).arg("replay").args(arguments).output().expect("the command runs")
}

/// Replays the recording of a member. Returns how many inputs it has.
fn replay_ok(dir: &Path) -> u64 {
    let output = replay(&[dir.to_str().expect("a path in ASCII")]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{stdout}{}", String::from_utf8_lossy(&output.stderr));
    let inputs = stdout
        .lines()
        .filter_map(|line| line.strip_prefix("replayed ")?.split(' ').next()?.parse::<u64>().ok());
    inputs.sum()
}

/// Writes through the v3 API until it is stopped.
fn write_v3(urls: &[String], stop: &AtomicBool) {
    let http = Client::with_timeout(Duration::from_secs(3));
    for (number, url) in (0..).zip(urls.iter().cycle()) {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let key = ["azA=", "azE=", "azI=", "azM="][number % 4];
        let put = format!(r#"{{"key":"{key}","value":"dg=="}}"#);
        let range = r#"{"key":"aw==","range_end":"bA=="}"#;
        let request = if number % 50 == 49 { ("deleterange", range) } else { ("put", &*put) };
        let _ = http.post_json(&format!("{url}/v3/kv/{}", request.0), request.1);
    }
}

/// Records a cluster under writes, faults and membership changes, then stops all its members.
fn busy_cluster(seed: u64) -> Cluster {
    let mut rng = SplitMix64(seed + 1);
    let values =
        if seed.is_multiple_of(2) { "-record-values=true" } else { "-record-values=false" };
    let flags =
        ["-snapshot-count", "300", "-election-timeout", "400", "-heartbeat-interval", "40", values];
    let mut cluster = Cluster::new(4).with_flags(&flags);
    for member in 0..3 {
        start(&mut cluster, member, &[0, 1, 2], "new");
    }
    cluster.await_ready();
    let urls: Vec<String> = (0..3).map(|member| cluster.url(member, "")).collect();
    let writer = BackgroundWriter::start(&urls);
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| write_v3(&urls, &stop));
        for _ in 0..2 {
            thread::sleep(Duration::from_millis(rng.below(700) as u64));
            let leader = cluster.leader();
            if rng.below(2) == 0 {
                cluster.kill(leader);
                thread::sleep(Duration::from_millis(600));
                start(&mut cluster, leader, &[0, 1, 2], "new");
            } else {
                // The others elect another leader meanwhile.
                cluster.process(leader).signal(Signal::STOP);
                thread::sleep(Duration::from_millis(1500));
                cluster.process(leader).signal(Signal::CONT);
            }
            cluster.await_ready();
        }
        // A new member, which gets a snapshot.
        add(&cluster, 0, 3);
        start(&mut cluster, 3, &[0, 1, 2, 3], "existing");
        cluster.await_member(3);
        wait_until("the learner is promoted", || learner_count(&cluster, 0) == 0);
        let id = id_of(&cluster, 0, 1);
        remove(&cluster, 0, &id);
        stop.store(true, Ordering::Relaxed);
    });
    assert!(writer.stop().len() > 10);
    cluster.process(1).wait();
    cluster.mark_exited(1);
    for member in cluster.running() {
        cluster.terminate(member);
    }
    cluster
}

#[test]
#[ignore = "slow"]
fn replay_reproduces_members_under_load_and_faults() {
    let clusters = env_number("QUORATE_RECORDINGS").unwrap_or(2);
    let mut recordings = 0;
    let mut inputs = 0;
    for seed in 0..clusters {
        let cluster = busy_cluster(seed);
        for member in 0..4 {
            inputs += replay_ok(&recording_dir(&cluster, member));
            recordings += 1;
        }
    }
    println!("{recordings} recordings with {inputs} inputs were replayed");
    assert!(inputs / recordings > 100, "{inputs} inputs in {recordings} recordings");
}

fn post(cluster: &Cluster, token: &str, path: &str, body: &serde_json::Value) -> String {
    cluster.post_v3_as(0, token, path, body).ok().body
}

/// Whether any file has this text.
fn any_file_has(dir: &Path, text: &str) -> bool {
    let contains = |bytes: &[u8]| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    dir_contents(dir).iter().any(|(_, bytes)| contains(bytes))
}

#[test]
#[ignore = "slow"]
fn recording_contains_no_secrets() {
    for (values, has_values) in [("-record-values=true", true), ("-record-values=false", false)] {
        let mut cluster = Cluster::new(1).with_flags(&[values, "-bcrypt-cost", "4"]);
        start(&mut cluster, 0, &[0], "new");
        cluster.await_ready();
        wait_until("the member serves the v3 API", || {
            let url = cluster.url(0, "/v3/kv/put");
            cluster.client.post_json(&url, r#"{"key":"eA=="}"#).is_ok_and(|put| put.status == 200)
        });
        let root = json!({"user": "root", "password": PASSWORD}).to_string();
        v2_request(&cluster, 0, None, ("PUT", "/v2/auth/users/root", &root));
        cluster.put(0, &format!("/{NAME}/old"), VALUE);
        let root = json!({"name": "root", "password": PASSWORD});
        post(&cluster, "", "auth/user/add", &root);
        post(&cluster, "", "auth/user/grant", &json!({"user": "root", "role": "root"}));
        post(&cluster, "", "auth/enable", &json!({}));
        let token = post(&cluster, "", "auth/authenticate", &root);
        let token: serde_json::Value = serde_json::from_str(&token).expect("JSON");
        let token = token["token"].as_str().expect("a token").to_owned();
        let key = "Y29uZmlkZW50aWFsLXByb2plY3Q="; // NAME
        let value = "YS12YWx1ZS10aGF0LW5vYm9keS1lbHNlLW1heS1zZWU="; // VALUE
        post(&cluster, &token, "kv/put", &json!({"key": key, "value": value}));
        // Restart, because a new recording begins with the member's state, which has the secrets.
        cluster.terminate(0);
        start(&mut cluster, 0, &[0], "new");
        cluster.await_ready();
        cluster.terminate(0);

        let recorded = recording_dir(&cluster, 0);
        let data = cluster.data_dir(0);
        let secret = token.split('.').next().expect("the random part of the token");
        assert!(any_file_has(&data, secret), "the log has the token");
        assert!(!any_file_has(&recorded, secret) && !any_file_has(&recorded, PASSWORD), "{values}");
        let stored = hashes(&data);
        assert!(stored.len() > 1, "the log has the hashes of passwords");
        for hash in &stored {
            assert!(!any_file_has(&recorded, hash), "{hash}");
        }
        assert_eq!(any_file_has(&recorded, VALUE), has_values, "{values}");
        assert_eq!(any_file_has(&recorded, NAME), has_values, "{values}");
        replay_ok(&recorded);
    }
}

/// The hashes of passwords in the files of a directory.
fn hashes(dir: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for (_, bytes) in dir_contents(dir) {
        let text = String::from_utf8_lossy(&bytes).into_owned();
        // The WAL has the password hashes of the v3 API in Base64.
        for prefix in ["$2a$", "JDJhJ"] {
            let hashes = text.match_indices(prefix);
            let hashes = hashes.filter_map(|(at, _)| text.get(at + 12..at + 60));
            found.extend(hashes.filter(|hash| hash.is_ascii()).map(str::to_owned));
        }
    }
    found
}

#[test]
fn sigusr1_starts_and_stops_a_recording() {
    let mut cluster = Cluster::started(1);
    let recorded = cluster.member_file(0, "recording");
    cluster.process(0).signal(Signal::USR1);
    cluster.await_log(0, "recording this member in");
    cluster.put(0, "/seen", "1");
    cluster.process(0).signal(Signal::USR1);
    cluster.await_log(0, "has ended");
    cluster.put(0, "/unseen", "1");
    assert!(any_file_has(&recorded, "/1/seen") && !any_file_has(&recorded, "/1/unseen"));
    let path = recorded.to_str().expect("a path in ASCII");
    let page = cluster.dir().join("timeline.html");
    let output = replay(&[path, "-timeline", page.to_str().expect("a path in ASCII")]);
    assert!(output.status.success(), "{output:?}");
    let page = fs::read_to_string(page).expect("a page");
    assert!(page.contains("1 recorded members") && page.contains("infra0"));
    let by_data_dir = replay(&[cluster.data_dir(0).to_str().expect("a path in ASCII")]);
    assert_eq!(by_data_dir.stdout, output.stdout, "{by_data_dir:?}");

    // The member still restarts from its data directory.
    cluster.kill(0);
    cluster.start(0);
    cluster.await_ready();
    let until = replay(&[path, "-until", "3", "-state"]);
    let until = String::from_utf8(until.stdout).expect("text");
    assert!(until.contains("replayed 2 inputs") && until.contains("Replica {"), "{until}");
}

#[test]
fn timeline_shows_a_killed_leader_as_down() {
    let mut cluster = Cluster::new(3);
    for member in 0..3 {
        start(&mut cluster, member, &[0, 1, 2], "new");
    }
    cluster.await_ready();
    let killed = cluster.leader();
    let recorded = recording_dir(&cluster, killed);
    cluster.put(killed, "/before", "1");
    wait_until("the write is recorded", || any_file_has(&recorded, "/1/before"));
    cluster.kill(killed);
    let leader = wait_for("another member leads", || {
        Some(cluster.leader()).filter(|leader| *leader != killed)
    });
    cluster.put(leader, "/after", "1");
    for member in cluster.running() {
        cluster.terminate(member);
    }
    // The third member's recording is left out.
    let paths = [recorded, recording_dir(&cluster, leader), cluster.dir().join("timeline.html")];
    let [first, second, page] = paths.each_ref().map(|path| path.to_str().expect("ASCII"));
    assert!(replay(&[first, second, "-timeline", page]).status.success());

    let page = fs::read_to_string(page).expect("a page");
    assert!(page.contains("INFO ready to serve client requests") && !page.contains("{ term: "));
    let data = page.split_once(r#"id="data">"#).and_then(|(_, rest)| rest.split_once("</script>"));
    let chart: serde_json::Value = serde_json::from_str(data.expect("data").0).expect("JSON");
    let lane = |member: usize| {
        let mut lanes = chart["members"].as_array().expect("lanes").iter();
        let name = format!("infra{member} (");
        lanes
            .find(|lane| lane["name"].as_str().is_some_and(|text| text.starts_with(&name)))
            .expect("a named lane")
    };
    let end = |member, kind: &str| {
        let spans = lane(member)["spans"].as_array().expect("spans").iter();
        spans.filter(|span| span["kind"] == kind).filter_map(|span| span["to"].as_u64()).max()
    };
    let last_term = |member| lane(member)["leads"].as_array().expect("terms").last().cloned();
    let elected = last_term(leader).and_then(|term| term["from"].as_u64());
    assert!(end(killed, "up").is_some() && end(killed, "up") < elected, "{chart}");
    assert_eq!(last_term(killed).and_then(|term| term["to"].as_u64()), end(killed, "up"));
    let unrecorded = 3 - killed - leader;
    assert!(end(unrecorded, "up").is_none() && end(unrecorded, "heard") > elected);
}

#[test]
#[ignore = "slow"]
fn replay_refuses_invalid_recordings_without_panicking() {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let path = dir.path().to_str().expect("a path in ASCII");
    let refused = |arguments: &[&str], message: &str| {
        let output = replay(arguments);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && stderr.contains(message), "{stderr}");
    };
    refused(&[], "needs the directory");
    refused(&[path], "has no recording");
    refused(&["/absent"], "cannot read");
    let file = dir.path().join("0000000001.recording");
    fs::write(&file, "something else").expect("a file is written");
    refused(&[path], "the file is not a recording");

    // A recording with a flipped bit is refused or ends early, but never causes a panic.
    let mut cluster = Cluster::new(1);
    start(&mut cluster, 0, &[0], "new");
    cluster.await_ready();
    cluster.terminate(0);
    let (_, intact) = dir_contents(&self::recording_dir(&cluster, 0)).remove(0);
    let mut rng = SplitMix64(7);
    for _ in 0..50 {
        let mut bytes = intact.clone();
        let at = rng.below(bytes.len());
        bytes[at] ^= 1 << rng.below(8);
        bytes.truncate(bytes.len() - rng.below(100));
        fs::write(&file, &bytes).expect("a file is written");
        let output = replay(&[path]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(matches!(output.status.code(), Some(0 | 1)), "{at}: {stderr}");
    }
}
