//! Runs a member again, from a recording.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Debug;

use thiserror::Error;

use super::diff::first_difference;
use super::{RecordedEvent, Recording, RecordingError, digest};
use crate::base::digest::Digest;
use crate::base::time::Now;
use crate::interface::Output;
use crate::node::{MemberCopy, Node};
use crate::storage::dump::{StateSnapshot, V3State};

/// A member that does again what was recorded.
#[derive(Debug)]
pub struct Replayer {
    node: Node,
    now: Now,
    digest: Digest,
    outputs: Vec<Output>,
    inputs: u64,
    turns: u64,
}

/// The replay has not done what the member did. That is a bug, or the program is another one.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Divergence {
    /// Something else happened in a turn.
    #[error("in turn {turn}, the outputs have the digest {found:08x} and not {recorded:08x}")]
    Outputs {
        /// The turn, counted from the start of the replay.
        turn: u64,
        /// The digest of the recording.
        recorded: u32,
        /// That of the replay.
        found: u32,
    },
    /// The member is another one at the start of the next file.
    #[error("after turn {turn}, the member differs from the recorded one: {part}")]
    Member {
        /// The turn, counted from the start of the replay.
        turn: u64,
        /// What differs.
        part: String,
    },
}

/// What stays equal in a state if its keys get other names.
fn state_summary(state: &StateSnapshot) -> impl PartialEq + Debug + use<> {
    let keys = state.v3.as_ref().map(|V3State { keys, users, .. }| {
        (keys.revision(), keys.compacted(), keys.len(), users.version())
    });
    (state.store.index(), state.store.bytes(), keys)
}

fn decode_member(recording: &Recording) -> Result<MemberCopy, RecordingError> {
    let read = |state| MemberCopy::decode(&recording.member, state);
    StateSnapshot::decode(&recording.state).and_then(read).map_err(RecordingError::Damaged)
}

impl Replayer {
    /// The member as it was at the start of a recording.
    ///
    /// # Errors
    /// The recording is damaged.
    pub fn begin(recording: &Recording) -> Result<Self, RecordingError> {
        let node = decode_member(recording)?.into();
        let (now, digest) = (recording.head.began, Digest::default());
        Ok(Self { node, now, digest, outputs: Vec::new(), inputs: 0, turns: 0 })
    }

    /// Goes on with the next recording, if the member is now what it was then.
    ///
    /// # Errors
    /// It differs.
    pub fn resume(&mut self, recording: &Recording) -> Result<(), Divergence> {
        self.digest = Digest::default();
        let differs = |part: &str| Divergence::Member { turn: self.turns, part: part.into() };
        // The member could be copied then, so it can be copied now.
        let mut replayed = self.node.copy().ok_or_else(|| differs("it cannot be copied now"))?;
        let state = replayed.state();
        if recording.head.hides_values {
            // Other names have another order, which shows in the form of the state.
            let recorded = StateSnapshot::decode(&recording.state);
            let recorded = recorded.map_err(|_| differs("the recorded one is damaged"))?;
            let (recorded, found) = (state_summary(&recorded), state_summary(&state));
            if recorded != found {
                return Err(differs(&first_difference(&recorded, &found)));
            }
        } else if state.encode() != recording.state {
            return Err(differs("its replicated state"));
        }
        replayed.zero();
        if replayed.encode() != recording.member {
            let recorded =
                decode_member(recording).map_err(|_| differs("the recorded one is damaged"))?;
            return Err(differs(&first_difference(&recorded, &replayed)));
        }
        Ok(())
    }

    /// Does what the next event says.
    ///
    /// # Errors
    /// The member did something else then.
    pub fn play(&mut self, event: RecordedEvent) -> Result<(), Divergence> {
        self.outputs.clear();
        match event {
            RecordedEvent::Time(now) => self.now = now,
            RecordedEvent::Input(input) => {
                self.inputs += 1;
                self.node.handle(self.now, *input, &mut self.outputs);
                self.outputs.iter().for_each(|output| digest::add(&mut self.digest, output));
            }
            RecordedEvent::Turn(recorded) => {
                self.turns += 1;
                let found = self.digest.value() as u32;
                if found != recorded {
                    return Err(Divergence::Outputs { turn: self.turns, recorded, found });
                }
            }
        }
        Ok(())
    }

    /// What the member did at the last event.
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

    /// How many turns were replayed.
    pub const fn turns(&self) -> u64 {
        self.turns
    }

    /// The member.
    pub const fn node(&self) -> &Node {
        &self.node
    }
}
