//! Which requests a member serves now.

use super::error::Error;
use super::method::Method;
use crate::interface::View;

/// Whether a method is about the member itself, and is served whatever its state is.
const fn is_always_served(method: Method) -> bool {
    matches!(method, Method::Status | Method::HealthCheck | Method::MemberList)
}

/// Whether `view` is good enough to begin with a request. A restarted member must not show less than
/// it has shown before. Requests about the member itself need no quorum.
pub const fn is_ready(method: Method, view: &View) -> bool {
    match method {
        Method::HealthCheck => true,
        _ => view.ready || is_always_served(method) && view.knows_users(),
    }
}

/// Whether a new or restored cluster is about to find out that all its members are Quorate. Requests
/// wait for that, instead of being refused.
pub fn is_undecided(method: Method, view: &View) -> bool {
    let is_new = view.cluster.version.is_none() || view.has_v3;
    view.cluster.nonce.is_none() && is_new && !is_always_served(method)
}

/// Checks whether this member serves a request now. `reads_here` says that it reads keys, which may
/// be old, and `needs_leader` that the client wants an error rather than such an answer.
///
/// # Errors
/// The cluster may have members that do not know the v3 API, this member is a learner, or there is
/// no leader.
pub fn admit(
    method: Method,
    reads_here: bool,
    view: &View,
    needs_leader: bool,
) -> Result<(), Error> {
    if is_always_served(method) {
        return Ok(());
    }
    if view.cluster.nonce.is_none() {
        return Err(Error::NotCapable);
    }
    let own = view.member.and_then(|id| view.cluster.members.get(&id));
    if own.is_some_and(|member| member.learner) && !reads_here {
        return Err(Error::NotForLearners);
    }
    if needs_leader && view.leader.is_none() {
        return Err(Error::NoLeader);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v2::fixture::{self, MEMBER, with_cluster};
    use crate::cluster::identity::Nonce;

    #[test]
    fn requests_wait_for_a_leader_a_vote_and_the_other_members() {
        let mixed = fixture::view();
        let mut view = with_cluster(&mixed, |cluster| cluster.nonce = Some(Nonce::new(&[1; 32])));
        let range = |reads_here, view: &View, needs_leader| {
            admit(Method::Range, reads_here, view, needs_leader)
        };
        assert_eq!(range(false, &mixed, false), Err(Error::NotCapable));
        assert_eq!(range(false, &view, true), Ok(()));
        view.leader = None;
        assert_eq!(range(false, &view, true), Err(Error::NoLeader));
        assert_eq!(range(false, &view, false), Ok(()));
        let view = with_cluster(&view, |cluster| {
            cluster.members.get_mut(&MEMBER).unwrap().learner = true;
        });
        assert_eq!(range(false, &view, false), Err(Error::NotForLearners));
        assert_eq!(range(true, &view, false), Ok(()));
        for view in [&mixed, &view] {
            assert_eq!(admit(Method::Status, false, view, true), Ok(()));
        }
    }
}
