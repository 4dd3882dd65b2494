//! The `v3_headers` oracle: a response header has the IDs, the term and the revision that its member
//! published during the call. Its revision is not below one that clients had seen before the call:
//! at any member if the call is linearizable, and otherwise at the same member.

use quorate_core::api::v3::{RpcMethod, RpcRequest};
use quorate_core::interface::View;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::kv::{Operation, RequestOp};

use crate::report::Violation;

const NAME: &str = "v3_headers";

/// What the members have published, and what the clients have seen.
#[derive(Debug)]
pub(in super::super) struct Headers {
    /// The distinct states that the processes of each host have published, in order.
    published: Vec<Vec<Published>>,
    /// The highest revision that any client has received from each host.
    received: Vec<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Published {
    header: ResponseHeader,
    compacted: i64,
}

/// The state of the oracle when a client sent a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallStart {
    pub(super) host: usize,
    /// The first published state from which the response can come.
    first: usize,
    /// The highest revision that clients had received from this host, and from any host.
    pub(super) received_here: i64,
    received_anywhere: i64,
}

impl Headers {
    pub(super) fn new(hosts: usize) -> Self {
        Self { published: vec![Vec::new(); hosts], received: vec![0; hosts] }
    }

    pub(in super::super) fn on_publish(&mut self, host: usize, view: &View) {
        let header = ResponseHeader {
            cluster_id: view.cluster_id.map_or(0, |id| id.0),
            member_id: view.member.map_or(0, |id| id.0),
            revision: view.keys.revision(),
            raft_term: view.term,
        };
        let state = Published { header, compacted: view.keys.compacted() };
        if self.published[host].last() != Some(&state) {
            self.published[host].push(state);
        }
    }

    /// Marks the start of a call at a host.
    pub(super) fn start(&self, host: usize) -> CallStart {
        CallStart {
            host,
            first: self.published[host].len().saturating_sub(1),
            received_here: self.received[host],
            received_anywhere: self.received.iter().copied().max().unwrap_or(0),
        }
    }

    /// The highest revision that clients have received, and the one that a host has compacted.
    pub(super) fn revisions(&self, host: usize) -> [i64; 2] {
        let compacted = self.published[host].last().map_or(0, |state| state.compacted);
        [self.start(host).received_anywhere, compacted]
    }

    fn since(&self, start: &CallStart) -> &[Published] {
        &self.published[start.host][start.first..]
    }

    /// Checks the header of a response to `request`. A missing header is all zeros.
    ///
    /// # Errors
    /// The header is wrong.
    pub(super) fn on_response(
        &mut self,
        start: &CallStart,
        request: &RpcRequest,
        header: ResponseHeader,
    ) -> Result<(), Violation> {
        let revision = header.revision;
        // The latest states come first: the stream of a watch has long been open.
        let states = || self.since(start).iter().rev().map(|state| state.header);
        let is_from_member = states().any(|state| ResponseHeader { revision, ..state } == header)
            && states().any(|state| revision <= state.revision);
        let is_current = || states().any(|state| state.revision <= revision);
        let lowest =
            if is_linearizable(request) { start.received_anywhere } else { start.received_here };
        let is_valid = match request.method() {
            RpcMethod::Defragment | RpcMethod::MoveLeader | RpcMethod::HealthCheck => {
                header == ResponseHeader::default()
            }
            RpcMethod::MemberAdd
            | RpcMethod::MemberRemove
            | RpcMethod::MemberUpdate
            | RpcMethod::MemberList
            | RpcMethod::MemberPromote => is_from_member && revision == 0,
            RpcMethod::Watch => is_from_member,
            // A restarted member reports its status before it has caught up.
            RpcMethod::Status => is_from_member && is_current(),
            RpcMethod::Range | RpcMethod::RangeStream => {
                states().any(|state| state == header) && revision >= lowest
            }
            _ => is_from_member && is_current() && revision >= lowest,
        };
        if !is_valid {
            let method = request.method();
            let latest: Vec<_> = states().take(3).collect();
            let detail = format!(
                "{method:?} got {header:?} after revision {lowest}; the member has published {latest:?}"
            );
            return Err(Violation::safety(NAME, start.host, detail));
        }
        self.received[start.host] = self.received[start.host].max(revision);
        Ok(())
    }
}

/// Whether the revision of a response includes all writes that were complete before the request.
fn is_linearizable(request: &RpcRequest) -> bool {
    let is_serializable =
        |op: &RequestOp| matches!(&op.request, Some(Operation::Range(range)) if range.serializable);
    match request {
        RpcRequest::Range(range) | RpcRequest::RangeStream(range) => !range.serializable,
        RpcRequest::Txn(txn) => !txn.success.iter().chain(&txn.failure).all(is_serializable),
        RpcRequest::LeaseKeepAlive(_)
        | RpcRequest::LeaseTimeToLive(_)
        | RpcRequest::Hash(_)
        | RpcRequest::HashKv(_)
        | RpcRequest::Downgrade(_) => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::kv::RangeRequest;

    use super::*;

    const fn header(member_id: u64, revision: i64) -> ResponseHeader {
        ResponseHeader { cluster_id: 9, member_id, revision, raft_term: 2 }
    }

    #[test]
    fn header_must_be_published_and_not_stale() {
        let mut headers = Headers::new(2);
        for (host, header) in [(0, header(1, 5)), (1, header(2, 5)), (0, header(1, 7))] {
            headers.published[host].push(Published { header, compacted: 0 });
        }
        let mut is_valid = |host, serializable, header| {
            let request = RpcRequest::Range(RangeRequest { serializable, ..Default::default() });
            headers.on_response(&headers.start(host), &request, header).is_ok()
        };
        assert!(!is_valid(0, true, header(2, 5)), "another member");
        assert!(!is_valid(0, true, header(1, 6)), "never published");
        assert!(!is_valid(0, true, ResponseHeader { raft_term: 3, ..header(1, 7) }));
        assert!(!is_valid(0, true, ResponseHeader { cluster_id: 0, ..header(1, 7) }));
        assert!(is_valid(0, false, header(1, 7)));
        assert!(!is_valid(0, true, header(1, 5)), "the member goes back");
        assert!(is_valid(1, true, header(2, 5)));
        assert!(!is_valid(1, false, header(2, 5)), "a stale linearizable read");
    }
}
