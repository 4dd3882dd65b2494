//! Divides deferred watch events into messages, and measures each in slices.

use alloc::boxed::Box;

use super::encoder::Encoder;
use super::layout::Part;
use crate::base::thresholds::Threshold;
use crate::proto::watch::WatchResponse;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::state::v3::keyspace::scan::Slice;
use crate::state::v3::keyspace::watch::DeferredEvents;

/// The messages of one watch response. There are several only if the client accepts fragments.
pub(super) struct EventMessages {
    /// The response without its events.
    head: WatchResponse,
    /// The events that are not measured yet.
    pub(super) events: DeferredEvents,
    current: Option<Measurement>,
}

struct Measurement {
    /// Reads the events of the message again.
    first: DeferredEvents,
    encoder: Encoder,
    count: usize,
    len: usize,
    /// The size that counts towards the limit of a fragment.
    size: usize,
}

/// A message that is ready to be sent.
pub(super) struct EventMessage {
    pub(super) head: WatchResponse,
    pub(super) events: Part,
    pub(super) count: usize,
    /// The encoded length of the events.
    pub(super) len: usize,
}

impl EventMessages {
    pub(super) const fn new(head: WatchResponse, events: DeferredEvents) -> Self {
        Self { head, events, current: None }
    }

    /// See [`DeferredEvents::follow`].
    pub(super) fn follow(&mut self, current: &KeyspaceImage) -> bool {
        self.current.as_mut().is_none_or(|it| it.first.follow(current))
            && self.events.follow(current)
    }

    /// Does one slice of work. Returns the next message, if that has completed it.
    pub(super) fn measure(&mut self, allowance: usize, is_json: bool) -> Option<EventMessage> {
        let events = &mut self.events;
        let thresholds = events.image.thresholds().clone();
        events.narrow(allowance / 2);
        let current = self.current.get_or_insert_with(|| Measurement {
            first: events.clone(),
            encoder: Encoder::new(is_json),
            count: 0,
            len: 0,
            size: 0,
        });
        // A batch is kept only if it is the whole message.
        let max_bytes = thresholds.get(Threshold::EventChunkBytes);
        let max_bytes = if current.count == 0 { max_bytes.min(allowance) } else { max_bytes };
        let (may_fragment, mut fragment) = (events.may_fragment, false);
        let batch = events.take_while(&mut Slice::new(&events.image), max_bytes, |size| {
            fragment = may_fragment
                && current.size > 0
                && thresholds.is_exceeded(Threshold::FragmentBytes, current.size + size);
            current.size += size;
            !fragment
        });
        current.encoder.write_events(&batch);
        current.count += batch.len();
        current.len += current.encoder.len();
        current.encoder.clear();
        if thresholds.mark_if(Threshold::EventChunkBytes, !fragment && !events.is_done()) {
            return None;
        }
        let Measurement { first, count, len, .. } =
            self.current.take().filter(|it| it.count > 0)?;
        let events = if batch.len() == count {
            Part::Events(batch)
        } else {
            Part::History(Box::new(first), count)
        };
        // In JSON, a comma precedes the list, and a bracket ends it.
        let len = len + if is_json { 2 } else { 0 };
        Some(EventMessage {
            head: WatchResponse { fragment, ..self.head.clone() },
            events,
            count,
            len,
        })
    }
}
