//! Flow control and retransmission for the appends that a follower has not acknowledged.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::RaftLimits;

/// The appends in flight to a follower. They cover all entries between `matched` and `next`.
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(super) struct Inflight {
    /// The last index and the size in bytes of each append.
    appends: VecDeque<(u64, usize)>,
    bytes: usize,
    gap: Option<Gap>,
}

/// Entries that were sent, but that the follower lacks. They may be lost, or merely late.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
struct Gap {
    /// Some entry up to this index is missing.
    end: u64,
    /// The follower has the entries up to this index, although it has not acknowledged them.
    stored: u64,
    /// The next and the last index to resend. The last is 0 until the entries are declared lost.
    resend: (u64, u64),
    /// Whether the follower has rejected another append since the last resend.
    rejected: bool,
    /// How many appends are resent at once.
    burst: usize,
}

impl Inflight {
    /// Whether new entries may be sent. While there is a gap, more entries would not help.
    pub(super) fn can_send(&self, limits: &RaftLimits) -> bool {
        self.gap.is_none() && !self.is_full(limits)
    }

    pub(super) fn is_full(&self, limits: &RaftLimits) -> bool {
        plant!(
            ExceedInflight,
            return self.appends.len() > limits.inflight || self.bytes >= limits.inflight_bytes
        );
        self.appends.len() >= limits.inflight || self.bytes >= limits.inflight_bytes
    }

    /// The number of appends in flight.
    pub(super) fn count(&self) -> usize {
        self.appends.len()
    }

    pub(super) fn push(&mut self, last: u64, bytes: usize) {
        self.appends.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// See [`recount`](crate::node::inspect::recount).
    pub(super) fn recount(&self, matched: u64, next: u64) {
        let bytes: usize = self.appends.iter().map(|(_, bytes)| bytes).sum();
        assert_eq!(self.bytes, bytes, "the bytes in flight are counted");
        let lasts = || self.appends.iter().map(|(last, _)| *last);
        assert!(lasts().is_sorted() && lasts().all(|last| last > matched), "appends are freed");
        assert_eq!(lasts().next_back().unwrap_or(matched) + 1, next, "all appends are listed");
    }

    /// The first and the last index to resend now.
    pub(super) fn resend(&self) -> Option<(u64, u64)> {
        self.gap.as_ref().map(|gap| gap.resend).filter(|(next, last)| next <= last)
    }

    pub(super) fn record_resent(&mut self, last: u64) {
        if let Some(gap) = &mut self.gap {
            gap.resend.0 = last + 1;
        }
    }

    /// Records that the follower lacks some entry up to `index`. Returns whether the gap is new.
    pub(super) fn record_gap(&mut self, index: u64) -> bool {
        let first = self.gap.is_none();
        let gap = self.gap.get_or_insert(Gap {
            end: index,
            stored: 0,
            resend: (1, 0),
            rejected: false,
            burst: 1,
        });
        if gap.resend.1 == 0 {
            gap.end = gap.end.max(index);
        } else {
            gap.rejected = true;
        }
        first
    }

    /// Records that a follower that lacks `rejected` has all entries up to `stored`.
    pub(super) fn record_stored(&mut self, stored: u64, rejected: u64) {
        let is_sent = self.appends.back().is_some_and(|(last, _)| rejected <= *last);
        if is_sent
            && stored < rejected
            && let Some(gap) = &mut self.gap
        {
            gap.stored = stored;
            if stored >= gap.end {
                gap.end = rejected;
            }
        }
    }

    /// Whether the missing entries may be resent. Each further resend requires a new rejection,
    /// because a silent follower may hold the entries, but be unable to acknowledge them.
    pub(super) fn may_resend(&self) -> bool {
        plant!(ResendOnSilence, return true);
        self.gap.as_ref().is_some_and(|gap| gap.resend.1 == 0 || gap.rejected)
    }

    /// Declares the missing entries after `matched` lost. Returns whether there are any.
    pub(super) fn mark_lost(&mut self, matched: u64) -> bool {
        let Some(gap) = &mut self.gap else { return false };
        let stored = matched.max(gap.stored);
        let lasts = self.appends.iter().map(|(last, _)| *last).filter(|last| *last > stored);
        let lost = lasts.take_while(|last| *last <= gap.end).take(gap.burst).last();
        gap.resend = (stored + 1, lost.unwrap_or(gap.end));
        gap.rejected = false;
        true
    }

    /// Frees the appends up to `matched`. Returns whether entries are still missing.
    pub(super) fn free_to(&mut self, matched: u64) -> bool {
        while let Some(&(_, bytes)) = self.appends.front().filter(|(last, _)| *last <= matched) {
            self.appends.pop_front();
            self.bytes -= bytes;
        }
        self.gap.take_if(|gap| matched >= gap.end);
        let Some(gap) = &mut self.gap else { return false };
        let last = gap.resend.1;
        if last > 0 && matched >= last {
            // If the follower acknowledges only the resent entries, it has buffered no later ones.
            // Those must be resent too, so double the burst.
            gap.burst = if matched == last { gap.burst * 2 } else { 1 };
            self.mark_lost(matched);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten appends of ten entries each, after the entry 100.
    fn ten_appends() -> Inflight {
        let mut inflight = Inflight::default();
        for n in 11..=20 {
            inflight.push(n * 10, 10);
        }
        inflight
    }

    #[test]
    fn only_the_lost_append_is_resent() {
        let mut inflight = ten_appends();
        assert!(inflight.record_gap(130) && !inflight.record_gap(190));
        assert_eq!(inflight.resend(), None, "the append may only be late");
        assert!(!inflight.can_send(&RaftLimits::DEFAULT));
        assert!(inflight.free_to(120));
        assert!(inflight.mark_lost(120));
        assert_eq!(inflight.resend(), Some((121, 130)));
        inflight.record_resent(130);
        assert_eq!(inflight.resend(), None);
        assert!(!inflight.free_to(200));
        assert!(inflight.can_send(&RaftLimits::DEFAULT));
    }

    #[test]
    fn append_is_resent_again_only_after_a_new_rejection() {
        let mut inflight = ten_appends();
        inflight.record_gap(190);
        assert!(inflight.may_resend() && inflight.mark_lost(100));
        inflight.record_resent(110);
        assert!(!inflight.may_resend());
        inflight.record_gap(200);
        assert!(inflight.may_resend() && inflight.mark_lost(100));
        assert_eq!(inflight.resend(), Some((101, 110)));
        assert!(!inflight.may_resend());
    }

    #[test]
    fn resend_burst_doubles_if_follower_buffers_nothing() {
        let mut inflight = ten_appends();
        inflight.record_gap(190);
        inflight.mark_lost(100);
        let mut sent = alloc::vec::Vec::new();
        while let Some((first, last)) = inflight.resend() {
            sent.push((first, last));
            inflight.record_resent(last);
            inflight.free_to(last);
        }
        assert_eq!(sent, [(101, 110), (111, 130), (131, 170), (171, 190)]);
    }

    #[test]
    fn inflight_appends_are_limited_by_count_and_bytes() {
        let limits = RaftLimits { inflight: 5, inflight_bytes: 100, ..RaftLimits::DEFAULT };
        let mut inflight = Inflight::default();
        for n in 1..5 {
            inflight.push(n, 1);
        }
        assert!(inflight.can_send(&limits));
        inflight.push(5, 1);
        assert!(!inflight.can_send(&limits));
        inflight.free_to(1);
        assert!(inflight.can_send(&limits));
        inflight.push(6, 100);
        inflight.free_to(5);
        assert!(!inflight.can_send(&limits));
    }
}
