//! Workloads of the v3 API: the requests of its clients, and the checks on their answers.

mod counter;
mod history;
mod leases;
mod locks;
mod registers;

use std::fmt;

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::interface::v3::{self, LeaseTtl, NodeError};
use quorate_core::proto::kv::{
    Compare, KeyValue, Operand, Operation, PutRequest, RangeRequest, RangeResponse, RequestOp,
    TxnRequest,
};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::{decode_value, encode_value, violation};
use crate::options::Options;
use crate::oracle::Violation;
use crate::rng::SimRng;
use crate::stats::Stats;

/// A client's request.
#[derive(Clone, Debug)]
pub enum V3Op {
    /// A request that goes through the log.
    Write(Proposal),
    /// A linearizable read.
    Read(RangeRequest),
    /// A read that the member answers alone.
    Serializable(RangeRequest),
    /// The renewal of a lease.
    KeepAlive(i64),
    /// A question for the time that is left of a lease.
    TimeToLive(i64),
    /// A call that takes several steps.
    Call(RpcRequest),
}

/// The outcome of a request.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// It was carried out.
    Written {
        /// The answer.
        outcome: v3::WriteOutcome,
        /// The revision of the keyspace after it.
        revision: i64,
    },
    /// Keys were read.
    Read {
        /// The answer.
        response: RangeResponse,
        /// The revision of the keyspace from which they were read.
        revision: i64,
    },
    /// A lease; `None` if there is none with this ID.
    Lease(Option<LeaseTtl>),
    /// The response to a call.
    Answered(Box<RpcResponse>),
    /// The request has certainly changed nothing. The member may have said why.
    Refused(Option<NodeError>),
    /// The client will never know.
    Unknown,
}

/// The requests of one kind of clients.
pub trait Workload: fmt::Debug + Send {
    /// The client's next request.
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op;

    /// Whether the client sends its next request before all members have applied its last one.
    fn skips_delay(&self, _client: usize) -> bool {
        false
    }

    /// Takes the outcome of the client's last request, made at `called` and ended at `now`.
    ///
    /// # Errors
    /// An answer that can never be right.
    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation>;

    /// Judges the whole run at its end. `keys` is the final keyspace, if a member is left that has
    /// it.
    ///
    /// # Errors
    /// A contradiction between the answers, or with the final state.
    fn finish(
        &mut self,
        _stats: &mut Stats,
        _keys: Option<&KeyspaceImage>,
    ) -> Result<(), Violation> {
        Ok(())
    }
}

/// The workloads of a run, each with the number of its clients.
pub fn all(options: &Options) -> Vec<(Box<dyn Workload>, u64)> {
    vec![
        (Box::new(registers::Registers::new(options)), options.v3_registers),
        (Box::new(counter::Counter::new(options)), options.v3_counters),
        (Box::new(leases::LeaseHolders::new(options.v3_leases)), options.v3_leases),
        (Box::new(history::HistoryReaders::new(options.v3_historians)), options.v3_historians),
        (Box::new(locks::Lockers::new(options.v3_lockers)), options.v3_lockers),
    ]
}

/// The ranges that watchers choose from, as `key` and `range_end`.
pub const WATCH_RANGES: [(&str, &str); 6] = [
    ("\0", "\0"),
    ("a", "z"),
    ("register", "registes"),
    ("lease/", "lease0"),
    ("counter", ""),
    ("register0", ""),
];

/// Reads one key.
fn range(key: &str) -> RangeRequest {
    RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..RangeRequest::default() }
}

/// Writes a number.
fn put(key: &str, value: u64, value_bytes: u64) -> PutRequest {
    let (key, value) =
        (Bytes::copy_from_slice(key.as_bytes()), encode_value(value, value_bytes).into());
    PutRequest { key, value, prev_kv: true, ..PutRequest::default() }
}

/// Compares what the operand names, of one key.
fn equal(key: &str, operand: Operand) -> Compare {
    let target = match operand {
        Operand::Version(_) => 0,
        Operand::CreateRevision(_) => 1,
        Operand::ModRevision(_) => 2,
        Operand::Value(_) => 3,
        Operand::Lease(_) => 4,
    };
    let key = Bytes::copy_from_slice(key.as_bytes());
    Compare { target, key, target_union: Some(operand), ..Compare::default() }
}

/// A transaction of these operations.
fn txn(compare: Compare, success: Vec<Operation>, failure: Vec<Operation>) -> TxnRequest {
    let operations = |all: Vec<Operation>| {
        all.into_iter().map(|operation| RequestOp { request: Some(operation) }).collect()
    };
    let (success, failure) = (operations(success), operations(failure));
    TxnRequest { compare: vec![compare], success, failure }
}

/// The number in a key and its revision; zeros if it is absent.
fn value_rev(kv: Option<&KeyValue>) -> (u64, u64) {
    kv.map_or((0, 0), |kv| (decode_value(Some(&kv.value)), kv.mod_revision.unsigned_abs()))
}
