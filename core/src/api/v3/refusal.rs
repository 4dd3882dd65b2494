//! Maps the errors of the node and of the state machine to the gRPC statuses that etcd sends.

use super::client_version::ClientApiVersion;
use super::code::GrpcCode;
use super::error::RpcError;
use super::method::RpcMethod;
use super::status::{Status, StatusKind};
use crate::interface::response::failure_message;
use crate::interface::v3::NodeError;
use crate::interface::{MembersFailure, RequestFailure};
use crate::state::v3::auth::AuthError;
use crate::state::v3::keyspace::KeyspaceError;

impl Status {
    /// Returns this status as etcd would send it for `method`. etcd does not translate some
    /// errors, so clients get them with code 2 (`Unknown`).
    #[must_use]
    pub fn for_method(self, method: RpcMethod) -> Self {
        match method {
            // etcd has no such errors, so no client relies on another code.
            _ if self.is(RpcError::DeniedByV2) || self.is(RpcError::NeedsV2Root) => self,
            _ if self.is_not_serving() => self,
            RpcMethod::Lock
            | RpcMethod::Unlock
            | RpcMethod::Campaign
            | RpcMethod::Proclaim
            | RpcMethod::Leader
            | RpcMethod::Observe
            | RpcMethod::Resign => Self { code: GrpcCode::Unknown, ..self },
            _ if self.is(RpcError::NotEnoughStarted) || self.is(RpcError::TooManyRequests) => {
                Self { code: GrpcCode::Unknown, ..self }
            }
            _ => self,
        }
    }

    /// Returns this status for a client that has announced `version`.
    ///
    /// etcd 3.6 changed the code with which a learner refuses a call. Older clients try another
    /// member only if they get the former code.
    #[must_use]
    pub fn for_client(self, version: ClientApiVersion) -> Self {
        if self.is(RpcError::NotForLearners) && version.is_before_3_6() {
            Self { code: GrpcCode::Unavailable, ..self }
        } else {
            self
        }
    }

    /// Returns the HTTP status that the gateway sends. It is 503 wherever another member may serve
    /// the call, because HTTP clients and load balancers fail over by the status alone.
    pub fn http_status(&self) -> u16 {
        let is_local = self.is(RpcError::NotForLearners) || self.is(RpcError::NotCapable);
        if is_local { GrpcCode::Unavailable.http() } else { self.code.http() }
    }
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Self {
        Self { kind: StatusKind::Known(error), ..Self::new(error.code(), error.text()) }
    }
}

impl From<KeyspaceError> for RpcError {
    fn from(error: KeyspaceError) -> Self {
        match error {
            KeyspaceError::Compacted => Self::Compacted,
            KeyspaceError::FutureRevision => Self::FutureRevision,
            KeyspaceError::KeyNotFound => Self::KeyNotFound,
            KeyspaceError::LeaseNotFound => Self::LeaseNotFound,
            KeyspaceError::LeaseExists => Self::LeaseExists,
            KeyspaceError::LeaseTtlTooLarge => Self::LeaseTtlTooLarge,
        }
    }
}

impl From<AuthError> for RpcError {
    fn from(error: AuthError) -> Self {
        match error {
            AuthError::EmptyUserName => Self::EmptyUserName,
            AuthError::EmptyRoleName => Self::EmptyRoleName,
            AuthError::AuthenticationFailed => Self::AuthenticationFailed,
            AuthError::InvalidAuthManagement => Self::InvalidAuthManagement,
            AuthError::OldAuthRevision => Self::OldAuthRevision,
            AuthError::PermissionNotGiven => Self::PermissionNotGiven,
            AuthError::PermissionDenied => Self::PermissionDenied,
            AuthError::DeniedByV2 => Self::DeniedByV2,
            AuthError::NeedsV2Root => Self::NeedsV2Root,
            AuthError::NoRootUser => Self::NoRootUser,
            AuthError::RootWithoutRole => Self::RootWithoutRole,
            AuthError::UserExists => Self::UserExists,
            AuthError::UserNotFound => Self::UserNotFound,
            AuthError::RoleExists => Self::RoleExists,
            AuthError::RoleNotFound => Self::RoleNotFound,
            AuthError::RoleNotGranted => Self::RoleNotGranted,
            AuthError::PermissionNotGranted => Self::PermissionNotGranted,
            AuthError::AuthNotEnabled => Self::AuthNotEnabled,
            AuthError::InvalidAuthToken => Self::InvalidAuthToken,
        }
    }
}

impl From<AuthError> for Status {
    fn from(error: AuthError) -> Self {
        RpcError::from(error).into()
    }
}

impl From<KeyspaceError> for Status {
    fn from(error: KeyspaceError) -> Self {
        RpcError::from(error).into()
    }
}

