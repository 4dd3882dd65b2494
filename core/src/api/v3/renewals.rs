//! Batches the renewals of login sessions that are in use.
//!
//! One proposal renews many sessions, and only one is in flight at a time. Many clients that become
//! active together thus cost one log entry, and no request waits for it.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use core::mem;

use crate::base::time::{Duration, WallTime};
use crate::interface::v3::{NodeRequest, WriteRequest};
use crate::proto::log::{Proposal, SessionsRequest};

/// The sessions that are due for renewal, identified by the log indexes of their logins.
#[derive(Debug, Default)]
pub struct SessionRenewals {
    waiting: BTreeSet<u64>,
    in_flight: BTreeSet<u64>,
}

impl SessionRenewals {
    /// Queues a session, and returns a request for the node unless one is in flight. `now` is read
    /// from the leader's expiry clock; `ttl` is how long a session stays valid after its last use.
    pub fn add(&mut self, login: u64, now: WallTime, ttl: Duration) -> Option<Box<NodeRequest>> {
        if !self.in_flight.contains(&login) {
            self.waiting.insert(login);
        }
        if self.in_flight.is_empty() { self.next(now, ttl) } else { None }
    }

    /// Returns the next request, if any. Call this once the node has responded to the last one.
    pub fn next(&mut self, now: WallTime, ttl: Duration) -> Option<Box<NodeRequest>> {
        self.in_flight = mem::take(&mut self.waiting);
        if self.in_flight.is_empty() {
            return None;
        }
        let logins = self.in_flight.iter().copied().collect();
        let sessions = SessionsRequest { time: now.unix_nanos(), ttl: ttl.as_secs(), logins };
        Some(Box::new(NodeRequest::Write(WriteRequest::internal(Proposal::Sessions(sessions)))))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn only_one_proposal_is_in_flight() {
        let mut renewals = SessionRenewals::default();
        let logins = |request: Option<Box<NodeRequest>>| match request.map(|request| *request) {
            Some(NodeRequest::Write(WriteRequest {
                proposal: Proposal::Sessions(sessions),
                ..
            })) => {
                assert_eq!((sessions.time, sessions.ttl), (7, 300));
                sessions.logins
            }
            None => Vec::new(),
            other => panic!("{other:?}"),
        };
        let now = WallTime::from_unix_nanos(7);
        let ttl = Duration::from_secs(300);
        assert_eq!(logins(renewals.add(5, now, ttl)), [5]);
        for login in [9, 5, 8, 9] {
            assert_eq!(renewals.add(login, now, ttl), None);
        }
        assert_eq!(logins(renewals.next(now, ttl)), [8, 9]);
        assert_eq!(renewals.next(now, ttl), None);
        assert_eq!(logins(renewals.add(5, now, ttl)), [5]);
    }
}
