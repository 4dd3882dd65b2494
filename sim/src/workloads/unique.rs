//! The v2 insert workload: clients append unique values to a directory. In the end, every
//! acknowledged value exists exactly once, under the key in its response; any other at most once.

use std::collections::BTreeMap;

use quorate_core::state::v2::store::{Command, Verb};

use super::{Outcome, ReadFn, V2Op, Workload, decode_value, request};
use crate::report::stats::Stats;
use crate::report::{Subject, Violation};
use crate::rng::SimRng;

const NAME: &str = "acknowledged_writes";
const DIR: &str = "/1/queue";

#[derive(Debug)]
pub(super) struct Inserts {
    /// The value that each client is inserting.
    pending: Vec<u64>,
    /// The acknowledged values, with the key and the index in the response.
    acknowledged: BTreeMap<u64, (String, u64)>,
    last_value: u64,
    /// The values whose clients were told that they had no effect.
    refused: Vec<u64>,
}

impl Inserts {
    pub(super) fn new(clients: u64) -> Self {
        Self {
            pending: vec![0; clients as usize],
            acknowledged: BTreeMap::new(),
            last_value: 0,
            refused: Vec::new(),
        }
    }

    /// Checks that no two acknowledged inserts have the same name or index.
    fn check_distinct(&self) -> Result<(), Violation> {
        let mut names = BTreeMap::new();
        let mut indexes = BTreeMap::new();
        for (value, (name, index)) in &self.acknowledged {
            if let Some(other) = names.insert(name, value).or_else(|| indexes.insert(index, value))
            {
                let detail =
                    format!("inserts {other} and {value} were both acknowledged as {name}");
                return Err(Violation::global(NAME, detail).at(*index).about(Subject::key(name)));
            }
        }
        Ok(())
    }
}

impl Workload for Inserts {
    fn next(&mut self, client: usize, _rng: &mut SimRng) -> V2Op {
        self.last_value += 1;
        self.pending[client] = self.last_value;
        V2Op::Keys(request(Verb::Post, DIR, &self.last_value.to_string()))
    }

    fn on_outcome(
        &mut self,
        client: usize,
        _called: u64,
        _now: u64,
        outcome: &Outcome,
    ) -> Result<(), Violation> {
        let value = self.pending[client];
        self.refused.extend(matches!(outcome, Outcome::Refused).then_some(value));
        let Outcome::Answered { result, .. } = outcome else { return Ok(()) };
        match result {
            Ok(event) if decode_value(event.node.value.as_ref()) == value => {
                let key = (event.node.path.clone(), event.node.modified_index);
                self.acknowledged.insert(value, key);
                Ok(())
            }
            other => Err(Violation::global(NAME, format!("insert {value} got {other:?}"))
                .about(Subject::key(DIR))),
        }
    }

    fn finish(&mut self, _stats: &mut Stats, read: ReadFn<'_>) -> Result<(), Violation> {
        let list = Command { recursive: true, sorted: true, ..request(Verb::Get, DIR, "") };
        let Some(response) = read(&list) else { return self.check_distinct() };
        let nodes = response.result.map(|event| event.node.nodes).unwrap_or_default();
        let mut found = BTreeMap::new();
        for node in nodes {
            let value = decode_value(node.value.as_ref());
            let index = node.modified_index;
            if let Some((other, _)) = found.insert(value, (node.path.clone(), index)) {
                let detail = format!("insert {value} exists twice: {other} and {}", node.path);
                return Err(Violation::global(NAME, detail)
                    .at(index)
                    .about(Subject::key(&node.path)));
            }
        }
        if let Some((path, index)) = self.refused.iter().find_map(|value| found.get(value)) {
            let detail = format!("the insert of {path} was refused, but is applied");
            return Err(Violation::global(NAME, detail).at(*index).about(Subject::key(path)));
        }
        for (value, key) in &self.acknowledged {
            if found.get(value) != Some(key) {
                let detail = format!(
                    "insert {value} was acknowledged as {key:?}, but the last read got {:?}",
                    found.get(value)
                );
                return Err(Violation::global(NAME, detail).at(key.1).about(Subject::key(&key.0)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colliding_inserts_are_detected_without_a_final_read() {
        let check = |keys: [(&str, u64); 2]| {
            let keys = keys.map(|(name, index)| (name.to_owned(), index));
            let acknowledged = (1..).zip(keys).collect();
            let mut inserts = Inserts { acknowledged, ..Inserts::new(0) };
            inserts.finish(&mut Stats::default(), &|_| None)
        };
        assert_eq!(check([("/1/queue/7", 7), ("/1/queue/8", 8)]), Ok(()));
        assert!(check([("/1/queue/7", 7), ("/1/queue/7", 8)]).is_err());
        assert!(check([("/1/queue/7", 7), ("/1/queue/8", 7)]).is_err());
    }
}
