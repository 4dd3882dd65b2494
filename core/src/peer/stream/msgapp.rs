//! The stream of appends (etcd's codec "msgappv2").
//!
//! Both ends remember where the last append ended. So an append that continues it in the same term
//! needs no head: kind 1. Any append can be sent whole: kind 2. Kind 0 is a heartbeat.

use alloc::vec::Vec;
use core::mem;

use bytes::{BufMut as _, BytesMut};

use super::message::put_frame;
use super::{FrameBuffer, MAX_FRAME_LEN};
use crate::base::id::{LogId, MemberId};
use crate::peer::message::{PeerFrame, decode_message, encode_message};
use crate::peer::state::{check_entries, decode_entry, encode_entry};
use crate::raft::{Body, Entry, Message};
use crate::state::entry::error::WireError;

const LINK_HEARTBEAT: u8 = 0;
const APP_ENTRIES: u8 = 1;
const APP: u8 = 2;

/// What both ends remember after an append.
fn end_of(term: u64, prev: LogId, entries: &[Entry]) -> LogId {
    LogId { term, index: entries.last().map_or(prev.index, |last| last.index) }
}

/// Writes the stream.
#[derive(Clone, Debug, Default)]
pub struct MsgAppStreamEncoder {
    /// The term of the last append, and the index of the last entry sent.
    end: LogId,
}

impl MsgAppStreamEncoder {
    /// An encoder at the start of a stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// Writes an append.
    ///
    /// # Panics
    /// If the message is of another type.
    pub fn encode(&mut self, message: &Message, out: &mut BytesMut) {
        let Body::Append { prev, entries, commit } = &message.body else {
            panic!("only appends go over the stream of appends");
        };
        if *prev == self.end && prev.term == message.term {
            out.put_u8(APP_ENTRIES);
            out.put_u64(entries.len() as u64);
            for entry in entries {
                put_frame(&encode_entry(entry), out);
            }
            out.put_u64(*commit);
        } else {
            out.put_u8(APP);
            put_frame(&encode_message(message), out);
        }
        self.end = end_of(message.term, *prev, entries);
    }

    /// Writes a heartbeat. etcd drops a connection that is silent for five seconds.
    pub fn link_heartbeat(&self, out: &mut BytesMut) {
        out.put_u8(LINK_HEARTBEAT);
    }
}

/// Reads the stream.
#[derive(Debug)]
pub struct MsgAppStreamDecoder {
    local: MemberId,
    peer: MemberId,
    input: FrameBuffer,
    /// The term of the last append, and the index of the last entry received.
    end: LogId,
    /// A frame of kind 1 that has arrived only in part.
    partial: Option<PartialFrame>,
    /// The most bytes that the entries of one frame may take.
    pub(super) max_entries_len: u64,
    failed: Option<WireError>,
}

#[derive(Debug, Default)]
struct PartialFrame {
    missing: u64,
    entries: Vec<Entry>,
    /// The size of these entries in bytes.
    size: u64,
}

impl MsgAppStreamDecoder {
    /// A decoder at the start of the stream that `local` has dialled to `peer`.
    pub fn new(local: MemberId, peer: MemberId) -> Self {
        Self {
            local,
            peer,
            input: FrameBuffer::default(),
            end: LogId::default(),
            partial: None,
            max_entries_len: MAX_FRAME_LEN,
            failed: None,
        }
    }

    /// Takes bytes that have arrived.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.failed.is_none() {
            self.input.push(bytes);
        }
    }

    /// The next append, if all of it has arrived.
    ///
    /// # Errors
    /// The stream is broken; nothing more will come.
    pub fn decode(&mut self) -> Result<Option<PeerFrame>, WireError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let result = self.decode_frame();
        if let Err(error) = &result {
            self.failed = Some(error.clone());
            self.partial = None;
            self.input.clear();
        }
        result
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
        let (prev, term) = (self.end, self.end.term);
        if term == 0 {
            return Err(WireError::NoTerm);
        }
        check_entries(prev, &entries, term)?;
        self.end = end_of(term, prev, &entries);
        let body = Body::Append { prev, entries, commit };
        Ok(Some(PeerFrame::Message(Message { from: self.peer, to: self.local, term, body })))
    }
}
