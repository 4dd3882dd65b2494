//! The server side of the WebSocket protocol (RFC 6455).
//!
//! Payloads are passed on as they arrive. WebSocket libraries allocate a whole frame as soon as its
//! length is announced, which would bypass the memory budget.

use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use sha1::{Digest as _, Sha1};

use super::{Method, Reply, RequestHead, reply};

const KEY_HEADER: &str = "sec-websocket-key";

/// Appended to the client's key to compute `Sec-WebSocket-Accept`.
const GUID: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

const FINAL: u8 = 0x80;
const MASKED: u8 = 0x80;
const CONTINUATION: u8 = 0;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;

/// The limit for control frames, and for lengths that fit into the second byte of a frame.
const MAX_SHORT_PAYLOAD: u8 = 125;

/// Whether a request opens a WebSocket.
pub fn is_upgrade(head: &RequestHead) -> bool {
    let upgrades = head.headers.iter().filter(|(name, _)| name == "upgrade");
    let mut protocols = upgrades.flat_map(|(_, list)| list.split(','));
    head.method == Method::Get
        && head.header(KEY_HEADER).is_some()
        && protocols.any(|protocol| protocol.trim().eq_ignore_ascii_case("websocket"))
}

/// Returns the token in the protocol list `Bearer, TOKEN`. Browsers cannot set any other header.
pub fn bearer_token(head: &RequestHead) -> Option<&str> {
    let (scheme, token) = head.header("sec-websocket-protocol")?.split_once(',')?;
    (scheme.trim() == "Bearer").then(|| token.trim())
}

/// Builds the reply that accepts an [upgrade](is_upgrade).
///
/// # Errors
/// The reply to a client that speaks another version.
pub fn accept(head: &RequestHead) -> Result<Reply, Reply> {
    if head.header("sec-websocket-version") != Some("13") {
        let mut refusal = reply::text(426, "only version 13 of WebSockets is supported\n");
        refusal.headers.push(("Sec-WebSocket-Version", "13".into()));
        return Err(refusal);
    }
    let key = head.header(KEY_HEADER).unwrap_or_default();
    let accept_key = STANDARD.encode(Sha1::new().chain_update(key).chain_update(GUID).finalize());
    let mut headers = Vec::from([
        ("Upgrade", "websocket".into()),
        ("Connection", "Upgrade".into()),
        ("Sec-WebSocket-Accept", accept_key),
    ]);
    headers.extend(bearer_token(head).map(|_| ("Sec-WebSocket-Protocol", "Bearer".into())));
    Ok(Reply { status: 101, headers, body: Bytes::new() })
}

/// Encodes a complete UTF-8 message as one frame.
pub fn text(message: &[u8]) -> Bytes {
    frame(TEXT, message)
}

/// Encodes one fragment of a text message.
pub fn text_fragment(chunk: &[u8], is_first: bool, is_last: bool) -> Bytes {
    let opcode = if is_first { TEXT } else { CONTINUATION };
    frame_with_flags(if is_last { FINAL | opcode } else { opcode }, chunk)
}

/// Encodes the close frame for a normal closure.
pub fn close() -> Bytes {
    frame(CLOSE, &1000_u16.to_be_bytes())
}

fn protocol_error() -> Bytes {
    frame(CLOSE, &1002_u16.to_be_bytes())
}

/// Whether a close frame is empty, or has a code that a client may send and a UTF-8 reason.
fn is_valid_close(payload: &[u8]) -> bool {
    let Some((code, reason)) = payload.split_first_chunk() else { return payload.is_empty() };
    matches!(u16::from_be_bytes(*code), 1000..=1003 | 1007..=1014 | 3000..=4999)
        && str::from_utf8(reason).is_ok()
}

fn frame(opcode: u8, payload: &[u8]) -> Bytes {
    frame_with_flags(FINAL | opcode, payload)
}

fn frame_with_flags(first_byte: u8, payload: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(10 + payload.len());
    frame.put_u8(first_byte);
    match u16::try_from(payload.len()) {
        Ok(len) if len <= MAX_SHORT_PAYLOAD.into() => frame.put_u8(len as u8),
        Ok(len) => {
            frame.put_u8(126);
            frame.put_u16(len);
        }
        Err(_) => {
            frame.put_u8(127);
            frame.put_u64(payload.len() as u64);
        }
    }
    frame.put_slice(payload);
    frame.freeze()
}

/// An event decoded from a client's frames.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WebSocketEvent {
    /// A chunk of a message.
    Data(Bytes),
    /// The client sent a ping. The server must send this pong frame.
    Reply(Bytes),
    /// The client closed, or violated the protocol. The server must send this frame and disconnect.
    Close(Bytes),
}

/// Decodes a client's frames incrementally.
#[derive(Debug, Default)]
pub struct WebSocketDecoder {
    /// The bytes of the current frame header so far, including the payload of a control frame.
    partial: Vec<u8>,
    /// The unread payload bytes of the current data frame.
    remaining: u64,
    /// The masking key, rotated so that it starts at the next payload byte.
    mask: [u8; 4],
    /// Whether the last data frame has left its message unfinished.
    is_in_message: bool,
}

impl WebSocketDecoder {
    /// Consumes `input` up to the next event. Returns `None` once `input` is exhausted.
    pub fn read(&mut self, input: &mut Bytes) -> Option<WebSocketEvent> {
        while !input.is_empty() {
            if self.remaining > 0 {
                let len = usize::try_from(self.remaining).unwrap_or(usize::MAX).min(input.len());
                self.remaining -= len as u64;
                return Some(WebSocketEvent::Data(self.unmask(&input.split_to(len)).into()));
            }
            self.partial.push(input.get_u8());
            if let Some(event) = self.read_header() {
                return Some(event);
            }
        }
        None
    }

