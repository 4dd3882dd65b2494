//! Recordings of a running member, and their replay.
//!
//! A member is a function of what it was, and of what comes in. So a recording is a [copy](MemberCopy) of a
//! member, followed by all its inputs with their times. A replay passes them to the same code. After each
//! turn, it compares what the member did: both sides keep a digest of all outputs.
//!
//! ```text
//! file    = "quorate recording 4\n" frame*
//! frame   = length (4 bytes) CRC-32 (4 bytes) kind (1 byte) content
//! content = head | replicated state | copy of the member | events
//! ```
//!
//! Length and CRC are little-endian, and cover the kind and the content. The first three frames are one of
//! each kind in this order, and all others are events. The content is that of `postcard`, so only the
//! release that has written a recording can read it. The number in the first line changes with what a
//! member consists of.
//!
//! A [`Redactor`] keeps secrets out of recordings. Large contents that a replay can do without are zeros:
//! snapshots as files, and what waits for the disk.

mod diff;
mod digest;
mod event;
mod frame;
mod recorder;
mod replay;

use alloc::string::String;

use serde::{Deserialize, Serialize};

pub use crate::node::MemberCopy;
pub use crate::state::entry::redactor::Redactor;
pub use event::RecordedEvent;
pub use frame::{Recording, RecordingError};
pub use recorder::{Recorder, RecordingChunk};
pub use replay::{Divergence, Replayer};

use crate::base::id::LogOwner;
use crate::base::time::Now;

/// What a recording says about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordingHeader {
    /// The release that has written it.
    pub release: String,
    /// The name of the member.
    pub name: String,
    /// The member and its cluster.
    pub owner: LogOwner,
    /// When it begins.
    pub began: Now,
    /// Whether the values of all keys are left out.
    pub hides_values: bool,
    /// Whether it goes on where the recording before it ends.
    pub continues: bool,
}
