//! Raises the revisions of a restored cluster.
//!
//! Clients may have seen later revisions than a backup has. If the new cluster reused them, watches
//! would miss writes. After a raise, watches fail as compacted, and clients read the keys again.

use alloc::format;
use alloc::string::String;

use crate::base::error::Refusal;
use crate::base::safeguards::{MIN_RAISE, Safeguards};
use crate::state::v2::store::{Store, StoreImage};
use crate::storage::dump::{StateSnapshot, V3State};

/// The highest revision after a bump. It leaves room for all writes that can follow.
const MAX_REVISION: i64 = i64::MAX / 2;

/// How a restore raises the v3 revision and the v2 index. The history of both is then dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RevisionBump {
    /// The first leader raises them by its clock, so a second restore lies above the first.
    #[default]
    ByClock,
    /// The restore raises them by this much. 0 keeps them, with their history.
    Exact(i64),
}

impl RevisionBump {
    /// Reads the values of `-bump-revision`, if it is given, and of `-mark-compacted`.
    ///
    /// # Errors
    /// The number is invalid, or only one of the flags is set, which `etcdutl` refuses too.
    pub fn parse(revisions: Option<&str>, mark_compacted: bool) -> Result<Self, Refusal> {
        let refusal = match (revisions.map(str::parse), mark_compacted) {
            (None, false) => return Ok(Self::ByClock),
            (Some(Ok(0)), false) => return Ok(Self::Exact(0)),
            (Some(Ok(by @ 1..=MAX_REVISION)), true) => return Ok(Self::Exact(by)),
            (None | Some(Ok(0)), true) => "-mark-compacted needs -bump-revision".into(),
            (Some(Ok(1..=MAX_REVISION)), false) => "-bump-revision needs -mark-compacted".into(),
            _ => {
                format!("invalid value {:?} for flag -bump-revision", revisions.unwrap_or_default())
            }
        };
        let hint = "omit both flags, and the cluster raises its revisions by itself. For an exact \
                    raise, restore every member with -bump-revision N -mark-compacted";
        Err(Refusal::new(refusal).hint(hint).into_syntax_error())
    }

    /// The bump that applies to this store. etcd cannot apply the entry of a raise by the clock.
    pub(super) fn for_store(self, store: &StoreImage) -> Self {
        match self {
            Self::ByClock if store.is_migrating() => Self::Exact(MIN_RAISE.cast_signed()),
            _ => self,
        }
    }

    /// Raises the revisions of a state, or marks that as pending. Drops the record of the peer secret,
    /// which the members of the old cluster know.
    pub(super) fn apply(self, state: StateSnapshot) -> Result<StateSnapshot, Refusal> {
        let raised_at = state.store.safeguards().raised_at;
        let StateSnapshot { store, v3 } = state;
        let mut store = Store::from_image(store);
        store.set_safeguards(Safeguards::default());
        plant!(IgnoreRevisionBump, return Ok(StateSnapshot { store: store.image(), v3 }));
        let v3 = match self {
            Self::ByClock => {
                store.set_safeguards(Safeguards {
                    is_raise_pending: true,
                    raised_at,
                    ..Safeguards::default()
                });
                v3
            }
            Self::Exact(0) => v3,
            Self::Exact(by) => {
                let index = store.as_image().index();
                let highest =
                    v3.as_ref().map_or(0, |v3| v3.keys.revision()).max(index.cast_signed());
                if highest > MAX_REVISION - by {
                    return Err(Refusal::new(format!("cannot raise revision {highest} by {by}"))
                        .hint(format!(
                            "the result must be at most {MAX_REVISION}: lower -bump-revision"
                        )));
                }
                store.restart_at(index + by.unsigned_abs());
                v3.map(|v3| V3State { keys: v3.keys.with_bumped_revision(by), ..v3 })
            }
        };
        Ok(StateSnapshot { store: store.image(), v3 })
    }

    /// Tells the operator how clients are affected by a restore with this bump.
    pub fn describe(self, restored: &StateSnapshot) -> String {
        const EFFECT: &str =
            "watches of earlier revisions end as compacted, and their clients read the keys again";
        let revision = restored.v3.as_ref().map_or(1, |v3| v3.keys.revision());
        match self.for_store(&restored.store) {
            Self::ByClock => format!(
                "the v3 revision is {revision}, and the cluster raises it and X-Etcd-Index before it \
                 serves: {EFFECT}"
            ),
            Self::Exact(0) => format!(
                "the v3 revision is {revision}, as in the backup: a client that has seen a later one \
                 misses writes in its watches. Restart all clients, or omit -bump-revision"
            ),
            Self::Exact(by) => format!("the v3 revision is {revision}, raised by {by}: {EFFECT}"),
        }
    }
}
