//! The messages of the v3 Watch service. One stream multiplexes many watches.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;
use super::kv::Event;

/// A client's message on a watch stream.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct WatchRequest {
    /// The request.
    #[prost(oneof = "WatchRequestUnion", tags = "1, 2, 3")]
    pub request_union: Option<WatchRequestUnion>,
}

/// The kinds of requests.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum WatchRequestUnion {
    /// Creates a watch.
    #[prost(message, tag = "1")]
    CreateRequest(WatchCreateRequest),
    /// Cancels a watch.
    #[prost(message, tag = "2")]
    CancelRequest(WatchCancelRequest),
    /// Requests a progress notification.
    #[prost(message, tag = "3")]
    ProgressRequest(WatchProgressRequest),
}

/// Creates a watch.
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
    /// Whether to send periodic progress notifications while there are no events.
    #[prost(bool, tag = "4")]
    pub progress_notify: bool,
    /// The kinds of events to filter out.
    #[prost(enumeration = "FilterType", repeated, tag = "5")]
    pub filters: Vec<i32>,
    /// Whether events include the key as it was before the change.
    #[prost(bool, tag = "6")]
    pub prev_kv: bool,
    /// The ID of the watch on its stream; 0 to have the server choose one.
    #[prost(int64, tag = "7")]
    pub watch_id: i64,
    /// Whether long messages may be split.
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

/// The kinds of events that a watch can filter out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FilterType {
    /// Writes.
    Noput = 0,
    /// Deletions.
    Nodelete = 1,
}

/// Cancels a watch.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct WatchCancelRequest {
    /// The watch.
    #[prost(int64, tag = "1")]
    pub watch_id: i64,
}

/// Requests the revision up to which all watches on the stream have received their events.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct WatchProgressRequest {}

/// The server's message on a watch stream.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct WatchResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The watch; −1 for the whole stream.
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    /// Whether this is the response to a create request.
    #[prost(bool, tag = "3")]
    pub created: bool,
    /// Whether the watch was canceled.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// The compacted revision, if the watch needs events from before it.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// Why the watch was canceled.
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    /// Whether more events of the same revision follow.
    #[prost(bool, tag = "7")]
    pub fragment: bool,
    /// The events.
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}
