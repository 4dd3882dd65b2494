//! Tests that the alerts and the dashboard in `docs/monitoring/` use only exported metrics and
//! labels, and that each alert has a runbook.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::generated::{read, root};
use crate::support::require;
use crate::support::sandbox;
use crate::support::wait::{wait_for, wait_until};

/// Labels that Prometheus itself adds to each metric.
const TARGET_LABELS: [&str; 2] = ["job", "instance"];

/// Where the Debian package installs the runbooks.
const RUNBOOK_BASE: &str = "file:///usr/share/doc/quorate/docs/runbooks/";

type Labels = BTreeSet<String>;

/// A query, and the alert or legend template that refers to its labels.
#[derive(Debug)]
struct PromQuery {
    expression: String,
    template: String,
}

/// The names that a query uses: metrics with their matched labels, and grouping labels.
#[derive(Debug, Default, PartialEq)]
struct QueryNames {
    metrics: BTreeMap<String, Labels>,
    groups: Labels,
}

fn alerts() -> Vec<PromQuery> {
    let text = read("docs/monitoring/alerts.yml");
    let rules = text.split("- alert: ").skip(1);
    let query = |rule: &str| {
        let expression = rule.lines().find_map(|line| line.trim().strip_prefix("expr: "));
        let expression = expression.expect("an alert has an expression on one line").to_owned();
        PromQuery { expression, template: rule.replace("$labels.", "") }
    };
    rules.map(query).collect()
}

fn dashboard() -> Vec<PromQuery> {
    let board: Value =
        serde_json::from_str(&read("docs/monitoring/dashboard.json")).expect("the file is JSON");
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let panels = board["panels"].as_array().expect("there are panels");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    let queries = targets.map(|target| PromQuery {
        expression: text(&target["expr"]),
        template: text(&target["legendFormat"]),
    });
    queries.collect()
}

fn split_while(text: &str, accepted: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !accepted(c)).unwrap_or(text.len()))
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// Extracts the metric and label names from a PromQL expression.
fn parse_names(expression: &str) -> QueryNames {
    let mut names = QueryNames::default();
    let mut rest = expression;
    while let Some(first) = rest.chars().next() {
        if first == '[' {
            rest = rest.split_once(']').expect("a range ends").1;
            continue;
        }
        if first == '"' {
            rest = rest[1..].split_once('"').expect("a string ends").1;
            continue;
        }
        if !is_name_char(first) {
            rest = &rest[first.len_utf8()..];
            continue;
        }
        let (name, after) = split_while(rest, is_name_char);
        rest = after.trim_start();
        // As in `sum by (job) (…)`.
        let aggregates = ["by ", "without "].iter().any(|word| rest.starts_with(word));
        let is_keyword = ["and", "or", "unless", "bool", "offset"].contains(&name);
        if first.is_ascii_digit() || aggregates || is_keyword {
            continue;
        }
        if let Some(inside) = rest.strip_prefix('(') {
            if ["by", "without", "on", "ignoring", "group_left", "group_right"].contains(&name) {
                let (labels, after) = inside.split_once(')').expect("a list of labels ends");
                let labels = labels.split(',').map(str::trim).filter(|label| !label.is_empty());
                names.groups.extend(labels.map(str::to_owned));
                rest = after;
            }
            continue;
        }
        let compared = names.metrics.entry(name.to_owned()).or_default();
        if let Some(inside) = rest.strip_prefix('{') {
            let (matchers, after) = inside.split_once('}').expect("a selector ends");
            let labels =
                matchers.split(',').map(|matcher| split_while(matcher.trim(), is_name_char).0);
            compared.extend(labels.map(str::to_owned));
            rest = after;
        }
    }
    names
}

#[test]
fn promql_parser_finds_metrics_and_labels() {
    let query = r#"sum by (le, To) (rate(a_b{job=~"x", code="1"}[5m])) / 2 > bool c or vector(0)"#;
    let labels = |names: &[&str]| names.iter().map(ToString::to_string).collect();
    let metrics = [("a_b".to_owned(), labels(&["job", "code"])), ("c".to_owned(), labels(&[]))];
    assert_eq!(
        parse_names(query),
        QueryNames { metrics: metrics.into(), groups: labels(&["le", "To"]) }
    );
}

/// The metrics of the running members, with all labels that they have.
fn metrics(cluster: &Cluster) -> BTreeMap<String, Labels> {
    let mut found: BTreeMap<String, Labels> = BTreeMap::new();
    // Prometheus generates this metric itself.
    found.entry("up".to_owned()).or_default();
    for member in cluster.running() {
        let response = cluster.get(member, "/metrics").ok();
        for line in response.body.lines().filter(|line| !line.starts_with('#')) {
            let (name, rest) = split_while(line, is_name_char);
            let labels = found.entry(name.to_owned()).or_default();
            if let Some((inside, _)) = rest.strip_prefix('{').and_then(|rest| rest.rsplit_once('}'))
            {
                let pairs = inside.split("\",").filter_map(|pair| pair.split_once("=\""));
                labels.extend(pairs.map(|(label, _)| label.to_owned()));
            }
        }
    }
    for labels in found.values_mut() {
        labels.extend(TARGET_LABELS.map(str::to_owned));
    }
    found
}

/// The labels between double braces, as alerts and legends show them.
fn template_labels(text: &str) -> impl Iterator<Item = &str> {
    let texts = text.split("{{").skip(1).filter_map(|rest| rest.split("}}").next());
    texts.map(str::trim).filter(|label| !label.starts_with('$'))
}

