//! The settings of proxy mode.

use alloc::format;

use super::grammar::Grammar;
use super::{Config, Flag, Settings};
use crate::base::error::Refusal;
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        "proxy",
        "MODE",
        Grammar::OneOf(&["off", "readonly", "on"]),
        "off",
        "Proxy mode: 'off', 'readonly' or 'on'. A proxy forwards requests to a cluster instead of \
         being a member.",
    ),
    Flag::millis(
        "proxy-failure-wait",
        "5000",
        "Time to wait before using a failed member again, in milliseconds.",
    ),
    Flag::millis(
        "proxy-refresh-interval",
        "30000",
        "Time between updates of the member list, in milliseconds.",
    ),
    Flag::millis(
        "proxy-dial-timeout",
        "1000",
        "Timeout for connecting to a member, in milliseconds.",
    ),
    Flag::millis(
        "proxy-write-timeout",
        "5000",
        "Timeout for a request that makes no progress, in milliseconds; 0 for none.",
    ),
    Flag::millis(
        "proxy-read-timeout",
        "0",
        "Timeout for a response that makes no progress, in milliseconds; 0 for none.",
    ),
];

/// `-proxy` and the flags that begin with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProxyConfig {
    /// `-proxy`
    pub mode: ProxyMode,
    /// `-proxy-failure-wait`
    pub failure_wait: Duration,
    /// `-proxy-refresh-interval`
    pub refresh_interval: Duration,
    /// `-proxy-dial-timeout`
    pub dial_timeout: Duration,
    /// `-proxy-write-timeout`; 0 for no limit.
    pub write_timeout: Duration,
    /// `-proxy-read-timeout`; `None` if it is 0.
    pub read_timeout: Option<Duration>,
}

/// The minimum for waits and intervals, which prevents busy loops.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// The values of `-proxy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyMode {
    /// Run as a member.
    Off,
    /// Forward only reads.
    Readonly,
    /// Forward all requests.
    On,
}

impl Default for ProxyConfig {
    fn default() -> Self {
        Self::read(&Settings::new())
    }
}

impl ProxyConfig {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        let time = |flag| settings.millis(flag);
        let mode = match settings.value("proxy").as_str() {
            "on" => ProxyMode::On,
            "readonly" => ProxyMode::Readonly,
            _ => ProxyMode::Off,
        };
        Self {
            mode,
            failure_wait: time("proxy-failure-wait").max(MIN_INTERVAL),
            refresh_interval: time("proxy-refresh-interval").max(MIN_INTERVAL),
            dial_timeout: time("proxy-dial-timeout").max(MIN_INTERVAL),
            write_timeout: time("proxy-write-timeout"),
            read_timeout: Some(time("proxy-read-timeout")).filter(|time| !time.is_zero()),
        }
    }
}

impl Config {
    /// Checks the settings against the role that the data directory or a discovery service has decided.
    ///
    /// # Errors
    /// That role would ignore a setting on which the operator relies.
    pub(crate) fn check_role(&self, is_proxy: bool) -> Result<(), Refusal> {
        if is_proxy && let Some(setting) = &self.audit_log_setting {
            return Err(Refusal::new(format!("{setting} is set, but a proxy writes no audit log"))
                .hint("set it on the members, which log each forwarded request")
                .hint(format!("then remove {setting} from this proxy")));
        }
        if !is_proxy && self.proxying.mode == ProxyMode::Readonly {
            let dir = &self.data_dir;
            return Err(Refusal::new(format!(
                "-proxy readonly is set, but the data directory {dir} belongs to a member"
            ))
            .hint("to run a read-only proxy, use another -data-dir")
            .hint("to run the member, which accepts writes, remove -proxy"));
        }
        Ok(())
    }
}
