//! The errors of the v2 API.

use alloc::string::{String, ToString as _};

use crate::base::http::Reply;
use crate::base::http::reply;
use crate::base::id::ClusterId;
use crate::base::json::JsonWriter;
pub use crate::compat::api::v2::error::*;
use crate::state::v2::store;

/// The error codes that clients see. etcd lists a few more, which no release ever sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum V2Code {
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

/// What the API replies for a code.
struct CodeInfo {
    number: u64,
    status: u16,
    message: &'static str,
}

impl V2Code {
    /// The table: number, HTTP status and message.
    const fn info(self) -> CodeInfo {
        let (number, status, message) = match self {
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
        };
        CodeInfo { number, status, message }
    }
}

impl From<store::StoreErrorCode> for V2Code {
    fn from(code: store::StoreErrorCode) -> Self {
        match code {
            store::StoreErrorCode::KeyNotFound => Self::KeyNotFound,
            store::StoreErrorCode::CompareFailed => Self::CompareFailed,
            store::StoreErrorCode::NotAFile => Self::NotAFile,
            store::StoreErrorCode::NotADirectory => Self::NotADirectory,
            store::StoreErrorCode::KeyExists => Self::KeyExists,
            store::StoreErrorCode::RootReadOnly => Self::RootReadOnly,
            store::StoreErrorCode::DirectoryNotEmpty => Self::DirectoryNotEmpty,
            store::StoreErrorCode::EventIndexCleared => Self::EventIndexCleared,
        }
    }
}

/// An error of the v2 API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Error {
    /// The code.
    pub code: V2Code,
    /// What the error is about. If it is empty, the reply leaves it out.
    pub cause: String,
    /// The store index at that time; 0 if the store was not asked.
    pub index: u64,
}

impl V2Error {
    /// An error that does not come from the store.
    pub fn new(code: V2Code, cause: impl Into<String>) -> Self {
        Self { code, cause: cause.into(), index: 0 }
    }

    /// The reply to the client. `cluster` is this member's, once it is known.
    pub fn reply(&self, cluster: Option<ClusterId>) -> Reply {
        let info = self.code.info();
        let mut body = JsonWriter::default();
        body.object(|fields| {
            fields.uint("errorCode", info.number);
            fields.string("message", info.message.as_bytes());
            if !self.cause.is_empty() {
                fields.string("cause", self.cause.as_bytes());
            }
            fields.uint("index", self.index);
        });
        let mut reply = reply::json(info.status, body.finish_line());
        reply.headers.push(("X-Etcd-Index", self.index.to_string()));
        reply::with_cluster(reply, cluster)
    }
}

impl From<&store::StoreError> for V2Error {
    /// The store gives full paths. Clients see them without the prefix of all keys. If nothing
    /// remains, the reply leaves the cause out.
    fn from(error: &store::StoreError) -> Self {
        let cause = error.cause.strip_prefix(super::keys::ROOT).unwrap_or(&error.cause);
        Self { code: error.code.into(), cause: cause.into(), index: error.index }
    }
}
