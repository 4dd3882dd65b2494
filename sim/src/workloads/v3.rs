//! The v3 workloads: each generates client requests and checks the responses.

mod counter;
mod elections;
mod history;
mod leases;
mod locks;
mod registers;
mod streams;
mod tenants;
mod wide;

use std::fmt;

use bytes::Bytes;
use quorate_core::proto::kv::{
    Compare, KeyValue, Operand, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use quorate_core::state::v3::keyspace::KeyspaceImage;
pub use streams::StreamClient;

use super::{decode_value, encode_value, with_clients};
pub use crate::environment::requests::v3::{Outcome, V3Op};
use crate::options::Options;
use crate::report::Violation;
use crate::report::stats::Stats;
use crate::rng::SimRng;

/// The requests and the checks of one kind of client.
pub trait Workload: fmt::Debug + Send {
    /// Generates the client's next request.
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V3Op;

    /// Whether a world may add clients that send their requests in bursts.
    fn allows_bursts(&self) -> bool {
        false
    }

    /// Whether the client sends its next request before all members have applied its last one.
    fn skips_delay(&self, _client: usize) -> bool {
        false
    }

    /// Checks the outcome of the client's last request, sent at `called` and completed at `now`.
    ///
    /// # Errors
    /// The response can never be correct.
    fn on_outcome(
        &mut self,
        client: usize,
        called: u64,
        now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation>;

    /// Checks the whole run at its end. `keys` is the final keyspace, if a member is left.
    ///
    /// # Errors
    /// The responses contradict each other, or the final state.
    fn finish(
        &mut self,
        _stats: &mut Stats,
        _keys: Option<&KeyspaceImage>,
    ) -> Result<(), Violation> {
        Ok(())
    }
}

/// Creates the v3 workloads of a run, and their clients, like [`super::all`].
pub fn all<C>(
    options: &Options,
    new: impl Fn(usize, usize) -> C,
) -> (Vec<Box<dyn Workload>>, Vec<C>) {
    let workloads: [(Box<dyn Workload>, u64); _] = [
        (Box::new(registers::Registers::new(options)), options.v3_registers),
        (Box::new(counter::Counter::new(options)), options.v3_counters),
        (Box::new(leases::LeaseHolders::new(options)), options.v3_leases),
        (Box::new(wide::WideClients::new(options)), options.v3_wide),
        (Box::new(history::HistoryReaders::new(options.v3_historians)), options.v3_historians),
        (Box::new(locks::Lockers::new(options.v3_lockers)), options.v3_lockers),
        (Box::new(elections::Candidates::new(options.v3_candidates)), options.v3_candidates),
        (Box::new(tenants::Tenants::new(options)), options.v3_tenants),
    ];
    with_clients(workloads.into(), new)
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
    let key = Bytes::copy_from_slice(key.as_bytes());
    let value = encode_value(value, value_bytes).into();
    PutRequest { key, value, prev_kv: true, ..PutRequest::default() }
}

/// Compares a field of one key with the operand.
fn compare_equal(key: &str, operand: Operand) -> Compare {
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
    TxnRequest {
        compare: vec![compare],
        success: operations(success),
        failure: operations(failure),
    }
}

/// The number in a key and its revision; zeros if it is absent.
fn value_and_revision(kv: Option<&KeyValue>) -> (u64, u64) {
    kv.map_or((0, 0), |kv| (decode_value(Some(&kv.value)), kv.mod_revision.unsigned_abs()))
}
