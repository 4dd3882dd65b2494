//! Records a running member, and replays the recording deterministically.
//!
//! A member is a function of its state and its inputs. So a recording is a [copy](MemberCopy) of a
//! member, followed by all of its inputs with their times. A replay passes them to the same code.
//! After each loop iteration, it compares a digest of all outputs with the recorded one.
//!
//! ```text
//! file    = "quorate recording 13\n" frame*
//! frame   = length (4 bytes) CRC-32 (4 bytes) kind (1 byte) content
//! content = head | replicated state | copy of the member | events
//! ```
//!
//! Length and CRC are little-endian, and cover the kind and the content. The first three frames are
//! the header, the state and the member; all others hold events. The content is encoded with
//! `postcard`, so only the release that wrote a recording can read it. The number in the first line
//! changes whenever the serialized layout of a member does.
//!
//! A [`Redactor`] keeps secrets out of recordings. Large data that a replay does not need is
//! zeroed: snapshot files, and pending disk writes.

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

/// The metadata of a recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordingHeader {
    /// The release that wrote the recording.
    pub release: String,
    /// The name of the member.
    pub name: String,
    /// The member ID and cluster ID.
    pub owner: LogOwner,
    /// When the recording begins.
    pub began: Now,
    /// Whether keys and values are redacted.
    pub hides_values: bool,
    /// Whether this file continues the previous one without a gap.
    pub continues: bool,
}
