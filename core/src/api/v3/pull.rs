//! Responses that are encoded only as far as their reader pulls them.
//!
//! A driver alternates two steps. [`PulledResponse::scan`] reads a batch of keys or events, within
//! a slice of work and an allowance of memory. [`PulledResponse::pull`] copies as much of that batch as
//! flow control accepts. So the size of a response needs no estimate, and no response waits for memory.

mod encoder;
mod events;
mod layout;
mod read;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::BytesMut;

use self::encoder::Encoder;
use self::events::{EventMessage, EventMessages};
pub use self::layout::has_keys;
use self::layout::{Layout, Part};
pub use self::read::{SlicedRead, lost_response};
use super::cost::PinnedHistory;
use super::{RpcResponse, Status, frame, gateway};
use crate::base::thresholds::Threshold;
use crate::proto::watch::WatchResponse;
use crate::state::v3::keyspace::scan::{Slice, held_bytes};
use crate::state::v3::keyspace::watch::DeferredEvents;
use crate::state::v3::keyspace::{KeyspaceImage, Prefetch};

/// How a message is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageFormat {
    /// In a gRPC frame.
    Grpc,
    /// As the JSON body of a unary call.
    Json,
    /// As a line of JSON in a stream.
    JsonLine,
}

/// One or more messages, and the position of their reader.
pub struct PulledResponse {
    format: MessageFormat,
    encoder: Encoder,
    /// The parts of the current message that are not encoded yet.
    parts: VecDeque<Part>,
    /// The bytes that are left of that message, if its length is known.
    unsent: Option<usize>,
    later: Option<LaterMessages>,
    /// The version of the store that is still to be read.
    image: Option<KeyspaceImage>,
    found_events: usize,
    /// While all values are parked: the freed bytes of the store at that time, and the pinned bytes.
    parked: Option<(u64, usize)>,
}

enum LaterMessages {
    Batches(Box<SlicedRead>),
    Events(Box<EventMessages>),
}

impl PulledResponse {
    fn new(
        format: MessageFormat,
        image: Option<KeyspaceImage>,
        later: Option<LaterMessages>,
    ) -> Self {
        let encoder = Encoder::new(format != MessageFormat::Grpc);
        Self {
            format,
            encoder,
            parts: VecDeque::new(),
            unsent: Some(0),
            later,
            image,
            found_events: 0,
            parked: None,
        }
    }

    /// Sends a response that has its keys.
    ///
    /// # Errors
    /// The response is larger than any client accepts.
    pub fn of_message(message: RpcResponse, format: MessageFormat) -> Result<Self, Status> {
        let mut response = Self::new(format, None, None);
        response.begin_built(message)?;
        Ok(response)
    }

    /// Sends the response of a [prepared](SlicedRead::prepare) read.
    ///
    /// # Errors
    /// The response is larger than any client accepts.
    pub fn of_read(read: SlicedRead, format: MessageFormat) -> Result<Self, Status> {
        let mut response = Self::new(format, Some(read.image), None);
        response.begin(Layout::new(read.head, read.scans, response.encoder.is_json))?;
        Ok(response)
    }

    /// Sends the messages of a `RangeStream`.
    pub fn of_batches(read: SlicedRead, format: MessageFormat) -> Self {
        Self::new(format, Some(read.image.clone()), Some(LaterMessages::Batches(Box::new(read))))
    }

    /// Sends a watch response that lacks its `events`. If there are none, it sends nothing.
    pub fn of_events(head: WatchResponse, events: DeferredEvents, format: MessageFormat) -> Self {
        let image = Some(events.image.clone());
        Self::new(
            format,
            image,
            Some(LaterMessages::Events(Box::new(EventMessages::new(head, events)))),
        )
    }

    /// Whether the last byte was pulled.
    pub fn is_done(&self) -> bool {
        self.encoder.len() == 0 && self.parts.is_empty() && self.later.is_none()
    }

    /// The bytes that are left of the current message. Only a long JSON body has no known length.
    pub const fn unsent(&self) -> Option<usize> {
        self.unsent
    }

    /// The memory of the current batch.
    pub fn memory_bytes(&self) -> usize {
        let positions = match (self.parts.front(), &self.later) {
            (Some(Part::History(events, _)), _) => events.memory_bytes(),
            (_, Some(LaterMessages::Events(messages))) => messages.events.memory_bytes(),
            _ => 0,
        };
        // One copy of the positions measures, and another sends.
        size_of::<Self>() + self.encoder.memory_bytes() + 2 * positions
    }

    /// Returns the number of watch events that scans have found since the last call.
    pub const fn take_event_count(&mut self) -> usize {
        core::mem::replace(&mut self.found_events, 0)
    }

    /// Appends about `room` bytes of one message to `out`. Returns false if it has none: the response
    /// then [is done](Self::is_done), or needs a [scan](Self::scan).
    pub fn pull(&mut self, room: usize, out: &mut BytesMut) -> bool {
        let before = out.len();
        self.encoder.pull(room, out);
        self.unsent = self.unsent.map(|unsent| unsent - (out.len() - before));
        out.len() > before
    }

    /// Does one slice of work, which may wait for the disk. Its batch holds about `allowance` bytes.
    ///
    /// # Errors
    /// A message is larger than any client accepts.
    pub fn scan(&mut self, allowance: usize, prefetch: Prefetch) -> Result<(), Status> {
        self.parked = None;
        if self.encoder.is_parked() {
            self.encoder.unpark(Threshold::RangeBatchBytes.default_value(), prefetch);
            return Ok(());
        }
        // A small key is several times as long in JSON.
        let allowance = allowance.div_ceil(if self.encoder.is_json { 4 } else { 1 });
        if self.parts.is_empty() {
            self.begin_later(allowance)?;
        }
        self.encode_parts(allowance);
        if self.parts.is_empty() && self.later.is_none() {
            self.image = None;
        }
        Ok(())
    }

