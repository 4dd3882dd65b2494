//! The state of a member.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::{Awaiting, CallStep, Continuation, header};
use crate::api::v3::{GrpcCode, RpcError, RpcResponse, Status};
use crate::interface::{Task, View};
use crate::proto::ResponseHeader;
use crate::proto::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use crate::proto::maintenance::{
    DowngradeAction, DowngradeRequest, HashKvResponse, HashResponse, StatusResponse,
};
use crate::state::v3::keyspace::KvHash;

/// The state of this member. The size is that of all keys and values, which the quota limits. Unused
/// space in files does not count: the member frees it by itself.
pub(super) fn status(view: &View, quota: Option<u64>) -> StatusResponse {
    let number = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
    let size = number(view.bytes());
    let local = view.member.and_then(|id| view.cluster.members.get(&id));
    let no_leader = view.leader.is_none().then(|| RpcError::NoLeader.text().to_string());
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
        is_learner: local.is_some_and(|member| member.learner),
        ..StatusResponse::default()
    }
}

/// Computes a checksum. That of the whole database need not be equal on all members, so it is that
/// of the keys, too.
pub(super) fn hash(revision: i64, whole_db: bool, view: &View) -> CallStep {
    let task = Task::HashKeys { keys: view.keys.clone(), revision };
    CallStep::Compute(
        task,
        Continuation(Awaiting::Hash { whole_db, revision: view.keys.revision() }),
    )
}

pub(super) fn hash_response(hash: KvHash, whole_db: bool, header: ResponseHeader) -> RpcResponse {
    let (header, KvHash { hash, revision, compacted }) = (Some(header), hash);
    if whole_db {
        return HashResponse { header, hash }.into();
    }
    HashKvResponse { header, hash, compact_revision: compacted, hash_revision: revision }.into()
}

/// Why a downgrade is refused: there is no earlier release that could take over. The errors are those
/// of etcd 3.5, which looks at the version first.
pub(super) fn downgrade_error(request: &DowngradeRequest) -> RpcError {
    let is_number = |part: &str| part.parse::<u64>().is_ok();
    let parts = request.version.split('.');
    match request.action() {
        DowngradeAction::Cancel => RpcError::NoDowngrade,
        _ if parts.clone().all(is_number) && (2..=3).contains(&parts.count()) => {
            RpcError::InvalidDowngradeTarget
        }
        _ => RpcError::WrongDowngradeFormat,
    }
}

/// The health by gRPC's own protocol. As in etcd, only the server as a whole has one.
pub(super) fn health(request: &HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
    if request.service.is_empty() {
        Ok(HealthCheckResponse { status: ServingStatus::Serving.into() })
    } else {
        Err(Status::new(GrpcCode::NotFound, "unknown service"))
    }
}
