//! Limits how often refused peers are logged, and tracks which refusals still recur.
//!
//! A refused peer retries, and anyone who can reach the peer port can provoke new causes. So each
//! pair of peer and cause is logged once, and only a few new pairs a minute.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};

const MAX_REMEMBERED: usize = 64;

const MAX_IN_WINDOW: usize = 16;

const WINDOW: Duration = Duration::from_secs(60);

/// The number of refusals that the status reports.
const MAX_CURRENT: usize = 4;

/// A refused peer retries within this time, unless it has stopped or was corrected.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct RefusalLimiter {
    logged: BTreeSet<(MemberId, String)>,
    /// The start of the current window, and the number of refusals logged in it.
    window: (Instant, usize),
}

impl RefusalLimiter {
    /// Whether to log a refusal now. A refusal that exceeds the rate limit may be logged later.
    pub(super) fn should_log(&mut self, now: Instant, from: MemberId, cause: &str) -> bool {
        let refusal = (from, String::from(cause));
        if self.logged.contains(&refusal) {
            return false;
        }
        if now.since(self.window.0) >= WINDOW {
            self.window = (now, 0);
        }
        if self.window.1 >= MAX_IN_WINDOW {
            return false;
        }
        self.window.1 += 1;
        if self.logged.len() >= MAX_REMEMBERED {
            self.logged.clear();
        }
        self.logged.insert(refusal);
        true
    }
}

/// The refusals that still recur, for the status.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CurrentRefusals {
    /// The peer, the cause, and the time of its last occurrence.
    entries: Vec<(MemberId, String, Instant)>,
    has_changed: bool,
}

impl CurrentRefusals {
    pub(super) fn record(&mut self, now: Instant, from: MemberId, cause: &str) {
        let known = self.entries.iter_mut().find(|(peer, text, _)| *peer == from && text == cause);
        if let Some((_, _, at)) = known {
            *at = now;
        } else if self.entries.len() < MAX_CURRENT {
            self.entries.push((from, cause.into(), now));
            self.has_changed = true;
        }
    }

    /// Forgets a peer that has connected. If its messages are still refused, they record it again.
    pub(crate) fn forget(&mut self, peer: MemberId) {
        self.retain(|from, _| from != peer);
    }

    /// Drops the refusals that have ended. Returns whether any has begun or ended since the last call.
    pub(crate) fn update(&mut self, now: Instant) -> bool {
        self.retain(|_, at| now.since(at) < RETRY_TIMEOUT);
        core::mem::take(&mut self.has_changed)
    }

    pub(crate) fn causes(&self) -> Vec<String> {
        self.entries.iter().map(|(_, cause, _)| cause.clone()).collect()
    }

    fn retain(&mut self, keep: impl Fn(MemberId, Instant) -> bool) {
        let before = self.entries.len();
        self.entries.retain(|(from, _, at)| keep(*from, *at));
        self.has_changed |= self.entries.len() < before;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_is_current_until_its_peer_connects_or_stops_retrying() {
        let mut refusals = CurrentRefusals::default();
        let (start, later) = (Instant::default(), Instant::default() + RETRY_TIMEOUT);
        refusals.record(start, MemberId(1), "stops");
        refusals.record(start, MemberId(2), "retries");
        assert!(refusals.update(start));
        assert!(!refusals.update(start));
        refusals.record(later, MemberId(2), "retries");
        assert!(refusals.update(later));
        assert_eq!(refusals.causes(), ["retries"]);
        refusals.forget(MemberId(2));
        assert!(refusals.update(later) && refusals.causes().is_empty());
    }

    #[test]
    fn refusals_are_deduplicated_and_rate_limited() {
        let mut limiter = RefusalLimiter::default();
        let mut logs = |seconds: u64, from, cause: &str| {
            limiter.should_log(Instant::from_nanos(seconds * 1_000_000_000), MemberId(from), cause)
        };
        assert!(logs(0, 1, "a"));
        assert!(!logs(0, 1, "a"));
        assert!(logs(0, 1, "b") && logs(0, 2, "a"));
        assert!(!logs(1, 1, "a"), "other refusals in between do not matter");
        for from in 3..100 {
            assert_eq!(logs(2, from, "a"), from < 3 + 13, "{from}");
        }
        assert!(logs(61, 99, "a"), "the refusal was suppressed, and a new window has begun");
        assert!(!logs(61, 2, "a"));
    }
}
