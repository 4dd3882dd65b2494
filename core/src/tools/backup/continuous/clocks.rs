//! Compares the times that a member reports with the clock of the backup.
//!
//! It is unknown which of the two clocks is wrong. So each stored time is a bound that holds by both:
//! the end of a span moves only back, and the time of an entry only forward. If the clocks differ
//! much, each entry thus gets a wide interval, in which a restore to a time is refused.

use super::batch::{BatchHeader, MAX_TIME_ERROR};
use crate::base::time::WallTime;

/// When a request was sent and when its response arrived, by the clock of the backup.
#[derive(Clone, Copy, Debug)]
pub struct PollTimes {
    /// The member has read its clock for the response after this.
    pub sent: WallTime,
    /// The member has applied each entry of the response before this.
    pub received: WallTime,
}

/// What the last current response has shown. All times are in Unix nanoseconds.
#[derive(Clone, Copy, Debug)]
struct ClockReading {
    /// No later entry was acknowledged before this, by the clock of the backup.
    sent: i64,
    /// The member's clock was behind by at least this much.
    lag: i64,
}

/// The comparison of the clocks during one run.
#[derive(Debug, Default)]
pub(super) struct ClockComparison {
    last: Option<ClockReading>,
}

impl ClockComparison {
    /// Compares the clocks for a response, and limits the time up to which it is complete. Returns
    /// the latest time at which an entry of it may have been applied, given the member's time.
    pub(super) fn compare(
        &mut self,
        header: &mut BatchHeader,
        poll: PollTimes,
    ) -> impl Fn(i64) -> i64 + use<> {
        let (sent, received) = (poll.sent.unix_nanos(), poll.received.unix_nanos());
        let previous = self.last;
        // Only a current response has the member's present time.
        if header.is_current() {
            self.last = Some(ClockReading { sent, lag: sent.saturating_sub(header.until).max(0) });
            if header.until > received {
                header.until = sent;
            }
        }
        // The clock may have been set at any moment between the two readings. Without both, the
        // member's times prove nothing.
        let readings = previous.zip(self.last.filter(|_| header.is_current()));
        let lag = readings.map(|(previous, last)| previous.lag.max(last.lag));
        let earliest = previous.map_or(i64::MIN, |it| it.sent.saturating_sub(MAX_TIME_ERROR));
        move |time: i64| {
            let corrected = lag.map(|lag| time.saturating_add(lag)).filter(|it| *it >= earliest);
            corrected.map_or(received, |it| it.min(received)).max(time)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Polls at the second `now`, when the member's clock shows `member`. Returns the end of the span,
    /// and the bound for an entry that the member has dated `entry`.
    fn poll(clocks: &mut ClockComparison, now: i64, member: i64, entry: i64) -> (i64, i64) {
        let mut header =
            BatchHeader { until: member * SECOND, is_confirmed: true, ..BatchHeader::default() };
        let now = WallTime::from_unix_nanos(now * SECOND);
        let latest = clocks.compare(&mut header, PollTimes { sent: now, received: now });
        (header.until / SECOND, latest(entry * SECOND) / SECOND)
    }

    #[test]
    fn stored_times_hold_by_both_clocks() {
        let clocks = &mut ClockComparison::default();
        assert_eq!(poll(clocks, 98, 98, 50), (98, 98), "no earlier reading");
        assert_eq!(poll(clocks, 100, 100, 99), (100, 99), "equal clocks");
        assert_eq!(poll(clocks, 110, 80, 75), (80, 105), "behind");
        assert_eq!(poll(clocks, 120, 120, 85), (120, 115), "set right after the entry");
        assert_eq!(poll(clocks, 130, 130, 95), (130, 130), "behind only between two polls");
        assert_eq!(poll(clocks, 140, 170, 165), (140, 165), "ahead");
    }
}
