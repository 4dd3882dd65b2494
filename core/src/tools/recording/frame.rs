//! The framing of a recording file: writes frames, and reads a file back.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::{Buf as _, BufMut as _, Bytes};
use thiserror::Error;

use super::RecordingHeader;
use super::event::RecordedEvent;

const MAGIC: &[u8] = b"quorate recording 13\n";

/// The start of the first line, which is the same in all layouts.
const MAGIC_PREFIX: &[u8] = b"quorate recording ";

/// The length and the CRC before each frame.
const HEADER_LEN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameKind {
    Head = 1,
    State = 2,
    Member = 3,
    Events = 4,
}

/// A recording that was read from a file. It may be truncated anywhere, because the process may
/// have been killed.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The metadata of the recording.
    pub head: RecordingHeader,
    pub(super) state: Bytes,
    pub(super) member: Bytes,
    events: Vec<Bytes>,
    /// The number of trailing bytes that do not form a valid frame.
    pub cut: usize,
}

/// Why a file cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecordingError {
    /// The file does not start with the magic line.
    #[error("the file is not a recording")]
    Foreign,
    /// The file ends before its first event.
    #[error("the file ends before its first event")]
    Short,
    /// The file was written by another release.
    #[error("it was written by another release of quorate: {0}")]
    Release(String),
    /// The content cannot be decoded.
    #[error("it is damaged: {0}")]
    Damaged(String),
}

pub(super) fn write_magic(out: &mut Vec<u8>) {
    out.extend_from_slice(MAGIC);
}

/// Appends a frame.
pub(super) fn push(out: &mut Vec<u8>, kind: FrameKind, content: &[u8]) {
    let start = out.len();
    out.put_bytes(0, HEADER_LEN);
    out.put_u8(kind as u8);
    out.put_slice(content);
    let frame = &out[start + HEADER_LEN..];
    let len = u32::try_from(frame.len()).expect("the state of a member is shorter than 4 GiB");
    let crc = crc32fast::hash(frame);
    out[start..start + 4].copy_from_slice(&len.to_le_bytes());
    out[start + 4..start + HEADER_LEN].copy_from_slice(&crc.to_le_bytes());
}

/// Removes the next frame from `rest`, if it is complete and intact. Returns its kind and content.
fn take_frame(rest: &mut Bytes) -> Option<(u8, Bytes)> {
    let mut cursor = rest.clone();
    if cursor.len() <= HEADER_LEN {
        return None;
    }
    let len = cursor.get_u32_le() as usize;
    let crc = cursor.get_u32_le();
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
    /// Parses a file. `release` is the version of this binary.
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
        let head: RecordingHeader = postcard::from_bytes(&expect(FrameKind::Head)?)
            .map_err(|error| RecordingError::Damaged(error.to_string()))?;
        if head.release != release {
            return Err(RecordingError::Release(head.release));
        }
        let state = expect(FrameKind::State)?;
        let member = expect(FrameKind::Member)?;
        let mut events = Vec::new();
        while let Some((_, content)) = take_frame(&mut file) {
            events.push(content);
        }
        Ok(Self { head, state, member, events, cut: file.len() })
    }

    /// Iterates over the events in order, and stops after an error.
    pub fn events(&self) -> impl Iterator<Item = Result<RecordedEvent, RecordingError>> {
        let mut frames = self.events.iter();
        let mut rest: &[u8] = &[];
        core::iter::from_fn(move || {
            while rest.is_empty() {
                rest = frames.next()?;
            }
            Some(match postcard::take_from_bytes(rest) {
                Ok((event, after)) => {
                    rest = after;
                    Ok(event)
                }
                Err(error) => {
                    frames = [].iter();
                    rest = &[];
                    Err(RecordingError::Damaged(error.to_string()))
                }
            })
        })
    }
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
