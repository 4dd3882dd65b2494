//! What the client asks of a discovery service, and what it learns, in either protocol.

use alloc::string::String;

use super::{Registration, TokenListing};
use crate::base::time::Duration;

/// Bounds a watch by default, so that a silently dead connection is noticed.
pub(crate) const WATCH_TIMEOUT: Duration = Duration::from_secs(20);

/// A request to the service.
#[derive(Clone, Copy, Debug)]
pub(super) enum Query<'a> {
    /// Read the size of the cluster.
    Size,
    /// List the registrations. The read must be linearizable: a lagging server could omit one.
    List,
    /// Create this member's key, unless it exists.
    Create(&'a Registration),
    /// Wait for a change from this index or revision on.
    Watch { since: u64 },
}

/// The result of a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum QueryOutcome {
    Size(usize),
    Listing(TokenListing),
    Created,
    /// The key to create exists, or the watched keys have changed.
    Changed,
    /// The service no longer has the history that the watch needs, or has canceled the watch.
    WatchLost,
    /// The query has had no effect, and can be repeated at once: after a redirect or a login.
    Repeat,
    /// The query has failed for this cause, and may have had an effect. A retry may succeed.
    Failed(String),
}

/// Parses a positive decimal integer without a sign.
pub(super) fn parse_size(text: &str) -> Option<usize> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|size| digits && *size > 0)
}
