//! The v3 counter workload: clients increment one key by a transaction that compares its
//! `mod_revision`. In the end, it must have counted every acknowledged increment once, and every
//! increment with an unknown outcome at most once.

use quorate_core::interface::v3;
use quorate_core::proto::kv::{self, Operand, Operation};
use quorate_core::proto::log::Proposal;
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::{Outcome, V3Op, Workload, compare_equal, put, range, txn, value_and_revision};
use crate::options::Options;
use crate::report::stats::Stats;
use crate::report::{Subject, Violation};
use crate::rng::SimRng;

const NAME: &str = "counter";
const KEY: &str = "counter";

#[derive(Debug)]
pub(super) struct Counter {
    clients: Vec<Client>,
    acknowledged: u64,
    unknown: u64,
    value_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Client {
    /// The value and the revision that the client knows, if they may still be current.
    read: Option<(u64, u64)>,
    /// Whether the current request is an increment.
    is_increment: bool,
}

impl Counter {
    pub(super) fn new(options: &Options) -> Self {
        let clients = vec![Client::default(); options.v3_counters as usize];
        Self { clients, acknowledged: 0, unknown: 0, value_bytes: options.value_bytes }
    }
}

impl Workload for Counter {
    fn next(&mut self, client: usize, _rng: &mut SimRng) -> V3Op {
        let state = &mut self.clients[client];
        let read = state.read.take();
        state.is_increment = read.is_some();
        let Some((value, revision)) = read else { return V3Op::Read(range(KEY)) };
        let increment = Operation::Put(put(KEY, value + 1, self.value_bytes));
        let compare = compare_equal(KEY, Operand::ModRevision(revision.cast_signed()));
        let otherwise = Operation::Range(range(KEY));
        V3Op::Write(Proposal::Txn(txn(compare, vec![increment], vec![otherwise])))
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let state = &mut self.clients[client];
        match outcome {
            Outcome::Read { response, .. } => {
                state.read = Some(value_and_revision(response.kvs.first()));
            }
            Outcome::Written { outcome: v3::WriteOutcome::Txn(response), .. } => {
                self.acknowledged += u64::from(response.succeeded);
                // The response has the current value if another client was faster.
                let part = response.responses.first().and_then(|part| part.response.as_ref());
                if let Some(kv::OpResponse::Range(read)) = part {
                    state.read = Some(value_and_revision(read.kvs.first()));
                }
            }
            Outcome::Unknown => self.unknown += u64::from(state.is_increment),
            _ => {}
        }
        Ok(())
    }

    fn finish(
        &mut self,
        _stats: &mut Stats,
        keys: Option<&KeyspaceImage>,
    ) -> Result<(), Violation> {
        let Some(Ok(read)) = keys.map(|keys| keys.range(&range(KEY))) else { return Ok(()) };
        let (value, _) = value_and_revision(read.kvs.first());
        let Self { acknowledged, unknown, .. } = *self;
        if (acknowledged..=acknowledged + unknown).contains(&value) {
            return Ok(());
        }
        let detail = format!(
            "{acknowledged} increments were acknowledged and {unknown} have an unknown outcome, \
             but the counter of the v3 API is at {value}"
        );
        Err(Violation::global(NAME, detail).about(Subject::key(KEY)))
    }
}
