//! etcd's `Request` as a prost message: the reference for the hand-written codec.

use bytes::Bytes;

use crate::state::v2::store::{Command, Expiry, Verb};

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RawRequest {
    #[prost(uint64, required, tag = "1")]
    pub(super) id: u64,
    #[prost(bytes = "bytes", required, tag = "2")]
    pub(super) method: Bytes,
    #[prost(bytes = "bytes", required, tag = "3")]
    pub(super) path: Bytes,
    #[prost(bytes = "bytes", required, tag = "4")]
    pub(super) value: Bytes,
    #[prost(bool, required, tag = "5")]
    pub(super) dir: bool,
    #[prost(bytes = "bytes", required, tag = "6")]
    pub(super) prev_value: Bytes,
    #[prost(uint64, required, tag = "7")]
    pub(super) prev_index: u64,
    #[prost(bool, optional, tag = "8")]
    pub(super) prev_exist: Option<bool>,
    #[prost(int64, required, tag = "9")]
    pub(super) expiration: i64,
    #[prost(bool, required, tag = "10")]
    pub(super) wait: bool,
    #[prost(uint64, required, tag = "11")]
    pub(super) since: u64,
    #[prost(bool, required, tag = "12")]
    pub(super) recursive: bool,
    #[prost(bool, required, tag = "13")]
    pub(super) sorted: bool,
    #[prost(bool, required, tag = "14")]
    pub(super) quorum: bool,
    #[prost(int64, required, tag = "15")]
    pub(super) time: i64,
    #[prost(bool, required, tag = "16")]
    pub(super) stream: bool,
    #[prost(bool, optional, tag = "17")]
    pub(super) refresh: Option<bool>,
}

impl RawRequest {
    pub(super) fn command(&self) -> Command {
        Command {
            id: self.id,
            value: self.value.clone(),
            dir: self.dir,
            prev_value: self.prev_value.clone(),
            prev_index: self.prev_index,
            prev_exist: self.prev_exist,
            expiry: Expiry::at(self.expiration),
            recursive: self.recursive,
            sorted: self.sorted,
            time: self.time,
            refresh: self.refresh,
            ..Command::new(
                Verb::from_method(&self.method),
                core::str::from_utf8(&self.path).unwrap_or_default(),
            )
        }
    }
}
