//! The commands of the v2 API, and how the store applies them from the log.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Precondition, Store, StoreChange, StoreError, StoreEvent, Ttl, path};

/// A v2 request, in the form that travels from the client's connection through the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// A cluster-wide unique ID, by which the proposer finds the waiting client. The store ignores
    /// it.
    pub id: u64,
    /// The operation.
    pub verb: Verb,
    /// The full store path: `/1/…` for keys, `/0/…` for the records of the cluster.
    pub path: String,
    /// The value to write.
    pub value: Bytes,
    /// Whether the node is a directory.
    pub dir: bool,
    /// The value that the file must have; empty for any.
    pub prev_value: Bytes,
    /// The modified index that the file must have; 0 for any.
    pub prev_index: u64,
    /// Whether the node must exist, or must not; absent if both are allowed.
    pub prev_exist: Option<bool>,
    /// When the node expires.
    pub expiry: Expiry,
    /// Whether a deletion or read includes all descendants.
    pub recursive: bool,
    /// Whether the client asked for a sorted listing. Listings are always sorted.
    pub sorted: bool,
    /// Whether to change only the expiry, without notifying watchers. `None`, false and true are
    /// encoded differently in the log.
    pub refresh: Option<bool>,
    /// For [`Verb::Sync`]: nodes expire up to this time. For a write on its way to the leader: the
    /// time from which [`Command::expiry`] was counted. In Unix nanoseconds.
    pub time: i64,
}

/// The verbs of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verb {
    /// A quorum read at this position in the log.
    Get,
    /// Set, create, update or compare and swap, depending on the conditions.
    Put,
    /// Create a node with a name that the store chooses.
    Post,
    /// Delete, or compare and delete.
    Delete,
    /// Remove expired nodes.
    Sync,
    /// Internal data that members running Quorate exchange. The store ignores it.
    Quorate,
    /// An unknown verb. It changes nothing.
    Unknown,
}

/// When a node expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    /// Never.
    Never,
    /// This many seconds after [`Command::time`], as clients send it.
    After(u64),
    /// At this time, in Unix nanoseconds.
    At(i64),
}

impl Expiry {
    /// Converts the expiry in a log entry, where 0 means never.
    pub const fn at(unix_nanos: i64) -> Self {
        if unix_nanos == 0 { Self::Never } else { Self::At(unix_nanos) }
    }

    /// Returns the TTL that the client requested, in seconds.
    pub const fn seconds(self) -> Option<u64> {
        match self {
            Self::After(seconds) => Some(seconds),
            Self::Never | Self::At(_) => None,
        }
    }
}

/// The result of a command.
#[derive(Clone, Debug)]
pub struct CommandResult {
    /// The response for the client, or `None` for internal verbs.
    pub result: Option<Result<StoreEvent, StoreError>>,
    /// The changes to the store, in order. They must be passed to the watch hub.
    pub changes: Vec<StoreChange>,
}

impl Command {
    /// Creates a command with default parameters.
    pub fn new(verb: Verb, path: impl Into<String>) -> Self {
        Self {
            id: 0,
            verb,
            path: path.into(),
            value: Bytes::new(),
            dir: false,
            prev_value: Bytes::new(),
            prev_index: 0,
            prev_exist: None,
            expiry: Expiry::Never,
            recursive: false,
            sorted: false,
            refresh: None,
            time: 0,
        }
    }

    /// Returns the expiry time in Unix nanoseconds, or 0 for never. An overflow wraps around, so as
    /// in etcd, such a key expires at once or never.
    pub const fn expiration(&self) -> i64 {
        match self.expiry {
            Expiry::Never => 0,
            Expiry::After(seconds) => {
                self.time.wrapping_add(seconds.cast_signed().wrapping_mul(1_000_000_000))
            }
            Expiry::At(time) => time,
        }
    }

    fn condition(&self) -> Precondition {
        Precondition { value: self.prev_value.clone(), index: self.prev_index }
    }

    fn ttl(&self) -> Ttl {
        let expires = Some(self.expiration()).filter(|time| *time != 0);
        Ttl { expires, refresh: self.refresh == Some(true) }
    }

    /// Returns the value to write, or `None` for a directory.
    fn file_value(&self) -> Option<&[u8]> {
        (!self.dir).then_some(&*self.value)
    }
}

impl Store {
    /// Applies a command from the log.
    pub fn apply(&mut self, command: &Command) -> CommandResult {
        let result = match command.verb {
            Verb::Put => self.put(command),
            Verb::Post => {
                self.create_in_order(&command.path, command.file_value(), command.ttl().expires)
            }
            Verb::Delete if command.condition().is_empty() => {
                self.delete(&command.path, command.dir, command.recursive)
            }
            Verb::Delete => self.compare_and_delete(&command.path, &command.condition()),
            Verb::Get => {
                let result = self.quorum_get(&command.path, command.recursive);
                return CommandResult { result: Some(result), changes: Vec::new() };
            }
            Verb::Sync => {
                return CommandResult { result: None, changes: self.expire(command.time) };
            }
            Verb::Quorate | Verb::Unknown => {
                return CommandResult { result: None, changes: Vec::new() };
            }
        };
        let response = result.as_ref().map(|change| change.event().clone()).map_err(Clone::clone);
        CommandResult { result: Some(response), changes: Vec::from_iter(result) }
    }

    /// Passes the numbers of the keys that a command removes in bulk to `allows`, until that refuses.
    pub(crate) fn allows_removals(
        &self,
        command: &Command,
        mut allows: impl FnMut(usize) -> bool,
    ) -> bool {
        let tree = &self.image.state().tree;
        match command.verb {
            Verb::Delete if command.recursive && path::is_below(&command.path, "/1") => {
                tree.allows_subtree(&path::clean(&command.path), allows)
            }
            Verb::Sync => tree
                .expired(command.time)
                .all(|path| allows(1) && tree.allows_subtree(path, &mut allows)),
            _ => true,
        }
    }

    fn put(&mut self, command: &Command) -> Result<StoreChange, StoreError> {
        let path = &command.path;
        let ttl = command.ttl();
        let condition = command.condition();
        match command.prev_exist {
            Some(false) => self.create(path, command.file_value(), ttl.expires),
            Some(true) if condition.is_empty() => self.update(path, &command.value, ttl),
            None if condition.is_empty() => self.set(path, command.file_value(), ttl),
            _ => self.compare_and_swap(path, &condition, &command.value, ttl),
        }
    }

    fn quorum_get(&mut self, path: &str, recursive: bool) -> Result<StoreEvent, StoreError> {
        let result = self.image.get(path, recursive);
        self.image.state_mut().stats.gets.count(&result);
        result
    }
}
