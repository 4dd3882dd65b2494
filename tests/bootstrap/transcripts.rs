//! Replays the command lines that were recorded with etcd. Each has the same outcome with Quorate,
//! differs for a reason in `docs/generated/start-ups.md`, or awaits a feature. "The guide" is
//! etcd's Clustering Guide.

use std::fmt::Write as _;

use crate::support::QUORATE;
use crate::support::address::FixedAddressLock;
use crate::support::cluster::clean_command;
use crate::support::dns::MockDnsServer;
use crate::support::generated::{assert_generated, defined_tests};
use crate::support::process::Process;
use crate::support::recorded_discovery::DISCOVERY;
use crate::support::refusal::ProcessExit;
use crate::support::scenario::{BootstrapScenario, StartOutcome, parse_ids, recorded_scenarios};
use crate::support::wait::wait_for;

/// How a scenario is covered.
enum Coverage {
    /// It is run, with the same outcome.
    Equal,
    /// It is run, with another outcome.
    Differs { ours: StartOutcome, reason: &'static str },
    /// It needs more than a command line, so another test covers it.
    OtherTest { test: &'static str, differs: Option<&'static str> },
    /// It waits for a feature.
    AwaitsFeature(&'static str),
}

/// Scenarios that only make sense after others: the title, the test, and the reason if Quorate
/// differs.
const COVERED_BY_OTHER_TESTS: &[(&str, &str, Option<&str>)] = &[
    (
        "guide: static three members (infra0 log)",
        "guide_static_commands_form_a_cluster_on_loopback",
        None,
    ),
    (
        "guide: cluster ID mismatch, newcomer infra3 (default token, ran 7s)",
        "member_with_a_different_initial_cluster_is_refused",
        Some("as the guide says, it exits with status 1 and both IDs; etcd logs forever"),
    ),
    (
        "cluster ID mismatch, same token so infra0/infra1 IDs equal",
        "member_with_a_different_initial_cluster_is_refused",
        Some("as the guide says, it exits with status 1 and both IDs; etcd logs forever"),
    ),
    (
        "wiped member restarts with state new: already bootstrapped",
        "wiped_member_is_refused_as_already_bootstrapped",
        None,
    ),
    (
        "restart with data dir: bogus -initial-cluster* are ignored",
        "member_with_data_ignores_bootstrap_flags",
        None,
    ),
    (
        "restart with data dir: unparsable -initial-cluster",
        "member_with_data_ignores_bootstrap_flags",
        Some("as the guide says, the flags are ignored on subsequent runs, also malformed ones"),
    ),
    (
        "guide warning: discovery token ignored (data exists)",
        "member_with_data_ignores_bootstrap_flags",
        Some("the warning is the guide's: it names the data directory, without quotes"),
    ),
    (
        "guide warning: restart with data and the token",
        "member_with_data_ignores_bootstrap_flags",
        Some("the warning is the guide's: it names the data directory, without quotes"),
    ),
    ("restart with another -name", "member_can_be_renamed_at_restart", None),
    (
        "existing without member add (extra member in list)",
        "join_is_refused_when_the_member_list_differs",
        None,
    ),
    (
        "existing, unmatched urls (infra3 instead of infra2)",
        "join_is_refused_when_the_member_list_differs",
        None,
    ),
    ("existing, no peer reachable", "join_is_refused_when_no_peer_is_reachable", None),
    (
        "existing, local name missing",
        "join_is_refused_when_the_member_list_differs",
        Some("the wording is the guide's"),
    ),
    (
        "wiped member restarts with state existing (rejoins with its old ID)",
        "member_that_lost_its_data_is_replaced",
        Some(
            "it is refused and has to be replaced: with its old ID it could vote against what it \
             has acknowledged",
        ),
    ),
    (
        "infra2 removed, re-added and started with state existing (new ID)",
        "member_that_lost_its_data_is_replaced",
        None,
    ),
    ("member add then join with state existing", "cluster_grows_from_one_to_three", None),
    ("-force-new-cluster on infra0 data", "force_new_cluster_keeps_acknowledged_writes", None),
    ("removed member", "removed_member_exits_and_cannot_restart", None),
    ("removed member restarted on its old data", "removed_member_exits_and_cannot_restart", None),
    ("-proxy on over a member data dir", "member_with_data_ignores_the_proxy_flag", None),
    (
        "data dir has member and proxy",
        "etcd_data_dir_is_refused_and_left_unchanged",
        Some("a directory on which etcd has run is refused, and not touched"),
    ),
    (
        "member/wal exists but holds no *.wal",
        "foreign_files_are_left_alone_and_wal_dir_may_be_among_them",
        Some("without files of etcd, the directory counts as empty"),
    ),
    (
        "second process on the data dir of a running member",
        "data_dir_locked_by_another_process_is_refused",
        Some("the data directory itself is locked, and the message names it and the remedy"),
    ),
    ("port in use", "start_is_refused_when_a_port_is_in_use", None),
    ("guide: proxy on with SRV", "guide_dns_commands_form_a_cluster_with_dnsmasq", None),
    ("proxy restart", "guide_dns_commands_form_a_cluster_with_dnsmasq", None),
    (
        "restart on existing data with -discovery-srv that has no records",
        "member_with_data_ignores_bootstrap_flags",
        Some("as the guide says, the flags are ignored on subsequent runs; nothing is looked up"),
    ),
];

/// The suite of scenarios that was recorded with its own name server.
const DNS_SUITE: &str = "d_dns";

/// Scenarios of missing features.
const AWAITING_FEATURES: &[(&str, &[&str])] = &[];

/// Which outcomes a reason explains.
type ReasonPredicate = fn(&BootstrapScenario, &StartOutcome) -> bool;

/// Why Quorate differs. The first reason that explains an outcome counts, so those of single
/// scenarios come first.
const REASONS: &[(&str, ReasonPredicate)] = &[
    (
        "the guide's command reaches the guide's error: the list is validated before any \
         certificate is looked for",
        |s, _| s.title.contains("with https listen-peer-urls"),
    ),
    ("the default list follows -initial-advertise-peer-urls, as in etcd 3.4", |s, _| {
        s.title == "-name and -initial-advertise-peer-urls without -initial-cluster"
    }),
    ("a member without a name cannot be distinguished from one that never started", |s, _| {
        s.title == "empty -name"
    }),
    ("an empty value is accepted, as in etcd 3.4", |s, _| s.title.ends_with("-urls ''")),
    ("the port is above 65535, and the message says so", |s, _| s.title.contains(":99999")),
    ("the message names the host and what it resolved to", |s, _| {
        s.title.contains("listen") && s.title.contains("nohost.invalid")
    }),
    ("Unix sockets work, as in etcd 3", |s, _| s.title.contains("unix://")),
    ("the addresses of 0.4 may be names too", |s, _| s.title.ends_with("addr with hostname")),
    ("an explicit listen URL overrides one derived from an advertised address", |s, _| {
        s.title == "-peer-addr and -listen-peer-urls (different pairs)"
    }),
    (
        "the reported conflict is the one in the guide's table, between the two flags that \
         were given",
        |s, _| s.title == "ETCD_PEER_ADDR env with the new flag on the command line",
    ),
    ("the message names the data directory and the cause", |s, _| s.title == "data-dir is a file"),
    ("forcing a new cluster out of nothing is a mistake: the data is elsewhere", |s, _| {
        s.title == "-force-new-cluster without data"
    }),
    (
        "2379 and 2380 are the only default ports; etcd 2 has 4001 and 7001 too, which are in its \
         identities",
        |s, _| {
            let explicit = |flag: &str| s.args.iter().any(|arg| arg == flag);
            let seven = s.args.iter().any(|arg| arg.contains("localhost:7001"));
            seven || !explicit("-initial-advertise-peer-urls") && !explicit("-initial-cluster")
        },
    ),
    ("identical URLs match, whether the name resolves or not, as in etcd 3.4", |s, ours| {
        matches!(ours, StartOutcome::Running(_)) && s.title.contains("nohost.invalid")
    }),
    ("the wording is the guide's", |_, ours| {
        exits_with(ours, " not listed in the initial cluster config")
    }),
    ("the wording is the guide's; the hints show both sides and the difference", |_, ours| {
        exits_with(
            ours,
            " has different advertised URLs in the cluster and advertised peer URLs list",
        )
    }),
    ("a duplicate URL is reported as such", |_, ours| exits_with(ours, " has duplicate url")),
    ("as the guide says, only the TLS records are used if there are any", |s, _| {
        s.title.starts_with("both")
    }),
    (
        "a target that does not resolve is waited for and never skipped, which would make a cluster \
         of the others",
        |s, _| s.title == "one SRV target does not resolve",
    ),
    (
        "records are waited for; then the hints have the table of what was found",
        |_, ours| matches!(ours, StartOutcome::Exited(_, line) if line.contains("no list of members in DNS under ")),
    ),
    ("provisional names are those of the records: no -name is one of them", |s, _| {
        s.title.starts_with("name collides with a generated name")
    }),
    ("every record is a member, and the message says so", |s, _| {
        s.title == "two SRV targets resolve to self"
    }),
];

fn exits_with(outcome: &StartOutcome, message: &str) -> bool {
    matches!(outcome, StartOutcome::Exited(_, line) if line.ends_with(message))
}

#[test]
#[ignore = "slow"]
fn every_recorded_command_line_is_classified() {
    let addresses = [
        "127.0.1.10:21380",
        "127.0.1.10:21379",
        "127.0.1.10:21381",
        "127.0.1.10:21385",
        "127.0.1.10:21480",
        "127.0.1.12:21380",
        "127.0.1.12:21379",
        "0.0.0.0:21480",
        "0.0.0.0:21479",
        "127.0.0.1:2379",
        "127.0.0.1:2380",
    ];
    // The IDs depend on the addresses, so these are fixed.
    let Some(_fixed) = FixedAddressLock::acquire(&addresses) else { return };
    let scenarios = recorded_scenarios();
    let dns = recorded_zones();
    let kinds: Vec<Coverage> = scenarios.iter().map(|scenario| classify(scenario, &dns)).collect();
    let tests = defined_tests();
    for kind in &kinds {
        if let Coverage::OtherTest { test, .. } = kind {
            assert!(tests.contains(*test), "there is no test {test}");
        }
    }
    for (reason, _) in REASONS {
        let used =
            |kind: &Coverage| matches!(kind, Coverage::Differs { reason: r, .. } if r == reason);
        assert!(kinds.iter().any(used), "nothing differs because {reason}");
    }
    let titles = COVERED_BY_OTHER_TESTS.iter().chain(DISCOVERY).map(|(title, ..)| title);
    for title in titles.chain(AWAITING_FEATURES.iter().flat_map(|(_, titles)| titles.iter())) {
        assert!(scenarios.iter().any(|s| s.title == *title), "nothing was recorded as {title}");
    }
    let all: Vec<_> = scenarios.iter().zip(&kinds).collect();
    assert_generated("generated/start-ups.md", "start-ups", &render(&all));
}

fn classify(scenario: &BootstrapScenario, dns: &MockDnsServer) -> Coverage {
    let title = scenario.title.as_str();
    let mut elsewhere = COVERED_BY_OTHER_TESTS.iter().chain(DISCOVERY);
    if let Some((_, test, differs)) = elsewhere.find(|(known, ..)| *known == title) {
        return Coverage::OtherTest { test, differs: *differs };
    }
    if let Some((feature, _)) = AWAITING_FEATURES.iter().find(|(_, titles)| titles.contains(&title))
    {
        return Coverage::AwaitsFeature(feature);
    }
    let ours = start(scenario, dns);
    if ours.matches(&scenario.etcd) {
        return Coverage::Equal;
    }
    let reason = REASONS.iter().find(|(_, explains)| explains(scenario, &ours));
    let (reason, _) = reason.unwrap_or_else(|| {
        panic!("{title}: {:?}\n  etcd {}\n  here {ours}", scenario.args, scenario.etcd)
    });
    Coverage::Differs { ours, reason }
}

/// Runs the command line until the process has exited, or has logged its IDs.
fn start(scenario: &BootstrapScenario, dns: &MockDnsServer) -> StartOutcome {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let log = tempfile::tempdir().expect("a directory for the output");
    let mut command = clean_command(QUORATE);
    command.args(&scenario.args).envs(scenario.environment.iter().cloned());
    if scenario.suite == DNS_SUITE {
        let down = scenario.title == "DNS server down";
        let resolver = if down { "127.0.0.1:1".to_owned() } else { dns.address() };
        command.args(["-discovery-srv-resolver", &resolver, "-discovery-srv-timeout", "300"]);
    }
    command.current_dir(dir.path());
    let mut process = Process::start(command, &log.path().join("output"));
    let try_exit = |process: &mut Process| {
        (!process.is_running()).then(|| {
            let status = process.wait().code();
            StartOutcome::of(&ProcessExit { status, output: process.log() })
        })
    };
    wait_for("the process exits or logs its IDs", || {
        try_exit(&mut process)
            .or_else(|| Some(StartOutcome::Running(Some(parse_ids(process.log().lines())?))))
    })
}

/// The zones with which the DNS suite was recorded.
fn recorded_zones() -> MockDnsServer {
    let server = MockDnsServer::start();
    let zone = |domain: &str, service: &str, hosts: &[&str], port: u16| {
        let records: Vec<(&str, u16)> = hosts.iter().map(|host| (*host, port)).collect();
        server.set_srv(&format!("{service}._tcp.{domain}"), &records);
    };
    let hosts = |domain: &str| {
        let hosts = [0, 1, 2].map(|number| {
            let host = format!("infra{number}.{domain}");
            server.set_host(&host, &[&format!("127.0.1.1{number}")]);
            host
        });
        hosts.map(|host| -> &'static str { host.leak() })
    };
    let plain = "_etcd-server";
    let ssl = "_etcd-server-ssl";
    let [example, both, sslonly, part, one] =
        ["example.com", "both.test", "sslonly.test", "part.test", "one.test"].map(hosts);
    zone("example.com", plain, &example, 21380);
    zone("prio.test", plain, &example, 21380);
    zone("both.test", plain, &both, 21380);
    zone("both.test", ssl, &both, 21480);
    zone("sslonly.test", ssl, &sslonly, 21480);
    zone("part.test", plain, &part[..2], 21380);
    zone("one.test", plain, &one[..1], 21380);
    zone("gone.test", plain, &[example[0], "nowhere.gone.test"], 21380);
    server.set_host("again.dupsrv.test", &["127.0.1.10"]);
    zone("dupsrv.test", plain, &[example[0], "again.dupsrv.test"], 21380);
    server
}

fn render(all: &[(&BootstrapScenario, &Coverage)]) -> String {
    let count = |filter: fn(&Coverage) -> bool| all.iter().filter(|(_, kind)| filter(kind)).count();
    let equal =
        count(|kind| matches!(kind, Coverage::Equal | Coverage::OtherTest { differs: None, .. }));
    let open = count(|kind| matches!(kind, Coverage::AwaitsFeature(_)));
    let mut text = format!(
        "Of {} recorded command lines {equal} do the same, {} differ, and {open} wait for a \
         feature.\n\n| recorded | etcd 2.3.8 | Quorate | why |\n|---|---|---|---|\n",
        all.len(),
        all.len() - equal - open
    );
    for (scenario, kind) in all {
        let (ours, why) = match kind {
            Coverage::Differs { ours, reason } => (ours.to_string(), *reason),
            Coverage::OtherTest { test, differs: Some(why) } => (format!("see `{test}`"), *why),
            _ => continue,
        };
        let cells = [&scenario.title, &scenario.etcd.to_string(), &ours, why].map(cell);
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text.push_str("\n| waits for | recorded |\n|---|---|\n");
    let mut features: Vec<&str> = Vec::new();
    for (_, kind) in all {
        if let Coverage::AwaitsFeature(feature) = kind
            && !features.contains(feature)
        {
            features.push(feature);
        }
    }
    for feature in features {
        let titles: Vec<String> = all
            .iter()
            .filter(|(_, kind)| matches!(kind, Coverage::AwaitsFeature(other) if *other == feature))
            .map(|(scenario, _)| cell(&scenario.title))
            .collect();
        let _ = writeln!(text, "| {feature} ({}) | {} |", titles.len(), titles.join("; "));
    }
    text
}

/// Formats a table cell, without the system-specific reason why a name does not resolve.
fn cell(text: impl AsRef<str>) -> String {
    let text = text.as_ref().replace('|', "\\|");
    match text.split_once("cannot resolve nohost.invalid: ") {
        Some((before, _)) => format!("{before}cannot resolve nohost.invalid: …`"),
        None => text,
    }
}
