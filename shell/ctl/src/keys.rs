//! Keys, whichever API serves them: what is asked, what is answered, how it is printed.

pub(crate) mod export;
mod print;
#[cfg(test)]
mod tests;
pub(crate) mod v2;
pub(crate) mod v3;

pub(crate) use print::{format_response, format_tree};

use serde::{Deserialize, Deserializer};

/// What is asked of the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyAction {
    Get {
        key: String,
        sorted: bool,
        quorum: bool,
    },
    /// Reads what is below a directory.
    List {
        directory: String,
        recursive: bool,
        sorted: bool,
        quorum: bool,
    },
    Set {
        key: String,
        /// A directory has none.
        value: Option<Vec<u8>>,
        /// In seconds; 0 for ever.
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

/// What a key must have for a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Precondition {
    /// Its value; any if empty.
    pub(crate) value: String,
    /// The index of its last change; any if 0.
    pub(crate) index: u64,
}

/// What to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WatchOptions {
    pub(crate) key: String,
    pub(crate) recursive: bool,
    /// The first index that counts; 0 from now on.
    pub(crate) since: u64,
}

/// An answer about keys.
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

/// Text that may have any bytes, because the v3 API has no others.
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
