//! Compares a peer's wall clock with this member's, by etcd's `/raft/probing`.

use core::fmt;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::time::{Instant, Now, rfc3339};
use crate::base::units::format_seconds;

/// The largest offset that is not reported, as in etcd.
const MAX_OFFSET_MS: u64 = 1000;

/// How many milliseconds a peer's wall clock is ahead of this member's; negative if it is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockOffset(i64);

impl ClockOffset {
    /// The path on the peer port that returns the time.
    pub const PATH: &str = "/raft/probing";
    /// How often a driver requests [`PATH`](Self::PATH) from each peer.
    pub const INTERVAL: Duration = Duration::from_secs(5);

    /// Evaluates the body of a peer's response. The peer has read its clock at some time between
    /// `sent` and `received`. The result is the smallest offset that fits, so latency is never
    /// mistaken for skew.
    pub fn measure(body: &[u8], sent: Instant, received: Now) -> Option<Self> {
        let body: serde_json::Value = serde_json::from_slice(body).ok()?;
        let peer = rfc3339::parse(body.get("Now")?.as_str()?)?;
        let round_trip = i64::try_from(received.mono.since(sent).as_nanos()).ok()?;
        let latest = received.wall.unix_nanos();
        let nearest = peer.clamp(latest.saturating_sub(round_trip), latest);
        Some(Self(peer.saturating_sub(nearest) / 1_000_000))
    }

    /// The offset in seconds.
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1000.0
    }

    /// Whether the offset is a problem.
    pub const fn is_skewed(self) -> bool {
        self.0.unsigned_abs() > MAX_OFFSET_MS
    }
}

/// Such as `10 minutes ahead of` or `3 seconds behind`.
impl fmt::Display for ClockOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let amount = format_seconds((self.0.unsigned_abs() + 500) / 1000);
        write!(f, "{amount} {}", if self.0 < 0 { "behind" } else { "ahead of" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::WallTime;

    #[test]
    fn latency_is_not_mistaken_for_clock_skew() {
        // The request took from second 20 to second 30 of the wall clock.
        let wall = WallTime::from_unix_nanos(30_000_000_000);
        let received = Now { mono: Instant::from_nanos(10_000_000_000), wall };
        for (time, offset) in [
            ("1970-01-01T00:00:20Z", Some(0)),
            ("1970-01-01T00:00:30Z", Some(0)),
            ("1970-01-01T00:00:17Z", Some(-3000)),
            // etcd responds in its local time zone.
            ("1970-01-01T02:00:32.5+02:00", Some(2500)),
            ("noon", None),
        ] {
            let body = alloc::format!(r#"{{"OK":true,"Now":"{time}"}}"#);
            let measured = ClockOffset::measure(body.as_bytes(), Instant::from_nanos(0), received);
            assert_eq!(measured, offset.map(ClockOffset), "{time}");
        }
    }
}
