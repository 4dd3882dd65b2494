//! Renders the largest prefixes, the busiest clients and the slow requests.

use quorate_core::api::diagnosis::ClusterStatus;
use quorate_core::api::usage::{Activity, ActivityRow, SlowRequest};
use quorate_core::base::time::{WallTime, rfc3339};
use quorate_core::base::units::{format_bytes, format_millis, format_seconds};

use super::{member_name, placeholder};
use crate::layout::{lines, table};

/// The rows of each table. `--json` has more.
const ROWS: usize = 5;

pub(super) fn largest_prefixes(status: &ClusterStatus) -> String {
    let prefixes = status.usage.iter().flat_map(|usage| &usage.largest_prefixes).take(ROWS);
    let rows = prefixes
        .map(|it| [it.prefix.clone(), format_bytes(it.bytes), format_bytes(it.history_bytes)]);
    table(["LARGEST PREFIXES", "SIZE", "HISTORY"], rows)
}

/// The paragraphs about the requests of the last minutes.
pub(super) fn requests(status: &ClusterStatus, now: WallTime) -> Vec<String> {
    let mut paragraphs = Vec::new();
    if let Some(usage) = &status.usage {
        paragraphs.extend(usage.activity.as_ref().map(busiest));
        let row = |slow: &SlowRequest| {
            let age = now.unix_nanos().saturating_sub(rfc3339::parse(&slow.at).unwrap_or_default());
            let parts = slow.parts.named().into_iter();
            let (part, ms) = parts.max_by(|a, b| a.1.total_cmp(&b.1)).unwrap_or_default();
            [
                slow.summary(),
                format_millis(slow.total_ms),
                format!("{part} {}", format_millis(ms)),
                slow.result.clone(),
                client(&slow.client, &slow.user),
                member_name(&status.report, &slow.member).to_owned(),
                format_seconds(u64::try_from(age / 1_000_000_000).unwrap_or(0)),
            ]
        };
        let titles = ["SLOW REQUESTS", "LATENCY", "MOSTLY", "RESULT", "CLIENT", "MEMBER", "AGE"];
        paragraphs.push(table(titles, usage.slow_requests.iter().take(ROWS).map(row)));
    }
    if !status.usage_withheld.is_empty() && status.usage.is_some() {
        paragraphs
            .push("This omits the requests at members that are unreachable from here.\n".into());
    } else if !status.usage_withheld.is_empty() {
        paragraphs.push(
            "Only root may see prefixes and clients: run quorate status --user root.\n".into(),
        );
    }
    paragraphs
}

/// One table for clients, prefixes and methods, so that their figures line up.
fn busiest(activity: &Activity) -> String {
    if activity.methods.is_empty() {
        return String::new();
    }
    let Activity { seconds, clients, prefixes, methods, .. } = activity;
    let lists = [("client", clients), ("prefix", prefixes), ("method", methods)];
    let rows = lists.into_iter().flat_map(|(kind, rows)| {
        rows.iter().take(ROWS).enumerate().map(move |(at, row)| {
            let ActivityRow { name, user, requests_per_second: rate, .. } = row;
            [
                if at == 0 { kind.to_owned() } else { String::new() },
                client(name, user),
                match *rate {
                    ..0.1 => "<0.1".to_owned(),
                    ..10.0 => format!("{rate:.1}"),
                    _ => format!("{rate:.0}"),
                },
                format_bytes(row.bytes_per_second as u64),
                row.mean_ms.map_or_else(placeholder, format_millis),
            ]
        })
    });
    let period = format!("Averages over the last {}.", format_seconds(*seconds));
    let throttled = clients.iter().filter_map(|row| {
        let ms = 1000.0 * row.throttled_requests / row.requests_per_second;
        let name = client(&row.name, &row.user);
        (ms >= 1.0).then(|| format!("Slowed down: {name}, by {} a request.", format_millis(ms)))
    });
    let notes: Vec<_> = [period].into_iter().chain(throttled).collect();
    table(["BUSIEST", "NAME", "REQUESTS/S", "TRAFFIC/S", "LATENCY"], rows) + &lines(&notes)
}

fn client(address: &str, user: &str) -> String {
    if user.is_empty() { address.to_owned() } else { format!("{address} as {user}") }
}
