//! The `fairness` oracle: a flood of writes waits in the driver, and another client's write passes it.
//!
//! That write is the *probe*. The oracle counts puts, so delays and pauses do not affect it.

use std::collections::BTreeSet;

use quorate_core::base::id::ClientId;

use super::Violation;

const NAME: &str = "fairness";

/// The largest window holds 1.5 puts for each place of the driver's queues. The node may get as many
/// again before it learns that those were canceled.
const PUTS_PER_PLACE: usize = 3;

/// One flood at one process.
#[derive(Debug)]
pub struct Fairness {
    node: usize,
    limit: usize,
    /// The puts of the flood that the node has, which are ahead of any new write.
    pending: BTreeSet<ClientId>,
    /// The puts that were applied since the driver is known to have the probe.
    overtaking: Option<usize>,
}

impl Fairness {
    /// Creates the oracle for a driver whose queues have the length `queue`.
    pub const fn new(node: usize, queue: usize) -> Self {
        Self { node, limit: PUTS_PER_PLACE * queue, pending: BTreeSet::new(), overtaking: None }
    }

    /// Checks a put of the flood that reaches the node.
    ///
    /// # Errors
    /// The driver does not hold the flood back.
    pub fn on_put(&mut self, id: ClientId) -> Result<(), Violation> {
        self.pending.insert(id);
        self.check(self.pending.len(), self.limit, "are pending in the node")
    }

    /// Records that any request was answered or canceled.
    pub fn on_end(&mut self, id: ClientId, is_applied: bool) {
        if self.pending.remove(&id) && is_applied {
            self.overtaking = self.overtaking.map(|count| count + 1);
        }
    }

    /// Records that the driver has received the probe, now or earlier.
    pub const fn on_probe_received(&mut self) {
        self.overtaking = Some(0);
    }

    /// Checks the probe as it reaches the node.
    ///
    /// # Errors
    /// It has waited behind the flood.
    pub fn on_probe(&self) -> Result<(), Violation> {
        self.check(
            self.overtaking.unwrap_or(0),
            self.limit,
            "were applied while another client waited",
        )
    }

    /// Checks how many puts got "too many requests" from a member with the default limits.
    ///
    /// # Errors
    /// Any did.
    pub fn on_refusals(&self, count: usize) -> Result<(), Violation> {
        self.check(count, 0, "were refused instead of delayed")
    }

    fn check(&self, count: usize, limit: usize, what: &str) -> Result<(), Violation> {
        if count <= limit {
            return Ok(());
        }
        Err(Violation::safety(
            NAME,
            self.node,
            format!("{count} puts of a flood {what}; the limit is {limit}"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Serves 100 puts, `window` at a time, and the probe before the put `probe_at`.
    fn serve(window: u64, probe_at: u64) -> Result<(), Violation> {
        let mut oracle = Fairness::new(0, 8);
        oracle.on_probe_received();
        (0..100).try_for_each(|put: u64| {
            oracle.on_end(ClientId(put.wrapping_sub(window)), true);
            if put == probe_at {
                oracle.on_probe()?;
            }
            oracle.on_put(ClientId(put))
        })
    }

    #[test]
    fn only_a_fair_queue_passes() {
        assert!(serve(12, 24).is_ok());
        assert!(serve(12, 99).is_err(), "first in, first out");
        assert!(serve(100, 0).is_err(), "no queue");
        assert!(Fairness::new(0, 8).on_refusals(1).is_err());
    }
}
