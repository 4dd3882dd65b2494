//! The state of a member.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::{After, Next, Step, header};
use crate::api::v3::{Answer, Code, Error, Status};
use crate::interface::{Task, View};
use crate::keyspace::KvHash;
use crate::messages::ResponseHeader;
use crate::messages::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use crate::messages::maintenance::{
    DowngradeAction, DowngradeRequest, HashKvResponse, HashResponse, StatusResponse,
};

/// The state of this member. The size is that of all keys and values, which the quota limits. Unused
/// space in files does not count: the member frees it by itself.
pub(super) fn status(view: &View, quota: Option<u64>) -> StatusResponse {
    let number = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
    let size = number(view.bytes());
    let own = view.member.and_then(|id| view.cluster.members.get(&id));
    let no_leader = view.leader.is_none().then(|| Error::NoLeader.text().to_string());
    StatusResponse {
        header: Some(header(view, view.keys.revision())),
        version: view.personality.server.to_string(),
        db_size: size,
        db_size_in_use: size,
        leader: view.leader.unwrap_or_default().0,
        raft_index: view.stamp.raft_index,
        raft_term: view.term,
        raft_applied_index: view.applied,
        errors: Vec::from_iter(no_leader),
        db_size_quota: quota.map_or(0, number),
        is_learner: own.is_some_and(|member| member.learner),
        ..StatusResponse::default()
    }
}

/// Computes a checksum. That of the whole database need not be equal on all members, so it is that
/// of the keys, too.
pub(super) fn hash(revision: i64, of_all: bool, view: &View) -> Step {
    let task = Task::HashKeys { keys: view.keys.clone(), revision };
    Step::Compute(task, Next(After::Hash { of_all, revision: view.keys.revision() }))
}

pub(super) fn hashed(hash: KvHash, of_all: bool, header: ResponseHeader) -> Answer {
    let (header, KvHash { hash, revision, compacted }) = (Some(header), hash);
    if of_all {
        return HashResponse { header, hash }.into();
    }
    HashKvResponse { header, hash, compact_revision: compacted, hash_revision: revision }.into()
}

/// Why a downgrade is refused: there is no earlier release that could take over. The errors are those
/// of etcd 3.5, which looks at the version first.
pub(super) fn downgrade(request: &DowngradeRequest) -> Error {
    let is_number = |part: &str| part.parse::<u64>().is_ok();
    let parts = request.version.split('.');
    match request.action() {
        DowngradeAction::Cancel => Error::NoDowngrade,
        _ if parts.clone().all(is_number) && (2..=3).contains(&parts.count()) => {
            Error::InvalidDowngradeTarget
        }
        _ => Error::WrongDowngradeFormat,
    }
}

/// The health by gRPC's own protocol. As in etcd, only the server as a whole has one.
pub(super) fn health(request: &HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
    if request.service.is_empty() {
        Ok(HealthCheckResponse { status: ServingStatus::Serving.into() })
    } else {
        Err(Status::new(Code::NotFound, "unknown service"))
    }
}
