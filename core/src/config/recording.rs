//! The settings of recordings.

use alloc::string::String;

use super::{Flag, Settings};

pub(super) const FLAGS: &[Flag] = &[
    Flag::text(
        "record",
        "DIR",
        "Record all that happens to this member in this directory, for 'quorate replay'. SIGUSR1 ends \
         the recording, and starts it again. Without this flag, SIGUSR1 starts one in \
         member/recording in the data directory.",
    ),
    Flag::count(
        "record-bytes",
        "1073741824",
        "Maximum size of a recording, in bytes. Its oldest part is deleted first. It should be at \
         least four times as large as a backup.",
    ),
    Flag::switch_on(
        "record-values",
        "Record keys and values. With -record-values=false, they are redacted, and only their \
         lengths stay. Passwords and tokens are never recorded.",
    ),
];

/// The settings for recording a member's inputs, so that they can be replayed for debugging.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordingConfig {
    /// `-record`: the directory to record to from startup. Without it, a signal starts a recording
    /// in the data directory.
    pub dir: Option<String>,
    /// `-record-bytes`: the maximum size of a recording.
    pub bytes: u64,
    /// `-record-values`: whether keys and values are recorded.
    pub values: bool,
}

impl Settings {
    /// The recording settings. [`Config::validate`](super::Config::validate) refuses invalid ones.
    pub fn recording(&self) -> RecordingConfig {
        RecordingConfig {
            dir: self.non_empty("record").map(String::from),
            bytes: self.number("record-bytes"),
            values: self.is_on("record-values"),
        }
    }
}

impl Default for RecordingConfig {
    fn default() -> Self {
        Settings::new().recording()
    }
}
