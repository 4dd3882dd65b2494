//! The writes of a bootstrap run. Each appends a new number to one v2 directory.

use std::collections::BTreeSet;

use serde_json::Value;

/// The numbers that were sent, and those that were acknowledged.
#[derive(Clone, Debug, Default)]
pub(crate) struct Writes {
    sent: u64,
    pub(crate) acknowledged: BTreeSet<u64>,
}

impl Writes {
    pub(crate) const fn next_number(&mut self) -> u64 {
        self.sent += 1;
        self.sent
    }

    /// Checks that a listing of the directory has each acknowledged number, and none twice.
    pub(crate) fn check(&self, listing: &Value) -> Result<(), String> {
        let mut found = BTreeSet::new();
        for node in listing["node"]["nodes"].as_array().into_iter().flatten() {
            let number = node["value"].as_str().and_then(|text| text.parse().ok());
            if !number.is_some_and(|number| found.insert(number)) {
                return Err(format!("has a write that was changed or applied twice: {node}"));
            }
        }
        let lost = self.acknowledged.difference(&found).next();
        lost.map_or(Ok(()), |number| Err(format!("lacks the acknowledged write {number}")))
    }
}
