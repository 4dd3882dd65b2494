//! The calls of the `Maintenance` service that need only this member's published state, and gRPC's
//! health check.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::{Awaiting, CallContext, CallStep, Continuation, header};
use crate::api::is_learner;
use crate::api::v3::{GrpcCode, RpcError, RpcResponse, Status};
use crate::interface::{Task, View};
use crate::proto::ResponseHeader;
use crate::proto::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use crate::proto::maintenance::{
    DowngradeAction, DowngradeRequest, HashKvResponse, HashResponse, StatusResponse,
};
use crate::state::v3::keyspace::KvHash;

/// Reports this member's status. The size is that of the keys and values, which the quota limits.
/// Unused space in files is not counted, because the member frees it automatically.
pub(super) fn status(CallContext { view, settings, .. }: CallContext<'_>) -> StatusResponse {
    let number = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
    let size = number(view.bytes());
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
        db_size_quota: settings.quota.map_or(0, number),
        is_learner: is_learner(view),
        ..StatusResponse::default()
    }
}

/// The checksum that a client has requested. Both kinds hash only the keys. The checksum of etcd's
/// whole database may differ between members, so clients cannot rely on its value.
#[derive(Clone, Copy, Debug)]
pub(super) enum HashKind {
    Database,
    Keys,
}

impl HashKind {
    pub(super) fn compute(self, revision: i64, view: &View) -> CallStep {
        let task = Task::HashKeys { keys: view.keys.clone(), revision };
        CallStep::Compute(task, Continuation(Awaiting::Hash(self, view.keys.revision())))
    }

    pub(super) fn response(self, hash: KvHash, header: ResponseHeader) -> RpcResponse {
        let header = Some(header);
        let KvHash { hash, revision: hash_revision, compacted: compact_revision } = hash;
        match self {
            Self::Database => HashResponse { header, hash }.into(),
            Self::Keys => HashKvResponse { header, hash, compact_revision, hash_revision }.into(),
        }
    }
}

/// Returns the error for a downgrade, which is always refused: no earlier release could take over.
/// The errors are those of etcd 3.5, which validates the version first.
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

/// Serves gRPC's health check. As in etcd, only the server as a whole has a status.
pub(super) fn health(request: &HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
    if request.service.is_empty() {
        Ok(HealthCheckResponse { status: ServingStatus::Serving.into() })
    } else {
        Err(Status::new(GrpcCode::NotFound, "unknown service"))
    }
}
