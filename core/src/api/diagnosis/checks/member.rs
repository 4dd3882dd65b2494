//! Health checks of a single member: latency, lag, disk space and certificates.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString as _;

use super::{FindingList, Severity};
use crate::api::diagnosis::report::{MemberReport, MemberRole};
use crate::api::health::HealthReport;
use crate::api::health::{EXPIRY_WARNING_DAYS, HealthProblem};
use crate::base::time::{WallTime, rfc3339};
use crate::base::transfer::TransferStatus;
use crate::interface::condition::{CertificateSummary, MemberCondition, RefusedPeer};

/// A certificate that expires within this many days is mentioned as advice.
const EXPIRY_ADVICE_DAYS: i64 = 30;
/// With less free space (a few WAL segments), a member may soon refuse writes.
const LOW_SPACE_BYTES: u64 = 512 << 20;
/// The mean fsync latency at which the disk slows the cluster down.
const SLOW_DISK_MS: f64 = 10.0;
/// The round-trip time at which the default heartbeat interval becomes too short.
const SLOW_NETWORK_MS: f64 = 50.0;
/// An election timeout of this many round trips is near enough to the recommended ten.
const MIN_ELECTION_ROUND_TRIPS: u64 = 8;
/// The largest replication lag, in entries, that is not reported.
const MAX_NORMAL_LAG: u64 = 5_000;
/// How long a refusal is reported, if its member does not say whether it still recurs.
const RECENT_REFUSAL_S: i64 = 300;

pub(super) fn check(member: &MemberReport, own: Option<&HealthReport>, found: &mut FindingList) {
    let name = member.label();
    if member.role == MemberRole::Unstarted {
        let urls = member.peer_urls.join(",");
        found.warn(
            format!("the member with the peer URLs {urls} was added, but has never started"),
            format!("start it, or remove it: quorate member remove {}", member.id),
        );
    }
    if let Some(mean) = member.disk_ms.filter(|mean| *mean >= SLOW_DISK_MS) {
        found.advise(
            format!("{name} has an fsync latency of {mean:.0} ms"),
            "move its WAL to a faster or dedicated disk (-wal-dir)",
        );
    }
    let tolerated_ms = own.map_or(0, |own| own.election_timeout_ms / MIN_ELECTION_ROUND_TRIPS);
    if let Some(mean) =
        member.network_ms.filter(|mean| *mean >= SLOW_NETWORK_MS.max(tolerated_ms as f64))
    {
        found.advise(
            format!("{name} has a round-trip time of {mean:.0} ms to the leader"),
            "set -heartbeat-interval above that, and -election-timeout to ten times as much, on \
             all members",
        );
    }
    if let Some(lag) = member.behind.filter(|lag| *lag > MAX_NORMAL_LAG) {
        found.advise(
            format!("{name} is {lag} log entries behind the leader"),
            "it is catching up. If the lag grows, its disk or network is too slow",
        );
    }
    if !member.hurdle.is_empty() && !own.is_some_and(|own| own.is_serving_learner) {
        // `hurdle` is what blocks the promotion of this learner.
        found.advise(
            format!("{name} is still a learner"),
            format!("before its promotion, {}", member.hurdle),
        );
    }
    if let (Some(open), Some(limit)) = (member.open_files, member.open_files_limit)
        && open > limit / 10 * 8
    {
        found.warn(
            format!("{name} uses {open} of {limit} file descriptors"),
            "raise LimitNOFILE= or ulimit -n before it refuses clients",
        );
    }
}

pub(super) fn check_transfer(
    member: &MemberReport,
    transfer: &TransferStatus,
    found: &mut FindingList,
) {
    let (severity, verb, remedy) = if transfer.failure.is_some() {
        (Severity::Warning, "cannot fetch", "fix the cause; the transfer is retried automatically")
    } else if member.is_reachable() {
        (Severity::Advice, "is fetching", "wait: it catches up once the transfer is complete")
    } else {
        (Severity::Warning, "has stopped fetching", "start it, or check its network and its log")
    };
    let problem = format!("{} {verb} the leader's snapshot: {transfer}", member.label());
    found.add(severity, problem, remedy);
}

pub(super) fn check_condition(
    name: &str,
    condition: &MemberCondition,
    now: WallTime,
    found: &mut FindingList,
) {
    for disk in &condition.disks {
        if disk.free < LOW_SPACE_BYTES.min(disk.size / 20) {
            let free = disk.free >> 20;
            found.warn(
                format!("{name} has only {free} MiB left in {}", disk.path),
                "free space before it refuses writes",
            );
        }
    }
    for certificate in condition.certificates.iter().flat_map(CertificateSummary::chain) {
        let Some(days) = certificate.days_left(now) else { continue };
        if !certificate.expires_within(EXPIRY_ADVICE_DAYS, now) {
            continue;
        }
        let severity =
            if days > EXPIRY_WARNING_DAYS { Severity::Advice } else { Severity::Warning };
        let when = match days {
            ..0 => "has expired".to_string(),
            0 => "expires today".to_string(),
            1 => "expires tomorrow".to_string(),
            days => format!("expires in {days} days"),
        };
        found.add(
            severity,
            format!("the -{} of {name} ({}) {when}", certificate.flag, certificate.subject),
            HealthProblem::CertificateExpiring.remedy(),
        );
    }
}

/// Reports why a member refuses peers.
pub(super) fn check_refusals(
    member: &MemberReport,
    own: &HealthReport,
    now_s: i64,
    found: &mut FindingList,
) {
    let is_recent = |refused: &&RefusedPeer| {
        now_s - rfc3339::parse(&refused.at).unwrap_or_default() / 1_000_000_000 < RECENT_REFUSAL_S
    };
    let logged = member.condition.iter().flat_map(|condition| &condition.refused_peers);
    let causes: BTreeSet<_> = match &own.refusals {
        Some(current) => current.iter().collect(),
        None => logged.filter(is_recent).map(|refused| &refused.cause).collect(),
    };
    for cause in causes {
        found.warn(
            format!("{} refuses a peer: {cause}", member.label()),
            "read the log of that peer, and follow docs/runbooks/peer-refused.md",
        );
    }
}
