//! The settings of the v3 API.

use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use super::refusals::flag_error;
use super::{Flag, Settings, grammar};
use crate::base::error::Refusal;
use crate::base::time::Duration;
use crate::state::v2::auth::password::{COST_MAX, COST_MIN, DEFAULT_COST};
use alloc::format;

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        "auto-compaction-mode",
        "MODE",
        Grammar::OneOf(&["periodic", "revision"]),
        "periodic",
        "Unit of a number in -auto-compaction-retention: 'periodic' for hours, 'revision' for \
         revisions. A duration such as 1h is always periodic.",
    ),
    Flag::new(
        "auto-compaction-retention",
        "LENGTH",
        Grammar::Duration,
        "0",
        "How much history of the v3 keys to keep: a duration, or a number of hours or revisions. \
         With 0, only clients compact it.",
    ),
    Flag::count(
        "max-request-bytes",
        "",
        "Maximum size of a write of the v3 API, in bytes; by default 1572864. It can also raise \
         -max-body-bytes, but not lower it.",
    ),
    Flag::count("max-txn-ops", "128", "Maximum number of operations in a transaction."),
    Flag::duration(
        "watch-progress-notify-interval",
        "10m",
        "Time between two progress notifications of a watch.",
    ),
    Flag::new(
        "auth-token",
        "TYPE",
        Grammar::Tokens,
        "simple",
        "Type of the authentication tokens of the v3 API: 'simple', or 'jwt' with its options, as in \
         'jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m'.",
    ),
    Flag::count(
        "auth-token-ttl",
        "300",
        "TTL of the authentication tokens of the v3 API after their last use, in seconds.",
    ),
    Flag::count(
        "bcrypt-cost",
        "10",
        "Cost of the bcrypt hashes of new passwords, from 4 to 16. A lower number counts as 10.",
    ),
];

/// etcd's default for [`V3Config::request_bytes`].
const DEFAULT_REQUEST_BYTES: usize = 3 << 19;
/// etcd's default for [`V3Config::session_ttl`], also used if the flag is 0.
const DEFAULT_SESSION_TTL: Duration = Duration::from_secs(300);
/// The shortest [`V3Config::progress_interval`], as in etcd.
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// etcd's default for [`V3Config::progress_interval`], also used if the flag is 0.
const DEFAULT_PROGRESS_INTERVAL: Duration = Duration::from_secs(600);
const HOUR: Duration = Duration::from_secs(3600);

/// The flags of the v3 API that have an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct V3Config {
    /// `-max-request-bytes`: the maximum size of a write in the log.
    pub request_bytes: usize,
    /// `-max-txn-ops`: the maximum number of operations in each list of a transaction.
    pub txn_operations: usize,
    /// `-watch-progress-notify-interval`
    pub progress_interval: Duration,
    /// `-auth-token-ttl`: how long an auth token is valid after its last use.
    pub session_ttl: Duration,
    /// `-bcrypt-cost`: the cost of the hashes of new passwords.
    pub password_cost: u32,
    /// `-auto-compaction-mode` and `-auto-compaction-retention`
    pub history: Retention,
    /// Whether the retention is a duration, although the mode counts revisions.
    pub(crate) has_duration_in_revision_mode: bool,
}

/// How much history of the v3 keys auto-compaction retains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retention {
    /// All of it, until a client compacts it.
    All,
    /// The revisions of this period.
    Time(Duration),
    /// This many revisions.
    Revisions(i64),
}

impl V3Config {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        let mode = settings.value("auto-compaction-mode");
        let history = history(&mode, &settings.value("auto-compaction-retention"));
        Self {
            request_bytes: match settings.count("max-request-bytes") {
                0 => DEFAULT_REQUEST_BYTES,
                bytes => bytes,
            },
            txn_operations: settings.count("max-txn-ops"),
            progress_interval: match settings.duration("watch-progress-notify-interval") {
                Duration::ZERO => DEFAULT_PROGRESS_INTERVAL,
                interval => interval.max(MIN_PROGRESS_INTERVAL),
            },
            session_ttl: match settings.number("auth-token-ttl") {
                0 => DEFAULT_SESSION_TTL,
                seconds => Duration::from_secs(seconds),
            },
            password_cost: u32::try_from(settings.number("bcrypt-cost"))
                .ok()
                .filter(|cost| (COST_MIN..=COST_MAX).contains(cost))
                .unwrap_or(DEFAULT_COST),
            history,
            has_duration_in_revision_mode: mode == "revision"
                && matches!(history, Retention::Time(_)),
        }
    }
}

