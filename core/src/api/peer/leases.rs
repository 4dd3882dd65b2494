//! `POST /leases`, `/leases/internal` and `/leases/batch`: lease requests that followers forward to
//! the leader.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::interface::v3::{NodeRequest, NodeResponse};
use crate::interface::{Response, View};
use crate::peer::leases::{
    KEEP_ALIVE_PATH, LeaseInternalRequest, LeaseInternalResponse, MAX_BATCH_RENEWALS,
    RenewalBatchRequest, RenewalBatchResponse, TIME_TO_LIVE_PATH,
};
use crate::proto::ResponseHeader;
use crate::proto::lease::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveResponse};
use crate::state::v3::keyspace::Lease;

/// A lease request that another member has forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseQuery {
    /// Renew the lease with this ID.
    KeepAlive(i64),
    /// Return the remaining TTL of the lease with this ID.
    TimeToLive(i64),
}

/// Returns whether `path` is one of the two resources for a [`LeaseQuery`].
pub fn is_lease_path(path: &str) -> bool {
    path == KEEP_ALIVE_PATH || path == TIME_TO_LIVE_PATH
}

impl LeaseQuery {
    /// Parses a forwarded request.
    ///
    /// # Errors
    /// The reply to a malformed request.
    pub fn read(head: &RequestHead, body: &[u8]) -> Result<Self, Reply> {
        if head.method != Method::Post {
            return Err(reply::method_not_allowed(&[Method::Post]));
        }
        let read = if head.path == KEEP_ALIVE_PATH {
            LeaseKeepAliveRequest::decode(body).ok().map(|request| Self::KeepAlive(request.id))
        } else {
            let request =
                LeaseInternalRequest::decode(body).ok().and_then(|request| request.request);
            request.map(|request| Self::TimeToLive(request.id))
        };
        read.ok_or_else(malformed)
    }

    /// Returns the request for the node.
    pub fn node_request(self) -> NodeRequest {
        NodeRequest::Forwarded(Box::new(match self {
            Self::KeepAlive(id) => NodeRequest::KeepAlive(id),
            Self::TimeToLive(id) => NodeRequest::TimeToLive(id),
        }))
    }

    /// Renders the node's response, without the keys of the lease.
    pub fn reply(self, response: &Response) -> Reply {
        self.render(response, Vec::new())
    }

    /// Renders the node's response, with the keys of the lease if the request's `body` asks for
    /// them, as etcd's followers do. `view` must be read after the node has responded.
    pub fn reply_with_keys(self, body: &[u8], response: &Response, view: &View) -> Reply {
        let request = LeaseInternalRequest::decode(body).ok().and_then(|outer| outer.request);
        let lease = request.filter(|request| request.keys).and_then(|it| view.keys.lease(it.id));
        let keys = lease.into_iter().flat_map(Lease::raw_keys).map(Bytes::copy_from_slice);
        self.render(response, keys.collect())
    }

    fn render(self, response: &Response, keys: Vec<Bytes>) -> Reply {
        let body = match (self, response) {
            (_, Response::V3(NodeResponse::Lease(None))) => {
                return reply::text_error(404, "lease not found\n");
            }
            (Self::KeepAlive(id), Response::V3(NodeResponse::Lease(Some(lease)))) => {
                LeaseKeepAliveResponse { header: None, id, ttl: lease.granted }.encode_to_vec()
            }
            (Self::TimeToLive(id), Response::V3(NodeResponse::Lease(Some(lease)))) => {
                // An etcd follower exits if this is missing.
                let header = Some(ResponseHeader::default());
                plant!(OmitLeaseHeader, let header = None);
                let response = Some(LeaseTimeToLiveResponse {
                    header,
                    id,
                    ttl: lease.left,
                    granted_ttl: lease.granted,
                    keys,
                });
                LeaseInternalResponse { response }.encode_to_vec()
            }
            _ => return reply::text_error(503, "this member is not the leader\n"),
        };
        protobuf_reply(body)
    }
}

/// Parses a request to [`RENEWAL_BATCH_PATH`](crate::peer::leases::RENEWAL_BATCH_PATH) into lease
/// IDs. The driver passes a [`LeaseQuery::KeepAlive`] for each to the node, all at once, and then
/// sends [`batch_reply`].
///
/// # Errors
/// The reply to a malformed request.
pub fn read_batch(head: &RequestHead, body: &[u8]) -> Result<Vec<i64>, Reply> {
    if head.method != Method::Post {
        return Err(reply::method_not_allowed(&[Method::Post]));
    }
    let leases = RenewalBatchRequest::decode(body).ok().map(|request| request.leases);
    leases.filter(|leases| leases.len() <= MAX_BATCH_RENEWALS).ok_or_else(malformed)
}

