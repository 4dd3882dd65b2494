//! The values that members read from mapped files, and what a read of a damaged one does.
//!
//! The oracles read the very keyspaces that the members use. So a read meets the damage only inside
//! [`as_member`]. Anywhere else it gets the true value, and no oracle has to skip a damaged member.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use bytes::Bytes;
use quorate_core::base::damage::{DamagedValue, set_copy_source, set_damage_handler};
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::state::v3::keyspace::remap::remap_segment;

thread_local! {
    static IS_MEMBER: Cell<bool> = const { Cell::new(false) };
    /// The values that the current run has damaged, by their checksums.
    static TRUE_VALUES: RefCell<BTreeMap<u32, Bytes>> = const { RefCell::new(BTreeMap::new()) };
    /// The last damaged value that a read has met, even if the member has caught the panic.
    static LAST_MET: Cell<Option<DamagedValue>> = const { Cell::new(None) };
}

/// Prepares this thread for a run.
pub(crate) fn begin_run() {
    set_damage_handler(|value| {
        LAST_MET.set(Some(value));
        // Unlike `panic_any`, this prints nothing.
        resume_unwind(Box::new(value))
    });
    set_copy_source(|_, crc| {
        if IS_MEMBER.get() {
            return None;
        }

        TRUE_VALUES.with_borrow(|values| values.get(&crc).cloned())
    });
    IS_MEMBER.set(false);
    TRUE_VALUES.take();
}

/// Makes a member read the segment `id` from `file`. Returns how many of its values that changes.
pub(crate) fn remap(keys: &KeyspaceImage, id: u64, file: &Bytes) -> usize {
    let changed = remap_segment(keys, id, file);
    let count = changed.len();
    let by_checksum = changed.into_iter().map(|value| (crc32fast::hash(&value), value));
    TRUE_VALUES.with_borrow_mut(|values| values.extend(by_checksum));
    count
}

/// Runs code of a member. Any panic but that of a damaged value is a bug, and ends the run.
///
/// # Errors
/// The code has met a damaged value.
pub(crate) fn as_member<T>(work: impl FnOnce() -> T) -> Result<T, DamagedValue> {
    let outer = IS_MEMBER.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    IS_MEMBER.set(outer);
    result.map_err(|panic| DamagedValue::in_panic(&*panic).unwrap_or_else(|| resume_unwind(panic)))
}

/// Runs oracles in the middle of a member's code.
#[cfg(feature = "world")]
pub(crate) fn as_observer<T>(work: impl FnOnce() -> T) -> T {
    let outer = IS_MEMBER.replace(false);
    let result = work();
    IS_MEMBER.set(outer);
    result
}

/// Returns what the daemon's panic hook would have reported since the last call.
#[cfg(feature = "world")]
pub(crate) fn take_last_met() -> Option<DamagedValue> {
    LAST_MET.take()
}
