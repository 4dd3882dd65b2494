//! Chooses the size of each chunk of a download, and when to request it.
//!
//! Chunks grow while their latency is low, which fills any link without timeouts. An idle cluster
//! sends at full speed. A busy one is throttled, which leaves CPU and disk to its clients.

use crate::base::time::{Duration, Instant};

/// Bytes of the largest chunk. The last of a file may be 50 % larger; a call is limited to 16 MiB.
const MAX_CHUNK: u64 = 8 << 20;

/// Bytes of a chunk while the rate is limited.
const BUSY_CHUNK: u64 = 1 << 20;

/// The write rate, in bytes of entries a second, from which a cluster counts as busy.
const BUSY_WRITE_RATE: u64 = 100_000;

/// The download rate from a busy cluster in bytes a second, unless catching up needs more.
const BUSY_RATE: u64 = 64 << 20;

/// The follower may always fetch this many times as fast as the cluster writes.
const CATCH_UP_FACTOR: u64 = 4;

/// The time over which the cluster's write rate is measured.
const WINDOW: Duration = Duration::from_millis(100);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(super) struct Pacer {
    min_chunk: u64,
    timeout: Duration,
    chunk_bytes: u64,
    next_at: Instant,
    /// When the window began, and the bytes that the leader had applied by then.
    window: Option<(Instant, u64)>,
    /// Bytes a second. It decays over several windows, so a pause in the writes causes no burst.
    write_rate: u64,
}

impl Pacer {
    /// `timeout` is that of each request.
    pub(super) const fn new(now: Instant, min_chunk: u64, timeout: Duration) -> Self {
        Self {
            min_chunk,
            timeout,
            chunk_bytes: min_chunk,
            next_at: now,
            window: None,
            write_rate: 0,
        }
    }

    pub(super) const fn chunk_bytes(&self) -> u64 {
        self.chunk_bytes
    }

    pub(super) const fn next_at(&self) -> Instant {
        self.next_at
    }

    /// Records a chunk of `len` bytes, with the leader's total of applied bytes.
    pub(super) fn record_chunk(
        &mut self,
        sent_at: Instant,
        now: Instant,
        len: u64,
        applied_bytes: u64,
    ) {
        self.measure(now, applied_bytes);
        self.next_at = now;
        if self.write_rate >= BUSY_WRITE_RATE {
            let rate = BUSY_RATE.max(self.write_rate.saturating_mul(CATCH_UP_FACTOR));
            self.next_at = now.max(sent_at + Duration::from_micros(len * 1_000_000 / rate));
        }
        let latency = now.since(sent_at);
        self.chunk_bytes = if self.next_at > now {
            self.chunk_bytes.saturating_mul(2).min(BUSY_CHUNK)
        } else if latency > self.timeout / 2 {
            self.chunk_bytes / 2
        } else if latency < self.timeout / 8 && len >= self.chunk_bytes {
            self.chunk_bytes.saturating_mul(2).min(MAX_CHUNK)
        } else {
            self.chunk_bytes
        }
        .max(self.min_chunk);
    }

    pub(super) fn record_failure(&mut self, now: Instant) {
        self.chunk_bytes = self.min_chunk;
        self.next_at = now + RETRY_INTERVAL;
    }

    fn measure(&mut self, now: Instant, applied_bytes: u64) {
        let (start, before) = *self.window.get_or_insert((now, applied_bytes));
        let elapsed = now.since(start);
        if elapsed >= WINDOW {
            let written = u128::from(applied_bytes.saturating_sub(before));
            let rate = u64::try_from(written * 1000 / elapsed.as_millis()).unwrap_or(u64::MAX);
            self.write_rate = rate.max(self.write_rate / 2);
            self.window = Some((now, applied_bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rate and the last chunk of a download over 60 s. Rates are bytes a second.
    fn download(link_rate: u64, write_rate: u64) -> (u64, u64) {
        let start = Instant::default();
        let timeout = Duration::from_secs(7);
        let mut pacer = Pacer::new(start, 256 << 10, timeout);
        let mut received = 0;
        while pacer.next_at() < start + Duration::from_secs(60) {
            let sent_at = pacer.next_at();
            let len = pacer.chunk_bytes();
            let latency = Duration::from_micros(1000 + len * 1_000_000 / link_rate);
            assert!(latency < timeout, "a chunk of {len} bytes times out");
            let applied = (sent_at + latency).since(start).as_millis() as u64 * write_rate / 1000;
            pacer.record_chunk(sent_at, sent_at + latency, len, applied);
            received += len;
        }
        (received / pacer.next_at().since(start).as_secs(), pacer.chunk_bytes())
    }

    #[test]
    fn idle_cluster_fills_any_link() {
        for link_rate in [100_000, 5_000_000, 1_000_000_000] {
            assert!(download(link_rate, 0).0 > link_rate / 10 * 8, "{link_rate}");
        }
    }

    #[test]
    fn download_from_busy_cluster_is_throttled_but_outpaces_writes() {
        let (rate, chunk) = download(1_000_000_000, 5_000_000);
        assert!(rate.abs_diff(BUSY_RATE) < BUSY_RATE / 20 && chunk == BUSY_CHUNK, "{rate} {chunk}");
        assert!(download(1_000_000_000, 50_000_000).0 > 190_000_000);
        assert!(download(5_000_000, 1_700_000).0 > 4_900_000);
    }
}
