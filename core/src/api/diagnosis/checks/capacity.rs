//! Checks whether the store is full or filling, and chooses the remedy by what takes its space.

use alloc::format;
use alloc::string::String;

use super::{FindingList, Severity};
use crate::api::capacity::Capacity;
use crate::api::diagnosis::responses::Responses;
use crate::base::units::{format_bytes, format_seconds};

/// A store that uses this share of a limit is a warning, as in the log and the alert rules.
const WARNING_PERCENT: u64 = 80;
/// Members clear the alarm that they raised once the store uses at most this share.
const ROOM_PERCENT: u64 = 90;
/// A store that will be full within this many seconds is mentioned.
const SOON_S: u64 = 3600;

/// `source` has the responses of the member that `capacity` is about. `owner` is its name, if the
/// other members have other limits.
pub(super) fn check(
    capacity: &Capacity,
    source: &Responses,
    owner: Option<&str>,
    found: &mut FindingList,
) {
    let store = owner.map_or_else(|| "the store".into(), |name| format!("the store of {name}"));
    let percent = capacity.percent().unwrap_or_default();
    let holds = format!("holds {}", utilization(capacity));
    let soon = capacity.seconds_until_full.filter(|seconds| *seconds < SOON_S);
    let outlook = soon
        .map(|seconds| format!(", and will be full in {} at this rate", format_seconds(seconds)));
    let remedy = free_space(capacity, source);
    // Members do not clear an alarm that etcd has raised.
    let has_etcd_rules = source.vars.quorate.is_none() || source.vars.migration.is_some();
    if capacity.full && percent < ROOM_PERCENT && source.has_nospace_alarm() {
        found.add(
            Severity::Error,
            format!("the NOSPACE alarm blocks writes, although {store} only {holds}"),
            "if the alarm persists, clear it: quorate alarm disarm",
        );
    } else if capacity.full {
        let then = if has_etcd_rules {
            "Then run quorate defrag and quorate alarm disarm"
        } else {
            "Reads and deletions still work, and writes resume once the store is below 90 %"
        };
        let problem = format!("{store} is full, and refuses writes: it {holds}");
        found.add(Severity::Error, problem, format!("{remedy}. {then}"));
    } else if percent >= WARNING_PERCENT {
        found.warn(format!("{store} {holds}{}", outlook.unwrap_or_default()), remedy);
    } else if let Some(outlook) = outlook {
        found.advise(format!("{store} {holds}{outlook}"), remedy);
    }
}

/// The size of the store against its nearest limit.
fn utilization(capacity: &Capacity) -> String {
    let Capacity { bytes, quota, memory_bytes, memory_limit, .. } = *capacity;
    match (capacity.memory_percent(), capacity.quota_percent().zip(quota)) {
        (Some(percent), _) => {
            let [bytes, limit] = [memory_bytes, memory_limit].map(Option::unwrap_or_default);
            let [bytes, limit] = [bytes, limit].map(format_bytes);
            format!("{bytes} in memory, {percent} % of its memory limit of {limit}")
        }
        (None, Some((percent, quota))) => {
            format!("{}, {percent} % of its quota of {}", format_bytes(bytes), format_bytes(quota))
        }
        (None, None) => format_bytes(bytes),
    }
}

fn free_space(capacity: &Capacity, source: &Responses) -> String {
    let raise = match capacity.memory_percent() {
        Some(_) => "give all members more memory",
        None => "raise -quota-backend-bytes on all members",
    };
    let revision = source.metrics.count("etcd_debugging_mvcc_current_revision");
    match (capacity.history_bytes(), revision) {
        (Some(history), Some(revision)) if history >= capacity.bytes / 4 => format!(
            "free {} of history: quorate compaction {revision}. To compact automatically, set \
             -auto-compaction-retention",
            format_bytes(history)
        ),
        _ => format!("delete keys and compact the history, or {raise}"),
    }
}
