//! The log entries that change the [safeguards](crate::base::safeguards). Each is a `QUORATE` command.

use serde::{Deserialize, Serialize};

use crate::base::peer_secret::SecretRecord;
use crate::base::safeguards::RaiseClock;
use crate::raft::{Entry, EntryKind};
use crate::state::v2::store::{Command, Verb};

const SAFEGUARD_PATH: &str = "safeguard";

/// An entry that changes the safeguards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SafeguardEntry {
    /// The cluster may have lost writes.
    RaisePending,
    /// Raises the v3 revision and the v2 index, if that is pending, and drops the history of both.
    Raise(RaiseClock),
    /// Replaces the record of the peer secret.
    PeerSecret(SecretRecord),
    /// Precedes the addition of the cluster's first successor.
    Successors,
}

impl SafeguardEntry {
    /// Returns `None` for any other entry.
    pub fn from_entry(entry: &Entry) -> Option<Self> {
        let command = Command::decode(&entry.data).ok().filter(|_| entry.kind == EntryKind::Normal);
        Self::from_command(&command?)
    }

    /// Returns `None` for any other command.
    pub fn from_command(command: &Command) -> Option<Self> {
        let is_safeguard = command.verb == Verb::Quorate && command.path == SAFEGUARD_PATH;
        is_safeguard.then(|| serde_json::from_slice(&command.value).ok())?
    }

    /// Encodes the entry as a command.
    pub(crate) fn to_command(self) -> Command {
        let value = serde_json::to_vec(&self).expect("the entry is always serializable").into();
        Command { value, ..Command::new(Verb::Quorate, SAFEGUARD_PATH) }
    }
}