    /// Lets go of the values, because the reader has stalled. Returns the bytes that only this response
    /// keeps from being freed, given the `current` store.
    pub fn park(&mut self, current: &KeyspaceImage) -> usize {
        if self.image.is_some() && self.follow(current) {
            self.image = Some(current.clone());
        }
        let freed = current.freed_bytes();
        let missing = match self.parked {
            Some((freed_before, missing)) if freed_before == freed => missing,
            _ => self.encoder.park(self.image.as_ref().unwrap_or(current)),
        };
        self.parked = Some((freed, missing));
        missing + self.image.as_ref().map_or(0, |image| PinnedHistory::of(image).key_bytes(current))
    }

    /// Returns whether the rest are events that the `current` store has too, and are now read from it.
    fn follow(&mut self, current: &KeyspaceImage) -> bool {
        let part_follows = match self.parts.front_mut() {
            Some(Part::History(events, _)) => events.follow(current),
            other => other.is_none(),
        };
        match &mut self.later {
            Some(LaterMessages::Events(messages)) => part_follows && messages.follow(current),
            other => part_follows && other.is_none(),
        }
    }

    fn begin_later(&mut self, allowance: usize) -> Result<(), Status> {
        match self.later.take() {
            Some(LaterMessages::Batches(mut read)) => {
                let batch = read.next_batch(allowance);
                self.later = (!read.is_exhausted()).then_some(LaterMessages::Batches(read));
                batch.map_or(Ok(()), |batch| self.begin_built(batch))
            }
            Some(LaterMessages::Events(mut messages)) => {
                let message = messages.measure(allowance, self.encoder.is_json);
                self.later =
                    (!messages.events.is_done()).then_some(LaterMessages::Events(messages));
                message.map_or(Ok(()), |message| self.begin_events(message))
            }
            None => Ok(()),
        }
    }

    fn begin_built(&mut self, message: RpcResponse) -> Result<(), Status> {
        self.begin(Layout::new(message, Vec::new(), self.encoder.is_json))?;
        self.encode_parts(usize::MAX);
        Ok(())
    }

    fn begin_events(&mut self, message: EventMessage) -> Result<(), Status> {
        let EventMessage { head, events, count, len } = message;
        let (has_header, head) = (head.header.is_some(), head.into());
        let is_line = self.format == MessageFormat::JsonLine && has_header;
        let line_len = is_line.then(|| gateway::line(&head).len() + len);
        let mut layout = Layout::new(head, Vec::new(), self.encoder.is_json);
        layout.parts.push_back(events);
        layout.len += len;
        self.begin(layout)?;
        self.unsent = self.unsent.or(line_len);
        self.found_events += count;
        Ok(())
    }

    fn begin(&mut self, layout: Layout) -> Result<(), Status> {
        match self.format {
            MessageFormat::Grpc => self.encoder.write_raw(&frame::head(layout.len)?),
            MessageFormat::Json => {}
            MessageFormat::JsonLine => self.encoder.write_raw(gateway::LINE_START),
        }
        self.unsent = (!self.encoder.is_json).then(|| self.encoder.len() + layout.len);
        self.encoder.open_root();
        self.parts = layout.parts;
        self.parts.push_back(Part::Close);
        Ok(())
    }

    /// Encodes parts until one needs another scan.
    fn encode_parts(&mut self, allowance: usize) {
        if self.parts.is_empty() {
            return;
        }
        let mut source = self.image.as_ref().map(|image| (image, Slice::new(image)));
        let (encoder, mut held) = (&mut self.encoder, 0);
        while let Some(part) = self.parts.front_mut() {
            match (part, &mut source) {
                (Part::Open(field, len), _) => encoder.open(*field, *len),
                (Part::Close, _) => encoder.close(),
                (Part::Fields(message), _) => encoder.write_encoded(message),
                (Part::Keys(field, kvs), _) => {
                    kvs.iter().for_each(|kv| encoder.write_kv(*field, kv));
                }
                (Part::Events(events), _) => encoder.write_events(events),
                (_, Some((_, slice))) if slice.is_spent() || held >= allowance => return,
                (Part::Scan(field, scan), Some((image, slice))) => {
                    let kvs = scan.take(image, slice, |key, value| {
                        held += held_bytes(key, value);
                        !image.thresholds().is_reached(Threshold::RangeBatchBytes, held)
                            && held < allowance
                    });
                    kvs.iter().for_each(|kv| encoder.write_kv(*field, kv));
                    if scan.remaining() > 0 {
                        return;
                    }
                }
                (Part::History(events, left), Some((image, slice))) => {
                    let max_bytes =
                        allowance.min(image.thresholds().get(Threshold::EventChunkBytes));
                    let accepts = |_| left.checked_sub(1).map(|rest| *left = rest).is_some();
                    encoder.write_events(&events.take_while(slice, max_bytes, accepts));
                    if *left > 0 && !events.is_done() {
                        return;
                    }
                }
                (Part::Scan(..) | Part::History(..), None) => unreachable!("a scan has its image"),
            }
            self.parts.pop_front();
        }
        if self.format == MessageFormat::JsonLine {
            encoder.write_raw(gateway::LINE_END);
        }
        self.parts = VecDeque::new();
        let unsent = *self.unsent.get_or_insert(encoder.len());
        assert_eq!(unsent, encoder.len(), "a message has the length that was measured");
    }
}
