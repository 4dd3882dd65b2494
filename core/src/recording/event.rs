//! The events of a recording.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{Done, Found};
use crate::base::hide::Hide as _;
use crate::base::http::Answer;
use crate::base::time::Now;
use crate::entry::veil::Veil;
use crate::interface::v3::{Ask, Write};
use crate::interface::{Computed, Input, Request};
use crate::keyspace::segment;
use crate::raft::{Body, Message};
use crate::storage::dump::{self, Dump};
use crate::storage::snap;
use crate::store::Watch;
use crate::wire::transfer::{APPLIED_BYTES, Offer};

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

/// Whether a file is a segment or a snapshot. A large one counts even if its start is damaged.
pub(super) fn is_checkpoint(file: &[u8]) -> bool {
    file.starts_with(segment::MAGIC) || file.starts_with(&snap::MAGIC) || file.len() > 1 << 16
}

/// Whether an answer has a part of such a file.
pub(super) fn is_chunk(answer: &Answer) -> bool {
    answer.header(APPLIED_BYTES).is_some()
}

/// The input without what must not be recorded. `None` if it has nothing to hide.
pub(super) fn covered(input: &Input, veil: &Veil) -> Option<Input> {
    let zeros = |len| alloc::vec![0; len].into();
    Some(match input {
        // Neither has any of the state, and the member acts on their content.
        Input::Peer { message: Message { body: Body::Snapshot(snapshot), .. }, .. }
            if Offer::is_one(&snapshot.data) || snapshot.data == dump::ETCD_V3 =>
        {
            return None;
        }
        Input::Disk(Done { ticket, result: Ok(Found::Bytes(file)) }) if is_checkpoint(file) => {
            Input::Disk(Done { ticket: *ticket, result: Ok(Found::Bytes(zeros(file.len()))) })
        }
        Input::Http { call, result: Ok(answer) } if is_chunk(answer) => {
            let answer = Answer { body: zeros(answer.body.len()), ..answer.clone() };
            Input::Http { call: *call, result: Ok(answer) }
        }
        Input::Computed { call, result: Computed::Checkpoint(outcome) } => {
            Input::Computed { call: *call, result: Computed::Checkpoint(outcome.covered(veil)) }
        }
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
            Input::Computed { call: *call, result: Computed::Encoded(zeros(bytes.len())) }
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
