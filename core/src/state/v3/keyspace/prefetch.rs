//! Asks the driver for the mapped values that a reader is about to use.
//!
//! A page fault blocks its thread, and makes the kernel read megabytes around the page. Values that
//! are requested ahead are read concurrently, and at their own size.

use super::record::KeyRecord;
use super::value::LongValue;

/// Returns whether mapped bytes are in memory. If they are not, it starts reading them from the
/// disk, and does not wait for that.
pub type Prefetch = fn(&[u8]) -> bool;

/// A request costs a system call. So after the first few values, and until a value is cold, only a
/// sample is requested.
const FIRST_VALUES: usize = 4;
const SAMPLE_BYTES: usize = 32 << 10;

pub(crate) struct Prefetcher {
    prefetch: Prefetch,
    values: usize,
    skipped_bytes: usize,
    is_cold: bool,
}

impl Prefetcher {
    pub(crate) const fn new(prefetch: Prefetch) -> Self {
        Self { prefetch, values: 0, skipped_bytes: 0, is_cold: false }
    }

    /// Returns whether all values so far seem to be in memory.
    pub(super) fn request(&mut self, record: &KeyRecord) -> bool {
        self.skipped_bytes += record.value_len();
        if (self.is_cold || self.values < FIRST_VALUES || self.skipped_bytes >= SAMPLE_BYTES)
            && let Some(bytes) = record.long_value().and_then(LongValue::mapped)
        {
            self.values += 1;
            self.skipped_bytes = 0;
            self.is_cold |= !(self.prefetch)(&bytes);
        }
        !self.is_cold
    }
}

/// Requests the values of `records`, if the reader has a way to do so.
pub(super) fn request_all<'a>(
    prefetch: Option<Prefetch>,
    records: impl IntoIterator<Item = &'a KeyRecord>,
) {
    let Some(mut prefetcher) = prefetch.map(Prefetcher::new) else { return };
    for record in records {
        prefetcher.request(record);
    }
}
