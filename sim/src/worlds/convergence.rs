//! The convergence check of the liveness phase: has the healthy quorum recovered from the faults?

/// The state of one member of the quorum.
#[derive(Debug)]
pub(crate) struct MemberStatus {
    pub(crate) host: usize,
    pub(crate) is_running: bool,
    pub(crate) is_leader: bool,
    /// Whether the member serves non-quorum reads.
    pub(crate) serves_reads: bool,
    /// The last index that the member has applied and published to readers.
    pub(crate) applied: u64,
}

/// Describes why the quorum has not converged, or returns `None` if it has. `progress`: a write
/// was acknowledged since the faults ended. `pending`: a client awaits a response. `last`: the last
/// committed index.
pub(crate) fn unconverged(
    quorum: &[MemberStatus],
    progress: bool,
    pending: bool,
    last: u64,
) -> Option<String> {
    let applied: Vec<u64> = quorum.iter().map(|status| status.applied).collect();
    for MemberStatus { host, is_running, serves_reads, .. } in quorum {
        if !is_running {
            return Some(format!("node {host} is not running"));
        }
        if !serves_reads {
            return Some(format!("node {host} refuses local reads; applied indexes: {applied:?}"));
        }
    }
    let leaders = quorum.iter().filter(|status| status.is_leader).count();
    if leaders != 1 {
        return Some(format!("there are {leaders} leaders; applied indexes: {applied:?}"));
    }
    if !progress {
        return Some(format!("no write was acknowledged; applied indexes: {applied:?}"));
    }
    if pending {
        return Some("a client is waiting for a response".to_owned());
    }
    let is_lagging = applied.iter().any(|index| *index != last);
    is_lagging.then(|| format!("the applied indexes are {applied:?}, and the last entry is {last}"))
}

/// Describes healthy members that are still learners, given as pairs of host and the leader's
/// reason for not promoting it.
pub(crate) fn unpromoted(learners: &[(usize, Option<String>)]) -> Option<String> {
    let each = learners.iter().map(|(host, why)| {
        let why = why.as_deref().unwrap_or("the leader does not know it");
        format!("node {host} is healthy, but still a learner ({why})")
    });
    (!learners.is_empty()).then(|| each.collect::<Vec<_>>().join(", "))
}
