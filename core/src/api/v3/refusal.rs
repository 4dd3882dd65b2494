//! How clients learn why the node has refused or failed to do something.

use super::error::RpcError;
use super::status::{GrpcCode, Status};
use crate::interface::response::failure_message;
use crate::interface::v3::NodeError;
use crate::interface::{MembersFailure, RequestFailure};
use crate::state::v3::auth;
use crate::state::v3::keyspace;

impl From<keyspace::KeyspaceError> for RpcError {
    fn from(error: keyspace::KeyspaceError) -> Self {
        match error {
            keyspace::KeyspaceError::Compacted => Self::Compacted,
            keyspace::KeyspaceError::FutureRevision => Self::FutureRevision,
            keyspace::KeyspaceError::KeyNotFound => Self::KeyNotFound,
            keyspace::KeyspaceError::LeaseNotFound => Self::LeaseNotFound,
            keyspace::KeyspaceError::LeaseExists => Self::LeaseExists,
            keyspace::KeyspaceError::LeaseTtlTooLarge => Self::LeaseTtlTooLarge,
        }
    }
}

impl From<auth::AuthError> for RpcError {
    fn from(error: auth::AuthError) -> Self {
        match error {
            auth::AuthError::EmptyUserName => Self::EmptyUserName,
            auth::AuthError::EmptyRoleName => Self::EmptyRoleName,
            auth::AuthError::AuthenticationFailed => Self::AuthenticationFailed,
            auth::AuthError::InvalidAuthManagement => Self::InvalidAuthManagement,
            auth::AuthError::OldAuthRevision => Self::OldAuthRevision,
            auth::AuthError::PermissionNotGiven => Self::PermissionNotGiven,
            auth::AuthError::PermissionDenied => Self::PermissionDenied,
            auth::AuthError::DeniedByV2 => Self::DeniedByV2,
            auth::AuthError::NeedsV2Root => Self::NeedsV2Root,
            auth::AuthError::NoRootUser => Self::NoRootUser,
            auth::AuthError::RootWithoutRole => Self::RootWithoutRole,
            auth::AuthError::UserExists => Self::UserExists,
            auth::AuthError::UserNotFound => Self::UserNotFound,
            auth::AuthError::RoleExists => Self::RoleExists,
            auth::AuthError::RoleNotFound => Self::RoleNotFound,
            auth::AuthError::RoleNotGranted => Self::RoleNotGranted,
            auth::AuthError::PermissionNotGranted => Self::PermissionNotGranted,
            auth::AuthError::AuthNotEnabled => Self::AuthNotEnabled,
            auth::AuthError::InvalidAuthToken => Self::InvalidAuthToken,
        }
    }
}

impl From<auth::AuthError> for Status {
    fn from(error: auth::AuthError) -> Self {
        RpcError::from(error).into()
    }
}

impl From<keyspace::KeyspaceError> for Status {
    fn from(error: keyspace::KeyspaceError) -> Self {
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
    /// Clients send a request again if the code is [`GrpcCode::Unavailable`], except writes.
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
            keyspace::KeyspaceError::Compacted,
            keyspace::KeyspaceError::FutureRevision,
            keyspace::KeyspaceError::KeyNotFound,
            keyspace::KeyspaceError::LeaseNotFound,
            keyspace::KeyspaceError::LeaseExists,
            keyspace::KeyspaceError::LeaseTtlTooLarge,
        ] {
            let message = Status::from(error).message;
            assert_eq!(message.strip_prefix("etcdserver: "), Some(&*error.to_string()));
        }
    }

    #[test]
    fn auth_errors_have_matching_messages() {
        for error in [
            auth::AuthError::EmptyUserName,
            auth::AuthError::EmptyRoleName,
            auth::AuthError::AuthenticationFailed,
            auth::AuthError::InvalidAuthManagement,
            auth::AuthError::OldAuthRevision,
            auth::AuthError::PermissionNotGiven,
            auth::AuthError::PermissionDenied,
            auth::AuthError::DeniedByV2,
            auth::AuthError::NeedsV2Root,
            auth::AuthError::NoRootUser,
            auth::AuthError::RootWithoutRole,
            auth::AuthError::UserExists,
            auth::AuthError::UserNotFound,
            auth::AuthError::RoleExists,
            auth::AuthError::RoleNotFound,
            auth::AuthError::RoleNotGranted,
            auth::AuthError::PermissionNotGranted,
            auth::AuthError::AuthNotEnabled,
            auth::AuthError::InvalidAuthToken,
        ] {
            let message = Status::from(error).message;
            assert_eq!(message.strip_prefix("etcdserver: "), Some(&*error.to_string()));
        }
    }

    /// Clients send it again, to another member.
    #[test]
    fn transient_failures_map_to_unavailable() {
        for failure in [
            RequestFailure::TimedOut,
            RequestFailure::TimedOutLeaderFailure,
            RequestFailure::Stopping,
        ] {
            let message = failure_message(&failure);
            assert_eq!(Status::from(failure), Status::new(GrpcCode::Unavailable, message));
        }
    }
}
