//! The events of a recording.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{OpOutput, OpResult};
use crate::base::http::CallResponse;
use crate::base::redact::Redact as _;
use crate::base::time::Now;
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::interface::{Input, Request, TaskResult};
use crate::peer::transfer::{APPLIED_BYTES_HEADER, CheckpointOffer};
use crate::raft::{Body, Message};
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::Watch;
use crate::state::v3::keyspace::segment;
use crate::storage::dump::{self, StateSnapshot};
use crate::storage::snap;

/// What happened to a member.
#[derive(Clone, Debug, Deserialize)]
pub enum RecordedEvent {
    /// The time of the inputs that follow.
    Time(Now),
    /// An input.
    Input(Box<Input>),
    /// The end of a turn, with the lower half of the digest of all outputs so far.
    Turn(u32),
}

/// The same, for writing.
#[derive(Serialize)]
pub(super) enum EventRef<'a> {
    Time(Now),
    Input(&'a Input),
    Turn(u32),
}

impl EventRef<'_> {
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
pub(super) fn is_chunk(response: &CallResponse) -> bool {
    response.header(APPLIED_BYTES_HEADER).is_some()
}

/// The input without what must not be recorded. `None` if it has nothing to hide.
pub(super) fn redacted(input: &Input, redactor: &Redactor) -> Option<Input> {
    let zeros = |len| alloc::vec![0; len].into();
    Some(match input {
        // Neither has any of the state, and the member acts on their content.
        Input::Peer { message: Message { body: Body::Snapshot(snapshot), .. }, .. }
            if CheckpointOffer::is_offer(&snapshot.data) || snapshot.data == dump::ETCD_V3 =>
        {
            return None;
        }
        Input::Disk(OpResult { ticket, result: Ok(OpOutput::Bytes(file)) })
            if is_checkpoint(file) =>
        {
            Input::Disk(OpResult {
                ticket: *ticket,
                result: Ok(OpOutput::Bytes(zeros(file.len()))),
            })
        }
        Input::Http { call, result: Ok(response) } if is_chunk(response) => {
            let response = CallResponse { body: zeros(response.body.len()), ..response.clone() };
            Input::Http { call: *call, result: Ok(response) }
        }
        Input::Computed { call, result: TaskResult::Checkpoint(outcome) } => Input::Computed {
            call: *call,
            result: TaskResult::Checkpoint(outcome.redacted(redactor)),
        },
        Input::Peer { message, said: intro } => {
            Input::Peer { message: redactor.message(message)?, said: *intro }
        }
        Input::Client { id, request: Request::Keys(command) } => {
            Input::Client { id: *id, request: Request::Keys(redactor.command(command)?) }
        }
        Input::Client { id, request: Request::Watch(watch) } if redactor.hides_values() => {
            let watch = Watch { path: redactor.path(&watch.path).into_owned(), ..watch.clone() };
            Input::Client { id: *id, request: Request::Watch(watch) }
        }
        Input::Computed { call, result: TaskResult::Largest(largest) }
            if redactor.hides_values() =>
        {
            let masked = largest.iter().map(|(prefix, bytes)| (redactor.secret(prefix), *bytes));
            Input::Computed { call: *call, result: TaskResult::Largest(masked.collect()) }
        }
        Input::Client { id, request: Request::V3(request) } => {
            let NodeRequest::Write(write) = &**request else { return None };
            let proposal = redactor.proposal(&write.proposal)?;
            let write = WriteRequest { proposal, ..write.clone() };
            Input::Client { id: *id, request: Request::V3(NodeRequest::Write(write).into()) }
        }
        Input::Computed { call, result: TaskResult::Encoded(bytes) } => {
            Input::Computed { call: *call, result: TaskResult::Encoded(zeros(bytes.len())) }
        }
        Input::Computed { call, result: TaskResult::Piece(chunk) } => {
            Input::Computed { call: *call, result: TaskResult::Piece(chunk.zeroed()) }
        }
        Input::Computed { call, result: TaskResult::Decoded(Ok(state)) } => {
            let state = StateSnapshot::decode(&state.encode_redacted(redactor));
            Input::Computed { call: *call, result: TaskResult::Decoded(state) }
        }
        _ => return None,
    })
}
