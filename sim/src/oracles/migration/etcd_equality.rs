//! The `etcd_equality` oracle: at the same applied index, every member has the keys, leases, users,
//! alarms and members that etcd would have.

use quorate_core::interface::View;
use quorate_core::state::cluster::Cluster;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use crate::environment::etcd::{AuthStore, EtcdState};
use crate::report::Violation;

const NAME: &str = "etcd_equality";

/// The applied state of a member.
#[derive(Clone, Copy)]
pub(crate) enum Observed<'a> {
    Etcd(&'a EtcdState),
    Quorate(&'a View),
}

/// The parts of a state that are cheap to compare.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) revision: i64,
    compacted: i64,
    /// The ID and the granted TTL of each lease.
    leases: Vec<(i64, i64)>,
    pub(crate) auth_enabled: bool,
    auth_revision: u64,
    /// The member and the kind of each alarm.
    pub(crate) alarms: Vec<(u64, i32)>,
}

impl<'a> Observed<'a> {
    pub(crate) const fn applied(self) -> u64 {
        match self {
            Self::Etcd(state) => state.applied.index,
            Self::Quorate(view) => view.applied,
        }
    }

    pub(crate) fn keys(self) -> &'a KeyspaceImage {
        match self {
            Self::Etcd(state) => state.keys.as_image(),
            Self::Quorate(view) => &view.keys,
        }
    }

    pub(super) fn summary(self) -> Summary {
        let ((auth_enabled, auth_revision), mut alarms): (_, Vec<_>) = match self {
            Self::Etcd(EtcdState { auth, alarms, .. }) => {
                ((auth.enabled, auth.revision), alarms.iter().copied().collect())
            }
            Self::Quorate(View { users, alarms, .. }) => {
                (users.version(), alarms.iter().map(|it| (it.member_id, it.alarm)).collect())
            }
        };
        alarms.sort_unstable();
        let keys = self.keys();
        let leases = keys.leases().map(|lease| (lease.id(), lease.granted_ttl())).collect();
        let (revision, compacted) = (keys.revision(), keys.compacted());
        Summary { revision, compacted, leases, auth_enabled, auth_revision, alarms }
    }

    fn auth(self) -> Option<AuthStore> {
        match self {
            Self::Etcd(state) => Some((*state.auth).clone()),
            Self::Quorate(View { users, .. }) => AuthStore::from_records(
                users.enabled(),
                users.revision(),
                users.user_records().map(|(_, record)| record),
                users.role_records().map(|(_, record)| record),
            )
            .ok(),
        }
    }

    /// The membership, without the names: only snapshots lack those of unstarted members.
    fn cluster(self) -> Cluster {
        let mut cluster = match self {
            Self::Etcd(state) => state.cluster().clone(),
            Self::Quorate(view) => Cluster { nonce: None, ..(*view.cluster).clone() },
        };
        cluster.members.values_mut().for_each(|member| member.name.clear());
        cluster
    }
}

/// Compares the state of a member with the expected one at the same index. Unless `in_full`, only
/// the summaries are compared.
pub(super) fn compare(
    node: usize,
    state: Observed<'_>,
    expected: Observed<'_>,
    in_full: bool,
) -> Result<(), Violation> {
    let mut difference = differs(&state.summary(), &expected.summary());
    // Until it is ready, a joining member lists the members that its peers have told it.
    let is_starting = matches!(state, Observed::Quorate(view) if !view.ready);
    if in_full {
        difference = difference
            .or_else(|| differs(&state.keys().hash_kv(0), &expected.keys().hash_kv(0)))
            .or_else(|| differs(&state.auth(), &expected.auth()))
            .or_else(|| differs(&state.cluster(), &expected.cluster()).filter(|_| !is_starting));
    }
    difference
        .map_or(Ok(()), |detail| Err(Violation::safety(NAME, node, detail).at(state.applied())))
}

fn differs<T: PartialEq + std::fmt::Debug>(actual: &T, expected: &T) -> Option<String> {
    (actual != expected).then(|| format!("it has {actual:?}, instead of {expected:?}"))
}
