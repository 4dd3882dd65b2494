//! Encodes a watch response in chunks, so that a revision of any size takes bounded memory.

use bytes::Bytes;

use super::Status;
use super::cost::PinnedHistory;
use super::pull::{MessageFormat, PulledResponse};
use crate::proto::watch::WatchResponse;
use crate::state::v3::keyspace::watch::DeferredEvents;

/// The format of a stream of responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamFormat {
    /// gRPC frames.
    Grpc,
    /// [Lines](super::gateway::line) of JSON. Only the last chunk of a line ends with a line feed.
    JsonLines,
}

/// The chunks of a watch response, or of its fragments. Each step may wait for the disk.
///
/// gRPC needs the length up front, so the events are read twice. Meanwhile the chunks are empty.
pub struct EventChunks {
    /// The response without its events.
    head: WatchResponse,
    events: DeferredEvents,
    format: StreamFormat,
    /// Set by the first step.
    response: Option<PulledResponse>,
}

impl EventChunks {
    /// Completes a response of `WatchStream::next_brief`.
    pub const fn new(head: WatchResponse, events: DeferredEvents, format: StreamFormat) -> Self {
        Self { head, events, format, response: None }
    }

    /// The history that this reader pins.
    pub fn pinned(&self) -> PinnedHistory {
        PinnedHistory::of(&self.events.image)
    }

    /// Returns the number of events that were found since the last call.
    pub const fn take_event_count(&mut self) -> usize {
        match &mut self.response {
            Some(response) => response.take_event_count(),
            None => 0,
        }
    }
}

impl Iterator for EventChunks {
    /// The error says that the response is larger than any client accepts.
    type Item = Result<Bytes, Status>;

    fn next(&mut self) -> Option<Self::Item> {
        let format = match self.format {
            StreamFormat::Grpc => MessageFormat::Grpc,
            StreamFormat::JsonLines => MessageFormat::JsonLine,
        };
        let begin = || PulledResponse::of_events(self.head.clone(), self.events.clone(), format);
        self.response.get_or_insert_with(begin).next_chunk()
    }
}
