//! Tests dry runs against a fake disk and fake peers.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::base::disk::{DirEntry, DiskError, DiskErrorKind};
use crate::base::http::CallResponse;
use crate::base::time::WallTime;
use crate::config::Settings;

/// Completes a dry run. `root` lists the data directory, and `body_of` gives the body for a URL.
fn explain(
    flags: &[(&'static str, &str)],
    root: &[&str],
    body_of: impl Fn(&str) -> Option<&'static str>,
) -> Findings {
    let settings = flags.iter().fold(Settings::new(), |all, (flag, value)| all.flag(flag, *value));
    let config = Config::validate(settings, [1; 32]).unwrap();
    let mut now = Now { mono: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(1) };
    let mut explainer = Explainer::new(config, [2; 32], now);
    let entry = |name: &&str| DirEntry { name: name.to_string(), is_dir: false, len: 0 };
    let entries: Vec<DirEntry> = root.iter().map(entry).collect();
    let mut inputs = VecDeque::from([Input::Wake]);
    for _ in 0..1000 {
        let mut outputs = Vec::new();
        let input = inputs.pop_front().unwrap_or(Input::Wake);
        // Local I/O takes longer than the timeout for peers, which must not change the decision.
        if matches!(input, Input::Disk(_) | Input::Listening { .. }) {
            now.mono = now.mono + WAIT_TIMEOUT * 2;
            explainer.step(now, Input::Wake, &mut outputs);
        }
        explainer.step(now, input, &mut outputs);
        for output in outputs {
            inputs.extend(match output {
                Output::Disk(Op::List { path, ticket }) => {
                    let entries = match &*path {
                        "" => entries.clone(),
                        "member/snap" => vec![entry(&"db")],
                        _ => Vec::new(),
                    };
                    Some(Input::Disk(OpResult { ticket, result: Ok(OpOutput::Entries(entries)) }))
                }
                Output::Disk(Op::Read { path, ticket }) => {
                    let error =
                        DiskError { kind: DiskErrorKind::NotFound, message: path.to_string() };
                    Some(Input::Disk(OpResult { ticket, result: Err(error) }))
                }
                Output::Disk(Op::Lock { ticket }) => {
                    Some(Input::Disk(OpResult { ticket, result: Ok(OpOutput::Nothing) }))
                }
                Output::Disk(op) => panic!("{op:?} changes the disk"),
                Output::Http { call, request } => {
                    assert!(request.method.is_safe(), "{request:?}");
                    let body = body_of(&request.url).ok_or_else(|| "connection refused".into());
                    let headers = vec![("x-etcd-cluster-id".into(), "1f".into())];
                    let response =
                        |body| CallResponse { status: 200, headers, body: Bytes::from(body) };
                    Some(Input::Http { call, result: body.map(response) })
                }
                Output::Listen { .. } => Some(Input::Listening { result: Ok(()) }),
                Output::Halt(Exit::Stopped(_)) => return explainer.findings().clone(),
                Output::Note(_) | Output::Notice(_) | Output::Publish(_) => None,
                other => panic!("{other:?} does more than read"),
            });
        }
        if inputs.is_empty() {
            now.mono = now.mono.max(explainer.next_timer().unwrap().0);
        }
    }
    panic!("the dry run does not finish");
}

const INITIAL_CLUSTER: &str = "infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380";

#[test]
fn sole_member_would_form_cluster() {
    let findings = explain(&[("name", "infra0")], &[], |_| None);
    assert_eq!(findings.decision, Some(StartDecision::Form));
    assert!(findings.would_start() && !findings.member.is_empty() && findings.peers.is_empty());
    assert_eq!(findings.lines()[0], "infra0 would form a new cluster");
    assert_eq!(findings.data, "no member yet");
}

#[test]
fn member_would_wait_for_peer_or_refuse_its_other_cluster() {
    let flags = [
        ("name", "infra0"),
        ("initial-cluster", INITIAL_CLUSTER),
        ("initial-advertise-peer-urls", "http://10.0.1.10:2380"),
    ];
    let findings = explain(&flags, &[], |_| None);
    assert_eq!(findings.decision, Some(StartDecision::Wait));
    assert_eq!(findings.peers[0].problem, "connection refused");

    // The peer runs another cluster.
    let member = r#"[{"id":2,"peerURLs":["http://10.0.1.11:2380"],"name":"x","clientURLs":[]}]"#;
    let version = r#"{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}"#;
    let findings =
        explain(&flags, &[], |url| Some(if url.ends_with("/version") { version } else { member }));
    assert_eq!(findings.decision, Some(StartDecision::Refuse));
    assert!(findings.refusal.starts_with("conflicting cluster ID"), "{}", findings.refusal);
    let peer = &findings.peers[0];
    assert_eq!((&*peer.version, &*peer.cluster, &*peer.members[0]), ("3.4.23", "1f", "x (2)"));
    let text = findings.lines().join("\n");
    assert!(text.contains("etcd 3.4.23, runs in cluster 1f") && text.contains("hint: "), "{text}");
}

#[test]
fn etcd_data_directory_is_refused() {
    let findings = explain(&[("name", "infra0")], &["member"], |_| None);
    assert!(!findings.would_start() && !findings.hints.is_empty());
    assert_eq!(findings.data, format!("data of etcd: {}", "member"));
}

#[test]
fn busy_port_refers_to_the_status_of_the_running_member() {
    let config = Config::validate(Settings::new(), [1; 32]).unwrap();
    let now = Now { mono: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(1) };
    let mut explainer = Explainer::new(config, [2; 32], now);
    explainer.observe(&Input::Listening { result: Err(ListenError::Address("in use".into())) });
    let text = explainer.findings().lines().join("\n");
    assert!(text.contains("quorate status --endpoints http://"), "{text}");
}
