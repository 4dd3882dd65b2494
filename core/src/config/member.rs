//! The name, URLs and timers of a member. They are used everywhere, so [`Config`](super::Config) has
//! them as fields of its own.

use alloc::format;

use super::grammar::Grammar;
use super::refusals::flag_error;
use super::{Flag, Settings, ValueSource, flags};
use crate::base::error::Refusal;

pub(super) const FLAGS: &[Flag] = &[
    Flag::file(
        "config-file",
        "Path to a YAML configuration file in etcd's format. If it is given, other flags and \
         variables are ignored, or refused if they restrict access.",
    ),
    Flag::new("name", "NAME", Grammar::Text, "default", "Human-readable name of this member."),
    Flag::millis(
        "heartbeat-interval",
        "100",
        "Time between heartbeats of the leader, in milliseconds.",
    ),
    Flag::millis(
        "election-timeout",
        "1000",
        "Time without a leader after which a member starts an election, in milliseconds. At least \
         five heartbeat intervals, and at most 50000.",
    ),
    Flag::new(
        "listen-peer-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2380",
        "List of URLs to listen on for peer traffic, separated by commas.",
    ),
    Flag::new(
        "listen-client-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2379",
        "List of URLs to listen on for client traffic, separated by commas. Requires \
         -advertise-client-urls.",
    ),
    Flag::new(
        "advertise-client-urls",
        "URLS",
        Grammar::Urls,
        "http://localhost:2379",
        "List of this member's client URLs to advertise to clients, separated by commas.",
    ),
    Flag::new(
        "listen-metrics-urls",
        "URLS",
        Grammar::Urls,
        "",
        "List of additional URLs that serve only /metrics and the health checks, separated by commas.",
    ),
];

const MAX_ELECTION_MS: u64 = 50_000;

pub(super) fn check_timers(heartbeat_ms: u64, election_ms: u64) -> Result<(), Refusal> {
    if heartbeat_ms == 0 {
        return Err(flag_error("-heartbeat-interval[0ms] should be at least 1ms")
            .hint("the leader would have to send heartbeats without a pause; the default is 100"));
    }
    if heartbeat_ms.saturating_mul(5) > election_ms {
        return Err(flag_error(&format!(
            "-election-timeout[{election_ms}ms] should be at least as 5 times as \
             -heartbeat-interval[{heartbeat_ms}ms]"
        ))
        .hint("otherwise a few lost heartbeats would depose a healthy leader")
        .hint(format!(
            "raise -election-timeout to {} or lower -heartbeat-interval to {}",
            heartbeat_ms.saturating_mul(5),
            election_ms / 5
        )));
    }
    if election_ms > MAX_ELECTION_MS {
        return Err(flag_error(&format!(
            "-election-timeout[{election_ms}ms] is too long, and should be set less than \
             {MAX_ELECTION_MS}ms"
        ))
        .hint("when a leader fails, the cluster would have none for that long")
        .hint(format!("lower -election-timeout to at most {MAX_ELECTION_MS}")));
    }
    Ok(())
}

/// Requires `-advertise-client-urls` if `-listen-client-urls` is given, since clients must find the
/// member. A proxy needs none, as it advertises nothing; nor does a member that may become one.
/// With a configuration file, neither etcd nor Quorate requires it: a warning is logged instead.
pub(super) fn require_advertised(settings: &Settings) -> Result<(), Refusal> {
    let Some(given) = settings.given("listen-client-urls") else { return Ok(()) };
    let listen = &given.text;
    if matches!(given.source, ValueSource::File { .. }) {
        return Ok(());
    }
    let advertised = ["advertise-client-urls", "addr"].iter().any(|f| settings.given(f).is_some());
    let may_be_proxy = settings.value("proxy") != "off"
        || (settings
            .given("discovery")
            .or_else(|| settings.given("discovery-endpoints"))
            .is_some()
            && settings.value("discovery-fallback") != "exit");
    if advertised || may_be_proxy {
        return Ok(());
    }
    let default = flags::get("advertise-client-urls").default;
    Err(flag_error("-advertise-client-urls is required when -listen-client-urls is set explicitly")
        .hint(format!(
            "-listen-client-urls is {listen}; -advertise-client-urls is not set, and its default \
             {default} would send clients elsewhere"
        ))
        .hint("set -advertise-client-urls to the URLs at which clients reach this member"))
}
