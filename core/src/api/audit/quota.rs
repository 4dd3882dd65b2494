//! Decides which lines of the audit log are dropped, so that one class cannot push out another.

use crate::base::time::{Duration, Instant};

/// Lines of a class are dropped while this many bytes of it wait for the writer.
const QUEUE_BYTES: usize = 4 << 20;

/// The rate of refusals, and for how long they can save it up. Anyone can cause refusals, and
/// without a rate they would fill the disk, or rotate the other lines away.
const REFUSAL_BYTES_PER_SECOND: u32 = 16 << 10;
const REFUSAL_BURST: Duration = Duration::from_secs(64);

/// What a line of the audit log reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditClass {
    /// A change of members, users or roles was applied.
    AccessChange,
    /// A write has succeeded.
    Success,
    /// A request may or may not have been applied.
    Unknown,
    /// A request has changed nothing.
    Refusal,
}

/// The room that each [`AuditClass`] has used.
#[derive(Debug, Default)]
pub struct AuditQuota {
    waiting: [usize; 4],
    /// When the rate will have paid for all refusals so far.
    refusals_paid: Instant,
}

impl AuditQuota {
    /// Charges a line of `len` bytes. Returns false if it must be dropped.
    pub fn admit(&mut self, class: AuditClass, len: usize, now: Instant) -> bool {
        let waiting = &mut self.waiting[class as usize];
        if *waiting >= QUEUE_BYTES {
            return false;
        }
        if class == AuditClass::Refusal {
            let paid = self.refusals_paid.max(now);
            if paid >= now + REFUSAL_BURST {
                return false;
            }
            self.refusals_paid = paid + Duration::from_secs(len as u64) / REFUSAL_BYTES_PER_SECOND;
        }
        *waiting += len;
        true
    }

    /// Records that the writer has taken all waiting lines.
    pub const fn clear_waiting(&mut self) {
        self.waiting = [0; 4];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many lines of 1 KiB are admitted before one is dropped.
    fn flood(quota: &mut AuditQuota, class: AuditClass, seconds: u64) -> usize {
        let now = Instant::default() + Duration::from_secs(seconds);
        (0..10_000).take_while(|_| quota.admit(class, 1024, now)).count()
    }

    #[test]
    fn flood_of_one_class_leaves_room_for_the_others() {
        use AuditClass::{AccessChange, Refusal, Success, Unknown};
        let mut quota = AuditQuota::default();
        let counts = [Refusal, Unknown, Success, AccessChange].map(|it| flood(&mut quota, it, 0));
        assert_eq!(counts, [1024, 4096, 4096, 4096]);
        quota.clear_waiting();
        assert_eq!([Refusal, Success].map(|it| flood(&mut quota, it, 0)), [0, 4096]);
        assert_eq!(flood(&mut quota, Refusal, 2), 32);
    }
}
