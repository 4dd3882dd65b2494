//! Limits how often refused peers are logged.
//!
//! A refused peer retries, and anyone who can reach the peer port can provoke new causes. So each
//! pair of peer and cause is logged once, and only a few new pairs a minute.

use alloc::collections::BTreeSet;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};

const MAX_REMEMBERED: usize = 64;

const MAX_IN_WINDOW: usize = 16;

const WINDOW: Duration = Duration::from_secs(60);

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

#[cfg(test)]
mod tests {
    use super::*;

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
