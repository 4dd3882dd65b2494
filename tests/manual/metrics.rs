//! Generates the reference of metrics from what real processes expose.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::support::cluster::{Cluster, clean_command, dir_contents};
use crate::support::generated::{assert_file, root};
use crate::support::proxy::Proxy;
use crate::support::service::DiscoveryProcess;
use crate::support::wait::wait_until;
use crate::support::{QUORATE, sandbox};

/// The beginnings of all names, and the heading of the table for each.
const GROUPS: [(&str, &str); 5] = [
    ("quorate_", "Quorate's own metrics"),
    ("etcd_", "Metrics with etcd's names"),
    ("grpc_server_", "gRPC"),
    ("process_", "The process"),
    ("os_", "The operating system"),
];

const INTRODUCTION: &str = "# Metrics

A member serves these at `/metrics`; [monitoring](../operate/monitoring.md) shows how to scrape them.

- A metric with labels may be absent until its first event.
- A histogram has the series `_bucket`, with the label `le`, and `_sum` and `_count`.
- Only `quorate discovery` has `quorate_discovery_*`. With a data directory, it has a member's metrics too.
- A proxy has no metrics of its own. It forwards `/metrics` to a member.
";

#[derive(Debug, Default)]
struct Metric {
    kind: String,
    help: String,
    labels: BTreeSet<String>,
}

/// The metrics of all scrapes so far, by name.
#[derive(Debug, Default)]
struct Catalog(BTreeMap<String, Metric>);

impl Catalog {
    /// Adds a response in Prometheus's text format, in which samples follow their description.
    fn add(&mut self, response: &str) {
        for family in response.split("# HELP ").skip(1) {
            let mut lines = family.lines();
            let first = lines.next().and_then(|line| line.split_once(' '));
            let (name, help) = first.expect("a metric has a name and a description");
            let kind = lines.next().and_then(|line| line.strip_prefix(&format!("# TYPE {name} ")));
            let metric = self.0.entry(name.to_owned()).or_default();
            metric.kind = String::from(kind.expect("a metric has a type"));
            metric.help = String::from(help);
            for (_, labels) in lines.filter_map(|sample| sample.split_once('{')) {
                let pairs = labels.split("\",").filter_map(|pair| pair.split_once("=\""));
                let names = pairs.map(|(label, _)| label).filter(|label| *label != "le");
                metric.labels.extend(names.map(str::to_owned));
            }
        }
    }

    /// Whether a metric has this text as its name or description.
    fn has(&self, text: &str) -> bool {
        self.0.contains_key(text) || self.0.values().any(|metric| metric.help == text)
    }

    fn render(&self) -> String {
        let mut page = INTRODUCTION.to_owned();
        let mut rows = 0;
        for (prefix, heading) in GROUPS {
            page.push_str(&format!("\n## {heading}\n\n"));
            page.push_str("| name | type | labels | meaning |\n|---|---|---|---|\n");
            for (name, metric) in self.0.iter().filter(|(name, _)| name.starts_with(prefix)) {
                let Metric { kind, help, labels } = metric;
                let labels = Vec::from_iter(labels.iter().map(|it| format!("`{it}`"))).join(", ");
                page.push_str(&format!("| `{name}` | {kind} | {labels} | {help} |\n"));
                rows += 1;
            }
        }
        assert_eq!(rows, self.0.len(), "a metric is in no group: {:?}", self.0.keys());
        page
    }
}

/// The names and descriptions of metrics in the driver's source.
///
/// A scrape omits a metric with labels until it has a sample, so only the source shows that one is
/// missing. Some names are composed at run time. Their descriptions stand in for them.
fn definitions() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (_, source) in dir_contents(&root().join("shell/driver/src")) {
        let source = String::from_utf8_lossy(&source);
        let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        if !product.contains("MetricFactory") {
            continue;
        }
        let code = product.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
        let code = Vec::from_iter(code).join("\n").replace("\\\n", "");
        let literals = code.split('"').skip(1).step_by(2).filter(|text| !text.contains('{'));
        found.extend(literals.filter(|text| is_definition(text)).map(str::to_owned));
    }
    found
}

fn is_definition(literal: &str) -> bool {
    let has_prefix = GROUPS.iter().any(|(prefix, _)| literal.starts_with(prefix));
    literal.ends_with('.') || (has_prefix && !literal.ends_with('_'))
}

/// Adds the metrics that need a certificate, a probe, a refused promotion or an alarm.
fn scrape_single_member(catalog: &mut Catalog) {
    let cluster = Cluster::new(1).with_tls().launch();
    let post = |path: &str, body: serde_json::Value| cluster.post_v3(0, path, &body);
    wait_until("v3 is enabled", || post("kv/put", json!({"key": "YQ=="})).status == 200);
    cluster.get(0, "/readyz");
    let id = post("cluster/member/list", json!({})).at("/members/0/ID");
    post("cluster/member/promote", json!({"ID": id}));
    let alarm = json!({"action": "ACTIVATE", "memberID": 255, "alarm": "CORRUPT"});
    post("maintenance/alarm", alarm).ok();
    catalog.add(&cluster.get(0, "/metrics").ok().body);
}

/// Starts a cluster that takes snapshots, serves both APIs, and loses messages to one member.
fn busy_cluster() -> Cluster {
    let mut cluster = Cluster::new(3).with_flags(&["-snapshot-count", "10"]).launch();
    let leader = cluster.leader();
    for number in 0..30 {
        cluster.put(leader, "/metered", &number.to_string());
    }
    cluster.get(leader, "/v2/keys/absent");
    let mut read = clean_command(QUORATE);
    read.args(["get", "a", "--endpoints", &cluster.url(leader, "")]);
    wait_until("a gRPC call succeeds", || sandbox::run(&mut read).is_ok());
    cluster.kill((leader + 1) % 3);
    cluster
}

#[test]
fn reference_lists_every_metric() {
    let definitions = definitions();
    assert!(definitions.len() > 150, "{definitions:?}");
    let mut catalog = Catalog::default();
    catalog.add(&DiscoveryProcess::started(&[]).get("/metrics").ok().body);
    scrape_single_member(&mut catalog);

    let cluster = busy_cluster();
    let proxy = Proxy::started(&["-proxy", "on", "-initial-cluster", &cluster.initial_cluster()]);
    wait_until("the proxy forwards a member's metrics", || {
        let response = proxy.get("/metrics").body;
        catalog.add(&response);
        response.contains("\netcd_server_id{")
    });
    wait_until("each metric is exposed; if one needs an event, cause it in this test", || {
        for member in cluster.running() {
            catalog.add(&cluster.get(member, "/metrics").ok().body);
        }
        let missing = Vec::from_iter(definitions.iter().filter(|text| !catalog.has(text)));
        if !missing.is_empty() {
            println!("missing: {missing:?}");
        }
        missing.is_empty()
    });
    assert_file("docs/generated/metrics.md", &catalog.render());
}
