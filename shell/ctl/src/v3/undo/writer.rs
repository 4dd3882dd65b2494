//! Writes changes in transactions that succeed only if their keys are unchanged.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::api::v3::{RpcError, RpcRequest};
use quorate_core::proto::kv::{
    Compare, CompareTarget, DeleteRangeRequest, KeyValue, Operand, Operation, PutRequest,
    RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use quorate_shell::Platform;

use super::quote;
use crate::failure::CliError;
use crate::v3::Context;
use crate::v3::client::CallError;
use crate::v3::report::Printer;

/// The default of `-max-txn-ops`.
const BATCH_KEYS: usize = 128;
const BATCH_BYTES: usize = 512 << 10;

/// The wanted state of one key.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Change {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    /// `None` deletes the key.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(super) value: Option<Bytes>,
    #[prost(int64, tag = "3")]
    pub(super) lease: i64,
    /// The revision of the key's last write; 0 if it is absent.
    #[prost(int64, tag = "4")]
    pub(super) guard: i64,
}

impl Change {
    pub(super) fn is_met_by(&self, found: Option<&KeyValue>) -> bool {
        found.map(|kv| (&kv.value, kv.lease))
            == self.value.as_ref().map(|value| (value, self.lease))
    }

    fn to_operation(&self) -> (Compare, RequestOp) {
        let Self { key, value, lease, guard } = self.clone();
        let compare = Compare {
            key: key.clone(),
            target: CompareTarget::Mod.into(),
            target_union: Some(Operand::ModRevision(guard)),
            ..Compare::default()
        };
        let request = match value {
            Some(value) => Operation::Put(PutRequest { key, value, lease, ..Default::default() }),
            None => Operation::DeleteRange(DeleteRangeRequest { key, ..Default::default() }),
        };
        (compare, RequestOp { request: Some(request) })
    }
}

pub(super) struct GuardedWriter<'a, P> {
    context: &'a Context<'a, P>,
    batch: Vec<Change>,
    bytes: usize,
    pub(super) skipped: BTreeSet<Bytes>,
}

impl<'a, P: Platform> GuardedWriter<'a, P> {
    pub(super) const fn new(context: &'a Context<'a, P>) -> Self {
        Self { context, batch: Vec::new(), bytes: 0, skipped: BTreeSet::new() }
    }

    /// Begins a new transaction, unless so many keys and bytes fit into this one.
    pub(super) async fn make_room(&mut self, keys: usize, bytes: usize) -> Result<(), CliError> {
        if self.batch.len() + keys > BATCH_KEYS || self.bytes + bytes > BATCH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    pub(super) async fn push(&mut self, change: Change) -> Result<(), CliError> {
        self.make_room(1, change.encoded_len()).await?;
        self.bytes += change.encoded_len();
        self.batch.push(change);
        Ok(())
    }

    /// Writes the batch. A part that fails is halved, until the keys at fault are found.
    pub(super) async fn flush(&mut self) -> Result<(), CliError> {
        let Context { client, printer, .. } = self.context;
        let batch = std::mem::take(&mut self.batch);
        self.bytes = 0;
        let mut parts = vec![&batch[..]];
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            let (compare, success) = part.iter().map(Change::to_operation).unzip();
            let txn = RpcRequest::Txn(TxnRequest { compare, success, failure: Vec::new() });
            let refusal = match client.call_repeatable::<TxnResponse>(&txn).await {
                Ok(response) if response.succeeded => continue,
                Ok(_) => None,
                Err(cause) if depends_on_keys(&cause) => Some(cause),
                Err(cause) => return Err(cause.into()),
            };
            let [change] = part else {
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
                continue;
            };
            let cause = match refusal {
                Some(cause) if cause.is(RpcError::LeaseNotFound) => lease_is_gone(change),
                Some(cause) if cause.is_permission_denied() && change.lease != 0 => {
                    format!(
                        "permission denied for it, or for another key of its lease {:x}",
                        change.lease
                    )
                }
                Some(cause) => cause.summary(),
                None => {
                    // An attempt whose response was lost may have written it.
                    let read = RangeRequest { key: change.key.clone(), ..Default::default() };
                    let found: RangeResponse = client.call(RpcRequest::Range(read)).await?;
                    if change.is_met_by(found.kvs.first()) {
                        continue;
                    }
                    "another client has changed it meanwhile".to_owned()
                }
            };
            self.skipped.insert(Bytes::copy_from_slice(&change.key));
            printer.line(describe_skip(*printer, change, &cause))?;
        }
        Ok(())
    }
}

fn depends_on_keys(cause: &CallError) -> bool {
    let errors = [RpcError::LeaseNotFound, RpcError::TooManyOperations, RpcError::RequestTooLarge];
    errors.into_iter().any(|error| cause.is(error))
        || cause.is_message_too_large()
        || cause.is_permission_denied()
}

pub(super) fn lease_is_gone(change: &Change) -> String {
    format!("its lease {:x} is gone", change.lease)
}

pub(super) fn describe_skip(printer: Printer, change: &Change, cause: &str) -> String {
    format!("skip {}: {cause}", quote(printer, &change.key))
}