/// Renders the node's response for each lease of a batch. Renewals that have failed are omitted.
pub fn batch_reply(responses: &[(i64, Response)]) -> Reply {
    let ttls = responses.iter().filter_map(|(id, response)| match response {
        Response::V3(NodeResponse::Lease(lease)) => Some((*id, lease.map_or(0, |it| it.granted))),
        _ => {
            plant!(ReportFailedRenewalAsExpired, return Some((*id, 0)));
            None
        }
    });
    protobuf_reply(RenewalBatchResponse { ttls: ttls.collect() }.encode_to_vec())
}

fn malformed() -> Reply {
    reply::text_error(400, "error unmarshalling request\n")
}

fn protobuf_reply(body: Vec<u8>) -> Reply {
    let headers = Vec::from([("Content-Type", "application/protobuf".into())]);
    Reply { status: 200, headers, body: Bytes::from(body) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture;
    use crate::interface::v3::{LeaseTtl, NodeError};
    use crate::peer::leases::RENEWAL_BATCH_PATH;
    use crate::proto::lease::LeaseTimeToLiveRequest;

    #[test]
    fn leader_replies_in_etcd_format() {
        let alive = Response::V3(NodeResponse::Lease(Some(LeaseTtl { granted: 60, left: 20 })));
        let head = fixture::head(Method::Post, KEEP_ALIVE_PATH);
        let body = LeaseKeepAliveRequest { id: 7 }.encode_to_vec();
        let query = LeaseQuery::read(&head, &body).unwrap();
        assert_eq!(query, LeaseQuery::KeepAlive(7));
        let decoded = LeaseKeepAliveResponse::decode(query.reply(&alive).body).unwrap();
        assert_eq!((decoded.id, decoded.ttl), (7, 60));

        let head = fixture::head(Method::Post, TIME_TO_LIVE_PATH);
        let request = Some(LeaseTimeToLiveRequest { id: 7, keys: false });
        let query =
            LeaseQuery::read(&head, &LeaseInternalRequest { request }.encode_to_vec()).unwrap();
        let decoded =
            LeaseInternalResponse::decode(query.reply(&alive).body).unwrap().response.unwrap();
        assert_eq!((decoded.id, decoded.ttl, decoded.granted_ttl), (7, 20, 60));
        assert!(decoded.header.is_some(), "an etcd follower exits without it");

        assert_eq!(query.reply(&Response::V3(NodeResponse::Lease(None))).status, 404);
        let refused = Response::V3(NodeResponse::Refused(NodeError::NotLeader));
        assert_eq!(query.reply(&refused).status, 503);
        assert_eq!(LeaseQuery::read(&head, b"\xff").unwrap_err().status, 400);
    }

    #[test]
    fn batch_reply_omits_failed_renewals() {
        let responses = [
            (1, NodeResponse::Lease(Some(LeaseTtl { granted: 60, left: 60 }))),
            (2, NodeResponse::Refused(NodeError::NotLeader)),
            (0, NodeResponse::Lease(None)),
        ];
        let reply = batch_reply(&responses.map(|(id, response)| (id, Response::V3(response))));
        let ttls = RenewalBatchResponse::decode(reply.body).unwrap().ttls;
        assert_eq!(ttls, [(0, 0), (1, 60)].into());
    }

    #[test]
    fn malformed_or_oversized_batch_is_refused() {
        let read = |method, body: &[u8]| {
            let leases = read_batch(&fixture::head(method, RENEWAL_BATCH_PATH), body);
            leases.map(|leases| leases.len()).map_err(|reply| reply.status)
        };
        let batch = |len| RenewalBatchRequest { leases: alloc::vec![-1; len] }.encode_to_vec();
        let full = batch(MAX_BATCH_RENEWALS);
        assert!(full.len() < 1024, "the peer port reads no more");
        assert_eq!(read(Method::Post, &full), Ok(MAX_BATCH_RENEWALS));
        assert_eq!(read(Method::Get, &full), Err(405));
        assert_eq!(read(Method::Post, &full[..full.len() - 8]), Err(400));
        assert_eq!(read(Method::Post, &batch(MAX_BATCH_RENEWALS + 1)), Err(400));
    }
}