#[test]
fn alerts_and_dashboard_use_only_exported_metrics_and_labels() {
    let mut cluster = Cluster::new(3).with_flags(&["-snapshot-count", "10"]).launch();
    let leader = cluster.leader();
    for number in 0..30 {
        cluster.put(leader, "/metered", &number.to_string());
    }
    cluster.get(leader, "/v2/keys/absent");
    // Messages to this member are lost.
    cluster.kill((leader + 1) % 3);
    let queries: Vec<PromQuery> = alerts().into_iter().chain(dashboard()).collect();
    assert!(queries.len() > 40, "{queries:?}");
    let required: BTreeSet<String> = queries
        .iter()
        .flat_map(|query| parse_names(&query.expression).metrics.into_keys())
        .collect();
    wait_until(&format!("members have {required:?}"), || {
        let found = metrics(&cluster);
        let missing: Vec<_> = required.iter().filter(|name| !found.contains_key(*name)).collect();
        if !missing.is_empty() {
            println!("missing: {missing:?}");
        }
        missing.is_empty()
    });
    let found = metrics(&cluster);
    for query in &queries {
        let QueryNames { metrics, groups } = parse_names(&query.expression);
        let mut known = Labels::new();
        for (name, compared) in &metrics {
            assert!(compared.is_subset(&found[name]), "{name} has no {compared:?}: {query:?}");
            known.extend(found[name].iter().cloned());
        }
        assert!(groups.is_subset(&known), "{groups:?} are not exported labels: {query:?}");
        for label in template_labels(&query.template) {
            assert!(known.contains(label), "{label} is not an exported label: {query:?}");
        }
    }
}

#[test]
fn every_alert_links_to_a_runbook_that_names_it() {
    let text = read("docs/monitoring/alerts.yml");
    let index = read("docs/runbooks/README.md");
    let rules: Vec<&str> = text.split("- alert: ").skip(1).collect();
    assert!(!rules.is_empty());
    for rule in &rules {
        let name = rule.lines().next().expect("an alert has a name");
        let url = rule.lines().find_map(|line| line.trim().strip_prefix("runbook_url: "));
        let page = url.and_then(|url| url.trim_matches('"').strip_prefix(RUNBOOK_BASE));
        let page = page.unwrap_or_else(|| panic!("{name} has no runbook_url in {RUNBOOK_BASE}"));
        let runbook = read(format!("docs/runbooks/{page}"));
        assert!(runbook.contains(&format!("`{name}`")), "{page} does not name {name}");
        let row = index.lines().find(|line| line.starts_with(&format!("| `{name}` |")));
        let is_indexed = row.is_some_and(|row| row.contains(&format!("]({page})")));
        assert!(is_indexed, "the index of the runbooks does not lead from {name} to {page}");
    }
    assert_eq!(index.matches("| `Quorate").count(), rules.len(), "the index has other alerts");
    // The chart replaces this text with its own base URL.
    let template = read("shell/daemon/packaging/chart/templates/prometheus.yaml");
    assert!(template.contains(&format!("\"{RUNBOOK_BASE}\"")), "{template}");
}

/// Prometheus's own checker accepts all queries, and the alerts fire when they should.
#[test]
#[ignore = "needs promtool"]
fn prometheus_accepts_the_queries_and_alerts_fire() {
    require::program("promtool");
    let check = |args: &[&str], file: &Path| {
        let checked = sandbox::run(Command::new("promtool").args(args).arg(file));
        checked.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    };
    check(&["check", "rules"], &root().join("docs/monitoring/alerts.yml"));
    check(&["test", "rules"], &root().join("tests/data/alerts.yml"));
    // The checker reads only rules, so each query of the dashboard becomes one.
    let mut rules = String::from("groups: [{name: dashboard, rules: [\n");
    for (number, query) in dashboard().iter().enumerate() {
        let expression = query.expression.replace("$__rate_interval", "5m");
        let expression = serde_json::to_string(&expression).expect("text is JSON");
        rules.push_str(&format!("{{record: panel{number}, expr: {expression}}},\n"));
    }
    rules.push_str("]}]\n");
    let dir = tempfile::tempdir().expect("a directory for the test");
    let file = dir.path().join("dashboard.yml");
    fs::write(&file, rules).expect("a file is written");
    check(&["check", "rules"], &file);
}

#[test]
fn full_store_shows_in_the_metrics() {
    let cluster = Cluster::new(1).with_flags(&["-quota-backend-bytes=100000"]).launch();
    let metrics = || cluster.get(0, "/metrics").body;
    assert!(metrics().contains("\nquorate_alarm_nospace 0\n"));
    let put = serde_json::json!({"key": "aw==", "value": "eHh4".repeat(1000)});
    wait_until("the alarm appears in the metrics", || {
        cluster.post_v3(0, "kv/put", &put);
        metrics().contains("\nquorate_alarm_nospace 1\n")
    });
}

/// In a mixed cluster, queries sum the buckets of etcd and Quorate members.
#[test]
fn round_trip_histogram_has_the_last_bucket_of_etcd() {
    let cluster = Cluster::new(2).with_long_timeouts().launch();
    let url = cluster.url(cluster.leader(), "/metrics");
    let last = wait_for("a heartbeat was timed", || {
        let metrics = cluster.client.get(&url).expect("the server responds").body;
        let name = "etcd_network_peer_round_trip_time_seconds_bucket";
        let mut buckets = metrics.lines().filter(|line| line.starts_with(name));
        buckets.nth_back(1).map(str::to_owned)
    });
    assert!(last.contains(r#"le="3.2768""#), "{last}");
}
