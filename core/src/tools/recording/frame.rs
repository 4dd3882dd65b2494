//! The files of a recording.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::{RecordedEvent, RecordingHeader};

/// The first line.
const MAGIC: &[u8] = b"quorate recording 4\n";

/// How the first line begins, whatever the layout of the members in it.
const MAGIC_PREFIX: &[u8] = b"quorate recording ";

/// The length and the CRC before each frame.
const HEADER_LEN: usize = 8;

/// The kinds of frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameKind {
    Head = 1,
    State = 2,
    Member = 3,
    Events = 4,
}

/// A recording as it was read from a file. It can end at any place, because the process may have been
/// killed.
#[derive(Clone, Debug)]
pub struct Recording {
    /// What it says about itself.
    pub head: RecordingHeader,
    pub(super) state: Bytes,
    pub(super) member: Bytes,
    events: Vec<Bytes>,
    /// How many bytes at the end are no whole frame.
    pub cut: usize,
}

/// Why a file is no recording that can be replayed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecordingError {
    /// It does not begin like one.
    #[error("it is no recording")]
    Foreign,
    /// It ends before its first event.
    #[error("it ends before its first event")]
    Short,
    /// Another release has written it.
    #[error("it was written by another release of quorate: {0}")]
    Release(String),
    /// Its content cannot be read.
    #[error("it is damaged: {0}")]
    Damaged(String),
}

/// Starts a file.
pub(super) fn write_magic(out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
}

/// Adds a frame.
pub(super) fn push(out: &mut Vec<u8>, kind: FrameKind, content: &[u8]) {
    let start = out.len();
    out.put_bytes(0, HEADER_LEN);
    out.put_u8(kind as u8);
    out.put_slice(content);
    let frame = &out[start + HEADER_LEN..];
    let (len, crc) = (u32::try_from(frame.len()), crc32fast::hash(frame));
    let len = len.expect("the state of a member is shorter than 4 GiB");
    out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    out[start + 4..start + HEADER_LEN].copy_from_slice(&crc.to_le_bytes());
}

/// Takes a whole and undamaged frame: its kind and its content.
fn take_frame(rest: &mut Bytes) -> Option<(u8, Bytes)> {
    let mut cursor = rest.clone();
    if cursor.len() <= HEADER_LEN {
        return None;
    }
    let (len, crc) = (cursor.get_u32_le() as usize, cursor.get_u32_le());
    if len == 0 || len > cursor.len() {
        return None;
    }
    let mut frame = cursor.split_to(len);
    if crc32fast::hash(&frame) != crc {
        return None;
    }
    *rest = cursor;
    Some((frame.get_u8(), frame))
}

impl Recording {
    /// Reads a file. `release` is this one.
    ///
    /// # Errors
    /// The file cannot be replayed.
    pub fn read(mut file: Bytes, release: &str) -> Result<Self, RecordingError> {
        if !file.starts_with(MAGIC) {
            let layout =
                file.strip_prefix(MAGIC_PREFIX).and_then(|rest| rest.split(|b| *b == b'\n').next());
            return Err(layout.map_or(RecordingError::Foreign, |layout| {
                RecordingError::Release(format!("layout {}", layout.escape_ascii()))
            }));
        }
        file.advance(MAGIC.len());
        let mut expect = |kind: FrameKind| match take_frame(&mut file) {
            Some((found, content)) if found == kind as u8 => Ok(content),
            _ => Err(RecordingError::Short),
        };
        let head: RecordingHeader =
            decode(&expect(FrameKind::Head)?).map_err(RecordingError::Damaged)?;
        if head.release != release {
            return Err(RecordingError::Release(head.release));
        }
        let (state, member) = (expect(FrameKind::State)?, expect(FrameKind::Member)?);
        let mut events = Vec::new();
        while let Some((_, content)) = take_frame(&mut file) {
            events.push(content);
        }
        Ok(Self { head, state, member, events, cut: file.len() })
    }

    /// The events, in their order. After an error there are no more.
    pub fn events(&self) -> impl Iterator<Item = Result<RecordedEvent, RecordingError>> {
        let mut frames = self.events.iter();
        let mut rest: &[u8] = &[];
        core::iter::from_fn(move || {
            while rest.is_empty() {
                rest = frames.next()?;
            }
            let read = postcard::take_from_bytes(rest);
            Some(match read {
                Ok((event, after)) => {
                    rest = after;
                    Ok(event)
                }
                Err(error) => {
                    (frames, rest) = ([].iter(), &[]);
                    Err(RecordingError::Damaged(error.to_string()))
                }
            })
        })
    }
}

fn decode<T: DeserializeOwned>(content: &[u8]) -> Result<T, String> {
    postcard::from_bytes(content).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recording_of_other_layout_is_refused_with_its_number() {
        let refused = |text: &'static str| {
            Recording::read(Bytes::from_static(text.as_bytes()), "1").map(|_| ()).unwrap_err()
        };
        assert_eq!(
            refused("quorate recording 1\n..."),
            RecordingError::Release("layout 1".to_string())
        );
        assert_eq!(refused("quorate.log"), RecordingError::Foreign);
    }
}
