//! Replays a recording on a copy of the member, and detects where the two diverge.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt::Debug;

use thiserror::Error;

use super::diff::first_difference;
use super::event::RecordedEvent;
use super::{Recording, RecordingError, digest};
use crate::base::digest::Digest;
use crate::base::time::Now;
use crate::interface::Output;
use crate::node::{MemberCopy, Node};
use crate::storage::dump::{StateSnapshot, V3State};

/// A member that is driven by recorded inputs.
#[derive(Debug)]
pub struct Replayer {
    node: Node,
    now: Now,
    digest: Digest,
    outputs: Vec<Output>,
    inputs: u64,
    iterations: u64,
}

/// The replay differs from the recording. That indicates a bug, or a different binary.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Divergence {
    /// The outputs of a loop iteration (a "turn" in the messages) differ.
    #[error("in iteration {turn}, the outputs have the digest {found:08x} and not {recorded:08x}")]
    Outputs {
        /// The loop iteration, counted from the start of the replay.
        turn: u64,
        /// The digest of the recording.
        recorded: u32,
        /// The digest of the replay.
        found: u32,
    },
    /// The replayed member differs from the copy at the start of the next file.
    #[error("after iteration {turn}, the member differs from the recorded one: {part}")]
    Member {
        /// The loop iteration, counted from the start of the replay.
        turn: u64,
        /// A description of the difference.
        part: String,
    },
}

/// The properties of a state that redacting its keys does not change.
fn state_summary(state: &StateSnapshot) -> impl PartialEq + Debug + use<> {
    let keys = state.v3.as_ref().map(|V3State { keys, users, .. }| {
        (keys.revision(), keys.compacted(), keys.len(), users.version())
    });
    (state.store.index(), state.store.bytes(), keys)
}

fn decode_member(recording: &Recording) -> Result<MemberCopy, RecordingError> {
    let read = |state| MemberCopy::decode(&recording.member, state);
    let state = StateSnapshot::decode(&recording.state).map_err(|cause| cause.to_string());
    state.and_then(read).map_err(RecordingError::Damaged)
}

impl Replayer {
    /// Restores the member as it was at the start of a recording.
    ///
    /// # Errors
    /// The recording is damaged.
    pub fn begin(recording: &Recording) -> Result<Self, RecordingError> {
        let node = decode_member(recording)?.into();
        let now = recording.head.began;
        Ok(Self {
            node,
            now,
            digest: Digest::default(),
            outputs: Vec::new(),
            inputs: 0,
            iterations: 0,
        })
    }

    /// Continues with the next file of a recording.
    ///
    /// # Errors
    /// The replayed member differs from the copy at the start of that file.
    pub fn resume(&mut self, recording: &Recording) -> Result<(), Divergence> {
        self.digest = Digest::default();
        let differs = |part: &str| Divergence::Member { turn: self.iterations, part: part.into() };
        // The recorded member was copyable at this point, so the replayed one must be too.
        let mut replayed = self.node.copy().ok_or_else(|| differs("it cannot be copied now"))?;
        let state = replayed.state();
        let keys_are_redacted = recording.head.hides_values;
        if keys_are_redacted {
            // Redacted keys sort differently, which changes the encoding of the state.
            let recorded = StateSnapshot::decode(&recording.state);
            let recorded = recorded.map_err(|_| differs("the recorded state is damaged"))?;
            let recorded = state_summary(&recorded);
            let found = state_summary(&state);
            if recorded != found {
                return Err(differs(&first_difference(&recorded, &found)));
            }
        } else if state.encode() != recording.state {
            return Err(differs("its replicated state"));
        }
        replayed.zero_pending_writes();
        if replayed.encode() != recording.member {
            let recorded =
                decode_member(recording).map_err(|_| differs("the recorded state is damaged"))?;
            return Err(differs(&first_difference(&recorded, &replayed)));
        }
        Ok(())
    }

    /// Replays the next event.
    ///
    /// # Errors
    /// The outputs of the loop iteration differ from the recorded ones.
    pub fn play(&mut self, event: RecordedEvent) -> Result<(), Divergence> {
        self.outputs.clear();
        match event {
            RecordedEvent::Time(now) => self.now = now,
            RecordedEvent::Input(input) => {
                self.inputs += 1;
                self.node.handle(self.now, *input, &mut self.outputs);
                digest::add(&mut self.digest, &self.outputs);
            }
            RecordedEvent::Turn(recorded) => {
                self.iterations += 1;
                let found = self.digest.value() as u32;
                if found != recorded {
                    return Err(Divergence::Outputs { turn: self.iterations, recorded, found });
                }
            }
        }
        Ok(())
    }

    /// The outputs of the last event.
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }

    /// The time of the last event.
    pub const fn now(&self) -> Now {
        self.now
    }

    /// How many inputs were replayed.
    pub const fn inputs(&self) -> u64 {
        self.inputs
    }

    /// How many loop iterations were replayed.
    pub const fn iterations(&self) -> u64 {
        self.iterations
    }

    /// The member.
    pub const fn node(&self) -> &Node {
        &self.node
    }
}
