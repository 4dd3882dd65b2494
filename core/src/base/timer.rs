//! The reasons why a node asks its driver to wake it.

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Buffered work is waiting for the next wake-up.
    Flush,
    /// The election timeout expires, or a candidate resends its vote requests.
    Election,
    /// The leader's next heartbeat.
    Heartbeat,
    /// The leader checks whether a quorum still responds.
    CheckQuorum,
    /// The leader proposes to remove expired keys, leases and history.
    Expire,
    /// A starting member retries a request to other members, DNS or a discovery service.
    Ask,
    /// A proxy refreshes its member list, or retries a failed member.
    Refresh,
    /// This member proposes its name and client URLs again.
    Publish,
    /// A client request times out.
    Request,
    /// The leader asks the other members for their versions.
    Version,
    /// This member persists its records of its peers.
    Remember,
    /// This member checks whether a full disk has space again, or its directory still exists.
    DiskRetry,
    /// A leadership transfer, or the shutdown of this member, times out.
    Stop,
}
