//! Decides whether a member can serve a v3 request in its current state.

use super::code::GrpcCode;
use super::error::RpcError;
use super::method::RpcMethod;
use super::status::Status;
use crate::api::corruption::out_of_service;
use crate::api::{lacks_leader, refuses_as_learner};
use crate::interface::View;

/// These methods describe the member itself, so mixed clusters serve them too.
const fn is_always_served(method: RpcMethod) -> bool {
    matches!(method, RpcMethod::Status | RpcMethod::HealthCheck | RpcMethod::MemberList)
}

/// Checks that no corruption check has taken this member out of service. Call this before
/// a request waits, and before each message of a stream.
///
/// # Errors
/// The cause, with the code `Unavailable`. etcd's clients then try another member.
pub fn check_in_service(view: &View) -> Result<(), Status> {
    out_of_service(view).map_or(Ok(()), |cause| Err(Status::new(GrpcCode::Unavailable, cause)))
}

/// Whether every member can apply v3 requests: it runs Quorate, or etcd 3.5 to 3.7.
fn supports_v3(view: &View) -> bool {
    view.mode().is_pure() || view.migration().is_some()
}

/// Returns whether a new or restored cluster has yet to confirm that all members run Quorate. The
/// leader confirms that by logging the cluster's nonce. Requests wait instead of being refused.
pub fn is_v3_support_undecided(method: RpcMethod, view: &View) -> bool {
    if supports_v3(view) || is_always_served(method) {
        return false;
    }
    let is_new_or_restored = view.cluster.version.is_none() || view.has_v3;
    // The leader may log the version first. Only Quorate has incarnations, so if this member knows
    // those of all its peers, the nonce will follow.
    let runs_quorate = |id| Some(id) == view.member || view.peers.contains_key(&id);
    is_new_or_restored || view.cluster.members.keys().copied().all(runs_quorate)
}

/// Checks that this member can serve a request now. `needs_leader` means that the client prefers an
/// error to a response from a member without a leader.
///
/// # Errors
/// Some members may not support the v3 API, this member is a learner, or there is no leader.
pub fn admit(
    method: RpcMethod,
    is_serializable_read: bool,
    view: &View,
    needs_leader: bool,
) -> Result<(), RpcError> {
    // As in etcd. Scripts tell a voter from a learner by this.
    if method == RpcMethod::MemberList && refuses_as_learner(view) {
        return Err(RpcError::NotForLearners);
    }
    if is_always_served(method) {
        return Ok(());
    }
    if !supports_v3(view) {
        return Err(RpcError::NotCapable);
    }
    // A backup from a learner takes no resources from the voters.
    if !is_serializable_read && method != RpcMethod::Snapshot && refuses_as_learner(view) {
        return Err(RpcError::NotForLearners);
    }
    if needs_leader && lacks_leader(view) {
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
    fn request_waits_for_the_nonce_unless_a_member_may_run_etcd() {
        let alone = with_cluster(&fixture::view(), |cluster| {
            cluster.version = Some("3.4.0".into());
            cluster.members.retain(|id, _| *id == MEMBER);
        });
        assert!(is_v3_support_undecided(RpcMethod::Put, &alone));
        let with_stranger = with_cluster(&alone, |cluster| {
            let stranger = cluster.members[&MEMBER].clone();
            cluster.members.insert(crate::base::id::MemberId(MEMBER.0 + 1), stranger);
        });
        assert!(!is_v3_support_undecided(RpcMethod::Put, &with_stranger));
    }

    #[test]
    fn admission_refuses_mixed_cluster_learner_and_missing_leader() {
        let mixed = fixture::view();
        let mut view = with_cluster(&mixed, |cluster| cluster.nonce = Some(Nonce::new(&[1; 32])));
        let range = |is_serializable_read, view: &View, needs_leader| {
            admit(RpcMethod::Range, is_serializable_read, view, needs_leader)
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
        assert_eq!(admit(RpcMethod::Snapshot, false, &view, false), Ok(()));
        assert_eq!(
            admit(RpcMethod::MemberList, false, &view, false),
            Err(RpcError::NotForLearners)
        );
        assert_eq!(admit(RpcMethod::MemberList, false, &mixed, false), Ok(()));
        for view in [&mixed, &view] {
            assert_eq!(admit(RpcMethod::Status, false, view, true), Ok(()));
        }
    }
}
