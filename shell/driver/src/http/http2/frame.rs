//! The HTTP/2 frame format (RFC 9113, 4.1), for the adapters around h2.

/// Length of the connection preface, which precedes the first frame.
pub(super) const PREFACE_LEN: usize = 24;
pub(super) const FRAME_HEADER_LEN: usize = 9;

// Frame types.
pub(super) const HEADERS: u8 = 1;
pub(super) const PING: u8 = 6;
pub(super) const GOAWAY: u8 = 7;
pub(super) const CONTINUATION: u8 = 9;

// Flags of those frames.
pub(super) const END_HEADERS: u8 = 4;
pub(super) const PADDED: u8 = 8;
pub(super) const PRIORITY: u8 = 32;

pub(super) struct FrameHeader {
    /// Length of the payload.
    pub(super) length: usize,
    pub(super) kind: u8,
    pub(super) flags: u8,
}

impl FrameHeader {
    pub(super) fn parse(bytes: &[u8; FRAME_HEADER_LEN]) -> Self {
        let [high, middle, low, kind, flags, ..] = *bytes;
        let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
        Self { length, kind, flags }
    }
}
