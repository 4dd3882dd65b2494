//! Tests that a start contacts no other machine before it listens, unless the initial cluster
//! needs DNS.

use quorate_core::Node;
use quorate_core::base::disk::{DirEntry, Op, OpOutput, OpResult};
use quorate_core::base::dns::DnsQuery;
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::config::{Config, Scope, Settings, flags};
use quorate_core::interface::{Exit, Input, Output};

/// The first thing that a start does: listen, contact another machine, or refuse.
#[derive(Debug, PartialEq, Eq)]
enum FirstAction {
    Listen,
    DnsLookup(Vec<DnsQuery>),
    HttpCall,
    Refuse(String),
}

/// Starts a node on a directory that holds these WAL segments.
fn start(settings: Settings, segments: &[&str]) -> FirstAction {
    let config = Config::validate(settings, [7; 32]).expect("only bootstrap flags are invalid");
    let now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(1_000_000_000) };
    let mut node = Node::new(config, [1; 32], now);
    let mut inputs = vec![Input::Wake];
    let mut queries = Vec::new();
    loop {
        let mut outputs = Vec::new();
        for input in inputs.drain(..) {
            node.handle(now, input, &mut outputs);
        }
        for output in outputs {
            match output {
                Output::Disk(Op::List { path, ticket }) => {
                    let names = if &*path == "quorate/wal" { segments } else { &[][..] };
                    let entry =
                        |name: &&str| DirEntry { name: (*name).into(), is_dir: false, len: 0 };
                    let found = OpOutput::Entries(names.iter().map(entry).collect());
                    inputs.push(Input::Disk(OpResult { ticket, result: Ok(found) }));
                }
                Output::Dns { query, .. } => queries.push(query),
                Output::Http { .. } => return FirstAction::HttpCall,
                Output::Listen { .. } => return FirstAction::Listen,
                Output::Halt(Exit::Refused(refusal, _)) => {
                    return FirstAction::Refuse(refusal.message);
                }
                Output::Note(_) | Output::Publish(_) => {}
                other => panic!("too early for {other:?}"),
            }
        }
        if !queries.is_empty() {
            return FirstAction::DnsLookup(queries);
        }
        assert!(!inputs.is_empty(), "the node is stuck");
        inputs.push(Input::Wake);
    }
}

const LOG: &[&str] = &["0000000000000000-0000000000000001.wal"];

#[test]
fn member_with_data_listens_without_network_calls() {
    let first_start = flags::all().filter(|flag| flag.scope == Scope::FirstStart);
    let names: Vec<&str> = first_start.map(|flag| flag.name).collect();
    assert_eq!(names.len(), 27);
    let unreachable = [
        ("initial-cluster", "default=http://infra0.example.com:2380"),
        ("discovery", "https://discovery.example.com/token"),
        ("discovery-srv", "example.com"),
    ];
    for name in &names {
        let all = names.iter().fold(Settings::new(), |all, name| all.flag(name, "%%%"));
        assert_eq!(start(Settings::new().flag(name, "%%%"), LOG), FirstAction::Listen, "{name}");
        assert_eq!(start(all, LOG), FirstAction::Listen);
    }
    for (name, value) in unreachable {
        assert_eq!(start(Settings::new().flag(name, value), LOG), FirstAction::Listen, "{name}");
    }
}

#[test]
fn new_member_resolves_names_only_if_comparison_needs_it() {
    let listed = Settings::new().flag("initial-cluster", "default=http://infra0.example.com:2380");
    let by_address = listed.clone().flag("initial-advertise-peer-urls", "http://10.0.1.10:2380");
    let expected = FirstAction::DnsLookup(vec![DnsQuery::Addresses("infra0.example.com".into())]);
    assert_eq!(start(by_address, &[]), expected);
    let by_name = listed.flag("initial-advertise-peer-urls", "http://INFRA0.example.com:2380");
    assert_eq!(start(by_name, &[]), FirstAction::Listen);
    assert_eq!(start(Settings::new(), &[]), FirstAction::Listen);
}

#[test]
fn new_member_queries_tls_records_first() {
    let queries_of = |settings| match start(settings, &[]) {
        FirstAction::DnsLookup(queries) => queries,
        other => panic!("{other:?}"),
    };
    let srv = Settings::new().flag("discovery-srv", "example.com");
    let first = [DnsQuery::Services("_etcd-server-ssl._tcp.example.com".into())];
    assert_eq!(queries_of(srv.clone()), first);
    assert_eq!(queries_of(srv.flag("initial-cluster-state", "existing")), first);
}

/// Without a certificate, a member cannot listen on an `https` URL. Other members in
/// `-initial-cluster` may have such a URL.
#[test]
fn listening_with_tls_needs_a_certificate() {
    let list = "default=http://localhost:2380,b=https://10.0.1.11:2380";
    assert_eq!(start(Settings::new().flag("initial-cluster", list), &[]), FirstAction::Listen);
    let listen = Settings::new().flag("listen-peer-urls", "https://localhost:2380");
    let refused = FirstAction::Refuse(
        "cannot listen on TLS for https://localhost:2380: KeyFile and CertFile are not presented"
            .into(),
    );
    assert_eq!(start(listen.clone(), &[]), refused);
    assert_eq!(start(listen, LOG), refused);
}
