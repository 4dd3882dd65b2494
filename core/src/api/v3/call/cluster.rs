//! The calls of the `Cluster` service, which list and change the members.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{Awaiting, CallContext, CallStep, Continuation, done, header};
use crate::api::v2::members::change::{check_update, parse_peer_urls};
use crate::api::v3::{GrpcCode, RpcError, Status};
use crate::base::id::MemberId;
use crate::base::member;
use crate::base::url::Url;
use crate::interface::{MembersFailure, MembersRequest, View};
use crate::proto::cluster::{
    Member, MemberAddRequest, MemberAddResponse, MemberRemoveRequest, MemberUpdateRequest,
    MembersResponse,
};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

const PROMOTION_NEEDS_TOKEN: &str = "etcdserver: during a migration from etcd, a follower can \
    forward a promotion only with a token; log in with a password, or send it to the leader";

/// The membership change that a call is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AwaitedChange {
    Added,
    Updated,
    Removed(MemberId),
    Promoted(MemberId),
}

/// Adds a member as a learner, which becomes a voter once it has caught up. An explicit learner
/// also waits for [`promote`].
pub(super) fn add(request: &MemberAddRequest, view: &View) -> Result<CallStep, Status> {
    let peer_urls = urls(&request.peer_ur_ls, view)?;
    let request = if request.is_learner {
        MembersRequest::AddLearner { peer_urls }
    } else {
        MembersRequest::Add { peer_urls }
    };
    Ok(change_step(request, AwaitedChange::Added))
}

/// Promotes a learner. The view must include all acknowledged changes.
pub(super) fn promote(id: MemberId, context: CallContext<'_>) -> Result<CallStep, Status> {
    let CallContext { view, caller, .. } = context;
    let member = view.cluster.members.get(&id).ok_or(RpcError::MemberNotFound)?;
    if !member.learner {
        return Err(RpcError::NotALearner.into());
    }
    // Installers poll while the learner starts, so refuse their requests without a log entry.
    if member.name.is_empty() {
        return Err(RpcError::LearnerNotReady.into());
    }
    let request = match view.migration().and_then(|_| caller.token()) {
        Some(token) => MembersRequest::PromoteWithToken { id, token },
        None if view.migration().is_some()
            && view.users.enabled()
            && view.leader != view.member =>
        {
            return Err(Status::new(GrpcCode::FailedPrecondition, PROMOTION_NEEDS_TOKEN));
        }
        None => MembersRequest::Promote { id },
    };
    Ok(change_step(request, AwaitedChange::Promoted(id)))
}

pub(super) fn update(request: &MemberUpdateRequest, view: &View) -> Result<CallStep, Status> {
    let id = MemberId(request.id);
    let peer_urls = urls(&request.peer_ur_ls, view)?;
    check_update(id, view).map_err(|cause| Status::new(GrpcCode::FailedPrecondition, cause))?;
    Ok(change_step(MembersRequest::Update { id, peer_urls }, AwaitedChange::Updated))
}

pub(super) fn remove(request: MemberRemoveRequest) -> CallStep {
    let id = MemberId(request.id);
    change_step(MembersRequest::Remove { id }, AwaitedChange::Removed(id))
}

const fn change_step(request: MembersRequest, change: AwaitedChange) -> CallStep {
    CallStep::Change(request, Continuation(Awaiting::Members(change)))
}

fn urls(texts: &[String], view: &View) -> Result<Vec<Url>, RpcError> {
    let urls = parse_peer_urls(texts).ok().filter(|urls| view.cluster.allows_peer_urls(urls));
    urls.ok_or(RpcError::InvalidMemberUrls)
}

/// Builds the response to a membership change.
pub(super) fn respond(
    result: Result<Option<member::Member>, MembersFailure>,
    change: AwaitedChange,
    view: &View,
) -> Result<CallStep, Status> {
    if result == Err(MembersFailure::NotEnoughStarted) && has_enough_started(change, view) {
        return Err(RpcError::Unhealthy.into());
    }
    let MembersResponse { header, members } = members(view);
    match change {
        AwaitedChange::Added => {
            // Prefer the view's record: the member's role may differ from the proposed one.
            let member = result?
                .map(|added| to_proto(view.cluster.members.get(&added.id).unwrap_or(&added)));
            return Ok(done(MemberAddResponse { header, member, members }));
        }
        AwaitedChange::Updated | AwaitedChange::Removed(_) => drop(result?),
        // Only the outcome matters, because a concurrent promotion may have come first.
        AwaitedChange::Promoted(id) => {
            if view.cluster.members.get(&id).ok_or(RpcError::MemberNotFound)?.learner {
                return Err(RpcError::LearnerNotReady.into());
            }
        }
    }
    Ok(done(MembersResponse { header, members }))
}

/// etcd has one error for voters that have never started, and another for those that are down.
fn has_enough_started(change: AwaitedChange, view: &View) -> bool {
    let (kind, node) = match change {
        AwaitedChange::Removed(id) => (ConfChangeKind::RemoveNode, id),
        _ => (ConfChangeKind::AddNode, MemberId(0)),
    };
    view.cluster.keeps_quorum(&ConfChange { id: 0, kind, node, context: bytes::Bytes::new() })
}

/// Lists all members. As in etcd, the header has revision 0.
pub(super) fn members(view: &View) -> MembersResponse {
    let members = view.cluster.iter().map(to_proto).collect();
    MembersResponse { header: Some(header(view, 0)), members }
}

fn to_proto(member: &member::Member) -> Member {
    Member {
        id: member.id.0,
        name: member.name.clone(),
        peer_ur_ls: member.peer_urls.iter().map(|url| url.as_str().to_string()).collect(),
        client_ur_ls: member.client_urls.clone(),
        is_learner: member.learner,
    }
}
