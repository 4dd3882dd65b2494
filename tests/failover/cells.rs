//! The rows and columns of the table, the measure of a cell, and the rule that compares two servers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::balancer::Balancer;
use super::program::Program;

/// A successful call that takes longer has waited for a member, and not just for the CPU. The value
/// is between the usual timers of clients, which are whole seconds.
pub(super) const SLOW_LATENCY: Duration = Duration::from_millis(1500);

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub(super) struct RealClient {
    pub(super) name: &'static str,
    pub(super) program: Program,
    /// Selects the client within the program.
    pub(super) kind: &'static str,
    pub(super) route: Route,
    pub(super) timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Route {
    Grpc,
    Http,
    Balanced(Balancer),
}

/// The timeout is that of `etcdctl`.
const fn grpc(name: &'static str, program: Program, kind: &'static str) -> RealClient {
    RealClient { name, program, kind, route: Route::Grpc, timeout: Duration::from_secs(5) }
}

/// The timeout is Patroni's default `retry_timeout`, after which it demotes PostgreSQL.
const fn patroni(name: &'static str, kind: &'static str) -> RealClient {
    let timeout = Duration::from_secs(10);
    RealClient { name, program: Program::Python, kind, route: Route::Http, timeout }
}

const fn balanced(name: &'static str, balancer: Balancer) -> RealClient {
    let (route, timeout) = (Route::Balanced(balancer), Duration::from_secs(5));
    RealClient { name, program: Program::Python, kind: "http", route, timeout }
}

const GO_3_5: RealClient = grpc("Go 3.5", Program::Compiled("go-3.5"), "default");
pub(super) const GRPCIO: RealClient = grpc("grpcio, round robin", Program::Python, "round_robin");
pub(super) const PATRONI_V2: RealClient = patroni("Patroni, v2", "patroni_v2");
pub(super) const HAPROXY: RealClient = balanced("HAProxy", Balancer::HaProxy);

pub(super) const CLIENTS: &[RealClient] = &[
    grpc("Go 3.4", Program::Compiled("go-3.4"), "default"),
    GO_3_5,
    // This deadline outlasts each outage, so it shows the calls that fail with time to spare.
    RealClient { name: "Go 3.5, 60 s deadline", timeout: Duration::from_secs(60), ..GO_3_5 },
    GRPCIO,
    grpc("grpcio, pick first", Program::Python, "pick_first"),
    grpc("grpc-js, round robin", Program::Node, "round_robin"),
    grpc("tonic", Program::Compiled("tonic"), "default"),
    PATRONI_V2,
    patroni("Patroni, v3", "patroni_v3"),
    HAPROXY,
    balanced("nginx", Balancer::Nginx),
];

/// A column of the table.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Usage {
    pub(super) name: &'static str,
    /// Otherwise, the client knows only the affected member.
    pub(super) has_all_endpoints: bool,
    /// Otherwise, each call creates a client.
    pub(super) is_long_lived: bool,
}

pub(super) const USAGES: &[Usage] = &[
    Usage { name: "all endpoints", has_all_endpoints: true, is_long_lived: true },
    Usage { name: "all, new clients", has_all_endpoints: true, is_long_lived: false },
    Usage { name: "one endpoint", has_all_endpoints: false, is_long_lived: true },
    Usage { name: "one, new clients", has_all_endpoints: false, is_long_lived: false },
];

/// A call that has ended.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) is_write: bool,
    /// The time from the beginning of the situation to that of the call.
    pub(super) offset: Duration,
    pub(super) latency: Duration,
    pub(super) error: Option<String>,
}

/// The calls of one client in one usage.
#[derive(Debug)]
pub(super) struct Cell {
    pub(super) client: RealClient,
    pub(super) usage: Usage,
    /// The calls to Quorate, then those to etcd.
    pub(super) calls: [Vec<Call>; 2],
}

impl Cell {
    pub(super) fn name(&self) -> String {
        format!("{}; {}", self.client.name, self.usage.name)
    }

    /// Compares the two servers by the calls that count as bad.
    pub(super) fn disagreements(&self, is_counted: impl Fn(&Call) -> bool) -> Disagreements {
        let [quorate, etcd] = &self.calls;
        let only_in = |these: &[Call], those: &[Call]| {
            these
                .iter()
                .zip(those)
                .filter(|(this, that)| is_counted(this) && !is_counted(that))
                .count()
        };
        Disagreements { quorate: only_in(quorate, etcd), etcd: only_in(etcd, quorate) }
    }

    /// Lists the distinct errors of each server, with their number and their times.
    pub(super) fn errors(&self) -> String {
        let mut groups: BTreeMap<_, Vec<&Call>> = BTreeMap::new();
        for (server, calls) in ["Quorate", "etcd"].iter().zip(&self.calls) {
            for call in calls {
                let Some(error) = &call.error else { continue };
                // Ports and durations would make each text distinct.
                let pattern = error.replace(|c: char| c.is_ascii_digit(), "");
                groups.entry((server, pattern)).or_default().push(call);
            }
        }
        let lines = groups.iter().map(|((server, _), calls)| {
            let writes = calls.iter().filter(|call| call.is_write).count();
            let latencies = || calls.iter().map(|call| call.latency);
            format!(
                "  {server}: {writes} puts, {} gets, begun at {:.1?}..{:.1?}, after {:.1?}..{:.1?}: {}\n",
                calls.len() - writes,
                calls[0].offset,
                calls[calls.len() - 1].offset,
                latencies().min().unwrap_or_default(),
                latencies().max().unwrap_or_default(),
                calls[0].error.as_deref().unwrap_or_default()
            )
        });
        lines.collect()
    }
}

/// The pairs of simultaneous calls in which only one server did badly, by that server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disagreements {
    quorate: usize,
    etcd: usize,
}

/// Whether Quorate does worse in the mean of these runs, by McNemar's test.
///
/// If the servers are equally good, each is as likely to be the bad one of a pair. The variance of the
/// difference is then the sum, and two standard deviations count as noise. The test takes the mean and
/// not the total, because the calls of one burst are not independent.
pub(super) fn exceeds_noise(runs: &[Disagreements]) -> bool {
    let quorate: usize = runs.iter().map(|run| run.quorate).sum();
    let etcd: usize = runs.iter().map(|run| run.etcd).sum();
    quorate.saturating_sub(etcd).pow(2) > 4 * runs.len() * (quorate + etcd)
}

#[test]
fn tolerated_noise_grows_with_the_bad_calls_of_etcd() {
    for (etcd, tolerated) in [(0, 4), (10, 21), (50, 72)] {
        let is_worse = |quorate| exceeds_noise(&[Disagreements { quorate, etcd }; 3]);
        assert!(!is_worse(0) && !is_worse(tolerated) && is_worse(tolerated + 1));
    }
}

#[test]
fn good_run_does_not_hide_a_bad_one() {
    let is_worse =
        |runs: [usize; 3]| exceeds_noise(&runs.map(|quorate| Disagreements { quorate, etcd: 0 }));
    assert!(is_worse([0, 13, 0]) && is_worse([7, 0, 7]) && !is_worse([0, 12, 0]));
}
