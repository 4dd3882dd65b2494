//! Limits the memory that a fuzz target may allocate for an input.

use peak_alloc::PeakAlloc;

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// The allowance per input byte. The smallest items, an empty log entry or form field, take two
/// bytes in the input and a few hundred in memory.
const BYTES_PER_INPUT_BYTE: usize = 256;
/// The allowance for any input, however short.
const SLACK_BYTES: usize = 64 * 1024;

/// Runs `work`, which processes an input of `len` bytes.
///
/// # Panics
/// If the peak allocation of the whole process exceeds the allowance for such an input.
pub(crate) fn with_alloc_limit<T>(len: usize, work: impl FnOnce() -> T) -> T {
    ALLOCATOR.reset_peak_usage();
    let before = ALLOCATOR.current_usage();
    let result = work();
    let used = ALLOCATOR.peak_usage().saturating_sub(before);
    let limit = BYTES_PER_INPUT_BYTE * len + SLACK_BYTES;
    assert!(used <= limit, "{used} bytes were allocated for an input of {len}");
    result
}
