//! `/quorate/usage`: which keys take a member's space, which clients take its time, and why
//! requests were slow.
//!
//! The driver fills a [`RequestRecord`] for each request, on the stack. Most records are then
//! dropped. A few are [sampled](ActivitySampler), and slow ones are [explained](StallLog) and
//! logged. Keys and names in the results are escaped, so each is one line of printable text.

mod activity;
mod record;
mod slow;
mod stalls;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::json::JsonWriter;
use crate::interface::View;
use crate::interface::usage::prefix_sizes;

pub use crate::interface::usage::PrefixSize;
pub use activity::{Activity, ActivityRow, ActivitySampler, SamplingRule};
pub use record::{RequestOutcome, RequestRecord};
pub use slow::{LatencyBreakdown, SlowRequest};
pub use stalls::{Interval, LoopState, StallKind, StallLog};

/// The path of this resource.
pub const PATH: &str = "/quorate/usage";

/// The number of rows in each list of a cluster's usage.
pub const MAX_ROWS: usize = 8;

/// The usage of one member, or of a whole cluster. It names keys and users, so it is only for root.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Usage {
    /// The prefixes that take the most space, the largest first.
    pub largest_prefixes: Vec<PrefixSize>,
    /// The requests of the last minutes; `None` with `-trace-requests=false`.
    pub activity: Option<Activity>,
    /// The last slow requests that were logged, the newest first.
    pub slow_requests: Vec<SlowRequest>,
}

impl Usage {
    /// Combines the parts of a member's usage.
    pub const fn new(
        largest_prefixes: Vec<PrefixSize>,
        activity: Option<Activity>,
        slow_requests: Vec<SlowRequest>,
    ) -> Self {
        Self { largest_prefixes, activity, slow_requests }
    }

    /// Renders the resource.
    pub fn reply(&self) -> Reply {
        let mut body = JsonWriter::default();
        body.serialize(self);
        let mut reply = reply::json(200, body.finish_line());
        reply.headers.push(("Cache-Control", "no-store".into()));
        reply.headers.push(("X-Content-Type-Options", "nosniff".into()));
        reply
    }
}

/// Returns whether a request asks for this resource. [`route`](super::route) answers it with 404,
/// which suits a driver that does not trace requests.
pub fn is_requested(head: &RequestHead) -> bool {
    head.method == Method::Get && head.path == PATH
}

/// Estimates the largest prefixes. With millions of keys this takes tens of milliseconds, so it
/// must run outside the event loop.
pub fn largest_prefixes(view: &View) -> Vec<PrefixSize> {
    prefix_sizes(&view.keys, &view.store, MAX_ROWS)
}

#[cfg(test)]
mod tests;
