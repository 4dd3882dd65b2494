//! The client port.
//!
//! Pure functions of [`quorate_core::api`] parse requests and render answers. They run in the task
//! of the connection. Plain reads are answered there too, from the published view. Only requests
//! that need the node pass through the loop. The v3 API comes over HTTP/1 as JSON, and over HTTP/2
//! as gRPC.

mod auth;
mod backup;
mod keys;
mod observe;
mod page;
mod pinned;
mod port;
mod read_ahead;
mod v3;
mod watch;

use quorate_core::api::limits::{head_bytes, too_many_connections};
use quorate_core::config::{ClientLimits, Resources};

use crate::http::PortLimits;
use crate::mailbox::MAX_BATCH_INPUTS;

pub(crate) use port::{Audience, ClientPort, admit_request, read_request};

/// The limits of the client port.
pub(crate) const fn port_limits(limits: &ClientLimits, resources: Resources) -> PortLimits {
    PortLimits {
        name: "client",
        connections: limits.connections,
        overflow_reply: too_many_connections,
        head_timeout: limits.head_timeout,
        idle_timeout: limits.idle_timeout,
        head_bytes: head_bytes(limits),
        http2: true,
        resources: Some(resources),
    }
}

/// Events that a watcher may be behind before it is cut off: etcd's hundred, plus what one turn of
/// the loop can bring before any reader runs.
pub(crate) const WATCH_QUEUE_LEN: usize = MAX_BATCH_INPUTS + 100;
