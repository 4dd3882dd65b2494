//! Encodes and decodes both kinds of peer streams, and interprets the responses of peers.

use bytes::BytesMut;
use hyper::{Response, StatusCode};
use quorate_core::base::id::MemberId;
use quorate_core::interface::LinkEvent;
use quorate_core::peer::headers::{KNOWN_INCARNATION, StreamKind};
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

/// Returns the event for a response that says that this member was removed or replaced. It was
/// replaced if the peer knows it under another incarnation (the random ID of a data directory).
pub(super) fn removal_event<B>(response: &Response<B>) -> Option<LinkEvent> {
    match response.status() {
        StatusCode::FORBIDDEN | StatusCode::GONE => Some(LinkEvent::SaysRemoved),
        StatusCode::PRECONDITION_FAILED
            if response.headers().contains_key(KNOWN_INCARNATION.to_ascii_lowercase()) =>
        {
            Some(LinkEvent::SaysReplaced)
        }
        _ => None,
    }
}
