//! One direction of a simulated TCP connection.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes};
use tokio::io::ReadBuf;

use super::SEGMENT_RTO;

/// How many bytes may be written and not yet read.
pub(super) const WINDOW: usize = 64 << 10;
/// The longest retransmission timeout.
const MAX_RTO: u64 = 120_000_000_000;

/// What a segment carries.
#[derive(Debug)]
pub(super) enum Payload {
    /// Bytes.
    Data(Bytes),
    /// The end of the data.
    Fin,
}

#[derive(Debug)]
struct Segment {
    /// When it arrives, if the link is not cut at that time.
    due: u64,
    rto: u64,
    payload: Payload,
}

/// One direction of a connection: the bytes in flight, and those that have arrived.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    in_flight: VecDeque<Segment>,
    /// The next segment arrives later than this.
    last_due: u64,
    /// Bytes written and not yet read.
    outstanding: usize,
    received: VecDeque<Bytes>,
    /// Whether the writer has closed this direction.
    pub(super) fin_sent: bool,
    /// Whether the FIN has reached the reader.
    pub(super) fin_received: bool,
    /// Whether a window update is on its way to the writer.
    pub(super) window_sent: bool,
}

impl Pipe {
    /// How many bytes may be written now.
    pub(super) const fn window(&self) -> usize {
        WINDOW - self.outstanding
    }

    /// Delays all segments until after `time`.
    pub(super) const fn hold_until(&mut self, time: u64) {
        self.last_due = time;
    }

    /// Sends a segment, which arrives at `due` or after the one before it. Returns the time of its
    /// arrival if no other segment is on its way.
    pub(super) fn send(&mut self, due: u64, payload: Payload) -> Option<u64> {
        let due = due.max(self.last_due + 1);
        self.last_due = due;
        if let Payload::Data(bytes) = &payload {
            self.outstanding += bytes.len();
        }
        self.in_flight.push_back(Segment { due, rto: SEGMENT_RTO, payload });
        (self.in_flight.len() == 1).then_some(due)
    }

    /// When the first segment on its way arrives.
    pub(super) fn next_due(&self) -> Option<u64> {
        self.in_flight.front().map(|segment| segment.due)
    }

    /// When the last segment arrives, or has arrived.
    pub(super) const fn last_due(&self) -> u64 {
        self.last_due
    }

    /// Schedules the retransmission of the first segment, which did not get through.
    pub(super) fn back_off(&mut self, now: u64) {
        if let Some(segment) = self.in_flight.front_mut() {
            segment.due = now + segment.rto;
            segment.rto = (segment.rto * 2).min(MAX_RTO);
            self.last_due = self.last_due.max(segment.due);
        }
    }

    /// Removes the first segment from the wire.
    pub(super) fn take(&mut self) -> Option<Payload> {
        self.in_flight.pop_front().map(|segment| segment.payload)
    }

    /// Delivers a segment to the reader.
    pub(super) fn receive(&mut self, payload: Payload) {
        match payload {
            Payload::Data(bytes) => self.received.push_back(bytes),
            Payload::Fin => self.fin_received = true,
        }
    }

    /// How many bytes can be read now.
    pub(super) fn readable(&self) -> usize {
        self.received.iter().map(Bytes::len).sum()
    }

    /// Reads at most `max` bytes.
    pub(super) fn read(&mut self, buffer: &mut ReadBuf<'_>, max: usize) {
        let mut left = max.min(buffer.remaining());
        while left > 0
            && let Some(first) = self.received.front_mut()
        {
            let count = left.min(first.len());
            buffer.put_slice(&first[..count]);
            first.advance(count);
            left -= count;
            self.outstanding -= count;
            if first.is_empty() {
                self.received.pop_front();
            }
        }
    }

    /// Discards all segments in flight.
    pub(super) fn drop_in_flight(&mut self) {
        for segment in self.in_flight.drain(..) {
            if let Payload::Data(bytes) = segment.payload {
                self.outstanding -= bytes.len();
            }
        }
    }
}
