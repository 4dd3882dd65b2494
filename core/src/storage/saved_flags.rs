//! The file with the bootstrap flags of a first start, which a later start can resume.
//!
//! It is the first file of a directory, and supplies flags only while the directory has no log. Earlier
//! releases ignore it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};

pub(crate) const PATH: &str = "quorate/bootstrap";

/// An empty file, which a start that names no other members writes instead. It has a name of its own,
/// so that even an unfinished write of [`PATH`] shows that the member has peers.
pub(crate) const ALONE_PATH: &str = "quorate/bootstrap-alone";

const FILE: SmallFile = SmallFile { path: PATH, magic: b"QUORBOOT", version: 1 };

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SavedFlags {
    /// The value of each flag, with its passwords redacted.
    pub(crate) values: BTreeMap<String, String>,
    /// The flags among them that each start must give again.
    pub(crate) to_repeat: BTreeSet<String>,
    /// Whether a start with these flags has met a member with data.
    pub(crate) has_seen_cluster: bool,
}

impl SavedFlags {
    /// Returns `None` if the file is damaged, or has a newer format.
    pub(crate) fn decode(file: &[u8]) -> Option<Self> {
        serde_json::from_slice(FILE.decode(file).ok()?).ok()
    }

    pub(crate) fn write(&self, ops: &mut DiskOps) -> AtomicWrite {
        FILE.write(&serde_json::to_vec(self).expect("strings can be encoded as JSON"), ops)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_damage_is_detected() {
        let file =
            FILE.encode(br#"{"values":{"a":"b"},"to_repeat":["a"],"has_seen_cluster":true}"#);
        let (values, to_repeat) = ([("a".into(), "b".into())].into(), ["a".into()].into());
        let expected = SavedFlags { values, to_repeat, has_seen_cluster: true };
        assert_eq!(SavedFlags::decode(&file), Some(expected));
        assert_eq!(SavedFlags::decode(&file[1..]), None);
    }
}
