//! Why a call has failed, whether it may be retried, and how `etcdctl` words that.
//!
//! etcd's errors share a few gRPC codes, so its clients tell them apart by their texts. Those texts
//! are protocol. Only this file compares them, and only in a status that a server has sent.

use std::fmt::{self, Display};

use quorate_core::api::v3::{GrpcCode, RpcError, StatusKind};
use quorate_shell::grpc_client::GrpcError;

use crate::failure::{CliError, hint_line};
use crate::v3::error::{BAD_CONNECTION, FAILED, error};

/// The names of the gRPC status codes, by number.
const CODE_NAMES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// The start of all errors that etcd's server defines.
const SERVER_PREFIX: &str = "etcdserver: ";
/// etcd's error if a downgrade is validated during another.
const DOWNGRADE_IN_PROGRESS: &str = "etcdserver: cluster has a downgrade job in progress";
/// A part of each of gRPC's errors for a message that exceeds a limit.
const MESSAGE_TOO_LARGE: &str = "larger than max";

/// Hints for the errors whose text does not say what to do.
const REMEDIES: [(RpcError, &str); 4] = [
    (
        RpcError::NotForLearners,
        "this member is not promoted yet; wait, or add a voter to --endpoints",
    ),
    (RpcError::EmptyUserName, "if auth is enabled, log in with --user or ETCDCTL_USER"),
    (RpcError::NoRootUser, "create root first, with 'user add root'"),
    (
        RpcError::InvalidDowngradeTarget,
        "only a member of etcd can begin a downgrade, and only to the minor version before its own",
    ),
];

/// A failed call.
#[derive(Clone, Debug)]
pub(in crate::v3) struct CallError {
    kind: Kind,
    /// The gRPC status code, if there is one.
    code: Option<u32>,
    origin: Origin,
    message: String,
    hints: Vec<String>,
    is_login: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The member has applied nothing, and another one may serve the request.
    Unapplied,
    /// The member has failed, and may have applied the request.
    Uncertain,
    /// A retry would fail too.
    Final,
}

/// Where an error arose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// The server has sent it as a gRPC status of this kind.
    Server(StatusKind),
    /// A message exceeds a limit of this client.
    SizeLimit,
    /// Anything else in this client or its connection.
    Client,
}

impl CallError {
    fn new(kind: Kind, code: Option<u32>, message: impl Into<String>) -> Self {
        let origin = Origin::Client;
        Self { kind, code, origin, message: message.into(), hints: Vec::new(), is_login: false }
    }

    pub(super) fn fatal(message: String) -> Self {
        Self::new(Kind::Final, None, message)
    }

    pub(super) fn timed_out() -> Self {
        Self::new(Kind::Uncertain, None, "context deadline exceeded")
    }

    pub(super) fn too_large_to_send(len: usize, limit: usize) -> Self {
        Self::too_large("trying to send", len, limit, "--max-request-bytes")
    }

    pub(super) fn too_large_to_receive(len: usize, limit: usize) -> Self {
        Self::too_large("grpc: received", len, limit, "--max-recv-bytes")
    }

    fn too_large(action: &str, len: usize, limit: usize, flag: &str) -> Self {
        let message = format!("{action} message larger than max ({len} vs. {limit})");
        let error = Self::new(Kind::Final, Some(GrpcCode::ResourceExhausted as u32), message);
        Self { origin: Origin::SizeLimit, ..error }
            .with_hints([format!("{flag} sets this limit of the client")])
    }

    pub(super) fn with_hints(mut self, hints: impl IntoIterator<Item = String>) -> Self {
        self.hints.extend(hints);
        self
    }

    /// Marks the error as one of the login, which has its own exit status.
    pub(super) fn of_login(self) -> Self {
        Self { is_login: true, ..self }
    }

    /// Marks the error as one of a write whose outcome is unknown.
    pub(super) fn of_write(mut self) -> Self {
        if self.is(RpcError::Unhealthy) {
            let cause = "too few members are connected for this change; see 'quorate status'";
            self.hints.push(cause.to_owned());
        }
        let hint =
            "the request may have been applied, so it was not repeated; check before you retry";
        self.with_hints([hint.to_owned()])
    }

    pub(super) fn into_final(self) -> Self {
        Self { kind: Kind::Final, ..self }
    }

    /// The text of the gRPC status, if the server has sent one.
    fn status_text(&self) -> Option<&str> {
        matches!(self.origin, Origin::Server(_)).then_some(self.message.as_str())
    }

    pub(in crate::v3) fn is(&self, error: RpcError) -> bool {
        self.origin == Origin::Server(StatusKind::Known(error))
    }

    pub(in crate::v3) fn is_permission_denied(&self) -> bool {
        self.has_code(GrpcCode::PermissionDenied)
            || self.status_text().is_some_and(|it| is_auth_error(it, RpcError::PermissionDenied))
    }

    pub(in crate::v3) fn is_downgrade_in_progress(&self) -> bool {
        self.has_code(GrpcCode::FailedPrecondition)
            && self.status_text() == Some(DOWNGRADE_IN_PROGRESS)
    }

    /// Whether a message exceeds a gRPC limit of this client or of the server.
    pub(in crate::v3) fn is_message_too_large(&self) -> bool {
        let is_refused = self.has_code(GrpcCode::ResourceExhausted)
            && self.status_text().is_some_and(|text| text.contains(MESSAGE_TOO_LARGE));
        is_refused || self.origin == Origin::SizeLimit
    }

    pub(in crate::v3) fn has_code(&self, code: GrpcCode) -> bool {
        self.code == Some(code as u32)
    }

