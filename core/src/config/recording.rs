//! Whether and how a member is recorded.

use alloc::string::String;

use super::{Settings, grammar};

/// The flags about recordings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordingConfig {
    /// `-record`: where to record from the start on. Without it, a signal starts the recording, in the
    /// data directory.
    pub dir: Option<String>,
    /// `-record-bytes`: the most that a recording may take.
    pub bytes: u64,
    /// `-record-values`: whether keys and values are recorded.
    pub values: bool,
}

impl Settings {
    /// The settings of recordings. [`Config::validate`](super::Config::validate) refuses invalid ones.
    pub fn recording(&self) -> RecordingConfig {
        RecordingConfig {
            dir: Some(self.value("record")).filter(|dir| !dir.is_empty()),
            bytes: grammar::number(&self.value("record-bytes")).unwrap_or_default(),
            values: grammar::boolean(&self.value("record-values")).unwrap_or_default(),
        }
    }
}

impl Default for RecordingConfig {
    fn default() -> Self {
        Settings::new().recording()
    }
}
