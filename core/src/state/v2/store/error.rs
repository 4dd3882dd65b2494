//! The errors of the v2 store.

use alloc::string::String;

/// The error codes of the v2 API that the store itself returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreErrorCode {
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
    /// 401
    EventIndexCleared,
}

/// An error from a v2 store operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreError {
    /// The code.
    pub code: StoreErrorCode,
    /// The offending key (full store path) or comparison; empty if etcd gives none.
    pub cause: String,
    /// The store index at the time.
    pub index: u64,
}
