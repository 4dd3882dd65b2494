//! Writes a recording.
//!
//! The loop of a member only writes down its inputs. All that takes long is left to another thread: it
//! gets [pieces](Piece), and turns them into the content of a file.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::event::{Seen, covered, is_checkpoint, is_chunk};
use super::frame::{self, Kind};
use super::{Head, Veil, digest};
use crate::base::digest::Digest;
use crate::base::disk::{Done, Found};
use crate::base::time::Now;
use crate::interface::{Computed, Input, Output};
use crate::node::MemberCopy;
use crate::raft::{Body, Message};

/// Writes down what happens to a member.
#[derive(Debug)]
pub struct Tape {
    veil: Veil,
    events: Vec<u8>,
    now: Now,
    digest: Digest,
    pieces: Vec<Piece>,
}

/// A part of a recording that is not in its final form yet.
#[derive(Debug)]
pub enum Piece {
    /// The beginning of a file.
    Start(Box<(Head, MemberCopy)>),
    /// Events.
    Events(Vec<u8>),
    /// An input that is large, or takes long to write.
    Large(Box<Input>),
}

impl Tape {
    /// Begins with a copy of the member, which must be taken at the end of a turn.
    pub fn begin(head: Head, copy: MemberCopy, veil: Veil) -> Self {
        let (now, digest) = (Now::default(), Digest::default());
        let pieces = Vec::from([Piece::Start(Box::new((head, copy)))]);
        Self { veil, events: Vec::new(), now, digest, pieces }
    }

    /// Writes down an input, before the member handles it.
    pub fn input(&mut self, now: Now, input: &Input) {
        if self.now != now {
            self.now = now;
            Seen::Time(now).write(&mut self.events);
        }
        if is_large(input) {
            self.cut();
            self.pieces.push(Piece::Large(Box::new(input.clone())));
        } else {
            let covered = covered(input, &self.veil);
            Seen::Input(covered.as_ref().unwrap_or(input)).write(&mut self.events);
        }
    }

    /// Takes note of what the member did then.
    pub fn outputs(&mut self, outputs: &[Output]) {
        outputs.iter().for_each(|output| digest::add(&mut self.digest, output));
    }

    /// Ends a turn.
    pub fn turn(&mut self) {
        Seen::Turn(self.digest.value() as u32).write(&mut self.events);
    }

    /// How many bytes of events wait to be taken.
    pub fn waiting(&self) -> usize {
        self.events.len()
    }

    /// Takes all that was written since the last time.
    pub fn take(&mut self) -> Vec<Piece> {
        self.cut();
        core::mem::take(&mut self.pieces)
    }

    fn cut(&mut self) {
        if !self.events.is_empty() {
            let room = Vec::with_capacity(self.events.len());
            self.pieces.push(Piece::Events(core::mem::replace(&mut self.events, room)));
        }
    }
}

fn is_large(input: &Input) -> bool {
    match input {
        Input::Peer { message: Message { body: Body::Snapshot(_), .. }, .. } => true,
        Input::Computed { result, .. } => matches!(
            result,
            Computed::Encoded(_)
                | Computed::Piece(_)
                | Computed::Decoded(_)
                | Computed::Checkpoint(_)
        ),
        Input::Disk(Done { result: Ok(Found::Bytes(file)), .. }) => is_checkpoint(file),
        Input::Http { result: Ok(answer), .. } => is_chunk(answer),
        _ => false,
    }
}

impl Piece {
    /// About how many bytes it takes in memory, besides what it shares with the member.
    pub fn len(&self) -> usize {
        match self {
            Self::Events(events) => events.len(),
            Self::Large(input) => match &**input {
                Input::Http { result: Ok(answer), .. } => answer.body.len(),
                _ => 0,
            },
            Self::Start(_) => 0,
        }
    }

    /// Whether it takes no memory of its own.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds the piece to the content of a file. This can take long.
    pub fn write(self, veil: &Veil, out: &mut Vec<u8>) {
        let mut events = match self {
            Self::Start(start) => {
                let (head, mut copy) = *start;
                frame::begin(out);
                let head = postcard::to_allocvec(&head).expect("a head has only text and numbers");
                frame::push(out, Kind::Head, &head);
                frame::push(out, Kind::State, &copy.state().encode_covered(veil));
                copy.cover(veil);
                let mut member = copy.encode();
                veil.scrub(&mut member);
                return frame::push(out, Kind::Member, &member);
            }
            Self::Events(events) => events,
            Self::Large(input) => {
                let mut events = Vec::new();
                Seen::Input(covered(&input, veil).as_ref().unwrap_or(&input)).write(&mut events);
                events
            }
        };
        veil.scrub(&mut events);
        frame::push(out, Kind::Events, &events);
    }
}
