//! How members talk to each other: the peer port, and the links to the other members.
//!
//! The roles are easy to get backwards. A member *dials* a stream to *receive*: the answer to its
//! request is an endless body of messages for it. So each member serves the streams that it writes
//! and dials the streams that it reads, two of each for every peer. A message without a stream goes
//! through the pipeline, as a request of its own.

mod codec;
mod dial;
mod incoming;
mod links;
mod pipeline;
mod port;
mod registry;
mod snapshot;
mod stream;
mod target;

use std::time::Duration;

use quorate_core::api::limits::too_many_peer_connections;
use quorate_core::config::ClientLimits;

use crate::http::PortLimits;

pub(crate) use links::Links;
pub(crate) use port::PeerPort;

/// The limits of the peer port.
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

/// Workers in the pipeline of one peer, so that one slow request does not hold up the others.
pub(crate) const PIPELINE_WORKERS: usize = 4;
/// How often a served stream carries something, at the least. Otherwise the reader gives it up.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(1600);
/// A dialled stream that is silent for this long is given up.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts to dial.
const REDIAL_DELAY: Duration = Duration::from_millis(100);
/// The pause after a peer has said that this member was removed. It is dialled again, because it
/// may be wrong.
const REFUSED_REDIAL_DELAY: Duration = Duration::from_secs(10);
/// The timeout for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for the answer to a message of the pipeline.
const POST_TIMEOUT: Duration = Duration::from_secs(5);
