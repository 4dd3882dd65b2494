//! The file that lets periodic compaction continue after a restart.
//!
//! It is advisory. Without it, or with an outdated one, the history only looks younger than it is.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::time::Duration;

pub(crate) const PATH: &str = "quorate/revision-ages";

const FILE: SmallFile = SmallFile { path: PATH, magic: b"QUORAGES", version: 1 };

/// When the member has reached some revisions.
///
/// The times count only while the member runs. By the wall clock, a single wrong reading, as on a
/// machine that boots without a battery, would discard all history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RevisionAges {
    /// How long the member has run, in all of its processes.
    pub(crate) running_time: Duration,
    /// Earlier running times, each with the revision of that time. The oldest is first.
    pub(crate) samples: VecDeque<(Duration, i64)>,
}

impl RevisionAges {
    /// `None` if the file is damaged, or has a later format.
    pub(crate) fn decode(file: &[u8]) -> Option<Self> {
        serde_json::from_slice(FILE.decode(file).ok()?).ok()
    }

    pub(crate) fn write(&self, ops: &mut DiskOps) -> AtomicWrite {
        FILE.write(&serde_json::to_vec(self).expect("numbers are always serializable"), ops)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_damage_is_detected() {
        let file = FILE.encode(
            br#"{"running_time":{"secs":9,"nanos":0},"samples":[[{"secs":2,"nanos":0},7]]}"#,
        );
        let samples = [(Duration::from_secs(2), 7)].into();
        let expected = RevisionAges { running_time: Duration::from_secs(9), samples };
        assert_eq!(RevisionAges::decode(&file), Some(expected));
        assert_eq!(RevisionAges::decode(&file[1..]), None);
    }
}
