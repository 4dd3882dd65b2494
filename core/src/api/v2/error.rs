//! The error codes of the v2 API, and their JSON replies.

use alloc::string::{String, ToString as _};

use crate::base::http::{Reply, reply};
use crate::base::id::ClusterId;
use crate::base::json::JsonWriter;
use crate::state::v2::store::{KEYS_DIR, StoreError, StoreErrorCode};

/// The error codes that clients see. etcd lists a few more, which no release ever sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum V2Code {
    /// 100
    KeyNotFound,
    /// 101
    CompareFailed,
    /// 102
    NotAFile,
    /// 104
    NotADirectory,
    /// 105
    KeyExists,
    /// 107
    RootReadOnly,
    /// 108
    DirectoryNotEmpty,
    /// 110
    Unauthorized,
    /// 201
    PrevValueRequired,
    /// 202
    TtlNotANumber,
    /// 203
    IndexNotANumber,
    /// 209
    InvalidField,
    /// 210
    InvalidForm,
    /// 211
    RefreshWithValue,
    /// 212
    RefreshWithoutTtl,
    /// 300
    RaftInternal,
    /// 401
    EventIndexCleared,
}

impl V2Code {
    /// Returns the error number, the HTTP status and the message.
    const fn info(self) -> (u64, u16, &'static str) {
        match self {
            Self::KeyNotFound => (100, 404, "Key not found"),
            Self::CompareFailed => (101, 412, "Compare failed"),
            Self::NotAFile => (102, 403, "Not a file"),
            Self::NotADirectory => (104, 400, "Not a directory"),
            Self::KeyExists => (105, 412, "Key already exists"),
            Self::RootReadOnly => (107, 400, "Root is read only"),
            Self::DirectoryNotEmpty => (108, 403, "Directory not empty"),
            Self::Unauthorized => (110, 401, "The request requires user authentication"),
            Self::PrevValueRequired => (201, 400, "PrevValue is Required in POST form"),
            Self::TtlNotANumber => (202, 400, "The given TTL in POST form is not a number"),
            Self::IndexNotANumber => (203, 400, "The given index in POST form is not a number"),
            Self::InvalidField => (209, 400, "Invalid field"),
            Self::InvalidForm => (210, 400, "Invalid POST form"),
            Self::RefreshWithValue => (211, 400, "Value provided on refresh"),
            Self::RefreshWithoutTtl => (212, 400, "A TTL must be provided on refresh"),
            Self::RaftInternal => (300, 500, "Raft Internal Error"),
            Self::EventIndexCleared => {
                (401, 400, "The event in requested index is outdated and cleared")
            }
        }
    }
}

impl From<StoreErrorCode> for V2Code {
    fn from(code: StoreErrorCode) -> Self {
        match code {
            StoreErrorCode::KeyNotFound => Self::KeyNotFound,
            StoreErrorCode::CompareFailed => Self::CompareFailed,
            StoreErrorCode::NotAFile => Self::NotAFile,
            StoreErrorCode::NotADirectory => Self::NotADirectory,
            StoreErrorCode::KeyExists => Self::KeyExists,
            StoreErrorCode::RootReadOnly => Self::RootReadOnly,
            StoreErrorCode::DirectoryNotEmpty => Self::DirectoryNotEmpty,
            StoreErrorCode::EventIndexCleared => Self::EventIndexCleared,
        }
    }
}

/// An error of the v2 API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct V2Error {
    /// The code.
    pub code: V2Code,
    /// The key or parameter that the error is about. The reply omits an empty cause.
    pub cause: String,
    /// The store index at the time of the error; 0 if the store was not consulted.
    pub index: u64,
}

impl V2Error {
    /// Creates an error that does not come from the store.
    pub(crate) fn new(code: V2Code, cause: impl Into<String>) -> Self {
        Self { code, cause: cause.into(), index: 0 }
    }

    /// Renders the error. `cluster` is the local cluster ID, once it is known.
    pub(crate) fn reply(&self, cluster: Option<ClusterId>) -> Reply {
        let (number, status, message) = self.code.info();
        let mut body = JsonWriter::default();
        body.object(|fields| {
            fields.uint("errorCode", number);
            fields.string("message", message.as_bytes());
            if !self.cause.is_empty() {
                fields.string("cause", self.cause.as_bytes());
            }
            fields.uint("index", self.index);
        });
        let mut reply = reply::json(status, body.finish_line());
        reply.headers.push(("X-Etcd-Index", self.index.to_string()));
        reply::with_cluster(reply, cluster)
    }
}

impl From<&StoreError> for V2Error {
    /// Strips the store's internal key prefix from the cause.
    fn from(error: &StoreError) -> Self {
        let cause = error.cause.strip_prefix(KEYS_DIR).unwrap_or(&error.cause);
        Self { code: error.code.into(), cause: cause.into(), index: error.index }
    }
}
