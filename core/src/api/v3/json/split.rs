//! Splits the body of a streaming gateway request into its JSON messages.

use alloc::vec::Vec;

use bytes::{Buf as _, Bytes};

use crate::api::v3::code::GrpcCode;
use crate::api::v3::status::Status;

/// An incremental splitter of concatenated JSON messages.
#[derive(Debug)]
pub struct Splitter {
    /// The maximum message size.
    limit: usize,
    /// The received bytes of an incomplete message.
    text: Vec<u8>,
    /// The number of open objects and arrays.
    depth: usize,
    state: ScanState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScanState {
    /// Between two messages.
    Outside,
    /// In a message, but not in a string.
    Inside,
    String,
    /// In a string, after a backslash.
    Escape,
}

impl Splitter {
    /// Creates a splitter for messages of up to `limit` bytes.
    pub const fn new(limit: usize) -> Self {
        Self { limit, text: Vec::new(), depth: 0, state: ScanState::Outside }
    }

    /// Takes the next message from `data`, the latest chunk of the body. Returns `None` once `data`
    /// is consumed. If no object or array follows, the rest is returned for the parser to reject.
    ///
    /// # Errors
    /// The message is too long. The rest of the body cannot be read.
    pub fn read(&mut self, data: &mut Bytes) -> Result<Option<Bytes>, Status> {
        if self.state == ScanState::Outside {
            let whitespace = data.len() - data.trim_ascii_start().len();
            data.advance(whitespace);
            match data.first() {
                None => return Ok(None),
                Some(b'{' | b'[') => self.state = ScanState::Inside,
                Some(_) => return Ok(Some(data.split_to(data.len()))),
            }
        }
        let end = data.iter().position(|byte| self.advance(*byte));
        let taken = end.map_or(data.len(), |end| end + 1);
        let len = self.text.len() + taken;
        if len > self.limit {
            return Err(Status::message_too_large(len, self.limit));
        }
        let chunk = data.split_to(taken);
        if end.is_some() && self.text.is_empty() {
            return Ok(Some(chunk));
        }
        self.text.extend_from_slice(&chunk);
        Ok(end.map(|_| core::mem::take(&mut self.text).into()))
    }

    /// Returns the number of buffered bytes of an incomplete message.
    pub const fn buffered(&self) -> usize {
        self.text.len()
    }

    /// Checks that the body does not end within a message.
    ///
    /// # Errors
    /// The last message is truncated.
    pub fn finish(&self) -> Result<(), Status> {
        match self.state {
            ScanState::Outside => Ok(()),
            _ => Err(Status::new(GrpcCode::Unknown, "unexpected EOF")),
        }
    }

    /// Consumes one byte, and returns whether it ends the message.
    const fn advance(&mut self, byte: u8) -> bool {
        self.state = match (self.state, byte) {
            (ScanState::String, b'\\') => ScanState::Escape,
            (ScanState::Escape, _) | (ScanState::Inside, b'"') => ScanState::String,
            (ScanState::String, b'"') => ScanState::Inside,
            (ScanState::Inside, b'{' | b'[') => {
                self.depth += 1;
                ScanState::Inside
            }
            (ScanState::Inside, b'}' | b']') => {
                self.depth -= 1;
                if self.depth == 0 { ScanState::Outside } else { ScanState::Inside }
            }
            (same, _) => same,
        };
        matches!(self.state, ScanState::Outside)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    /// Splits a body that arrives in chunks of `size` bytes.
    fn split(body: &str, size: usize) -> Result<Vec<Bytes>, Status> {
        let mut splitter = Splitter::new(30);
        let mut texts = Vec::new();
        for chunk in body.as_bytes().chunks(size) {
            let mut data = Bytes::copy_from_slice(chunk);
            while let Some(text) = splitter.read(&mut data)? {
                texts.push(text);
            }
            assert!(data.is_empty());
        }
        splitter.finish().map(|()| texts)
    }

    #[test]
    fn messages_are_split_at_any_chunk_size() {
        let texts = [r#"{"a":"}\"{","b":[{}]}"#, "{}", "[[]]"];
        for size in 1..50 {
            let found = split(&(String::from(" ") + &texts.join("\n ") + "\n"), size).unwrap();
            assert_eq!(found, texts);
        }
        assert_eq!(split("{}garbage {}", 50).unwrap(), ["{}", "garbage {}"]);
    }

    #[test]
    fn truncated_or_oversized_message_is_an_error() {
        assert_eq!(
            split("{} {\"a\":\"}", 3),
            Err(Status::new(GrpcCode::Unknown, "unexpected EOF"))
        );
        let mut splitter = Splitter::new(4);
        let read = splitter.read(&mut Bytes::from_static(b"{   }"));
        assert_eq!(read, Err(Status::message_too_large(5, 4)));
    }

    proptest! {
        #[test]
        fn splitter_never_panics(body in "[\\[\\]{}\" a\\\\]{0,40}", size in 1..9_usize) {
            drop(split(&body, size));
        }
    }
}
