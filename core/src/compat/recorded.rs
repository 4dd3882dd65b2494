//! The released types of recordings, as adapters around the internal ones.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::Deserialize;

use super::adapter::OutputDecoder;
use crate::base::time::Now;
use crate::interface::{Input, Output};
use crate::node::{MemberCopy, Node};
use crate::tools::recording::internal::{Chunk, Event, Playback};
use crate::tools::recording::{
    Divergence, Recorder, Recording, RecordingError, RecordingHeader, Redactor,
};

/// An event in a recording.
#[derive(Clone, Debug, Deserialize)]
pub enum RecordedEvent {
    /// The time of the inputs that follow.
    Time(Now),
    /// An input.
    Input(Box<Input>),
    /// The end of a loop iteration, with the lower half of the digest of all outputs so far.
    Turn(u32),
}

impl Recording {
    /// Iterates over the events in order, and stops after an error.
    pub fn events(&self) -> impl Iterator<Item = Result<RecordedEvent, RecordingError>> {
        self.internal_events().map(|event| {
            Ok(match event? {
                Event::Time(now) => RecordedEvent::Time(now),
                Event::Input(input) => RecordedEvent::Input(Box::new((*input).into())),
                Event::Turn(digest) => RecordedEvent::Turn(digest),
            })
        })
    }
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

impl RecordingChunk {
    /// The approximate memory usage in bytes, without the data shared with the member.
    pub fn len(&self) -> usize {
        match self {
            Self::Start(_) => 0,
            Self::Events(events) => events.len(),
            Self::Large(input) => Chunk::Large(Box::new(Input::clone(input).into())).len(),
        }
    }

    /// Whether [`len`](Self::len) is zero.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Redacts and frames the chunk, and appends it to `out`. This can be slow.
    pub fn write(self, redactor: &Redactor, out: &mut Vec<u8>) {
        let chunk = match self {
            Self::Start(start) => Chunk::Start(start),
            Self::Events(events) => Chunk::Events(events),
            Self::Large(input) => Chunk::Large(Box::new((*input).into())),
        };
        chunk.write(redactor, out);
    }
}

impl Recorder {
    /// Records an input, before the member handles it.
    pub fn input(&mut self, now: Now, input: &Input) {
        self.record_input(now, &input.clone().into());
    }

    /// Adds the outputs of the last input to the digest.
    pub fn outputs(&mut self, outputs: &[Output]) {
        // The digest counts all log events alike, so the quota does not matter.
        let (mut decoder, mut decoded) = (OutputDecoder::new(None), Vec::new());
        for output in outputs {
            decoder.decode(output.clone(), &mut decoded);
        }
        self.record_outputs(&decoded);
    }

    /// Removes and returns everything recorded since the last call.
    pub fn take(&mut self) -> Vec<RecordingChunk> {
        let released = |chunk| match chunk {
            Chunk::Start(start) => RecordingChunk::Start(start),
            Chunk::Events(events) => RecordingChunk::Events(events),
            Chunk::Large(input) => RecordingChunk::Large(Box::new((*input).into())),
        };
        self.take_chunks().into_iter().map(released).collect()
    }
}

/// A member that is driven by recorded inputs.
#[derive(Debug)]
pub struct Replayer {
    playback: Playback,
    outputs: Vec<Output>,
}

impl Replayer {
    /// Restores the member as it was at the start of a recording.
    ///
    /// # Errors
    /// The recording is damaged.
    pub fn begin(recording: &Recording) -> Result<Self, RecordingError> {
        Ok(Self { playback: Playback::begin(recording)?, outputs: Vec::new() })
    }

    /// Continues with the next file of a recording.
    ///
    /// # Errors
    /// The replayed member differs from the copy at the start of that file.
    pub fn resume(&mut self, recording: &Recording) -> Result<(), Divergence> {
        self.playback.resume(recording)
    }

    /// Replays the next event.
    ///
    /// # Errors
    /// The outputs of the loop iteration differ from the recorded ones.
    pub fn play(&mut self, event: RecordedEvent) -> Result<(), Divergence> {
        let result = self.playback.play(match event {
            RecordedEvent::Time(now) => Event::Time(now),
            RecordedEvent::Input(input) => Event::Input(Box::new((*input).into())),
            RecordedEvent::Turn(digest) => Event::Turn(digest),
        });
        self.outputs.clear();
        for output in self.playback.outputs() {
            output.clone().push_released(&mut self.outputs);
        }
        result
    }

    /// The outputs of the last event.
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }

    /// The time of the last event.
    pub const fn now(&self) -> Now {
        self.playback.now()
    }

    /// How many inputs were replayed.
    pub const fn inputs(&self) -> u64 {
        self.playback.inputs()
    }

    /// How many loop iterations were replayed.
    pub const fn iterations(&self) -> u64 {
        self.playback.iterations()
    }

    /// The member.
    pub const fn node(&self) -> &Node {
        self.playback.node()
    }
}
