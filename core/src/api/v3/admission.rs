//! Which requests a member serves now.

use super::error::RpcError;
use super::method::RpcMethod;
use crate::interface::View;

/// Whether a method is about the member itself, and is served whatever its state is.
const fn is_always_served(method: RpcMethod) -> bool {
    matches!(method, RpcMethod::Status | RpcMethod::HealthCheck | RpcMethod::MemberList)
}

/// Whether `view` is good enough to begin with a request. A restarted member must not show less than
/// it has shown before. Requests about the member itself need no quorum.
pub const fn is_ready(method: RpcMethod, view: &View) -> bool {
    match method {
        RpcMethod::HealthCheck => true,
        _ => view.ready || is_always_served(method) && view.knows_users(),
    }
}

/// Whether a new or restored cluster is about to find out that all its members are Quorate. Requests
/// wait for that, instead of being refused.
pub fn is_undecided(method: RpcMethod, view: &View) -> bool {
    let is_new = view.cluster.version.is_none() || view.has_v3;
    view.cluster.nonce.is_none() && is_new && !is_always_served(method)
}

/// Checks whether this member serves a request now. `is_local_read` says that it reads keys, which may
/// be old, and `needs_leader` that the client wants an error rather than such an answer.
///
/// # Errors
/// The cluster may have members that do not know the v3 API, this member is a learner, or there is
/// no leader.
pub fn admit(
    method: RpcMethod,
    is_local_read: bool,
    view: &View,
    needs_leader: bool,
) -> Result<(), RpcError> {
    if is_always_served(method) {
        return Ok(());
    }
    if view.cluster.nonce.is_none() {
        return Err(RpcError::NotCapable);
    }
    let local = view.member.and_then(|id| view.cluster.members.get(&id));
    if local.is_some_and(|member| member.learner) && !is_local_read {
        return Err(RpcError::NotForLearners);
    }
    if needs_leader && view.leader.is_none() {
        return Err(RpcError::NoLeader);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::{self, MEMBER, with_cluster};
    use crate::state::cluster::identity::Nonce;

    #[test]
    fn admission_refuses_mixed_cluster_learner_and_missing_leader() {
        let mixed = fixture::view();
        let mut view = with_cluster(&mixed, |cluster| cluster.nonce = Some(Nonce::new(&[1; 32])));
        let range = |is_local_read, view: &View, needs_leader| {
            admit(RpcMethod::Range, is_local_read, view, needs_leader)
        };
        assert_eq!(range(false, &mixed, false), Err(RpcError::NotCapable));
        assert_eq!(range(false, &view, true), Ok(()));
        view.leader = None;
        assert_eq!(range(false, &view, true), Err(RpcError::NoLeader));
        assert_eq!(range(false, &view, false), Ok(()));
        let view = with_cluster(&view, |cluster| {
            cluster.members.get_mut(&MEMBER).unwrap().learner = true;
        });
        assert_eq!(range(false, &view, false), Err(RpcError::NotForLearners));
        assert_eq!(range(true, &view, false), Ok(()));
        for view in [&mixed, &view] {
            assert_eq!(admit(RpcMethod::Status, false, view, true), Ok(()));
        }
    }
}
