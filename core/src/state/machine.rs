//! The replicated state machine: [`State::apply`] turns a committed entry into a change of state.
//!
//! The caller reacts to the returned [`Applied`]: it responds to clients, notifies watchers and
//! starts timers. None of that can affect the state, so all members stay identical.

mod background;
#[cfg(test)]
pub(crate) mod fixture;
mod migration;
mod rules;
mod safeguards;
mod v3;

use alloc::string::String;
use alloc::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::cluster::Cluster;
use super::cluster::change::{AppliedChange, ConfChangeError};
use super::cluster::entry::ClusterEntry;
use super::cluster::mode::ClusterMode;
use super::cluster::record::WriteEffect;
use super::entry::check::CheckEntry;
use super::entry::command::{ClockUpdate, CommandError};
use super::entry::conf_change::ConfChange;
use super::entry::error::WireError;
use super::entry::request::EntryRequest;
use super::entry::safeguard::SafeguardEntry;
use super::v2::auth::{Auth, is_auth_path};
use super::v2::store::{Command, CommandResult, Store, StoreChange, Verb};
use super::v3::alarms::Alarms;
use super::v3::auth::Users;
use super::v3::keyspace::{Keyspace, KeyspaceImage};
use crate::base::id::MemberId;
use crate::proto::log::Proposal;
use crate::raft::{Entry, EntryKind};
pub(crate) use background::{KeyWriteResults, KeyWrites, key_write};
pub(crate) use migration::begins_migration;
pub(crate) use rules::{Rules, has_put, may_grow};
pub(crate) use v3::{Rejection, V3Change};

/// The path of the command that enables the v3 API. It is not a key in the store.
pub(crate) const ENABLE_V3_PATH: &str = "v3";

/// The replicated state as of the last applied entry.
///
/// Its serialized form has only the fields that a snapshot cannot restore.
#[derive(Clone, Debug)]
pub(crate) struct State {
    pub(crate) store: Store,
    /// The membership, as recorded in `store`.
    pub(crate) cluster: Arc<Cluster>,
    /// The users and roles of the v2 API, as recorded in `store`.
    pub(crate) auth: Arc<Auth>,
    /// Whether `keys`, `users` and `alarms` exist, and belong in snapshots. If not, they are empty.
    has_v3_state: bool,
    pub(crate) keys: Keyspace,
    pub(crate) users: Users,
    pub(crate) alarms: Arc<Alarms>,
    /// The term of the last applied entry.
    pub(crate) term: u64,
}

/// The effect of one entry. Each `id` is the ID that the proposing member gave the request.
#[derive(Clone, Debug)]
pub(crate) enum Applied {
    /// The entry needs no reaction.
    Nothing,
    /// The entry was not applied, because it is not brief: see [`State::apply_if`].
    Deferred,
    /// The cluster has left mixed mode: all members run Quorate.
    NonceAdopted,
    /// The revisions were raised. `old_index` is the v2 index before that.
    Raised { old_index: u64 },
    /// A v2 command has a method that this release does not know.
    UnknownMethod { id: u64 },
    /// A v2 command was executed. A `SYNC` command carries the leader's clock.
    V2 {
        id: u64,
        outcome: CommandResult,
        clock: Option<ClockUpdate>,
        record: Option<ClusterRecord>,
    },
    /// A v3 request was executed or rejected. Without `has_response`, the result lacks its values.
    V3 { id: u64, result: Result<V3Change, Rejection>, has_response: bool },
    /// The remaining TTLs of leases were recorded.
    LeaseCheckpoint { id: u64, is_empty: bool },
    /// A corruption check has begun, or a member has reported its digest.
    Check(CheckEntry),
    /// A membership change was executed or rejected.
    ConfChange { id: u64, member: MemberId, result: Result<AppliedChange, ConfChangeError> },
}

impl Applied {
    /// Whether the entry has succeeded, and is of a kind that changes members, users or roles.
    pub(crate) fn may_change_access(&self) -> bool {
        match self {
            Self::ConfChange { result, .. } => result.is_ok(),
            Self::V2 { outcome, .. } => changes_auth(&outcome.changes),
            Self::V3 { result, .. } => matches!(result, Ok(V3Change::Done)),
            _ => false,
        }
    }
}

