//! The timers of a node, each named after the part that owns it.

/// The reason for a node's next deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timer {
    /// Buffered work is waiting for the next wake.
    Flush,
    /// A starting member retries a request to other members, DNS or a discovery service.
    Boot,
    /// A proxy refreshes its member list, or retries a failed member.
    Proxy,
    /// The election timeout expires, or a candidate resends its vote requests.
    Election,
    /// The leader's next heartbeat.
    Heartbeat,
    /// The leader checks whether a quorum still responds.
    CheckQuorum,

    // Who is in the cluster?
    /// The member persists its records of its peers.
    Peers,
    /// The member writes the origin of its cluster.
    Origin,
    /// The member dials the founders, because none of them is a member.
    Founders,
    /// The member asks the leader to publish its new peer URLs.
    MoveRequest,
    /// The leader asks the other members for their versions.
    Version,
    /// The member saves the peer secret, or the leader asks who has it.
    PeerSecret,

    // What is on the disk?
    /// The log checks whether a full disk has space again.
    Log,
    /// The disk begins or ceases to count as stalled.
    DiskLatency,
    /// A snapshot, or its transfer, is retried or times out.
    Snapshot,
    /// The member checks that its data directory still exists.
    DirectoryCheck,
    /// The scrubber verifies the next file.
    Scrubber,
    /// The member asks its peers for damaged values again.
    ValueRepair,
    /// The member writes the list of the peers that can repair it.
    Roster,
    /// The member asks its peers whether they can repair it after a restart.
    RestartCheck,

    // May this member take part?
    /// The start begins to count as stalled.
    StartStall,
    /// The leader begins to count as silent, or an election as overdue.
    LeaderSilence,
    /// The member writes its identity, or has waited long enough for its peers' records of it.
    DataLoss,
    /// A member without a leader asks its peers for their logs again.
    LogComparison,
    /// A corruption check is due, or times out.
    CorruptionCheck,
    /// The member proposes its name and client URLs again.
    Publish,
    /// The member proposes root's new password again, or the next entry that enables auth.
    RootReset,
    /// A leadership transfer, or the shutdown of this member, times out.
    Stop,

    // What do clients get?
    /// A client request times out, or is retried.
    Request,
    /// The leader proposes a compaction.
    Compaction,
    /// The member sweeps compacted history, or clears an alarm.
    Space,

    // What expires?
    /// The leader proposes to remove expired v2 keys.
    KeyExpiry,
    /// A lease expires, or a renewal is forwarded or times out.
    Leases,
    /// A login session expires.
    Sessions,
}
