//! The v2 counter workload: all clients increment one key by compare-and-swap. In the end, it must
//! have counted every acknowledged increment once, and every unknown one at most once.

use bytes::Bytes;
use quorate_core::state::v2::store::{self, Command, StoreErrorCode, Verb};

use super::{Outcome, ReadFn, V2Op, Workload, decode_value, encode_value, request};
use crate::options::Options;
use crate::report::stats::Stats;
use crate::report::{Subject, Violation};
use crate::rng::SimRng;

const NAME: &str = "counter";
const PATH: &str = "/1/counter";

#[derive(Debug)]
pub(super) struct Counter {
    clients: Vec<Client>,
    acknowledged: u64,
    unknown: u64,
    /// The highest value that any client has received.
    highest: u64,
    value_bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Client {
    /// The value and the index that the client knows, if they may still be current. A missing
    /// counter has the value 0.
    read: Option<(u64, u64)>,
    /// The value that the current request tries to write.
    target: Option<u64>,
}

impl Counter {
    pub(super) fn new(options: &Options) -> Self {
        let clients = vec![Client::default(); options.counters as usize];
        let value_bytes = options.value_bytes;
        Self { clients, acknowledged: 0, unknown: 0, highest: 0, value_bytes }
    }
}

fn value_and_index(result: &Result<store::StoreEvent, store::StoreError>) -> Option<(u64, u64)> {
    match result {
        Ok(event) => Some((decode_value(event.node.value.as_ref()), event.node.modified_index)),
        Err(error) if error.code == StoreErrorCode::KeyNotFound => Some((0, 0)),
        Err(_) => None,
    }
}

impl Workload for Counter {
    fn next(&mut self, client: usize, rng: &mut SimRng) -> V2Op {
        let state = &mut self.clients[client];
        let Some((value, index)) = state.read.take() else {
            return V2Op::Keys(request(Verb::Get, PATH, ""));
        };
        state.target = Some(value + 1);
        let put = request(Verb::Put, PATH, &encode_value(value + 1, self.value_bytes));
        let by_index = rng.coin();
        V2Op::Keys(match value {
            0 => Command { prev_exist: Some(false), ..put },
            _ if by_index => Command { prev_index: index, ..put },
            _ => Command { prev_value: Bytes::from(encode_value(value, self.value_bytes)), ..put },
        })
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let state = &mut self.clients[client];
        let target = state.target.take();
        if let Outcome::Answered { result, .. } = outcome {
            let seen = value_and_index(result).map_or(0, |(value, _)| value);
            self.highest = self.highest.max(seen);
        }
        match (target, outcome) {
            (_, Outcome::Refused) | (None, Outcome::Unknown) => {}
            (Some(_), Outcome::Unknown) => self.unknown += 1,
            (None, Outcome::Answered { result, .. }) => state.read = value_and_index(result),
            (Some(value), Outcome::Answered { result: Ok(event), .. }) => {
                if decode_value(event.node.value.as_ref()) != value {
                    let detail = format!("the increment to {value} got the response {event:?}");
                    return Err(Violation::global(NAME, detail)
                        .at(event.index)
                        .about(Subject::key(PATH)));
                }
                self.acknowledged += 1;
                state.read = value_and_index(&Ok(event.clone()));
            }
            // Another client was faster.
            (Some(_), Outcome::Answered { result: Err(_), .. }) => {}
        }
        Ok(())
    }

    fn finish(&mut self, _stats: &mut Stats, read: ReadFn<'_>) -> Result<(), Violation> {
        let Self { acknowledged, unknown, highest, .. } = *self;
        let last = read(&request(Verb::Get, PATH, "")).map(|response| response.result);
        let counted = match &last {
            Some(result) => value_and_index(result).map(|(value, _)| value),
            // Each acknowledged increment returned its own value.
            None => Some(highest),
        };
        if counted.is_some_and(|value| (acknowledged..=acknowledged + unknown).contains(&value)) {
            return Ok(());
        }
        let detail = format!(
            "{acknowledged} increments were acknowledged and {unknown} have an unknown outcome, \
             but the last read got {last:?}; the highest value seen is {highest}"
        );
        Err(Violation::global(NAME, detail).about(Subject::key(PATH)))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::interface::IndexStamp;
    use quorate_core::state::v2::store::{Command, Store, Verb};

    use super::*;
    use crate::environment::machine::ReadResponse;

    /// A store after so many increments.
    fn store(increments: u64) -> Store {
        let mut store = Store::new();
        for value in 1..=increments {
            let value = Bytes::from(value.to_string());
            store.apply(&Command { value, ..Command::new(Verb::Put, PATH) });
        }
        store
    }

    fn counter(highest: u64, acknowledged: u64, unknown: u64) -> Counter {
        Counter { highest, acknowledged, unknown, ..Counter::new(&Options::default()) }
    }

    fn check_counter(counted: u64, acknowledged: u64, unknown: u64) -> Result<(), Violation> {
        let mut counter = counter(0, acknowledged, unknown);
        let store = store(counted);
        let read = |request: &Command| {
            let result = store.as_image().read(&request.path, false);
            Some(ReadResponse { result, stamp: IndexStamp::default() })
        };
        counter.finish(&mut Stats::default(), &read)
    }

    #[test]
    fn lost_or_duplicated_increment_is_detected() {
        assert_eq!(check_counter(0, 0, 0), Ok(()));
        assert_eq!(check_counter(7, 7, 0), Ok(()));
        assert_eq!(check_counter(9, 7, 2), Ok(()));
        assert!(check_counter(6, 7, 2).is_err(), "an increment was lost");
        assert!(check_counter(10, 7, 2).is_err(), "an increment was counted twice");
    }

    #[test]
    fn highest_seen_value_is_checked_without_a_final_read() {
        let check = |highest, acknowledged, unknown| {
            counter(highest, acknowledged, unknown).finish(&mut Stats::default(), &|_| None)
        };
        assert_eq!(check(0, 0, 3), Ok(()));
        assert_eq!(check(9, 7, 2), Ok(()));
        assert!(check(6, 7, 2).is_err(), "two acknowledged increments wrote the same value");
        assert!(check(10, 7, 2).is_err(), "an increment was counted twice");
    }
}
