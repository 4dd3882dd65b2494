//! Encodes a watch response in chunks, so that a revision of any size takes bounded memory.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::iter::{from_fn, once};

use bytes::Bytes;
use prost::Message as _;

use super::cost::PinnedHistory;
use super::{Status, frame, gateway, json};
use crate::base::thresholds::Threshold;
use crate::proto::kv::Event;
use crate::proto::watch::WatchResponse;
use crate::state::v3::keyspace::watch::DeferredEvents;

/// The format of a stream of responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamFormat {
    /// gRPC frames.
    Grpc,
    /// [Lines](gateway::line) of JSON. Only the last chunk of a line ends with a line feed.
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
    stage: Stage,
    built_events: usize,
}

enum Stage {
    NextMessage,
    /// `len` is the length of the events so far, and `all` reads them again.
    Measuring {
        all: DeferredEvents,
        len: usize,
    },
    Sending(Box<dyn Iterator<Item = Bytes> + Send>),
}

impl EventChunks {
    /// Completes a response of `WatchStream::next_brief`.
    pub const fn new(head: WatchResponse, events: DeferredEvents, format: StreamFormat) -> Self {
        Self { head, events, format, stage: Stage::NextMessage, built_events: 0 }
    }

    /// The history that this reader pins.
    pub fn pinned(&self) -> PinnedHistory {
        PinnedHistory::of(&self.events.image)
    }

    /// Returns the number of events that were found since the last call.
    pub const fn take_event_count(&mut self) -> usize {
        core::mem::replace(&mut self.built_events, 0)
    }

    fn next_message(&mut self) -> Option<Result<Bytes, Status>> {
        let all = (!self.events.may_fragment).then(|| self.events.clone());
        let size =
            if all.is_some() { Threshold::EventChunkBytes } else { Threshold::FragmentBytes };
        let events = take(&mut self.events, size);
        self.built_events += events.len();
        let fragment = !self.events.is_done();
        if let Some(all) = all.filter(|_| fragment) {
            self.stage = Stage::Measuring { all, len: batch(events).encoded_len() };
            return Some(Ok(Bytes::new()));
        }
        let events = Some(events).filter(|events| !events.is_empty())?;
        let response = WatchResponse { events, fragment, ..self.head.clone() };
        Some(match self.format {
            StreamFormat::Grpc => frame::wrap(&response.encode_to_vec()),
            StreamFormat::JsonLines => Ok(gateway::line(&response.into())),
        })
    }

    /// Returns the first chunk of a message whose events have the length `len`.
    fn begin_sending(&mut self, mut all: DeferredEvents, len: usize) -> Result<Bytes, Status> {
        let batches = from_fn(move || {
            (!all.is_done()).then(|| batch(take(&mut all, Threshold::EventChunkBytes)))
        });
        if self.format == StreamFormat::JsonLines {
            let batches = batches.map(|batch| json::write(&batch));
            let chunks = json::splice(&json::write(&self.head), batches, b"{}");
            self.stage = Stage::Sending(Box::new(chunks.chain(once(gateway::LINE_END.into()))));
            return Ok(gateway::LINE_START.into());
        }
        // Concatenated protobuf messages decode as one merged message.
        let prefix = self.head.encode_to_vec();
        let first = [&frame::head(prefix.len() + len)?[..], &prefix].concat();
        self.stage = Stage::Sending(Box::new(batches.map(|batch| batch.encode_to_vec().into())));
        Ok(first.into())
    }
}

impl Iterator for EventChunks {
    /// The error says that the response is larger than any client accepts.
    type Item = Result<Bytes, Status>;

    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.stage {
            Stage::NextMessage => self.next_message(),
            Stage::Measuring { all, len } if self.events.is_done() => {
                let (all, len) = (all.clone(), *len);
                Some(self.begin_sending(all, len))
            }
            Stage::Measuring { len, .. } => {
                let events = take(&mut self.events, Threshold::EventChunkBytes);
                self.built_events += events.len();
                *len += batch(events).encoded_len();
                Some(Ok(Bytes::new()))
            }
            Stage::Sending(chunks) => chunks.next().map(Ok),
        }
    }
}

/// Builds the next events, up to this `size`.
fn take(events: &mut DeferredEvents, size: Threshold) -> Vec<Event> {
    let taken = events.take(events.image.thresholds().get(size));
    events.image.thresholds().mark_if(size, !events.is_done());
    taken
}

fn batch(events: Vec<Event>) -> WatchResponse {
    WatchResponse { events, ..WatchResponse::default() }
}
