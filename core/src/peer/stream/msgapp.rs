//! The stream of appends (etcd's codec "msgappv2").
//!
//! Both ends track where the last append ended, so an append that continues it in the same term is
//! sent as only its entries and commit index (`APP_ENTRIES`). Any other is sent in full (`APP`).

use alloc::vec::Vec;
use core::mem;

use bytes::{BufMut as _, BytesMut};

use super::{FrameBuffer, MAX_FRAME_LEN, put_frame};
use crate::base::id::{LogId, MemberId};
use crate::peer::message::{PeerFrame, decode_message, to_raw};
use crate::peer::state::{check_entries, decode_entry, entry_to_raw};
use crate::raft::{Body, Entry, Message};
use crate::state::entry::error::WireError;

const LINK_HEARTBEAT: u8 = 0;
const APP_ENTRIES: u8 = 1;
const APP: u8 = 2;

/// At most the bytes that an `APP_ENTRIES` frame needs for an entry, besides its data.
const MAX_ENTRY_OVERHEAD: usize = 64;

/// The position that both ends track after an append.
fn end_of(term: u64, prev: LogId, entries: &[Entry]) -> LogId {
    LogId { term, index: entries.last().map_or(prev.index, |last| last.index) }
}

/// Encodes the stream of appends.
#[derive(Clone, Debug, Default)]
pub struct MsgAppStreamEncoder {
    /// The term of the last append, and the index of the last entry sent.
    end: LogId,
}

impl MsgAppStreamEncoder {
    /// Creates an encoder at the start of a stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// Encodes an append into `out`.
    ///
    /// # Panics
    /// If the message is of another type.
    pub fn encode(&mut self, message: &Message, out: &mut BytesMut) {
        let Body::Append { prev, entries, commit } = &message.body else {
            panic!("the msgapp stream carries only appends");
        };
        if *prev == self.end && prev.term == message.term {
            out.reserve(entries.iter().map(|entry| entry.data.len() + MAX_ENTRY_OVERHEAD).sum());
            out.put_u8(APP_ENTRIES);
            out.put_u64(entries.len() as u64);
            for entry in entries {
                put_frame(&entry_to_raw(entry), out);
            }
            out.put_u64(*commit);
        } else {
            out.put_u8(APP);
            put_frame(&to_raw(message), out);
        }
        self.end = end_of(message.term, *prev, entries);
    }

    /// Appends a keep-alive to `out`. etcd drops a connection that is idle for five seconds.
    pub fn link_heartbeat(&self, out: &mut BytesMut) {
        out.put_u8(LINK_HEARTBEAT);
    }
}

/// Decodes the stream of appends.
#[derive(Debug)]
pub struct MsgAppStreamDecoder {
    local: MemberId,
    peer: MemberId,
    input: FrameBuffer,
    /// The term of the last append, and the index of the last entry received.
    end: LogId,
    /// An incomplete `APP_ENTRIES` frame.
    partial: Option<PartialFrame>,
    /// The limit on the total size of the entries in one frame.
    pub(super) max_entries_len: u64,
}

#[derive(Debug, Default)]
struct PartialFrame {
    missing: u64,
    entries: Vec<Entry>,
    /// The size of these entries in bytes.
    size: u64,
}

impl MsgAppStreamDecoder {
    /// Creates a decoder at the start of the stream that `local` has dialled to `peer`.
    pub fn new(local: MemberId, peer: MemberId) -> Self {
        Self {
            local,
            peer,
            input: FrameBuffer::default(),
            end: LogId::default(),
            partial: None,
            max_entries_len: MAX_FRAME_LEN,
        }
    }

    /// Feeds received bytes to the decoder.
    pub fn push(&mut self, bytes: &[u8]) {
        self.input.push(bytes);
    }

    /// Returns the next frame, if it is complete.
    ///
    /// # Errors
    /// The stream is corrupt, and must be closed.
    pub fn decode(&mut self) -> Result<Option<PeerFrame>, WireError> {
        self.input.check()?;
        self.decode_frame().inspect_err(|error| {
            self.partial = None;
            self.input.fail(error);
        })
    }

    fn decode_frame(&mut self) -> Result<Option<PeerFrame>, WireError> {
        if self.partial.is_some() {
            return self.decode_app_entries();
        }
        match self.input.peek_u8() {
            None => Ok(None),
            Some(LINK_HEARTBEAT) => {
                self.input.skip(1);
                Ok(Some(PeerFrame::LinkHeartbeat))
            }
            Some(APP_ENTRIES) => {
                let Some(missing) = self.input.peek_u64(1) else { return Ok(None) };
                self.input.skip(9);
                self.partial = Some(PartialFrame { missing, ..PartialFrame::default() });
                self.decode_app_entries()
            }
            Some(APP) => self.decode_app(),
            Some(other) => Err(WireError::UnknownFrame(other)),
        }
    }

    fn decode_app(&mut self) -> Result<Option<PeerFrame>, WireError> {
        let Some(frame) = self.input.take_frame(1)? else { return Ok(None) };
        let decoded = decode_message(frame)?;
        let PeerFrame::Message(Message { term, body: Body::Append { prev, entries, .. }, .. }) =
            &decoded
        else {
            return Err(WireError::Misplaced);
        };
        self.end = end_of(*term, *prev, entries);
        Ok(Some(decoded))
    }

    fn decode_app_entries(&mut self) -> Result<Option<PeerFrame>, WireError> {
        let Some(partial) = &mut self.partial else { return Ok(None) };
        while partial.missing > 0 {
            let Some(frame) = self.input.take_frame(0)? else { return Ok(None) };
            partial.size += 8 + frame.len() as u64;
            if partial.size > self.max_entries_len {
                return Err(WireError::TooLarge(partial.size));
            }
            partial.entries.push(decode_entry(frame)?);
            partial.missing -= 1;
        }
        let Some(commit) = self.input.peek_u64(0) else { return Ok(None) };
        self.input.skip(8);
        let entries = mem::take(&mut partial.entries);
        self.partial = None;
        let prev = self.end;
        let term = prev.term;
        if term == 0 {
            return Err(WireError::NoTerm);
        }
        check_entries(prev, &entries, term)?;
        self.end = end_of(term, prev, &entries);
        let body = Body::Append { prev, entries, commit };
        Ok(Some(PeerFrame::Message(Message { from: self.peer, to: self.local, term, body })))
    }
}
