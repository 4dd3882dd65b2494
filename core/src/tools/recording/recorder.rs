//! Records the inputs of a running member.
//!
//! The member's loop only buffers its inputs. The slow work is left to another thread, which turns
//! [chunks](RecordingChunk) into the content of a file.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::event::{EventRef, is_checkpoint, is_chunk, redacted};
use super::frame::{self, FrameKind};
use super::{RecordingHeader, Redactor, digest};
use crate::base::digest::Digest;
use crate::base::disk::{OpOutput, OpResult};
use crate::base::time::Now;
use crate::interface::{Input, Output, Request, TaskResult};
use crate::node::MemberCopy;
use crate::peer::etcd_transfer::TransferRequest;
use crate::raft::{Body, Message};

/// Buffers the inputs of a member, and the digest of its outputs.
#[derive(Debug)]
pub struct Recorder {
    redactor: Redactor,
    events: Vec<u8>,
    now: Now,
    digest: Digest,
    chunks: Vec<RecordingChunk>,
}

/// A part of a recording that is not yet framed or fully redacted.
#[derive(Debug)]
pub enum RecordingChunk {
    /// The beginning of a file.
    Start(Box<(RecordingHeader, MemberCopy)>),
    /// Encoded events.
    Events(Vec<u8>),
    /// An input that is large, or slow to encode.
    Large(Box<Input>),
}

impl Recorder {
    /// Begins with a copy of the member, which must be taken at the end of a loop iteration.
    pub fn begin(head: RecordingHeader, copy: MemberCopy, redactor: Redactor) -> Self {
        let chunks = Vec::from([RecordingChunk::Start(Box::new((head, copy)))]);
        Self {
            redactor,
            events: Vec::new(),
            now: Now::default(),
            digest: Digest::default(),
            chunks,
        }
    }

    /// Records an input, before the member handles it.
    pub fn record_input(&mut self, now: Now, input: &Input) {
        if self.now != now {
            self.now = now;
            EventRef::Time(now).write(&mut self.events);
        }
        if is_large(input) {
            self.flush_events();
            self.chunks.push(RecordingChunk::Large(Box::new(input.clone())));
        } else {
            let redacted = redacted(input, &self.redactor);
            EventRef::Input(redacted.as_ref().unwrap_or(input)).write(&mut self.events);
        }
    }

    /// Adds the outputs of the last input to the digest.
    pub fn record_outputs(&mut self, outputs: &[Output]) {
        digest::add(&mut self.digest, outputs);
    }

    /// Records the end of a loop iteration, with the digest of the outputs so far.
    pub fn end_iteration(&mut self) {
        EventRef::Turn(self.digest.value() as u32).write(&mut self.events);
    }

    /// The number of bytes of buffered events.
    pub fn buffered_bytes(&self) -> usize {
        self.events.len()
    }

    /// Removes and returns everything recorded since the last call.
    pub fn take_chunks(&mut self) -> Vec<RecordingChunk> {
        self.flush_events();
        core::mem::take(&mut self.chunks)
    }

    fn flush_events(&mut self) {
        if !self.events.is_empty() {
            let buffer = Vec::with_capacity(self.events.len());
            self.chunks.push(RecordingChunk::Events(core::mem::replace(&mut self.events, buffer)));
        }
    }
}

fn is_large(input: &Input) -> bool {
    match input {
        Input::Peer { message: Message { body: Body::Snapshot(_), .. }, .. } => true,
        Input::Client { request: Request::Transfer(_), .. } => true,
        Input::Computed { result, .. } => matches!(
            result,
            TaskResult::Storage(_)
                | TaskResult::Encoded(_)
                | TaskResult::Piece(_)
                | TaskResult::Decoded(_)
        ),
        Input::Disk(OpResult { result: Ok(OpOutput::Bytes(file)), .. }) => is_checkpoint(file),
        Input::Http { result: Ok(response), .. } => is_chunk(response),
        _ => false,
    }
}

impl RecordingChunk {
    /// The approximate memory usage in bytes, without the data shared with the member.
    pub fn len(&self) -> usize {
        match self {
            Self::Events(events) => events.len(),
            Self::Large(input) => match &**input {
                Input::Http { result: Ok(response), .. } => response.body.len(),
                Input::Client { request: Request::Transfer(request), .. } => match &**request {
                    TransferRequest::Chunk { bytes, .. } => bytes.len(),
                    _ => 0,
                },
                _ => 0,
            },
            Self::Start(_) => 0,
        }
    }

    /// Whether [`len`](Self::len) is zero.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Redacts and frames the chunk, and appends it to `out`. This can be slow.
    pub fn write(self, redactor: &Redactor, out: &mut Vec<u8>) {
        let mut events = match self {
            Self::Start(start) => {
                let (head, mut copy) = *start;
                frame::write_magic(out);
                let head = postcard::to_vec(&head).expect("a header is always serializable");
                frame::push(out, FrameKind::Head, &head);
                frame::push(out, FrameKind::State, &copy.state().encode_redacted(redactor));
                copy.redact(redactor);
                let mut member = copy.encode();
                redactor.scrub(&mut member);
                return frame::push(out, FrameKind::Member, &member);
            }
            Self::Events(events) => events,
            Self::Large(input) => {
                let mut events = Vec::new();
                EventRef::Input(redacted(&input, redactor).as_ref().unwrap_or(&input))
                    .write(&mut events);
                events
            }
        };
        redactor.scrub(&mut events);
        frame::push(out, FrameKind::Events, &events);
    }
}