impl From<NodeError> for Status {
    fn from(refused: NodeError) -> Self {
        match refused {
            NodeError::Keys(error) => error.into(),
            NodeError::Users(error) => error.into(),
            NodeError::NoSpace => RpcError::NoSpace.into(),
            NodeError::Corrupt => RpcError::Corrupt.into(),
            NodeError::NoLeader => RpcError::NoLeader.into(),
            NodeError::NotLeader => RpcError::NotLeader.into(),
            NodeError::BadTransferee => RpcError::BadTransferee.into(),
            NodeError::NotCapable => RpcError::NotCapable.into(),
        }
    }
}

impl From<MembersFailure> for Status {
    fn from(failure: MembersFailure) -> Self {
        let error = match failure {
            MembersFailure::IdExists => RpcError::MemberExists,
            MembersFailure::UrlExists => RpcError::PeerUrlsExist,
            MembersFailure::NotFound | MembersFailure::Removed => RpcError::MemberNotFound,
            MembersFailure::NotEnoughStarted => RpcError::NotEnoughStarted,
            MembersFailure::TooManyLearners => RpcError::TooManyLearners,
        };
        error.into()
    }
}

impl From<RequestFailure> for Status {
    /// Clients retry requests other than writes if the code is [`GrpcCode::Unavailable`].
    fn from(failure: RequestFailure) -> Self {
        let error = match failure {
            RequestFailure::TimedOut => RpcError::TimedOut,
            RequestFailure::TimedOutLeaderFailure => RpcError::TimedOutLeaderFailed,
            RequestFailure::TimedOutConnectionLost => RpcError::TimedOutConnectionLost,
            RequestFailure::TooManyRequests => RpcError::TooManyRequests,
            RequestFailure::StoreFull => RpcError::NoSpace,
            RequestFailure::Stopping => RpcError::Stopped,
            RequestFailure::NoSpace | RequestFailure::NoFiles => {
                return Self::new(GrpcCode::ResourceExhausted, failure_message(&failure));
            }
            RequestFailure::UnknownMethod => {
                return Self::new(GrpcCode::Unimplemented, failure_message(&failure));
            }
        };
        error.into()
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn keyspace_errors_have_matching_messages() {
        for error in [
            KeyspaceError::Compacted,
            KeyspaceError::FutureRevision,
            KeyspaceError::KeyNotFound,
            KeyspaceError::LeaseNotFound,
            KeyspaceError::LeaseExists,
            KeyspaceError::LeaseTtlTooLarge,
        ] {
            let message = Status::from(error).message;
            assert_eq!(message.strip_prefix("etcdserver: "), Some(&*error.to_string()));
        }
    }

    #[test]
    fn auth_errors_have_matching_messages() {
        for error in [
            AuthError::EmptyUserName,
            AuthError::EmptyRoleName,
            AuthError::AuthenticationFailed,
            AuthError::InvalidAuthManagement,
            AuthError::OldAuthRevision,
            AuthError::PermissionNotGiven,
            AuthError::PermissionDenied,
            AuthError::DeniedByV2,
            AuthError::NeedsV2Root,
            AuthError::NoRootUser,
            AuthError::RootWithoutRole,
            AuthError::UserExists,
            AuthError::UserNotFound,
            AuthError::RoleExists,
            AuthError::RoleNotFound,
            AuthError::RoleNotGranted,
            AuthError::PermissionNotGranted,
            AuthError::AuthNotEnabled,
            AuthError::InvalidAuthToken,
        ] {
            let message = Status::from(error).message;
            assert_eq!(message.strip_prefix("etcdserver: "), Some(&*error.to_string()));
        }
    }

    #[test]
    fn learner_refusal_makes_every_client_fail_over() {
        let refusal = Status::from(RpcError::NotForLearners);
        let code = |announced: Option<&str>| {
            let version = ClientApiVersion::parse(announced.map(str::as_bytes)).unwrap();
            refusal.clone().for_client(version).code
        };
        assert_eq!([Some("3.4"), Some("3.5"), None].map(code), [GrpcCode::Unavailable; 3]);
        assert_eq!([Some("3.6"), Some("3.7")].map(code), [GrpcCode::FailedPrecondition; 2]);
        assert_eq!(refusal.http_status(), 503);
        assert_eq!(Status::from(RpcError::LeaseExists).http_status(), 412);
    }

    /// Clients retry these at another member.
    #[test]
    fn transient_failures_map_to_unavailable() {
        for failure in [
            RequestFailure::TimedOut,
            RequestFailure::TimedOutLeaderFailure,
            RequestFailure::Stopping,
        ] {
            let message = failure_message(&failure);
            assert_eq!(Status::from(failure), Status::decode(GrpcCode::Unavailable, message));
        }
    }
}
