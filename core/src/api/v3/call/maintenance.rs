//! The calls of the `Maintenance` service that need only this member's published state, and gRPC's
//! health check.

use alloc::format;
use alloc::string::{String, ToString as _};

use super::{Awaiting, CallContext, CallStep, Continuation, header};
use crate::api::corruption::out_of_service;
use crate::api::health::verdict::serving_status;
use crate::api::is_learner;
use crate::api::v3::{GrpcCode, RpcError, RpcResponse, Status};
use crate::api::versions::{ClientVersions, STORAGE_VERSION};
use crate::interface::{Task, View};
use crate::proto::ResponseHeader;
use crate::proto::health::{HealthCheckRequest, HealthCheckResponse};
use crate::proto::maintenance::{
    AlarmMember, DowngradeAction, DowngradeInfo, DowngradeRequest, DowngradeResponse,
    HashKvResponse, HashResponse, StatusResponse,
};
use crate::state::cluster::version::Version;
use crate::state::v3::keyspace::KvHash;

/// Reports this member's status. The size is that of the keys and values, which the quota limits.
/// Unused space in files is not counted, because the member frees it automatically.
pub(super) fn status(CallContext { view, settings, .. }: CallContext<'_>) -> StatusResponse {
    let number = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
    let size = number(view.bytes());
    let no_leader = view.leader.is_none().then(|| RpcError::NoLeader.text().to_string());
    let versions = ClientVersions::of(view);
    StatusResponse {
        header: Some(header(view, view.keys.revision())),
        version: versions.server.to_string(),
        db_size: size,
        db_size_in_use: size,
        leader: view.leader.unwrap_or_default().0,
        raft_index: view.stamp.raft_index,
        raft_term: view.term,
        raft_applied_index: view.applied,
        errors: no_leader
            .into_iter()
            .chain(out_of_service(view))
            .chain(view.alarms.iter().map(|alarm| describe(&alarm)))
            .collect(),
        db_size_quota: view.size_limit(settings.quota).map_or(0, number),
        is_learner: is_learner(view),
        storage_version: versions.storage.map(|version| version.to_string()).unwrap_or_default(),
        downgrade_info: Some(DowngradeInfo::default()),
    }
}

/// Formats an alarm in protobuf's text format, as etcd does: with a space after each field.
fn describe(alarm: &AlarmMember) -> String {
    let kind = alarm.alarm().name();
    match alarm.member_id {
        0 => format!("alarm:{kind} "),
        member => format!("memberID:{member} alarm:{kind} "),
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

/// Serves `Downgrade`. No target is valid, because no etcd could take over a data directory. As in
/// etcd, it is no error to cancel a downgrade that was never enabled.
pub(super) fn downgrade(
    request: &DowngradeRequest,
    view: &View,
) -> Result<DowngradeResponse, Status> {
    match DowngradeAction::try_from(request.action) {
        Ok(DowngradeAction::Cancel) if view.store.downgrade_target().is_some() => {
            let message = "only a member of etcd can cancel its downgrade; send the request there";
            Err(Status::new(GrpcCode::FailedPrecondition, message))
        }
        Ok(DowngradeAction::Cancel) => Ok(DowngradeResponse {
            header: Some(header(view, view.keys.revision())),
            version: format!("{}.{}", STORAGE_VERSION.major, STORAGE_VERSION.minor),
        }),
        Ok(DowngradeAction::Validate | DowngradeAction::Enable) => {
            let target = &request.version;
            match Version::parse(target).or_else(|| Version::parse(&format!("{target}.0"))) {
                Some(_) => Err(RpcError::InvalidDowngradeTarget.into()),
                None => Err(RpcError::WrongDowngradeFormat.into()),
            }
        }
        Err(_) => Err(Status::new(GrpcCode::Unknown, "etcdserver: unknown method")),
    }
}

/// Serves gRPC's health check. As in etcd, only the server as a whole has a status.
pub(super) fn health(
    request: &HealthCheckRequest,
    view: &View,
) -> Result<HealthCheckResponse, Status> {
    if request.service.is_empty() {
        let status = serving_status(view);
        Ok(HealthCheckResponse { status: status.into() })
    } else {
        Err(Status::new(GrpcCode::NotFound, "unknown service"))
    }
}
