//! The events of a recording, and how inputs are redacted before they are recorded.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::disk::{OpOutput, OpResult};
use crate::base::http::CallResponse;
use crate::base::redact::Redact as _;
use crate::base::time::Now;
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::interface::{Input, Request, TaskResult};
use crate::peer::etcd_transfer::TransferRequest;
use crate::peer::records::NEXT_RECORD_HEADER;
use crate::peer::transfer::{APPLIED_BYTES_HEADER, CheckpointOffer};
use crate::proto::bbolt::read::declared_size;
use crate::raft::{Body, Message};
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::Watch;
use crate::state::v3::keyspace::segment;
use crate::storage::dump::{self, StateSnapshot};
use crate::storage::{snap, wal};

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

/// A borrowed [`RecordedEvent`], for serialization.
#[derive(Serialize)]
pub(super) enum EventRef<'a> {
    Time(Now),
    Input(&'a Input),
    Turn(u32),
}

impl EventRef<'_> {
    pub(super) fn write(&self, events: &mut Vec<u8>) {
        postcard::to_extend(self, events).expect("an event is always serializable");
    }
}

/// Whether a file is a segment, a snapshot, a log file or etcd's database. Any large file counts, in
/// case its magic is corrupt.
pub(super) fn is_checkpoint(file: &[u8]) -> bool {
    file.starts_with(segment::MAGIC)
        || file.starts_with(&snap::MAGIC)
        || file.starts_with(&wal::MAGIC)
        || declared_size(file).is_some()
        || file.len() > 1 << 16
}

/// Whether a response carries a chunk of such a file.
pub(super) fn is_chunk(response: &CallResponse) -> bool {
    [APPLIED_BYTES_HEADER, NEXT_RECORD_HEADER].iter().any(|name| response.header(name).is_some())
}

/// Redacts an input. Returns `None` if it can be recorded as it is.
pub(super) fn redacted(input: &Input, redactor: &Redactor) -> Option<Input> {
    Some(match input {
        // These snapshot messages carry no state, and the member acts on their content.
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
        Input::Computed { call, result } => {
            Input::Computed { call: *call, result: redacted_result(result, redactor)? }
        }
        Input::Peer { message, said: intro } => {
            Input::Peer { message: redactor.message(message)?, said: *intro }
        }
        Input::Client { id, request: Request::Keys(command) } => {
            Input::Client { id: *id, request: Request::Keys(redactor.command(command)?) }
        }
        Input::Client { id, request: Request::Watch(watch) } if redactor.redacts_user_data() => {
            let watch = Watch { path: redactor.path(&watch.path).into_owned(), ..watch.clone() };
            Input::Client { id: *id, request: Request::Watch(watch) }
        }
        Input::Client { id, request: Request::Transfer(request) } => {
            let mut request = request.clone();
            match &mut *request {
                TransferRequest::Begin { message, .. } => message.for_each_data(&mut |_| {}),
                TransferRequest::Chunk { bytes, .. } => *bytes = zeros(bytes.len()),
                _ => return None,
            }
            Input::Client { id: *id, request: Request::Transfer(request) }
        }
        Input::Client { id, request: Request::V3(request) } => {
            let NodeRequest::Write(write) = &**request else { return None };
            let proposal = redactor.proposal(&write.proposal)?;
            let write = WriteRequest { proposal, ..write.clone() };
            Input::Client { id: *id, request: Request::V3(NodeRequest::Write(write).into()) }
        }
        _ => return None,
    })
}

fn redacted_result(result: &TaskResult, redactor: &Redactor) -> Option<TaskResult> {
    Some(match result {
        TaskResult::Largest(largest) if redactor.redacts_user_data() => TaskResult::Largest(
            largest.iter().map(|(prefix, bytes)| (redactor.secret(prefix), *bytes)).collect(),
        ),
        TaskResult::Storage(result) => TaskResult::Storage(result.redacted(redactor)),
        TaskResult::Encoded(bytes) => TaskResult::Encoded(zeros(bytes.len())),
        TaskResult::Piece(chunk) => TaskResult::Piece(chunk.zeroed()),
        TaskResult::Decoded(Ok(state)) => {
            TaskResult::Decoded(StateSnapshot::decode(&state.encode_redacted(redactor)))
        }
        _ => return None,
    })
}

fn zeros(len: usize) -> Bytes {
    alloc::vec![0; len].into()
}
