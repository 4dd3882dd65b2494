//! Tests dry runs against a fake disk and fake peers.

use alloc::collections::btree_map::OccupiedEntry;
use alloc::format;
use alloc::string::ToString as _;
use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::base::disk::{DirEntry, DiskError, DiskErrorKind};
use crate::base::http::CallResponse;
use crate::base::http::call_error::{CallError, CallErrorKind};
use crate::base::time::{Duration, WallTime};
use crate::config::Settings;
use crate::state::cluster::json::encode_members;
use crate::state::cluster::list::InitialCluster;

/// Completes a dry run. `root` lists the data directory, and `body_of` gives the body for a URL.
fn explain(
    flags: &[(&'static str, &str)],
    root: &[&str],
    body_of: impl Fn(&str) -> Option<&'static str>,
) -> Findings {
    explain_with_latency(flags, root, Duration::ZERO, |url| {
        let headers = vec![("x-etcd-cluster-id".into(), "1f".into())];
        Some(CallResponse { status: 200, headers, body: Bytes::from(body_of(url)?) })
    })
}

/// Completes a dry run in which each response takes `latency`.
fn explain_with_latency(
    flags: &[(&'static str, &str)],
    root: &[&str],
    latency: Duration,
    response_to: impl Fn(&str) -> Option<CallResponse>,
) -> Findings {
    let settings = flags.iter().fold(Settings::new(), |all, (flag, value)| all.flag(flag, *value));
    let config = Config::validate(settings, [1; 32]).unwrap();
    let mut now = Now { mono: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(1) };
    let mut explainer = Explainer::new(config, [2; 32], now);
    let entry = |name: &&str| DirEntry { name: name.to_string(), is_dir: false, len: 0 };
    let entries: Vec<DirEntry> = root.iter().map(entry).collect();
    let mut inputs = VecDeque::from([Input::Wake]);
    let mut responses = BTreeMap::new();
    for _ in 0..1000 {
        let mut outputs = Vec::new();
        let input = inputs.pop_front().unwrap_or(Input::Wake);
        // Local I/O takes longer than the timeout for peers, which must not change the decision.
        if matches!(input, Input::Disk(_) | Input::Listening { .. }) {
            now.mono = now.mono + progress::SETTLE_TIME * 2;
            explainer.handle(now, Input::Wake, &mut outputs);
        }
        explainer.handle(now, input, &mut outputs);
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
                    let result = match latency < request.timeout {
                        true => {
                            response_to(&request.url).ok_or_else(|| "connection refused".into())
                        }
                        false => Err(CallError::new(CallErrorKind::TimedOut, "timed out")),
                    };
                    let at = now.mono + latency.min(request.timeout);
                    responses.insert((at, call), Input::Http { call, result });
                    None
                }
                Output::Listen { .. } => Some(Input::Listening { result: Ok(()) }),
                Output::Halt(Exit::Stopped(_)) => return explainer.findings().clone(),
                Output::Note(_) | Output::Publish(_) => None,
                other => panic!("{other:?} does more than read"),
            });
        }
        if inputs.is_empty() {
            let timer = explainer.deadline().unwrap().0;
            let response = responses.first_entry().filter(|it| it.key().0 <= timer);
            now.mono = now.mono.max(response.as_ref().map_or(timer, |it| it.key().0));
            inputs.extend(response.map(OccupiedEntry::remove));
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

/// Explains the start of infra0, whose peer is in this state, and responds after so many seconds.
fn explain_founder(state: &str, seconds: u64) -> Findings {
    let flags = [
        ("name", "infra0"),
        ("initial-cluster", INITIAL_CLUSTER),
        ("initial-cluster-token", "t"),
        ("initial-advertise-peer-urls", "http://10.0.1.10:2380"),
    ];
    let list = InitialCluster::parse(INITIAL_CLUSTER).unwrap();
    let headers = vec![
        ("x-etcd-cluster-id".into(), list.cluster_id("t").to_string()),
        ("x-quorate-member".into(), list.member_id("infra1", "t").unwrap().to_string()),
        ("x-quorate-state".into(), state.into()),
    ];
    let response =
        CallResponse { status: 200, headers, body: encode_members(&list.members("t")).into() };
    explain_with_latency(&flags, &[], Duration::from_secs(seconds), |_| Some(response.clone()))
}

#[test]
fn verdict_is_the_same_with_slow_peer() {
    for seconds in [0, 1, 4, 9] {
        let findings = explain_founder("forming", seconds);
        assert_eq!(findings.decision, Some(StartDecision::Form), "{seconds}");
        assert!(findings.peers[0].is_forming, "{seconds}");
    }
}

#[test]
fn founder_would_wait_for_silent_peer() {
    let findings = explain_founder("forming", 3600);
    assert_eq!(findings.decision, Some(StartDecision::Wait));
    assert_eq!(findings.hints[0], "infra1: timed out");
}

#[test]
fn late_founder_would_form_no_new_cluster() {
    let findings = explain_founder("formed", 0);
    assert_eq!(findings.decision, Some(StartDecision::Form));
    assert_eq!(findings.lines()[0], "infra0 would start in the cluster that its peers have formed");
}

#[test]
fn founder_that_asks_no_peer_does_not_call_its_peers_ready() {
    let list = ("initial-cluster", "default=http://localhost:2380,b=http://b:2380");
    let findings = explain(&[list, ("initial-cluster-form", "majority")], &[], |_| None);
    assert_eq!(findings.decision, Some(StartDecision::Form));
    assert!(findings.reason.ends_with("does not ask the other members"), "{}", findings.reason);
    assert!(findings.hints.is_empty(), "{:?}", findings.hints);
}

#[test]
fn listening_time_is_no_wait() {
    let findings = explain(&[("auto-join", "true")], &[], |_| None);
    assert_eq!(findings.decision, Some(StartDecision::Form));
}
