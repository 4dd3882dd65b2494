//! Limits what is allocated for an input.

use peak_alloc::PeakAlloc;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// Bytes that each byte of an input may cost. The smallest things that are read, an empty entry of
/// a log or an empty field of a form, take two bytes in the input and some hundred in memory.
const BYTES_PER_INPUT_BYTE: usize = 256;
/// Bytes that any input may cost.
const SLACK_BYTES: usize = 64 * 1024;

/// Does `work` over an input of `len` bytes.
///
/// # Panics
/// If more is allocated at a time than such an input may cost. What other threads allocate counts
/// too.
pub(crate) fn with_alloc_limit<T>(len: usize, work: impl FnOnce() -> T) -> T {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    let result = work();
    let used = ALLOCATOR.peak_usage().saturating_sub(before);
    assert!(
        used <= BYTES_PER_INPUT_BYTE * len + SLACK_BYTES,
        "{used} bytes were allocated for an input of {len}"
    );
    result
}
