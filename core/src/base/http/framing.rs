//! HTTP/1 body framing: finds the end of a request body, where the next request begins.

/// The framing of the unread part of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyFraming {
    /// This many bytes remain.
    Length(u64),
    /// Chunks, as in `Transfer-Encoding: chunked`.
    Chunked(ChunkedState),
}

/// The state of the decoder within a chunked body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChunkedState {
    /// Before the first digit of the size of a chunk.
    Start,
    /// After a digit of the size, with the size so far.
    Size(u64),
    /// In a chunk extension, which follows the size on its line.
    Extension(u64),
    /// Before the line feed after the size.
    SizeEnd(u64),
    /// In a chunk.
    Data(u64),
    /// After a chunk, before the carriage return.
    DataEnd,
    /// Before the line feed after a chunk.
    DataFeed,
    /// At the beginning of a trailer line, after the last chunk.
    Trailer,
    /// Within a trailer line.
    TrailerLine,
    /// Before the line feed that ends a trailer line.
    TrailerFeed,
    /// Before the line feed that ends the body.
    LastFeed,
    /// After the body.
    End,
}

/// The chunked encoding is malformed, so the start of the next request is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidChunk;

impl BodyFraming {
    /// No body.
    pub const NONE: Self = Self::Length(0);

    /// Whether the whole body has been consumed.
    pub const fn is_complete(self) -> bool {
        matches!(self, Self::Length(0) | Self::Chunked(ChunkedState::End))
    }

    /// Consumes the prefix of `bytes` that belongs to the body, and returns its length.
    ///
    /// # Errors
    /// The chunks are malformed.
    pub fn take(&mut self, bytes: &[u8]) -> Result<usize, InvalidChunk> {
        self.read(bytes, |_| {})
    }

    /// Like [`take`](Self::take), but also passes the decoded content to `on_data`.
    ///
    /// # Errors
    /// The chunks are malformed.
    pub fn read<'a>(
        &mut self,
        bytes: &'a [u8],
        mut on_data: impl FnMut(&'a [u8]),
    ) -> Result<usize, InvalidChunk> {
        match self {
            Self::Length(remaining) => {
                let consumed = skip(remaining, bytes);
                on_data(&bytes[..consumed]);
                Ok(consumed)
            }
            Self::Chunked(state) => {
                let mut at = 0;
                while *state != ChunkedState::End && at < bytes.len() {
                    let in_data = matches!(state, ChunkedState::Data(_));
                    let consumed = state.step(&bytes[at..])?;
                    if in_data {
                        on_data(&bytes[at..at + consumed]);
                    }
                    at += consumed;
                }
                Ok(at)
            }
        }
    }
}

/// Subtracts the available bytes from `remaining`, and returns how many were consumed.
fn skip(remaining: &mut u64, bytes: &[u8]) -> usize {
    let consumed = usize::try_from(*remaining).unwrap_or(usize::MAX).min(bytes.len());
    *remaining -= consumed as u64;
    consumed
}

impl ChunkedState {
    /// Consumes a prefix of `bytes`, which must not be empty, and returns its length.
    fn step(&mut self, bytes: &[u8]) -> Result<usize, InvalidChunk> {
        if let Self::Data(remaining) = self {
            let consumed = skip(remaining, bytes);
            if *remaining == 0 {
                *self = Self::DataEnd;
            }
            return Ok(consumed);
        }
        *self = match (*self, bytes[0]) {
            (Self::Start, byte) => Self::Size(hex_digit(byte)?),
            (Self::Size(size) | Self::Extension(size), b'\r') => Self::SizeEnd(size),
            (Self::Size(size), b';' | b' ' | b'\t') => Self::Extension(size),
            (Self::Size(size), byte) => {
                Self::Size(size.checked_mul(16).ok_or(InvalidChunk)? + hex_digit(byte)?)
            }
            (Self::Extension(_), b'\n') => return Err(InvalidChunk),
            (Self::Extension(size), _) => Self::Extension(size),
            (Self::SizeEnd(0), b'\n') => Self::Trailer,
            (Self::SizeEnd(size), b'\n') => Self::Data(size),
            (Self::DataEnd, b'\r') => Self::DataFeed,
            (Self::DataFeed, b'\n') => Self::Start,
            (Self::Trailer, b'\r') => Self::LastFeed,
            (Self::TrailerLine, b'\r') => Self::TrailerFeed,
            (Self::Trailer | Self::TrailerLine, _) => Self::TrailerLine,
            (Self::TrailerFeed, b'\n') => Self::Trailer,
            (Self::LastFeed, b'\n') => Self::End,
            _ => return Err(InvalidChunk),
        };
        Ok(1)
    }
}

fn hex_digit(byte: u8) -> Result<u64, InvalidChunk> {
    char::from(byte).to_digit(16).map(u64::from).ok_or(InvalidChunk)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CHUNKED: BodyFraming = BodyFraming::Chunked(ChunkedState::Start);

    #[test]
    fn body_ends_at_length_or_last_chunk() {
        for (mut framing, bytes, len) in [
            (BodyFraming::NONE, &b"GET /"[..], 0),
            (BodyFraming::Length(3), b"abcGET /", 3),
            (CHUNKED, b"0\r\n\r\nGET /", 5),
            (CHUNKED, b"3\r\n\r\n\r\r\n0\r\n\r\nGET /", 13),
            (CHUNKED, b"00A;name=\"x\"\r\n0123456789\r\n0 \r\nA: b\r\n\r\nGET /", 38),
        ] {
            assert_eq!(framing.take(bytes), Ok(len), "{}", bytes.escape_ascii());
            assert!(framing.is_complete());
        }
    }

    #[test]
    fn chunked_body_is_decoded() {
        let mut text = alloc::string::String::new();
        let bytes = b"3\r\nabc\r\n2;x=y\r\nde\r\n0\r\nA: b\r\n\r\n";
        let read = { CHUNKED }.read(bytes, |part| text.push_str(str::from_utf8(part).unwrap()));
        assert_eq!((read, &*text), (Ok(bytes.len()), "abcde"));
    }

    #[test]
    fn malformed_chunks_are_rejected() {
        for bytes in [
            &b"\r\n"[..],
            b"x\r\n",
            b"-1\r\n",
            b"1\n",
            b"1;a\nb\r\n",
            b"1\r\nab\r\n",
            b"1\r\na\n",
            b"0\r\n\rx",
            b"0\r\na\rb",
            b"10000000000000000\r\n",
        ] {
            assert_eq!({ CHUNKED }.take(bytes), Err(InvalidChunk), "{}", bytes.escape_ascii());
        }
    }

    proptest! {
        #[test]
        fn chunked_decoding_is_independent_of_read_boundaries(text in "[0-2a;\r\n ]{0,24}", cut in 0..24_usize) {
            let bytes = text.as_bytes();
            let (first, second) = bytes.split_at(cut.min(bytes.len()));
            let mut whole = CHUNKED;
            let mut split = CHUNKED;
            let consumed = whole.take(bytes);
            let split_result = split.take(first).and_then(|begun| {
                if begun < first.len() { Ok(begun) } else { Ok(begun + split.take(second)?) }
            });
            prop_assert_eq!(consumed, split_result);
            if consumed.is_ok() {
                prop_assert_eq!(whole, split);
            }
        }
    }
}
