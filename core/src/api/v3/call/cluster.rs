//! The members.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{Awaiting, CallStep, Continuation, done, header};
use crate::api::v3::{RpcError, Status};
use crate::base::id::MemberId;
use crate::base::member;
use crate::base::url::Url;
use crate::interface::{MembersFailure, MembersRequest, View};
use crate::proto::cluster::{
    Member, MemberAddRequest, MemberAddResponse, MemberRemoveRequest, MemberUpdateRequest,
    MembersResponse,
};

/// What a client has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberChange {
    Added,
    Updated(MemberId),
    Removed,
    Promoted(MemberId),
}

/// Adds a member. It begins as a learner, and gets its vote once it has caught up. If the client asks
/// for a learner, it also waits for [`promote`]. As in etcd, that works only while there is no other.
pub(super) fn add(request: &MemberAddRequest, view: &View) -> Result<CallStep, Status> {
    let peer_urls = urls(&request.peer_ur_ls)?;
    let is_known =
        view.cluster.iter().any(|one| one.peer_urls.iter().any(|url| peer_urls.contains(url)));
    // The node refuses a known URL, which says more.
    if request.is_learner && !is_known && view.cluster.iter().any(|member| member.learner) {
        return Err(RpcError::TooManyLearners.into());
    }
    let request = if request.is_learner {
        MembersRequest::AddLearner { peer_urls }
    } else {
        MembersRequest::Add { peer_urls }
    };
    Ok(CallStep::Change(request, Continuation(Awaiting::Members(MemberChange::Added))))
}

/// Promotes a learner. `view` has all changes that were acknowledged before.
pub(super) fn promote(id: MemberId, view: &View) -> Result<CallStep, Status> {
    let member = view.cluster.members.get(&id).ok_or(RpcError::MemberNotFound)?;
    if !member.learner {
        return Err(RpcError::NotALearner.into());
    }
    // Installers poll while the learner starts, which needs no entry in the log.
    if member.name.is_empty() {
        return Err(RpcError::LearnerNotReady.into());
    }
    Ok(CallStep::Change(
        MembersRequest::Promote { id },
        Continuation(Awaiting::Members(MemberChange::Promoted(id))),
    ))
}

pub(super) fn update(request: &MemberUpdateRequest) -> Result<CallStep, Status> {
    let (id, peer_urls) = (MemberId(request.id), urls(&request.peer_ur_ls)?);
    let request = MembersRequest::Update { id, peer_urls };
    Ok(CallStep::Change(request, Continuation(Awaiting::Members(MemberChange::Updated(id)))))
}

pub(super) fn remove(request: MemberRemoveRequest) -> CallStep {
    let request = MembersRequest::Remove { id: MemberId(request.id) };
    CallStep::Change(request, Continuation(Awaiting::Members(MemberChange::Removed)))
}

/// The URLs, sorted by text.
fn urls(texts: &[String]) -> Result<Vec<Url>, RpcError> {
    let urls: Result<Vec<Url>, _> = texts.iter().map(|text| Url::parse(text)).collect();
    let mut urls = urls.map_err(|_| RpcError::InvalidMemberUrls)?;
    urls.sort_unstable();
    urls.dedup();
    Ok(urls)
}

/// Answers a change.
pub(super) fn respond(
    result: Result<Option<member::Member>, MembersFailure>,
    change: MemberChange,
    view: &View,
) -> Result<CallStep, Status> {
    let MembersResponse { header, mut members } = members(view);
    match change {
        MemberChange::Added => {
            // The member may have become another kind than was proposed.
            let member = result?
                .map(|added| to_proto(view.cluster.members.get(&added.id).unwrap_or(&added)));
            return Ok(done(MemberAddResponse { header, member, members }));
        }
        // In this answer, etcd never calls the member a learner.
        MemberChange::Updated(id) => {
            result?;
            let updated = members.iter_mut().filter(|member| member.id == id.0);
            updated.for_each(|member| member.is_learner = false);
        }
        MemberChange::Removed => drop(result?),
        // Another promotion may have come first. The client has what it asked for then.
        MemberChange::Promoted(id) => {
            if view.cluster.members.get(&id).ok_or(RpcError::MemberNotFound)?.learner {
                return Err(RpcError::LearnerNotReady.into());
            }
        }
    }
    Ok(done(MembersResponse { header, members }))
}

/// All members. The revision of such answers is 0, as in etcd.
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