    /// Whether a retry may succeed, possibly at another member.
    pub(in crate::v3) fn is_transient(&self) -> bool {
        self.kind != Kind::Final
    }

    pub(super) fn is_unapplied(&self) -> bool {
        self.kind == Kind::Unapplied
    }

    /// Whether the request has not reached a server.
    pub(super) fn is_unsent(&self) -> bool {
        self.is_unapplied() && self.origin == Origin::Client
    }

    pub(in crate::v3) fn needs_login(&self) -> bool {
        self.status_text().is_some_and(needs_login)
    }

    /// Returns the message without the status code.
    pub(super) fn cause(&self) -> &str {
        &self.message
    }

    /// Returns the message and the hints in one line.
    pub(in crate::v3) fn summary(&self) -> String {
        self.hints.iter().fold(self.message.clone(), |line, hint| line + "; " + hint)
    }

    /// Returns the lines that follow the message.
    pub(in crate::v3) fn hints(&self) -> String {
        self.hints.iter().map(hint_line).collect()
    }

    /// Converts the error for a command that has its own exit status.
    pub(in crate::v3) fn with_status(&self, status: u8) -> CliError {
        self.hints.iter().fold(error(status, self), CliError::hint)
    }

    /// Converts the error for a command that words it as `ACTION (CAUSE)`.
    pub(in crate::v3) fn within(self, action: &str) -> CliError {
        if self.is_login {
            return self.into();
        }
        self.hints.iter().fold(error(FAILED, format!("{action} ({self})")), CliError::hint)
    }
}

/// Whether a refusal says that the token has expired, or that auth has been enabled meanwhile.
pub(in crate::v3) fn needs_login(message: &str) -> bool {
    [RpcError::InvalidAuthToken, RpcError::OldAuthRevision, RpcError::EmptyUserName]
        .into_iter()
        .any(|error| is_auth_error(message, error))
}

/// etcd's maintenance service sends auth errors with the prefix `auth: `, so any prefix matches.
fn is_auth_error(message: &str, error: RpcError) -> bool {
    message.ends_with(error.text().trim_start_matches("etcdserver"))
}

impl From<GrpcError> for CallError {
    fn from(error: GrpcError) -> Self {
        const UNAVAILABLE: u32 = GrpcCode::Unavailable as u32;
        const CANCELED: u32 = GrpcCode::Canceled as u32;
        match error {
            GrpcError::Unsent(cause) => Self::new(Kind::Unapplied, Some(UNAVAILABLE), cause),
            GrpcError::Status { code, message } => {
                let status = StatusKind::decode(&message);
                let kind = match code {
                    _ if status.is_unapplied() => Kind::Unapplied,
                    _ if status == StatusKind::Known(RpcError::NotCapable) => Kind::Unapplied,
                    // A member that stops cancels its calls.
                    UNAVAILABLE | CANCELED => Kind::Uncertain,
                    _ => Kind::Final,
                };
                let remedy = REMEDIES.iter().find(|(error, _)| status == StatusKind::Known(*error));
                let hint = remedy.map(|(_, remedy)| (*remedy).to_owned());
                Self { origin: Origin::Server(status), ..Self::new(kind, Some(code), message) }
                    .with_hints(hint)
            }
            broken => Self::new(Kind::Uncertain, Some(UNAVAILABLE), broken.to_string()),
        }
    }
}

impl From<CallError> for CliError {
    fn from(error: CallError) -> Self {
        error.with_status(if error.is_login { BAD_CONNECTION } else { FAILED })
    }
}

impl Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.code.and_then(|code| CODE_NAMES.get(code as usize));
        // etcd's client shows its server's own errors without the code.
        let is_etcd_error = self.status_text().is_some_and(|text| text.starts_with(SERVER_PREFIX));
        match name {
            Some(name) if !is_etcd_error => {
                write!(f, "rpc error: code = {name} desc = {}", self.message)
            }
            _ => f.write_str(&self.message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(code: GrpcCode, message: &str) -> CallError {
        GrpcError::Status { code: code as u32, message: message.into() }.into()
    }

    #[test]
    fn only_the_status_of_a_server_is_matched() {
        let denied = RpcError::PermissionDenied.text();
        assert!(status(GrpcCode::PermissionDenied, denied).is_permission_denied());
        let local = CallError::from(GrpcError::Unsent(denied.into()));
        assert!(!local.is_permission_denied() && !local.is(RpcError::PermissionDenied));
        assert!(!CallError::timed_out().with_hints([denied.into()]).is_permission_denied());
    }

    #[test]
    fn missing_leader_is_unapplied_and_a_timeout_is_not() {
        let is_unapplied = |error: RpcError| status(error.code(), error.text()).is_unapplied();
        assert_eq!([RpcError::NoLeader, RpcError::TimedOut].map(is_unapplied), [true, false]);
    }

    #[test]
    fn missing_login_has_a_remedy() {
        let error = status(GrpcCode::InvalidArgument, RpcError::EmptyUserName.text());
        assert!(error.hints().contains("--user"), "{error:?}");
        assert_eq!(status(GrpcCode::InvalidArgument, RpcError::EmptyKey.text()).hints(), "");
    }

    #[test]
    fn size_limits_of_both_sides_are_recognized() {
        let exhausted = |message| status(GrpcCode::ResourceExhausted, message);
        assert!(CallError::too_large_to_send(2, 1).is_message_too_large());
        assert!(
            exhausted("grpc: received message larger than max (2 vs. 1)").is_message_too_large()
        );
        assert!(!exhausted(RpcError::NoSpace.text()).is_message_too_large());
    }
}
