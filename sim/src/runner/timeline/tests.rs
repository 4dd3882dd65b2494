use std::sync::LazyLock;

use serde_json::Value;

use super::html;
use crate::options::Options;
use crate::report::{Report, Violation};
use crate::scenario::Scenario;
use crate::worlds::lockstep;
use crate::worlds::script::Script;

const DATA_TAG: &str = "<script type=\"application/json\" id=\"data\">";

fn report() -> Report {
    static REPORT: LazyLock<Report> = LazyLock::new(|| {
        let quiet = Script::parse("members a b c\nsettle").expect("a valid script").options;
        let options =
            Options { safety_ms: 6000, registers: 3, kill_mean_ms: 3000, down_ms: 100, ..quiet };
        lockstep::run(&Scenario::with(3, options), true)
    });
    REPORT.clone()
}

/// The data in the page.
fn data(html: &str) -> Value {
    let (_, rest) = html.split_once(DATA_TAG).expect("the data begins");
    let (json, _) = rest.split_once("</script>").expect("the data ends");
    serde_json::from_str(json).expect("JSON")
}

fn list<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    value[name].as_array().unwrap_or_else(|| panic!("{name} in {value}"))
}

#[test]
fn page_is_self_contained_and_has_every_referenced_id() {
    let html = html("lockstep", &report());
    for external in ["src=", "href=", "url(", "@import", "fetch(", "XMLHttpRequest"] {
        assert!(!html.contains(external), "{external}");
    }
    let ids: Vec<&str> =
        html.split("$(\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert!(ids.len() > 10, "{ids:?}");
    for id in ids {
        assert_eq!(html.matches(&format!("id=\"{id}\"")).count(), 1, "{id}");
    }
    for filled in ["/*data*/", "/*style*/", "/*script*/"] {
        assert!(!html.contains(filled), "{filled}");
    }
    for kind in ["html", "head", "style", "body", "script", "canvas", "table", "nav", "header"] {
        let end = format!("</{kind}>");
        let begins = html.matches(&format!("<{kind}")).count();
        assert!(begins >= html.matches(&end).count() && html.contains(&end), "{kind}");
    }
}

#[test]
fn data_is_escaped_in_the_page() {
    let mut report = report();
    let evil = "</script><script>alert(1)</script><!-- /*style*/ \u{2028}&\"'";
    report.violation = Some((9_000_000_000, Violation::safety("oracle", 1, evil.to_owned())));
    let html = html("</title>", &report);
    assert!(!html.contains("alert(1)</script>"));
    assert_eq!(html.matches("<script").count(), 2);
    let data = data(&html);
    let text = data["violation"]["text"].as_str().expect("a string");
    assert_eq!(text, format!("oracle at node 1: {evil}"));
    assert_eq!(data["violation"]["at"], 9_000_000);
    assert!(data["title"].as_str().is_some_and(|title| title.starts_with("</title>")));
}

#[test]
fn chart_matches_the_stats_of_the_run() {
    let report = report();
    assert_eq!(report.violation, None);
    let data = data(&html("lockstep", &report));
    let members = list(&data, "members");
    assert_eq!(members.len() as u64, report.scenario.options.hosts() as u64);
    let count = |name: &str| members.iter().map(|m| list(m, name).len() as u64).sum::<u64>();
    assert_eq!(count("leads"), report.stats.leaders);
    assert!(count("spans") > report.stats.restarts);
    assert!(count("applied") > 10 && count("committed") > 10);
    let texts = list(&data, "words").len() as u64;
    let messages = list(&data, "messages");
    let arrived = messages.iter().filter(|m| m[5] == false).count() as u64;
    assert_eq!(arrived, report.stats.delivered);
    assert!(messages.iter().all(|m| m[6].as_u64().is_some_and(|number| number < texts)));
    assert!(messages.iter().all(|m| m[3].as_u64() <= m[4].as_u64()));
    let operations = list(&data, "clients").iter().flat_map(|c| c.as_array().expect("a list"));
    let done = operations.filter(|operation| operation[2] == "done").count() as u64;
    assert!(done > report.stats.acknowledged, "{done}");
}
