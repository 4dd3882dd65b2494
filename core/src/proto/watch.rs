//! Watches. One stream carries many.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;
use super::kv::Event;

/// What a client sends on the stream.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct WatchRequest {
    /// The request.
    #[prost(oneof = "WatchRequestUnion", tags = "1, 2, 3")]
    pub request_union: Option<WatchRequestUnion>,
}

/// The kinds of requests.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum WatchRequestUnion {
    /// Begin a watch.
    #[prost(message, tag = "1")]
    CreateRequest(WatchCreateRequest),
    /// End a watch.
    #[prost(message, tag = "2")]
    CancelRequest(WatchCancelRequest),
    /// Tell up to which revision all watches of the stream are complete.
    #[prost(message, tag = "3")]
    ProgressRequest(WatchProgressRequest),
}

/// Begins a watch.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct WatchCreateRequest {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// As in [`RangeRequest`](super::kv::RangeRequest).
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// The revision of the first event; 0 for the next one.
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    /// Whether the client is told from time to time how far it is while nothing happens.
    #[prost(bool, tag = "4")]
    pub progress_notify: bool,
    /// The events that are left out.
    #[prost(enumeration = "FilterType", repeated, tag = "5")]
    pub filters: Vec<i32>,
    /// Whether events have the key before the change.
    #[prost(bool, tag = "6")]
    pub prev_kv: bool,
    /// The ID of the watch on its stream; 0 to have the server choose one.
    #[prost(int64, tag = "7")]
    pub watch_id: i64,
    /// Whether long messages may be split.
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

/// The events that a watch can leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FilterType {
    /// Writes.
    Noput = 0,
    /// Deletions.
    Nodelete = 1,
}

/// Ends a watch.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct WatchCancelRequest {
    /// The watch.
    #[prost(int64, tag = "1")]
    pub watch_id: i64,
}

/// Asks up to which revision all watches of the stream are complete.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct WatchProgressRequest {}

/// What the server sends on the stream.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct WatchResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The watch; −1 for the whole stream.
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    /// Whether this answers the request to begin it.
    #[prost(bool, tag = "3")]
    pub created: bool,
    /// Whether the watch has ended.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// The compacted revision, if the watch needs events from before it.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// Why the watch has ended.
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    /// Whether more events of the same revision follow.
    #[prost(bool, tag = "7")]
    pub fragment: bool,
    /// The events.
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}
