//! Encodes and decodes both kinds of peer streams, and interprets the responses of peers.

use bytes::BytesMut;
use hyper::Response;
use quorate_core::api::peer::refusal::refusal_event;
use quorate_core::base::id::MemberId;
use quorate_core::interface::{LinkEvent, View};
use quorate_core::peer::headers::StreamKind;
use quorate_core::peer::message::PeerFrame;
use quorate_core::peer::stream::{
    MessageStreamDecoder, MessageStreamEncoder, MsgAppStreamDecoder, MsgAppStreamEncoder,
};
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use quorate_core::state::entry::error::WireError;

pub(super) enum StreamEncoder {
    MsgApp(MsgAppStreamEncoder),
    Message(MessageStreamEncoder),
}

pub(super) enum StreamDecoder {
    MsgApp(MsgAppStreamDecoder),
    Message(MessageStreamDecoder),
}

impl StreamEncoder {
    pub(super) fn new(kind: StreamKind) -> Self {
        match kind {
            StreamKind::MsgApp => Self::MsgApp(MsgAppStreamEncoder::new()),
            StreamKind::Message => Self::Message(MessageStreamEncoder),
        }
    }

    pub(super) fn encode(&mut self, message: &Message, out: &mut BytesMut) {
        match self {
            Self::MsgApp(encoder) => encoder.encode(message, out),
            Self::Message(encoder) => encoder.encode(message, out),
        }
    }

    pub(super) fn heartbeat(&self, out: &mut BytesMut) {
        match self {
            Self::MsgApp(encoder) => encoder.link_heartbeat(out),
            Self::Message(encoder) => encoder.link_heartbeat(out),
        }
    }
}

impl StreamDecoder {
    /// Creates a decoder for the stream from `peer` to `local`.
    pub(super) fn new(kind: StreamKind, local: MemberId, peer: MemberId) -> Self {
        match kind {
            StreamKind::MsgApp => Self::MsgApp(MsgAppStreamDecoder::new(local, peer)),
            StreamKind::Message => Self::Message(MessageStreamDecoder::new()),
        }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        match self {
            Self::MsgApp(decoder) => decoder.push(bytes),
            Self::Message(decoder) => decoder.push(bytes),
        }
    }

    pub(super) fn decode(&mut self) -> Result<Option<PeerFrame>, WireError> {
        match self {
            Self::MsgApp(decoder) => decoder.decode(),
            Self::Message(decoder) => decoder.decode(),
        }
    }
}

/// Reads the peer's introduction, which identifies its data directory, from the response headers.
pub(super) fn read_intro<B>(response: &Response<B>) -> Introduction {
    Introduction::read(|name| response.headers().get(name)?.to_str().ok())
}

/// Returns the event for a response that says that this member was removed or replaced.
pub(super) fn removal_event<B>(view: &View, response: &Response<B>) -> Option<LinkEvent> {
    let status = response.status().as_u16();
    refusal_event(view, status, |name| response.headers().get(name)?.to_str().ok())
}
