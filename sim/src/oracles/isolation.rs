//! The `isolation` oracle: clients get a bounded share of a member's loop and memory.
//!
//! - An iteration of the event loop takes at most two batches of client requests.
//! - Responses leave a part of the budget for small requests. No run sends
//!   enough of those to fill it.
//! - All reservations return to the budget once the clients have gone.

use quorate_core::api::budget::Budget;

use super::Violation;

const NAME: &str = "isolation";

/// A connection that holds a chunk must leave at least this fraction of the budget free.
const HEADROOM_DIVISOR: usize = 8;

/// The driver of one process.
#[derive(Debug)]
pub struct Isolation {
    node: usize,
    budget: Budget,
    /// The client requests of the current iteration.
    requests: usize,
}

impl Isolation {
    /// Creates the oracle of the driver that has this `budget`.
    pub const fn new(node: usize, budget: Budget) -> Self {
        Self { node, budget, requests: 0 }
    }

    /// Records that the loop passes a client's request to the node.
    pub const fn on_request(&mut self) {
        self.requests += 1;
    }

    /// Checks an iteration of a loop that receives `batch` requests at a time.
    ///
    /// # Errors
    /// The iteration has taken too many requests, or clients hold too much memory.
    pub fn on_wake(&mut self, batch: usize) -> Result<(), Violation> {
        let requests = std::mem::take(&mut self.requests);
        self.check(requests, 2 * batch, "requests in one iteration")?;
        self.check_memory()
    }

    /// Checks the reserved memory, at any time.
    ///
    /// # Errors
    /// Clients hold too much.
    pub fn check_memory(&self) -> Result<(), Violation> {
        let limit = self.budget.limit();
        self.check(self.budget.used(), limit - limit / HEADROOM_DIVISOR, "bytes reserved")
    }

    /// Checks a process whose clients have all disconnected.
    ///
    /// # Errors
    /// Some memory is still reserved.
    pub fn check_returned(&self) -> Result<(), Violation> {
        self.check(self.budget.used(), 0, "bytes reserved after all clients have gone")
    }

    fn check(&self, amount: usize, limit: usize, what: &str) -> Result<(), Violation> {
        if amount <= limit {
            return Ok(());
        }
        let detail = format!("has {amount} {what}; the limit is {limit}");
        Err(Violation::safety(NAME, self.node, detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_requests_and_memory_are_detected() {
        let budget = Budget::new(1 << 20);
        let mut oracle = Isolation::new(0, budget.clone());
        for (requests, is_allowed) in [(4, true), (5, false), (4, true)] {
            (0..requests).for_each(|_| oracle.on_request());
            assert_eq!(oracle.on_wake(2).is_ok(), is_allowed);
        }
        let mut reservation = budget.connect(100).expect("it fits");
        assert!(oracle.check_memory().is_ok() && oracle.check_returned().is_err());
        reservation.charge(1 << 20);
        assert!(oracle.check_memory().is_err());
        drop(reservation);
        assert!(oracle.check_returned().is_ok());
    }
}