/// Refuses a cost that this member cannot use. A lower one in its place would weaken the hashes.
pub(super) fn check_password_cost(settings: &Settings) -> Result<(), Refusal> {
    let cost = settings.number("bcrypt-cost");
    if cost <= COST_MAX.into() {
        return Ok(());
    }
    let setting = settings.location("bcrypt-cost");
    Err(flag_error(&format!("{setting} is {cost}, but the highest cost is {COST_MAX}"))
        .hint(format!("to use the default of {DEFAULT_COST}, remove {setting}"))
        .hint(format!("or set it to at most {COST_MAX}; each step doubles the time of a login")))
}

impl Default for V3Config {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

/// Refuses a retention that would silently keep all history, or none.
pub(super) fn check_retention(settings: &Settings) -> Result<(), Refusal> {
    let retention = settings.value("auto-compaction-retention");
    let is_fraction = retention.contains('.') && retention.parse::<f64>().is_ok();
    if !retention.starts_with('-') && !is_fraction {
        return Ok(());
    }
    let setting = settings.location("auto-compaction-retention");
    Err(flag_error(&format!("{setting} is {retention}, which is no length of history"))
        .hint("set a positive duration such as 1h or 30m, or a whole number of hours or revisions")
        .hint("to keep all history, set it to 0"))
}

/// Parses the retention. A number without a unit is hours or revisions. A duration is one in either
/// mode: etcd would read its nanoseconds as the number of revisions, and never compact.
fn history(mode: &str, retention: &str) -> Retention {
    match (mode, grammar::number(retention)) {
        (_, Ok(0)) => Retention::All,
        ("revision", Ok(count)) => {
            i64::try_from(count).map_or(Retention::All, Retention::Revisions)
        }
        (_, Ok(hours)) => {
            Retention::Time(HOUR.saturating_mul(u32::try_from(hours).unwrap_or(u32::MAX)))
        }
        (_, Err(_)) => match grammar::duration(retention) {
            Ok(time) if !time.is_zero() => Retention::Time(time),
            _ => Retention::All,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_is_parsed_by_its_unit_and_mode() {
        let minutes = |minutes: u64| Retention::Time(Duration::from_secs(60 * minutes));
        for (mode, retention, expected) in [
            ("periodic", "0", Retention::All),
            ("periodic", "8", minutes(480)),
            ("periodic", "1h30m", minutes(90)),
            ("periodic", "0.5h", minutes(30)),
            ("revision", "1000", Retention::Revisions(1000)),
            ("revision", "0", Retention::All),
            ("revision", "1h", minutes(60)),
        ] {
            assert_eq!(history(mode, retention), expected, "{mode} {retention}");
        }
    }

    #[test]
    fn negative_retention_and_fraction_without_a_unit_are_refused() {
        for (retention, is_valid) in [("-1h", false), ("0.5", false), ("0.5h", true), ("0s", true)]
        {
            let settings = Settings::new().flag("auto-compaction-retention", retention);
            assert_eq!(crate::Config::validate(settings, [0; 32]).is_ok(), is_valid, "{retention}");
        }
    }

    #[test]
    fn v3_flags_are_read() {
        let settings = Settings::new()
            .flag("max-request-bytes", "1000")
            .flag("max-txn-ops", "12")
            .flag("auth-token-ttl", "60")
            .flag("bcrypt-cost", "12")
            .flag("experimental-watch-progress-notify-interval", "1m30s")
            .flag("auto-compaction-retention", "1");
        let expected = V3Config {
            has_duration_in_revision_mode: false,
            request_bytes: 1000,
            txn_operations: 12,
            progress_interval: Duration::from_secs(90),
            session_ttl: Duration::from_secs(60),
            password_cost: 12,
            history: Retention::Time(HOUR),
        };
        assert_eq!(V3Config::read(&settings), expected);
        let renamed = settings.flag("watch-progress-notify-interval", "5s");
        assert_eq!(V3Config::read(&renamed).progress_interval, Duration::from_secs(5));
        let default = V3Config::default();
        assert_eq!(
            V3Config::read(&Settings::new().flag("watch-progress-notify-interval", "0s")),
            default
        );
        assert_eq!(
            (default.request_bytes, default.session_ttl),
            (DEFAULT_REQUEST_BYTES, DEFAULT_SESSION_TTL)
        );
        for (given, cost) in [("3", DEFAULT_COST), ("4", 4), ("16", 16)] {
            assert_eq!(
                V3Config::read(&Settings::new().flag("bcrypt-cost", given)).password_cost,
                cost
            );
        }
    }
}
