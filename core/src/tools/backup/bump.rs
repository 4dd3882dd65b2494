//! Raises the v3 revision of a restored cluster: `-bump-revision` and `-mark-compacted`.
//!
//! Clients may have seen later revisions than a backup has. If the new cluster reused them, watches
//! would miss writes. After a bump, watches fail as compacted, and clients read the keys again.

use alloc::format;
use alloc::string::String;

use super::BackupHeader;
use crate::base::error::Refusal;
use crate::storage::dump::{StateSnapshot, V3State};

/// The highest revision after a bump. It leaves room for all writes that can follow.
const MAX_REVISION: i64 = i64::MAX / 2;

/// How far a restore raises the revision. All earlier revisions then count as compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionBump(pub(super) i64);

impl RevisionBump {
    /// The default for an etcd snapshot.
    pub(super) const ETCD_DEFAULT: Self = Self(1_000_000_000);

    /// The bump to use without the flags. A Quorate backup keeps its revision and history.
    pub fn default_for(header: &BackupHeader) -> Self {
        if header.is_from_etcd() { Self::ETCD_DEFAULT } else { Self(0) }
    }

    /// Reads the values of `-bump-revision` and `-mark-compacted`. Returns `None` if both are off.
    ///
    /// # Errors
    /// The number is invalid, or only one of the flags is set, which `etcdutl` refuses too.
    pub fn parse(revisions: &str, mark_compacted: bool) -> Result<Option<Self>, Refusal> {
        let refusal = match (revisions.parse(), mark_compacted) {
            (Ok(0), false) => return Ok(None),
            (Ok(by @ 1..=MAX_REVISION), true) => return Ok(Some(Self(by))),
            (Ok(0), true) => "-mark-compacted needs -bump-revision".into(),
            (Ok(1..=MAX_REVISION), false) => "-bump-revision needs -mark-compacted".into(),
            _ => format!("invalid value {revisions:?} for flag -bump-revision"),
        };
        Err(Refusal::new(refusal).hint(Self::example()).into_syntax_error())
    }

    fn example() -> String {
        format!("restore every member with -bump-revision {} -mark-compacted", Self::ETCD_DEFAULT.0)
    }

    /// Raises the revision of a state.
    pub(super) fn apply(self, state: StateSnapshot) -> Result<StateSnapshot, Refusal> {
        let StateSnapshot { store, v3: Some(v3) } = state else { return Ok(state) };
        let Self(by) = self;
        let revision = v3.keys.revision();
        if by > 0 && revision > MAX_REVISION - by {
            return Err(Refusal::new(format!("cannot raise revision {revision} by {by}"))
                .hint(format!("the result must be at most {MAX_REVISION}: lower -bump-revision")));
        }
        plant!(IgnoreRevisionBump, return Ok(StateSnapshot { store, v3: Some(v3) }));
        let keys = if by > 0 { v3.keys.with_bumped_revision(by) } else { v3.keys };
        Ok(StateSnapshot { store, v3: Some(V3State { keys, ..v3 }) })
    }

    /// Tells the operator how v3 clients are affected by a restore with this bump.
    pub fn describe(self, restored: &StateSnapshot) -> Option<String> {
        let revision = restored.v3.as_ref()?.keys.revision();
        Some(match self.0 {
            0 => format!(
                "the v3 revision is {revision}, as in the backup: a client that has seen a later one \
                 misses writes in its watches. Restart all v3 clients, or {}",
                Self::example()
            ),
            by => format!(
                "the v3 revision is {revision}, raised by {by}: watches of earlier revisions end as \
                 compacted, and their clients read the keys again"
            ),
        })
    }
}
