//! The state that log entries change: the store, and what this member derives from it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::id::ClientId;
use crate::base::redact::Redact as _;
use crate::interface::{Output, Response};
use crate::state::cluster::Cluster;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::auth::{self, Auth};
use crate::state::v2::store::{
    Command, CommandResult, Store, StoreChange, StoreError, StoreEvent, Watch, WatchHub, WatchStart,
};
use crate::state::v3::alarms::Alarms;
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::Keyspace;
use crate::storage::dump::{StateSnapshot, V3State};

/// Watchers that may wait at the same time; more are refused.
const MAX_WATCHERS: usize = 100_000;

/// The state of a member as of its last applied entry.
///
/// Serialized, it has only what no snapshot has. [`StateMachine::with_snapshot`] adds the rest.
#[derive(Clone, Debug)]
pub(crate) struct StateMachine {
    pub(crate) store: Store,
    /// Whether the cluster has switched to the v3 API. Before, the next three are empty.
    pub(super) has_v3: bool,
    /// The keyspace of the v3 API.
    pub(crate) keys: Keyspace,
    /// The users and roles of the v3 API.
    pub(super) users: Users,
    pub(super) alarms: Arc<Alarms>,
    /// The members, as the store records them.
    pub(crate) cluster: Arc<Cluster>,
    /// The users and roles, as the store records them.
    pub(super) auth: Arc<Auth>,
    /// The term of the last applied entry.
    pub(super) term: u64,
    watchers: WatchHub<ClientId>,
}

impl StateMachine {
    /// The state of a dump, whose last applied entry is of `term`.
    pub(super) fn new(snapshot: StateSnapshot, term: u64) -> Self {
        let store = Store::from_image(snapshot.store);
        let has_v3 = snapshot.v3.is_some();
        let (keys, users, alarms) = match snapshot.v3 {
            Some(V3State { keys, users, alarms }) => {
                (Keyspace::from_image(keys), Users::from_image(users), Arc::new(alarms))
            }
            None => (Keyspace::new(), Users::new(), Arc::default()),
        };
        Self {
            cluster: Arc::new(Cluster::from_image(store.as_image())),
            auth: Arc::new(Auth::from_image(store.as_image())),
            watchers: WatchHub::new(),
            store,
            has_v3,
            keys,
            users,
            alarms,
            term,
        }
    }

    /// Gives the paths that clients watch other names.
    pub(super) fn redact(&mut self, redactor: &Redactor) {
        self.watchers.map_paths(|path| redactor.path(path).into_owned());
    }

    /// The same state with the content of a dump.
    pub(super) fn with_snapshot(self, snapshot: StateSnapshot) -> Self {
        let Self { cluster, watchers, term, .. } = self;
        Self { cluster, watchers, ..Self::new(snapshot, term) }
    }

    /// The state as it is now, for a snapshot. O(1).
    pub(crate) fn snapshot(&self) -> StateSnapshot {
        let v3 = || V3State {
            keys: self.keys.image(),
            users: self.users.image(),
            alarms: (*self.alarms).clone(),
        };
        StateSnapshot { store: self.store.image(), v3: self.has_v3.then(v3) }
    }

    /// Carries out a command. Watchers get their events with `replies`.
    pub(super) fn apply(&mut self, command: &Command, replies: &mut Vec<Output>) -> CommandResult {
        let applied = self.store.apply(command);
        applied.changes.iter().for_each(|change| self.notify(change, replies));
        applied
    }

    /// Tells the watchers of a change. Reloads the users if the change concerns them.
    pub(super) fn notify(&mut self, change: &StoreChange, replies: &mut Vec<Output>) {
        if auth::is_auth_path(&change.event().node.path) {
            self.auth = Arc::new(Auth::from_image(self.store.as_image()));
        }
        self.watchers.notify(change, |id, event: &StoreEvent, last| {
            let response = Box::new(Response::Event(event.clone()));
            replies.push(Output::Reply { id, response, last });
        });
    }

    /// Replaces the state by one from the leader. Watchers get the events that they missed, or an
    /// error if those are no longer kept.
    pub(super) fn replace(
        &mut self,
        snapshot: StateSnapshot,
        term: u64,
        replies: &mut Vec<Output>,
    ) {
        let notified_index = self.store.as_image().index();
        let watchers = core::mem::take(&mut self.watchers);
        *self = Self { watchers, ..Self::new(snapshot, term) };
        if planted!(SilentSnapshot) {
            return;
        }
        self.watchers.catch_up(
            notified_index,
            self.store.as_image().history(),
            |id, event, last| {
                let response = match event {
                    Ok(event) => Response::Event(event.clone()),
                    Err(error) => Response::WatchRefused(error.clone()),
                };
                replies.push(Output::Reply { id, response: Box::new(response), last });
            },
        );
    }

    /// Whether another watch can begin.
    pub(super) fn has_watch_capacity(&self) -> bool {
        self.watchers.len() < MAX_WATCHERS
    }

    /// Begins a watch.
    pub(super) fn watch(
        &mut self,
        client: ClientId,
        watch: &Watch,
    ) -> Result<WatchStart, StoreError> {
        self.watchers.register(client, watch, self.store.as_image().history())
    }

    /// Ends a watch, if there is one.
    pub(super) fn unwatch(&mut self, client: ClientId) {
        self.watchers.cancel(client);
    }

    /// Ends all watches.
    pub(super) fn close_watches(&mut self, replies: &mut Vec<Output>) {
        self.watchers.clear(|id| {
            let response = Box::new(Response::WatchEnded);
            replies.push(Output::Reply { id, response, last: true });
        });
    }
}

impl Serialize for StateMachine {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The store lacks the names of members that have not started yet.
        (self.term, &self.cluster, &self.watchers).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for StateMachine {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (term, cluster, watchers) = Deserialize::deserialize(deserializer)?;
        Ok(Self { cluster, watchers, ..Self::new(StateSnapshot::default(), term) })
    }
}
