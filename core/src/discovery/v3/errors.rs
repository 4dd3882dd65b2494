//! The errors of a v3 discovery service, and the refusals that only v3 discovery has.

use alloc::format;

use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::id::ClusterId;
use crate::base::server_url::ServerUrl;
use crate::discovery::DiscoveryToken;
use crate::discovery::refusals::set_size_command;
use crate::proto::call::GrpcFailure;

// Status codes of gRPC.
const INVALID_ARGUMENT: u32 = 3;
const PERMISSION_DENIED: u32 = 7;
const UNIMPLEMENTED: u32 = 12;
const UNAUTHENTICATED: u32 = 16;

/// What a failed call means for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ErrorKind {
    /// A login failed because the service needs none.
    AuthDisabled,
    /// The service needs a login.
    NoUser,
    /// The auth token has expired, or predates a change of the users.
    StaleToken,
    WrongPassword,
    Denied,
    /// The server does not have the v3 API.
    NoApi,
    BadRequest,
    /// A retry may succeed, possibly at another endpoint.
    Transient,
}

impl ErrorKind {
    /// etcd uses one code for several errors, so its clients match the messages too.
    pub(super) fn of(failure: &GrpcFailure) -> Self {
        match (failure.code, failure.message.trim_start_matches("etcdserver: ")) {
            (_, "authentication is not enabled") => Self::AuthDisabled,
            (_, "user name is empty") => Self::NoUser,
            (UNAUTHENTICATED, _) | (_, "revision of auth store is old") => Self::StaleToken,
            (_, text) if text.contains("authentication failed") => Self::WrongPassword,
            (PERMISSION_DENIED, _) => Self::Denied,
            (UNIMPLEMENTED, _) => Self::NoApi,
            (INVALID_ARGUMENT, _) => Self::BadRequest,
            _ => Self::Transient,
        }
    }
}

pub(super) fn no_size(token: &DiscoveryToken) -> Refusal {
    let key = token.key("_config/size");
    Refusal::new("discovery: size key not found")
        .hint(format!("the service {} has no key {key}", token.server()))
        .hint("compare -discovery-token with the token that was created")
        .hint(format!("to create this token, set its size: {}", set_size_command(token)))
}

pub(super) fn bad_endpoint(server: &ServerUrl, cause: &str) -> Refusal {
    Refusal::new("discovery: bad discovery endpoint")
        .hint(format!("{server} does not serve the v3 API of etcd: {cause}"))
        .hint("-discovery-endpoints takes the client URLs of a running cluster")
}

pub(super) fn different_clusters(endpoints: [(ServerUrl, ClusterId); 2]) -> Refusal {
    let [first, second] = endpoints.map(|(server, id)| format!("{server} is in cluster {id}"));
    Refusal::new("discovery: the endpoints belong to different clusters")
        .hint(format!("{first}, but {second}"))
        .hint("list only members of one cluster in -discovery-endpoints, the same for all members")
}

fn access_refused(server: &ServerUrl, cause: &str) -> Refusal {
    Refusal::new(format!("discovery: the service {server} has refused access: {cause}"))
}

pub(super) fn no_user(server: &ServerUrl, cause: &str) -> Refusal {
    access_refused(server, cause)
        .hint("the service has authentication enabled, and -discovery-user is not set")
        .hint("set -discovery-user and -discovery-password")
}

pub(super) fn wrong_password(server: &ServerUrl, user: &str, cause: &str) -> Refusal {
    access_refused(server, cause)
        .hint(format!("the service has no user {user:?}, or that user has another password"))
        .hint("correct -discovery-user or -discovery-password")
}

pub(super) fn denied(
    token: &DiscoveryToken,
    server: &ServerUrl,
    user: Option<&str>,
    cause: &str,
) -> Refusal {
    let prefix = token.key("");
    let user = user.map_or_else(|| "of -discovery-cert".into(), |name| format!("{name:?}"));
    access_refused(server, cause)
        .hint(format!("the user {user} must be able to read and write the keys below {prefix}"))
        .hint(format!(
            "grant that to one of its roles: etcdctl role grant-permission ROLE --prefix readwrite \
             {}",
            quote(&prefix)
        ))
}
