//! The replicated state of an etcd member, and how each kind of entry changes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_core::api::v3::{RpcResponse, Status};
use quorate_core::base::id::LogId;
use quorate_core::proto::maintenance::HeaderResponse;
use quorate_core::raft::{Entry, EntryKind, MemberChange};
use quorate_core::state::cluster::Cluster;
use quorate_core::state::entry::conf_change::ConfChange;
use quorate_core::state::v3::keyspace::Keyspace;

use super::entry::is_v2;
use super::membership::Membership;
use super::users::AuthStore;
use super::{Fatal, LoggedRequest, Release, decode_entry};

/// The state as of the last applied entry. A clone is cheap.
#[derive(Clone, Debug)]
pub(crate) struct EtcdState {
    pub(crate) release: Release,
    /// Shorter TTLs are raised to this one when a lease is granted, in seconds.
    pub(super) min_ttl: i64,
    pub(crate) applied: LogId,
    pub(crate) keys: Keyspace,
    pub(crate) auth: Arc<AuthStore>,
    /// The alarms, each as a member and a kind.
    pub(crate) alarms: BTreeSet<(u64, i32)>,
    pub(crate) membership: Arc<Membership>,
}

/// The result of an entry.
#[derive(Debug)]
pub(crate) struct Applied {
    /// The ID of the request.
    pub(super) id: u64,
    pub(super) result: Result<RpcResponse, Status>,
    pub(super) effect: Effect,
}

/// What an entry means for the parts of a member that are not replicated.
#[derive(Debug, Default)]
pub(super) enum Effect {
    #[default]
    None,
    /// A leader begins to count down the leases.
    EmptyEntry,
    Members(MemberChange),
    LeaseGranted(i64),
    Login {
        token: String,
        user: String,
    },
    /// The tokens of this user, or of all users, are invalid.
    Logout(Option<String>),
}

impl EtcdState {
    /// The state before the first entry.
    pub(crate) fn new(release: Release, election_ms: u64) -> Self {
        Self {
            release,
            min_ttl: (election_ms * 3 / 2).div_ceil(1000).cast_signed(),
            applied: LogId::default(),
            keys: Keyspace::new(),
            auth: Arc::default(),
            alarms: BTreeSet::new(),
            membership: Arc::new(Membership::new(&Cluster::default())),
        }
    }

    /// The members and the cluster version.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.membership.cluster
    }

    /// Applies the next committed entry.
    ///
    /// # Errors
    /// etcd panics at this entry, and again at each restart.
    pub(crate) fn apply(&mut self, entry: &Entry) -> Result<Applied, Fatal> {
        self.applied = entry.id();
        let done = || Ok(HeaderResponse::default().into());
        if entry.kind == EntryKind::ConfChange {
            let change = ConfChange::decode(entry.data.clone()).map_err(Fatal::new)?;
            let (result, effect) = match Arc::make_mut(&mut self.membership).change(&change)? {
                Ok(change) => (done(), change.map_or(Effect::None, Effect::Members)),
                Err(refusal) => (Err(refusal), Effect::None),
            };
            return Ok(Applied { id: change.id, result, effect });
        }
        if entry.data.is_empty() {
            return Ok(Applied { id: 0, result: done(), effect: Effect::EmptyEntry });
        }
        if self.release == Release::V3_7 && is_v2(&entry.data) {
            return Err(Fatal::new("the entry has the form of the v2 API"));
        }
        let (header, request) = decode_entry(&entry.data)?;
        match request {
            LoggedRequest::V3(proposal) => return self.apply_v3(&header, proposal),
            LoggedRequest::Version(version) => {
                self.release.check_cluster_version(&version)?;
                Arc::make_mut(&mut self.membership).set_version(version);
            }
            LoggedRequest::Publish(member, attributes) => {
                Arc::make_mut(&mut self.membership).publish(member, attributes)?;
            }
            LoggedRequest::V2(command) if self.release >= Release::V3_6 => {
                return Err(Fatal(format!("the entry is a v2 request: {:?}", command.verb)));
            }
            LoggedRequest::V2(command) => {
                Arc::make_mut(&mut self.membership).store.apply(&command);
            }
            LoggedRequest::Downgrade | LoggedRequest::AuthStatus => {}
        }
        Ok(Applied { id: header.id, result: done(), effect: Effect::None })
    }
}
