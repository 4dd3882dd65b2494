//! The Raft transport (etcd's rafthttp): the peer port, and the links to the other members.
//!
//! The roles are easy to get backwards. A member *dials* a stream to *receive*: the response is an
//! endless body of messages for it. So each member serves the streams that it writes and dials the
//! streams that it reads, two of each for every peer. Without a stream, a message goes through the
//! pipeline, which sends it as a separate request.

mod codec;
mod dial;
mod etcd_transfer;
mod handle;
mod incoming;
mod links;
mod pipeline;
mod port;
mod probe;
mod promotion;
mod registry;
mod replies;
mod snapshot;
mod stream;

use std::time::Duration;

use quorate_core::api::limits::too_many_peer_connections;
use quorate_core::config::ClientLimits;

use crate::http::PortLimits;

pub(crate) use links::Links;
pub(crate) use port::PeerPort;

/// Returns the connection limits and timeouts of the peer port.
pub(crate) const fn port_limits(limits: &ClientLimits) -> PortLimits {
    PortLimits {
        name: "peer",
        connections: limits.peers,
        overflow_reply: too_many_peer_connections,
        head_timeout: Duration::from_secs(30),
        idle_timeout: Duration::from_secs(30),
        head_bytes: 64 << 10,
        http2: false,
        resources: None,
    }
}

/// Pipeline workers per peer, so that one slow request does not block the others.
pub(crate) const PIPELINE_WORKERS: usize = 4;
/// Interval of the link heartbeats that keep the reader of a stream from timing out.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(1600);
const REDIAL_DELAY: Duration = Duration::from_millis(100);
/// Delay after a peer reported that this member was removed. The peer may be wrong, so it is
/// dialed again.
const REMOVED_REDIAL_DELAY: Duration = Duration::from_secs(10);