    fn read_header(&mut self) -> Option<WebSocketEvent> {
        let [first, second, ref rest @ ..] = self.partial[..] else { return None };
        let opcode = first & !FINAL;
        let short_len = second & !MASKED;
        let is_control = matches!(opcode, CLOSE | PING | PONG);
        let is_valid = if is_control {
            first & FINAL != 0 && short_len <= MAX_SHORT_PAYLOAD
        } else {
            opcode <= BINARY && (opcode == CONTINUATION) == self.is_in_message
        };
        if !is_valid || second & MASKED == 0 {
            return Some(WebSocketEvent::Close(protocol_error()));
        }
        let (mut extended_len, rest) = rest.split_at_checked(match short_len {
            126 => 2,
            127 => 8,
            _ => 0,
        })?;
        let (mask, payload) = rest.split_first_chunk()?;
        self.mask = *mask;
        if !is_control {
            self.is_in_message = first & FINAL == 0;
            self.remaining = if extended_len.is_empty() {
                short_len.into()
            } else {
                extended_len.get_uint(extended_len.len())
            };
            self.partial.clear();
            return None;
        }
        if payload.len() < short_len.into() {
            return None;
        }
        let payload = payload.to_vec();
        self.partial.clear();
        match opcode {
            PING => Some(WebSocketEvent::Reply(frame(PONG, &self.unmask(&payload)))),
            CLOSE if is_valid_close(&self.unmask(&payload)) => Some(WebSocketEvent::Close(close())),
            CLOSE => Some(WebSocketEvent::Close(protocol_error())),
            _ => None,
        }
    }

    fn unmask(&mut self, masked: &[u8]) -> Vec<u8> {
        let plain =
            masked.iter().zip(self.mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect();
        self.mask.rotate_left(masked.len() % 4);
        plain
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;

    /// Returns the data and the other events in `bytes`, which arrive in chunks of `size`.
    fn decode(bytes: &[u8], size: usize) -> (Vec<u8>, Vec<WebSocketEvent>) {
        let mut decoder = WebSocketDecoder::default();
        let mut data = Vec::new();
        let mut events = Vec::new();
        for mut chunk in bytes.chunks(size).map(Bytes::copy_from_slice) {
            while let Some(event) = decoder.read(&mut chunk) {
                match event {
                    WebSocketEvent::Data(chunk) => data.extend(chunk),
                    WebSocketEvent::Reply(_) => events.push(event),
                    WebSocketEvent::Close(_) => return (data, [events, vec![event]].concat()),
                }
            }
        }
        (data, events)
    }

    /// The examples are those of RFC 6455, 1.3 and 5.7.
    #[test]
    fn handshake_and_frames_match_the_rfc() {
        let headers = [(KEY_HEADER, "dGhlIHNhbXBsZSBub25jZQ=="), ("sec-websocket-version", "13")];
        let headers = headers.map(|(name, value)| (name.into(), value.into())).into();
        let mut head =
            RequestHead { method: Method::Get, path: "/".into(), query: "".into(), headers };
        assert!(!is_upgrade(&head));
        head.headers.push(("upgrade".into(), "h2c, WebSocket".into()));
        assert!(is_upgrade(&head));
        assert_eq!(accept(&head).unwrap().headers[2].1, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!(text(b"Hello"), &b"\x81\x05Hello"[..]);
        assert!(text(&[0; 256]).starts_with(b"\x81\x7e\x01\x00"));
        assert!(text(&[0; 65_536]).starts_with(b"\x81\x7f\0\0\0\0\0\x01\0\0"));

        let hello = b"\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58";
        let heads = [&b"\x01\x85"[..], b"\x89\x85", b"\x80\xfe\0\x05"];
        let mut bytes: Vec<u8> =
            heads.iter().flat_map(|head| [head, &hello[..]].concat()).collect();
        bytes.extend(b"\x88\x80\0\0\0\0");
        let pong = WebSocketEvent::Reply(Bytes::from_static(b"\x8a\x05Hello"));
        for size in 1..bytes.len() {
            let expected =
                (b"HelloHello".to_vec(), vec![pong.clone(), WebSocketEvent::Close(close())]);
            assert_eq!(decode(&bytes, size), expected);
        }
    }

    #[test]
    fn protocol_errors_close_the_connection() {
        let headers = [&b"\x81\x05"[..], b"\xc1\x85", b"\x83\x85", b"\x09\x85", b"\x89\xfe"];
        let fragments = [&b"\x80\x85"[..], b"\x01\x80\0\0\0\0\x81\x85"];
        let closes = [
            &b"\x88\x82\0\0\0\0\x03\xe7"[..],
            b"\x88\x82\0\0\0\0\x03\xed",
            b"\x88\x81\0\0\0\0\x03",
            b"\x88\x83\0\0\0\0\x03\xe8\xff",
        ];
        for bytes in headers.into_iter().chain(fragments).chain(closes) {
            let closed = WebSocketEvent::Close(Bytes::from_static(b"\x88\x02\x03\xea"));
            assert_eq!(decode(bytes, 1).1, [closed]);
        }
    }

    proptest! {
        #[test]
        fn decoding_is_independent_of_read_boundaries(
            bytes in prop::collection::vec(prop::sample::select(&[0, 1, 3, 0x81, 0x89, 0xfe, 0xff]), 0..80),
            size in 1..9_usize,
        ) {
            prop_assert_eq!(decode(&bytes, size), decode(&bytes, 100));
        }
    }
}
