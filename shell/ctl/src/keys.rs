//! Key operations and their responses, in a form that is common to the v2 and v3 APIs.

pub(crate) mod export;
mod print;
#[cfg(test)]
mod tests;
pub(crate) mod v2;
pub(crate) mod v3;

pub(crate) use print::{format_response, format_tree};

use serde::{Deserialize, Deserializer};

/// An operation on keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyAction {
    Get {
        key: String,
        sorted: bool,
        quorum: bool,
    },
    /// Lists a directory.
    List {
        directory: String,
        recursive: bool,
        sorted: bool,
        quorum: bool,
    },
    Set {
        key: String,
        /// `None` creates a directory.
        value: Option<Vec<u8>>,
        /// The TTL in seconds, or 0 for none.
        ttl: u64,
        /// Whether the key must exist already.
        exist: Option<bool>,
        previous: Precondition,
    },
    /// Creates a key with the next number in a directory.
    CreateInOrder {
        directory: String,
        value: Vec<u8>,
        ttl: u64,
    },
    Delete {
        key: String,
        directory: bool,
        recursive: bool,
        previous: Precondition,
    },
}

/// The condition of a compare-and-swap or compare-and-delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Precondition {
    /// The expected value; any if empty.
    pub(crate) value: String,
    /// The expected modification index; any if 0.
    pub(crate) index: u64,
}

/// The parameters of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WatchOptions {
    pub(crate) key: String,
    pub(crate) recursive: bool,
    /// The first index to report, or 0 to start from now.
    pub(crate) since: u64,
}

/// The response to a key operation, or a watch event, in the form of the v2 API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KeysResponse {
    pub(crate) action: String,
    pub(crate) node: Node,
    pub(crate) prev_node: Option<Node>,
    /// The index of the store.
    #[serde(skip)]
    pub(crate) index: u64,
}

/// A key or a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Node {
    pub(crate) key: ByteString,
    pub(crate) dir: bool,
    pub(crate) value: ByteString,
    pub(crate) nodes: Option<Vec<Self>>,
    pub(crate) created_index: u64,
    pub(crate) modified_index: u64,
    pub(crate) expiration: Option<String>,
    pub(crate) ttl: i64,
}

/// A key or value. The v3 API allows arbitrary bytes.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ByteString(pub(crate) Vec<u8>);

impl std::fmt::Debug for ByteString {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}

impl From<&str> for ByteString {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl<'de> Deserialize<'de> for ByteString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Option::<String>::deserialize(deserializer)
            .map(|text| Self(text.unwrap_or_default().into_bytes()))
    }
}
