//! The limits for clients of a member.

use alloc::format;

use serde::{Deserialize, Serialize};

use super::refusals::flag_error;
use super::{Settings, grammar};
use crate::base::error::Refusal;
use crate::base::time::Duration;

/// The lowest limit for the head of a request, in bytes. No HTTP server works with less.
const MIN_HEAD_BYTES: u64 = 8192;

/// The limit of simultaneous connections from other members. No flag sets it, because a cluster has
/// few members.
const MAX_PEER_CONNECTIONS: usize = 1024;

/// The limits of the ports. Most are for the client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientLimits {
    /// `-max-client-connections`
    pub connections: usize,
    /// The same for a proxy.
    pub forwarded: usize,
    /// Simultaneous connections from other members.
    pub peers: usize,
    /// `-max-watchers`
    pub watchers: usize,
    /// `-max-header-bytes`
    pub head_bytes: usize,
    /// `-max-url-bytes`: path and query.
    pub url_bytes: usize,
    /// `-max-body-bytes`
    pub body_bytes: usize,
    /// `-header-timeout`: from the first byte of a request to the end of its head.
    pub head_timeout: Duration,
    /// `-body-timeout`: from there to the end of its body.
    pub body_timeout: Duration,
    /// `-idle-timeout`: between two requests on one connection.
    pub idle_timeout: Duration,
    /// `-status-page`: whether browsers get the status page.
    pub status_page: bool,
}

impl ClientLimits {
    /// Reads the flags. Each value must have been checked before.
    ///
    /// # Errors
    /// A limit is so low that no client could send a request.
    pub(super) fn read(settings: &Settings) -> Result<Self, Refusal> {
        let number = |flag: &str, min: u64| match grammar::number(&settings.value(flag)) {
            Ok(number) if number >= min => Ok(number),
            _ => Err(flag_error(&format!("-{flag} should be at least {min}")).hint(format!(
                "-{flag} is {}; no client could send a request",
                settings.value(flag)
            ))),
        };
        let count = |flag, min| {
            number(flag, min).map(|number| usize::try_from(number).unwrap_or(usize::MAX))
        };
        let time = |flag| number(flag, 1).map(Duration::from_millis);
        Ok(Self {
            connections: count("max-client-connections", 1)?,
            forwarded: count("max-client-connections", 1)?,
            peers: MAX_PEER_CONNECTIONS,
            watchers: count("max-watchers", 1)?,
            head_bytes: count("max-header-bytes", MIN_HEAD_BYTES)?,
            url_bytes: count("max-url-bytes", 1)?,
            body_bytes: count("max-body-bytes", 1)?,
            head_timeout: time("header-timeout")?,
            body_timeout: time("body-timeout")?,
            idle_timeout: time("idle-timeout")?,
            status_page: grammar::boolean(&settings.value("status-page")).unwrap_or_default(),
        })
    }
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self::read(&Settings::new()).expect("the defaults are valid")
    }
}
