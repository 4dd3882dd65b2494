//! How a read reports a value whose checksum is wrong.
//!
//! Segments are verified before use, but the OS may read a mapped page from disk again later. Almost
//! every operation reads values, so such a read panics instead of returning an error. The panic
//! leaves an image unchanged. So a driver may catch it, fail that read, and tell the node.

use alloc::boxed::Box;
use core::any::Any;
use core::fmt;
use core::num::NonZeroU64;
use core::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use once_cell::race::OnceBox;
use serde::{Deserialize, Serialize};

const DESCRIPTION: &str = "a stored value has a wrong checksum";

static LOST_PAGES: AtomicU64 = AtomicU64::new(0);
static HANDLER: OnceBox<fn(DamagedValue) -> !> = OnceBox::new();

static COPY_SOURCE: OnceBox<CopySource> = OnceBox::new();

/// Returns an intact copy of a damaged value, given its mapped bytes and its CRC-32.
type CopySource = fn(Bytes, u32) -> Option<Bytes>;

/// A mapped value with a wrong checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedValue {
    /// The ID of its segment, or `None` if it is in a snapshot file.
    pub(crate) segment: Option<NonZeroU64>,
}

/// Makes each read of a damaged value in this process call `handler`, which must panic with its
/// argument as the payload. Only the first call has an effect.
///
/// Without `std`, a panic can carry only a text. So the core needs this help to raise a typed one.
/// In a process without a handler, such a panic counts as a bug.
pub fn set_damage_handler(handler: fn(DamagedValue) -> !) {
    HANDLER.get_or_init(|| Box::new(handler));
}

/// Lets each read of a damaged value in this process use a copy from `source`, if that has the
/// value's checksum. Only the first call has an effect.
///
/// The oracles of a simulator share the keyspaces of its members, and must see the true values.
pub fn set_copy_source(source: CopySource) {
    COPY_SOURCE.get_or_init(|| Box::new(source));
}

/// Records that a mapped page is about to be replaced by zeros. A signal handler may call this.
pub fn record_lost_page() {
    LOST_PAGES.fetch_add(1, Ordering::SeqCst);
}

/// How many mapped pages this process has replaced by zeros.
///
/// A value is verified before it is copied, and may lose a page in between. So work that holds values
/// must not use its result if this number has risen meanwhile.
pub fn lost_pages() -> u64 {
    LOST_PAGES.load(Ordering::SeqCst)
}

pub(crate) fn find_copy(mapped: Bytes, crc: u32) -> Option<Bytes> {
    COPY_SOURCE.get()?(mapped, crc)
}

impl DamagedValue {
    /// A value in a snapshot file.
    pub const IN_SNAPSHOT: Self = Self { segment: None };

    /// The damaged value that has caused a panic with this payload, if any.
    pub fn in_panic(payload: &(dyn Any + Send)) -> Option<Self> {
        payload.downcast_ref().copied()
    }

    /// Aborts the read.
    #[cold]
    pub(crate) fn raise(self) -> ! {
        match HANDLER.get() {
            Some(handler) => handler(self),
            None => panic!("{self}"),
        }
    }
}

/// Names the file relative to the folder of the member's data, so the text holds in every layout.
impl fmt::Display for DamagedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.segment {
            Some(id) => write!(f, "{DESCRIPTION} in segments/{id:016x}.seg"),
            None => write!(f, "{DESCRIPTION} in a snapshot file"),
        }
    }
}
