//! Commands from the log, and how the store applies them.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Precondition, Store, StoreChange, StoreError, StoreEvent, Ttl};

/// A request for the store. It has this form from the client's connection through the log to the
/// store of every member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Unique in the cluster. The member that proposes the command draws it, and finds the waiting
    /// client by it. The store ignores it.
    pub id: u64,
    /// What to do.
    pub verb: Verb,
    /// The full store path: `/1/…` for keys, `/0/…` for the records of the cluster.
    pub path: String,
    /// The value to write.
    pub value: Bytes,
    /// Whether a directory is meant.
    pub dir: bool,
    /// The value that the file must have; empty for any.
    pub prev_value: Bytes,
    /// The modified index that the file must have; 0 for any.
    pub prev_index: u64,
    /// Whether the node must exist, or must not; absent if both are allowed.
    pub prev_exist: Option<bool>,
    /// When the node expires.
    pub expiry: Expiry,
    /// Whether a deletion or read takes everything below.
    pub recursive: bool,
    /// Whether a read should be sorted. It always is.
    pub sorted: bool,
    /// Whether only the expiry changes, and no watcher is told. Absent, false and true are three
    /// different texts in the log.
    pub refresh: Option<bool>,
    /// For [`Verb::Sync`]: nodes expire up to this time. For a write on its way to the leader: the
    /// time from which [`Command::expiry`] was counted. In Unix nanoseconds.
    pub time: i64,
}

/// The verbs of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verb {
    /// Read at this place in the log.
    Get,
    /// Set, create, update or compare and swap, depending on the conditions.
    Put,
    /// Create a node with a name that the store chooses.
    Post,
    /// Delete, or compare and delete.
    Delete,
    /// Remove what has expired.
    Sync,
    /// Data that members of Quorate exchange. The store ignores it.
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
    /// The expiry as it is in the log, where 0 stands for never.
    pub const fn at(unix_nanos: i64) -> Self {
        if unix_nanos == 0 { Self::Never } else { Self::At(unix_nanos) }
    }

    /// The time to live that a client asked for, in seconds.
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
    /// The answer for the client; `None` for verbs that no client uses.
    pub result: Option<Result<StoreEvent, StoreError>>,
    /// The changes to the store, in order. They must be passed to the watch hub.
    pub changes: Vec<StoreChange>,
}

impl Command {
    /// A command without any parameters.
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

    /// When the node expires, in Unix nanoseconds; 0 for never. A sum that overflows wraps around.
    /// As in etcd, such a key then expires at once or never.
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

    /// The value of the file to write; `None` for a directory, whose value is dropped.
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
        match result {
            Ok(change) => CommandResult {
                result: Some(Ok(change.event().clone())),
                changes: alloc::vec![change],
            },
            Err(error) => CommandResult { result: Some(Err(error)), changes: Vec::new() },
        }
    }

    fn put(&mut self, command: &Command) -> Result<StoreChange, StoreError> {
        let (path, ttl, condition) = (&command.path, command.ttl(), command.condition());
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
