//! Holds back the handshake of a connection, so that gRPC clients use their other endpoints.
//!
//! gRPC sends no call before the server's SETTINGS frame. Browsers, probes and some gRPC libraries do
//! not wait for that frame. A delay would not move those, so their first request ends it.

use quorate_core::api::readiness::Handshake;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::frame::{FRAME_HEADER_LEN, FrameHeader, HEADERS, PING, PREFACE_LEN};

/// The payload of the ping with which Quorate's client and proxies ask for the handshake. The h2 crate
/// has chosen it, and released proxies send it too. Other clients ping to measure the link.
const CONFIRMING_PING: [u8; 8] = [0x3b, 0x7c, 0xdb, 0x7a, 0x0b, 0x87, 0x16, 0xb4];

/// A client that waits has sent only its settings, which are far shorter than this.
const MAX_EARLY_BYTES: usize = 4096;

/// What has ended the wait for a handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitEnd {
    Due(Handshake),
    Ping,
    Request,
    Closed,
}

/// Appends the client's input to `buffered`, until that input ends the wait. It is cancel safe.
pub(super) async fn read_early_frames(
    stream: &mut (impl AsyncRead + Unpin),
    buffered: &mut Vec<u8>,
) -> WaitEnd {
    loop {
        if let Some(end) = find_end(buffered) {
            return end;
        }
        if !matches!(stream.read_buf(buffered).await, Ok(1..)) {
            return WaitEnd::Closed;
        }
    }
}

fn find_end(input: &[u8]) -> Option<WaitEnd> {
    let mut frames = input.get(PREFACE_LEN..)?;
    while let Some((header, rest)) = frames.split_first_chunk::<FRAME_HEADER_LEN>() {
        let FrameHeader { length, kind, .. } = FrameHeader::parse(header);
        match kind {
            HEADERS => return Some(WaitEnd::Request),
            PING if rest.starts_with(&CONFIRMING_PING) => return Some(WaitEnd::Ping),
            _ => frames = rest.get(length..).unwrap_or_default(),
        }
    }
    (input.len() > MAX_EARLY_BYTES).then_some(WaitEnd::Request)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_settings(kind: u8, payload: &[u8]) -> Vec<u8> {
        let settings = [0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 2, 0, HEADERS, 0, 0];
        let header = [0, 0, payload.len() as u8, kind, 0, 0, 0, 0, 0];
        [&[0; PREFACE_LEN][..], &settings, &header, payload].concat()
    }

    #[test]
    fn only_a_request_or_the_confirming_ping_ends_the_wait() {
        let ping = after_settings(PING, &CONFIRMING_PING);
        assert!((0..ping.len()).all(|len| find_end(&ping[..len]).is_none()));
        assert_eq!(find_end(&ping), Some(WaitEnd::Ping));
        assert_eq!(find_end(&after_settings(PING, &[0; 8])), None);
        assert_eq!(find_end(&after_settings(HEADERS, &[0x83])), Some(WaitEnd::Request));
        assert_eq!(find_end(&[0; MAX_EARLY_BYTES + 1]), Some(WaitEnd::Request));
    }
}
