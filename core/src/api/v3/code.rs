//! The gRPC status codes, and their HTTP equivalents at the gateway.

/// The gRPC status codes that this API uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub enum GrpcCode {
    /// The client has canceled the call, or a watch was canceled.
    Canceled = 1,
    /// Any other error.
    Unknown = 2,
    /// The request can never succeed.
    InvalidArgument = 3,
    /// The client's timeout has passed.
    DeadlineExceeded = 4,
    /// Something that the request names does not exist.
    NotFound = 5,
    /// The user lacks a permission.
    PermissionDenied = 7,
    /// A limit is reached.
    ResourceExhausted = 8,
    /// The current state does not allow the request.
    FailedPrecondition = 9,
    /// A revision or a number is out of range.
    OutOfRange = 11,
    /// There is no such method.
    Unimplemented = 12,
    /// The request violates the protocol.
    Internal = 13,
    /// The client should retry, possibly at another member.
    Unavailable = 14,
    /// Data is corrupt.
    DataLoss = 15,
    /// The token is not valid.
    Unauthenticated = 16,
}

impl GrpcCode {
    const fn info(self) -> (&'static str, u16) {
        match self {
            Self::Canceled => ("Canceled", 408),
            Self::Unknown => ("Unknown", 500),
            Self::InvalidArgument => ("InvalidArgument", 400),
            Self::DeadlineExceeded => ("DeadlineExceeded", 504),
            Self::NotFound => ("NotFound", 404),
            Self::PermissionDenied => ("PermissionDenied", 403),
            Self::ResourceExhausted => ("ResourceExhausted", 429),
            Self::FailedPrecondition => ("FailedPrecondition", 412),
            Self::OutOfRange => ("OutOfRange", 400),
            Self::Unimplemented => ("Unimplemented", 501),
            Self::Internal => ("Internal", 500),
            Self::Unavailable => ("Unavailable", 503),
            Self::DataLoss => ("DataLoss", 500),
            Self::Unauthenticated => ("Unauthenticated", 401),
        }
    }

    /// Returns the code's name in grpc-go.
    pub const fn name(self) -> &'static str {
        self.info().0
    }

    /// Returns the HTTP status that the gateway sends.
    pub const fn http(self) -> u16 {
        self.info().1
    }
}