fn changes_auth(changes: &[StoreChange]) -> bool {
    changes.iter().any(|change| is_auth_path(&change.event().node.path))
}

/// A record about the cluster itself that a v2 command has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClusterRecord {
    /// The name and client URLs of a member.
    Attributes(MemberId),
    ClusterVersion(String),
}

/// An entry that cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MalformedEntry {
    #[error(transparent)]
    Request(#[from] CommandError),
    #[error(transparent)]
    ConfChange(#[from] WireError),
}

#[deny(clippy::wildcard_enum_match_arm)]
impl State {
    /// Creates a state without v3 data, whose last applied entry is of `term`.
    pub(crate) fn new(store: Store, term: u64) -> Self {
        Self {
            cluster: Arc::new(Cluster::from_image(store.as_image())),
            auth: Arc::new(Auth::from_image(store.as_image())),
            has_v3_state: store.as_image().is_migrating(),
            store,
            keys: Keyspace::new(),
            users: Users::new(),
            alarms: Arc::default(),
            term,
        }
    }

    /// Enables the v3 API. A cluster has v3 state only once all its members can apply v3 entries.
    pub(crate) const fn enable_v3(&mut self) {
        self.has_v3_state = true;
    }

    pub(crate) fn mode(&self) -> ClusterMode {
        ClusterMode::of(&self.cluster, self.store.as_image(), self.has_v3_state)
    }

    pub(crate) fn is_migrating(&self) -> bool {
        self.mode().is_migrating()
    }

    /// About the size of the state that each snapshot file repeats: all but the v3 records, in bytes.
    pub(crate) fn file_bytes(&self) -> u64 {
        let store = self.store.as_image();
        store.bytes() + store.history().bytes() + self.keys.as_image().lease_bytes()
    }

    /// Applies the next committed entry.
    ///
    /// `wants_response` decides, by request ID, whether the response to a v3 write is built. It has
    /// no effect on the state.
    ///
    /// # Errors
    /// The entry cannot be decoded. The caller must stop: skipping it would make members diverge.
    pub(crate) fn apply(
        &mut self,
        entry: Entry,
        wants_response: impl FnOnce(u64, &Proposal, &KeyspaceImage) -> bool,
    ) -> Result<Applied, MalformedEntry> {
        self.apply_if(entry, |_, _| true, wants_response)
    }

    /// Like [`apply`](Self::apply), but changes nothing if `is_brief` refuses its request.
    pub(crate) fn apply_if(
        &mut self,
        entry: Entry,
        is_brief: impl FnOnce(&Self, &EntryRequest) -> bool,
        wants_response: impl FnOnce(u64, &Proposal, &KeyspaceImage) -> bool,
    ) -> Result<Applied, MalformedEntry> {
        let term = core::mem::replace(&mut self.term, entry.term);
        let applied = match entry.kind {
            // The no-op of a new leader, or a membership change that Raft has dropped.
            EntryKind::Normal if entry.data.is_empty() => Applied::Nothing,
            EntryKind::Normal => self.apply_request(&entry, is_brief, wants_response)?,
            EntryKind::ConfChange => self.apply_conf_change(&ConfChange::decode(entry.data)?),
        };
        if matches!(applied, Applied::Deferred) {
            self.term = term;
        }
        Ok(applied)
    }

    fn apply_request(
        &mut self,
        entry: &Entry,
        is_brief: impl FnOnce(&Self, &EntryRequest) -> bool,
        wants_response: impl FnOnce(u64, &Proposal, &KeyspaceImage) -> bool,
    ) -> Result<Applied, CommandError> {
        let mode = self.mode();
        let request = if mode == ClusterMode::PureV2 {
            // No member may propose a v3 request yet, so it fails to decode.
            Ok(EntryRequest::V2(Command::decode(&entry.data)?))
        } else {
            EntryRequest::decode(&entry.data)
        };
        if request.as_ref().is_ok_and(|request| !is_brief(self, request)) {
            return Ok(Applied::Deferred);
        }
        Ok(match request {
            Ok(EntryRequest::V2(command)) => {
                let applied = self.apply_v2(&command);
                if mode.is_migrating() && !self.is_migrating() {
                    self.end_migration(entry.index);
                }
                applied
            }
            Ok(EntryRequest::V3(request)) => {
                let is_read = request.proposal.as_ref().is_some_and(migration::is_read);
                if mode == ClusterMode::Mixed && is_read {
                    return Ok(Applied::Nothing);
                }
                self.begin_migration();
                self.apply_v3(entry.index, request, wants_response)
            }
            Err(error) => {
                let (id, request) = ClusterEntry::decode(&entry.data).ok_or(error)?;
                self.apply_cluster_entry(id, request)
            }
        })
    }

    /// Records the leader's time, or its offset from the leader's wall clock.
    pub(crate) fn update_leader_clock(&mut self, update: ClockUpdate) {
        let mut clock = self.store.as_image().leader_clock();
        match update {
            ClockUpdate::Time(time) => clock.time = time,
            ClockUpdate::Distance(distance) => clock.distance = distance,
        }
        self.store.set_leader_clock(clock);
    }

    fn apply_v2(&mut self, command: &Command) -> Applied {
        let clock = command.clock_update();
        if let Some(update) = clock {
            self.update_leader_clock(update);
        }
        let effect = match command.verb {
            Verb::Quorate if clock.is_some() => return Applied::Nothing,
            Verb::Quorate => {
                if let Some(entry) = SafeguardEntry::from_command(command) {
                    return self.apply_safeguard(entry);
                }
                let check = CheckEntry::from_command(command);
                return check.map_or_else(|| self.apply_upgrade(command), Applied::Check);
            }
            Verb::Unknown => return Applied::UnknownMethod { id: command.id },
            Verb::Put => self.cluster.classify_write(&command.path),
            Verb::Get | Verb::Post | Verb::Delete | Verb::Sync => WriteEffect::None,
        };
        if effect == WriteEffect::Stale {
            return Applied::Nothing;
        }
        let outcome = self.store.apply(command);
        self.reload_auth(&outcome.changes);
        let record = match effect {
            _ if !matches!(outcome.result, Some(Ok(_))) => None,
            WriteEffect::Published(member) => {
                Arc::make_mut(&mut self.cluster).publish(member, &command.value);
                Some(ClusterRecord::Attributes(member))
            }
            WriteEffect::Version => {
                if begins_migration(&command.value) {
                    self.begin_migration();
                }
                let version = String::from_utf8_lossy(&command.value).into_owned();
                Arc::make_mut(&mut self.cluster).version = Some(version.clone());
                Some(ClusterRecord::ClusterVersion(version))
            }
            WriteEffect::Stale | WriteEffect::None => None,
        };
        Applied::V2 { id: command.id, outcome, clock, record }
    }

    /// Applies a private command that enables the v3 API, or that sets the cluster's nonce (the
    /// random ID that it gets once all members run Quorate).
    fn apply_upgrade(&mut self, command: &Command) -> Applied {
        if command.path == ENABLE_V3_PATH {
            self.enable_v3();
        }
        let adopted = Arc::make_mut(&mut self.cluster).adopt_nonce(command, &mut self.store);
        if adopted { Applied::NonceAdopted } else { Applied::Nothing }
    }

    fn apply_conf_change(&mut self, change: &ConfChange) -> Applied {
        let result = Arc::make_mut(&mut self.cluster).apply_change(change, &mut self.store);
        if let Ok(applied) = &result {
            self.reload_auth(&applied.writes);
        }
        Applied::ConfChange { id: change.id, member: change.node, result }
    }

    fn reload_auth(&mut self, changes: &[StoreChange]) {
        if changes_auth(changes) {
            self.auth = Arc::new(Auth::from_image(self.store.as_image()));
        }
    }
}

impl Serialize for State {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The membership is serialized too: the store lacks the names of unstarted members.
        (self.term, &self.cluster).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for State {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (term, cluster) = Deserialize::deserialize(deserializer)?;
        Ok(Self { cluster, ..Self::new(Store::new(), term) })
    }
}

#[cfg(test)]
mod tests;
