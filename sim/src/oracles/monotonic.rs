//! The `monotonic_reads` oracle: the store index never decreases, neither at one member, even
//! across restarts, nor for one client's requests through the log, whichever member serves them.

use quorate_core::interface::IndexStamp;

use super::Violation;

const NAME: &str = "monotonic_reads";

/// The highest indexes that were seen.
#[derive(Debug)]
pub struct MonotonicReads {
    /// By each member: store index and Raft index.
    by_member: Vec<(u64, u64)>,
    /// By each client: the store index.
    by_client: Vec<u64>,
}

impl MonotonicReads {
    pub(super) fn new(members: usize) -> Self {
        Self { by_member: vec![(0, 0); members], by_client: Vec::new() }
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.by_member.swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.by_member[node] = (0, 0);
    }

    /// Checks the indexes that a member served to a reader.
    ///
    /// # Errors
    /// If the member had served a higher index, or acknowledged a write at a higher one.
    pub fn on_read(&mut self, node: usize, stamp: &IndexStamp) -> Result<(), Violation> {
        let before = self.by_member[node];
        let current = (stamp.store_index, stamp.raft_index);
        if current.0 < before.0 || current.1 < before.1 {
            let detail =
                format!("shows the store index and Raft index {current:?} after {before:?}");
            return Err(Violation::safety(NAME, node, detail).at(current.0));
        }
        self.by_member[node] = current;
        Ok(())
    }

    /// Records the response to a write or quorum read. Later reads must not see lower indexes.
    pub fn on_ack(&mut self, node: usize, stamp: &IndexStamp) {
        let seen = &mut self.by_member[node];
        *seen = (seen.0.max(stamp.store_index), seen.1.max(stamp.raft_index));
    }

    /// Checks a response that a client receives. `quorum` says whether it came through the log.
    ///
    /// # Errors
    /// If it came through the log and is older than a response that the client received before.
    pub fn on_response(
        &mut self,
        client: usize,
        quorum: bool,
        stamp: &IndexStamp,
    ) -> Result<(), Violation> {
        if self.by_client.len() <= client {
            self.by_client.resize(client + 1, 0);
        }
        let before = self.by_client[client];
        let index = stamp.store_index;
        if quorum && index < before {
            let detail = format!("client {client} got a quorum response older than index {before}");
            return Err(Violation::global(NAME, detail).at(index));
        }
        self.by_client[client] = before.max(index);
        Ok(())
    }

    /// The highest store index that a member has served or acknowledged.
    pub fn last(&self, node: usize) -> u64 {
        self.by_member[node].0
    }

    /// Checks a read that later responses may have overtaken. `index_at_request` is the last store
    /// index that the member had served when the reader sent its request.
    ///
    /// # Errors
    /// If the member served an index below `index_at_request`.
    pub fn on_concurrent_read(
        &mut self,
        node: usize,
        index_at_request: u64,
        stamp: &IndexStamp,
    ) -> Result<(), Violation> {
        if stamp.store_index < index_at_request {
            let detail =
                format!("shows store index {} after {index_at_request}", stamp.store_index);
            return Err(Violation::safety(NAME, node, detail).at(stamp.store_index));
        }
        self.on_ack(node, stamp);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn stamp(store_index: u64, raft_index: u64) -> IndexStamp {
        IndexStamp { store_index, raft_index, raft_term: 1 }
    }

    #[test]
    fn member_index_regression_is_detected() {
        let mut oracle = MonotonicReads::new(2);
        assert_eq!(oracle.on_read(0, &stamp(5, 9)), Ok(()));
        assert_eq!(oracle.on_read(1, &stamp(4, 8)), Ok(()), "another member may lag");
        assert!(oracle.on_read(0, &stamp(4, 9)).is_err());
        assert!(oracle.on_read(0, &stamp(5, 8)).is_err());
        oracle.on_ack(1, &stamp(7, 12));
        assert!(oracle.on_read(1, &stamp(6, 12)).is_err(), "member 1 has acknowledged index 7");
    }

    #[test]
    fn read_may_be_overtaken_but_not_older_than_its_request() {
        let mut oracle = MonotonicReads::new(1);
        assert_eq!(oracle.on_read(0, &stamp(5, 9)), Ok(()));
        let before = oracle.last(0);
        assert_eq!(oracle.on_read(0, &stamp(8, 12)), Ok(()));
        assert_eq!(oracle.on_concurrent_read(0, before, &stamp(6, 10)), Ok(()));
        assert_eq!(oracle.last(0), 8);
        assert!(oracle.on_concurrent_read(0, before, &stamp(4, 8)).is_err());
    }

    #[test]
    fn client_index_regression_is_detected_for_quorum_requests() {
        let mut oracle = MonotonicReads::new(2);
        assert_eq!(oracle.on_response(3, true, &stamp(7, 0)), Ok(()));
        assert_eq!(oracle.on_response(3, false, &stamp(5, 0)), Ok(()), "a local read may be stale");
        assert_eq!(oracle.on_response(2, true, &stamp(5, 0)), Ok(()), "another client knew less");
        assert!(oracle.on_response(3, true, &stamp(6, 0)).is_err());
    }
}
