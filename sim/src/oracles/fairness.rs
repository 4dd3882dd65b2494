//! The `fairness` oracle: a flood of writes waits in the driver, and another client's write passes it.
//!
//! That write is the *probe*. The oracle counts puts, so delays and pauses do not affect it.
//!
//! Waiting reorders no writes: while the member leads, it applies the puts in the order of their arrival.

use std::collections::BTreeMap;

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
    /// The puts of the flood that the node has, which are ahead of any new write. Each has its number, and
    /// the term in which the member led when it arrived.
    pending: BTreeMap<ClientId, (u64, Option<u64>)>,
    /// How many puts have reached the node.
    arrived: u64,
    /// The highest number of a put that was applied in the term of its arrival, and its revision.
    last_applied: (u64, i64),
    /// The puts that were applied since the driver is known to have the probe.
    overtaking: Option<usize>,
}

impl Fairness {
    /// Creates the oracle for a driver whose queues have the length `queue`.
    pub const fn new(node: usize, queue: usize) -> Self {
        Self {
            node,
            limit: PUTS_PER_PLACE * queue,
            pending: BTreeMap::new(),
            arrived: 0,
            last_applied: (0, 0),
            overtaking: None,
        }
    }

    /// Checks a put of the flood that reaches the node, which may lead in `led_term`.
    ///
    /// # Errors
    /// The driver does not hold the flood back.
    pub fn on_put(&mut self, id: ClientId, led_term: Option<u64>) -> Result<(), Violation> {
        self.arrived += 1;
        self.pending.insert(id, (self.arrived, led_term));
        self.check(self.pending.len(), self.limit, "are pending in the node")
    }

    /// Records that any request was canceled, or has failed.
    pub fn on_failure(&mut self, id: ClientId) {
        self.pending.remove(&id);
    }

    /// Checks any write that was applied with this `revision`, at a node that may lead in `led_term`.
    ///
    /// # Errors
    /// A later put of the flood has passed it.
    pub fn on_applied(
        &mut self,
        id: ClientId,
        revision: i64,
        led_term: Option<u64>,
    ) -> Result<(), Violation> {
        let Some((number, first_term)) = self.pending.remove(&id) else { return Ok(()) };
        self.overtaking = self.overtaking.map(|count| count + 1);
        if led_term.is_none() || led_term != first_term {
            return Ok(());
        }
        let (other, other_revision) = self.last_applied;
        if number < other && revision > other_revision {
            let detail = format!("put {other} of a connection has passed put {number}");
            return Err(Violation::safety(NAME, self.node, detail));
        }
        self.last_applied = self.last_applied.max((number, revision));
        Ok(())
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
            oracle.on_applied(ClientId(put.wrapping_sub(window)), put.cast_signed(), Some(2))?;
            if put == probe_at {
                oracle.on_probe()?;
            }
            oracle.on_put(ClientId(put), Some(2))
        })
    }

    #[test]
    fn only_a_fair_queue_passes() {
        assert!(serve(12, 24).is_ok());
        assert!(serve(12, 99).is_err(), "first in, first out");
        assert!(serve(100, 0).is_err(), "no queue");
        assert!(Fairness::new(0, 8).on_refusals(1).is_err());
    }

    #[test]
    fn puts_may_pass_each_other_only_across_terms() {
        for (term, is_allowed) in [(Some(2), false), (Some(3), true), (None, true)] {
            let mut oracle = Fairness::new(0, 8);
            [0, 1].into_iter().try_for_each(|put| oracle.on_put(ClientId(put), Some(2))).unwrap();
            oracle.on_applied(ClientId(1), 10, Some(2)).unwrap();
            assert_eq!(oracle.on_applied(ClientId(0), 11, term).is_ok(), is_allowed);
        }
    }
}
