//! The events of a recording.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::hide::Hide as _;
use crate::base::time::Now;
use crate::entry::veil::Veil;
use crate::interface::v3::{Ask, Write};
use crate::interface::{Computed, Input, Request};
use crate::storage::dump::Dump;
use crate::store::Watch;

/// What happened to a member.
#[derive(Clone, Debug, Deserialize)]
pub enum Event {
    /// The time of the inputs that follow.
    Time(Now),
    /// An input.
    Input(Box<Input>),
    /// The end of a turn, with the lower half of the digest of all outputs so far.
    Turn(u32),
}

/// The same, for writing.
#[derive(Serialize)]
pub(super) enum Seen<'a> {
    Time(Now),
    Input(&'a Input),
    Turn(u32),
}

impl Seen<'_> {
    pub(super) fn write(&self, events: &mut Vec<u8>) {
        let written = postcard::to_extend(self, core::mem::take(events));
        *events = written.expect("an event has nothing that cannot be written");
    }
}

/// The input without what must not be recorded. `None` if it has nothing to hide.
pub(super) fn covered(input: &Input, veil: &Veil) -> Option<Input> {
    Some(match input {
        Input::Peer { message, said } => {
            Input::Peer { message: veil.message(message)?, said: *said }
        }
        Input::Client { id, request: Request::Keys(command) } => {
            Input::Client { id: *id, request: Request::Keys(veil.command(command)?) }
        }
        Input::Client { id, request: Request::Watch(watch) } if veil.hides_values() => {
            let watch = Watch { path: veil.path(&watch.path).into_owned(), ..watch.clone() };
            Input::Client { id: *id, request: Request::Watch(watch) }
        }
        Input::Computed { call, result: Computed::Largest(largest) } if veil.hides_values() => {
            let hidden = largest.iter().map(|(prefix, bytes)| (veil.secret(prefix), *bytes));
            Input::Computed { call: *call, result: Computed::Largest(hidden.collect()) }
        }
        Input::Client { id, request: Request::V3(ask) } => {
            let Ask::Write(write) = &**ask else { return None };
            let proposal = veil.proposal(&write.proposal)?;
            let write = Write { proposal, ..write.clone() };
            Input::Client { id: *id, request: Request::V3(Ask::Write(write).into()) }
        }
        Input::Computed { call, result: Computed::Encoded(bytes) } => {
            let zeros = alloc::vec![0; bytes.len()].into();
            Input::Computed { call: *call, result: Computed::Encoded(zeros) }
        }
        Input::Computed { call, result: Computed::Piece(piece) } => {
            Input::Computed { call: *call, result: Computed::Piece(piece.blank()) }
        }
        Input::Computed { call, result: Computed::Decoded(Ok(dump)) } => {
            let dump = Dump::decode(&dump.encode_covered(veil));
            Input::Computed { call: *call, result: Computed::Decoded(dump) }
        }
        _ => return None,
    })
}
