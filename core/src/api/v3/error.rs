//! The errors of etcd's v3 API. Clients recognize them by their messages.

use super::code::GrpcCode;

macro_rules! errors {
    ($($code:ident { $($name:ident $text:literal,)* })*) => {
        /// An error with a message that etcd's clients recognize.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum RpcError {
            $($(#[doc = $text] $name,)*)*
        }

        impl RpcError {
            /// All errors.
            pub const ALL: &[Self] = &[$($(Self::$name),*),*];

            /// Returns the gRPC status code.
            pub const fn code(self) -> GrpcCode {
                match self { $($(Self::$name)|* => GrpcCode::$code),* }
            }

            /// Returns the message that clients receive.
            pub const fn text(self) -> &'static str {
                match self { $($(Self::$name => concat!("etcdserver: ", $text)),*),* }
            }
        }
    };
}

errors! {
    Canceled {
        WatchCanceled "watch canceled",
        RequestCanceled "request canceled",
    }
    InvalidArgument {
        EmptyKey "key is not provided",
        KeyNotFound "key not found",
        ValueProvided "value is provided",
        LeaseProvided "lease is provided",
        TooManyOperations "too many operations in txn request",
        DuplicateKey "duplicate key given in txn request",
        InvalidMemberUrls "given member URLs are invalid",
        RequestTooLarge "request is too large",
        EmptyUserName "user name is empty",
        EmptyRoleName "role name is empty",
        AuthenticationFailed "authentication failed, invalid user ID or password",
        InvalidAuthManagement "invalid auth management",
        OldAuthRevision "revision of auth store is old",
        PermissionNotGiven "permission not given",
        InvalidSortOption "invalid sort option",
        WrongDowngradeFormat "wrong downgrade target version format",
        InvalidDowngradeTarget "invalid downgrade target version",
    }
    NotFound {
        LeaseNotFound "requested lease not found",
        MemberNotFound "member not found",
    }
    PermissionDenied {
        PermissionDenied "permission denied",
        DeniedByV2 "permission denied: auth is on for the v2 API only, and its roles do not give \
            this client all keys (without a password, the role is guest). Turn on auth for the v3 \
            API, or extend the role",
        NeedsV2Root "permission denied: auth is on for the v2 API, so this needs a v2 user with the \
            role root. Send its name and password by HTTP basic authentication, as curl -u does",
    }
    ResourceExhausted {
        NoSpace "mvcc: database space exceeded",
        TooManyRequests "too many requests",
    }
    FailedPrecondition {
        LeaseExists "lease already exists",
        MemberExists "member ID already exist",
        PeerUrlsExist "Peer URLs already exists",
        NotEnoughStarted "re-configuration failed due to not enough started members",
        NotALearner "can only promote a learner member",
        LearnerNotReady "can only promote a learner member which is in sync with leader",
        TooManyLearners "too many learner members in cluster",
        NoRootUser "root user does not exist",
        RootWithoutRole "root user does not have root role",
        UserExists "user name already exists",
        UserNotFound "user name not found",
        RoleExists "role name already exists",
        RoleNotFound "role name not found",
        RoleNotGranted "role is not granted to the user",
        PermissionNotGranted "permission is not granted to the role",
        AuthNotEnabled "authentication is not enabled",
        NotLeader "not leader",
        BadTransferee "bad leader transferee",
        NoDowngrade "no inflight downgrade job",
        NotCapable "not capable",
        NotForLearners "rpc not supported for learner",
    }
    OutOfRange {
        Compacted "mvcc: required revision has been compacted",
        FutureRevision "mvcc: required revision is a future revision",
        LeaseTtlTooLarge "too large lease TTL",
    }
    Unavailable {
        NoLeader "no leader",
        LeaderChanged "leader changed",
        Stopped "server stopped",
        TimedOut "request timed out",
        TimedOutLeaderFailed "request timed out, possibly due to previous leader failure",
        TimedOutConnectionLost "request timed out, possibly due to connection lost",
        TimedOutApplying "request timed out, waiting for the applied index took too long",
        Unhealthy "unhealthy cluster",
    }
    DataLoss {
        Corrupt "corrupt cluster",
    }
    Unauthenticated {
        InvalidAuthToken "invalid auth token",
    }
}
