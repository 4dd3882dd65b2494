//! A public discovery service, as pure functions from requests to replies.
//!
//! The service speaks the protocol of the [discovery client](crate::discovery), with URLs like
//! `https://discovery.etcd.io/TOKEN`. Anyone can reach it, so it allows only the following:
//! - creating a token, which is random and cannot be guessed,
//! - reading a token's size and members, and waiting for members,
//! - registering a member once, with a valid entry. Nothing can be changed or deleted.
//!
//! All other requests are refused before they reach the store. Tokens are stored locally or in a
//! separate cluster ([`Backend`]); both respond in the format of the v2 API.

pub mod backend;
pub mod expiry;
mod limits;
pub mod listing;
mod page;
pub mod public_url;

use alloc::format;
use alloc::string::{String, ToString as _};

use bytes::Bytes;

use super::page::is_for_browser;
use super::v2::error::{V2Code, V2Error};
use super::v2::keys::parse_uint;
use super::{LocalRead, health, path};
use crate::base::http::{CallResponse, Method, Reply, RequestHead, reply};
use crate::base::time::Duration;
use crate::discovery::response::ServiceResponse;
use crate::state::cluster::list::InitialCluster;
use crate::state::v2::store::{Command, Expiry, KEYS_DIR, Verb, Watch};

pub use backend::{Backend, forward_response, to_response, unavailable};
pub use expiry::{TokenSweeper, activity};
pub use limits::RateLimiter;
pub use page::{page, page_reads};

/// The maximum size of a registration's body. Percent-encoding can triple a value's length.
pub const BODY_LIMIT: usize = 3 * VALUE_LIMIT + 64;
/// The maximum size of a decoded registration.
const VALUE_LIMIT: usize = 4 << 10;
/// The cluster size if the request gives none, as in etcd's clustering guide.
const DEFAULT_SIZE: u64 = 3;
const MAX_SIZE: u64 = 1000;
/// The length of a token before hex encoding: 160 bits.
pub(crate) const TOKEN_BYTES: usize = 20;

const REGISTRY_DIR: &str = "_etcd/registry";
const ACTIVITY_DIR: &str = "_etcd/activity";

/// The settings of a discovery service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceConfig {
    /// The base of the token URLs that clients get, without a trailing slash.
    pub public_url: String,
    /// A token expires after this time without a registration.
    pub token_ttl: Duration,
}

/// A parsed request to the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceRequest {
    /// Send this reply without accessing the store.
    Answer(Reply),
    /// Create a token.
    New {
        /// The number of members.
        size: u64,
    },
    /// An operation on a token.
    Token {
        /// The token.
        token: String,
        /// The operation.
        what: TokenOp,
    },
    /// Report the health of the service.
    Health,
    /// Report the metrics.
    Metrics,
}

/// An operation on a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenOp {
    /// Read the token, its size or a member.
    Read(LocalRead),
    /// Wait for the next registration.
    Wait(Watch),
    /// Register a member.
    Register(Command),
    /// Show the page for browsers.
    Page,
}

/// Parses a request. The caller reads at most one byte beyond [`BODY_LIMIT`] into `body`.
pub fn parse(head: &RequestHead, body: &[u8]) -> ServiceRequest {
    try_parse(head, body).unwrap_or_else(ServiceRequest::Answer)
}

fn try_parse(head: &RequestHead, body: &[u8]) -> Result<ServiceRequest, Reply> {
    // Decode first, so that percent-encoding cannot bypass the checks.
    let decoded = path::decode(head.path.as_bytes()).map_err(|_| bad_request("path"))?;
    let path = str::from_utf8(&decoded).map_err(|_| bad_request("path"))?;
    let path = path.strip_suffix('/').unwrap_or(path);
    let segments: alloc::vec::Vec<&str> = path.split('/').skip(1).collect();
    let op = match (head.method, &segments[..]) {
        (Method::Get, ["new"]) => return Ok(ServiceRequest::New { size: size(head)? }),
        (Method::Get, ["health"]) => return Ok(ServiceRequest::Health),
        (Method::Get, ["metrics"]) => return Ok(ServiceRequest::Metrics),
        (Method::Get, [token]) if is_token(token) => directory_op(head, token),
        (Method::Get, [token, "_config", "size"]) if is_token(token) => {
            TokenOp::Read(registry_read(&format!("{token}/_config/size")))
        }
        (Method::Get, [token, id]) if is_token(token) && is_id(id) => member_op(head, token, id),
        (Method::Put, [token, id]) if is_token(token) && is_id(id) => {
            TokenOp::Register(register(head, body, token, id)?)
        }
        (Method::Get, _) => return Err(reply::not_found()),
        _ => return Err(reply::method_not_allowed(&[Method::Get, Method::Put])),
    };
    Ok(ServiceRequest::Token { token: segments[0].into(), what: op })
}

/// Generates a token from random bytes.
pub fn token(entropy: &[u8; 32]) -> String {
    entropy[..TOKEN_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the writes that create a token, in order.
pub fn create_commands(token: &str, size: u64, config: &ServiceConfig) -> [Command; 2] {
    let size = Bytes::from(size.to_string());
    [touch(token, config), put(&format!("{REGISTRY_DIR}/{token}/_config/size"), size)]
}

/// Returns the write that restarts a token's TTL.
pub fn touch(token: &str, config: &ServiceConfig) -> Command {
    let expiry = Expiry::After(config.token_ttl.as_secs().max(1));
    let value = Bytes::from_static(b"1");
    Command { expiry, prev_exist: None, ..put(&format!("{ACTIVITY_DIR}/{token}"), value) }
}

/// The reply to a request for a new token.
pub fn created(token: &str, config: &ServiceConfig) -> Reply {
    reply::text(200, format!("{}/{token}", config.public_url))
}

/// The reply to an address that has reached its limit.
pub fn rate_limited() -> Reply {
    reply::text(429, "too many requests from this address\n")
}

/// The reply that ends a long poll on an expired token. The client then reads the token again and
/// finds it gone. A deletion event would be mistaken for a registration.
pub fn token_expired(index: u64) -> Reply {
    V2Error { code: V2Code::EventIndexCleared, cause: String::new(), index }.reply(None)
}

/// Renders `/health` from the store's response. A store without tokens (error 100) is healthy.
pub fn health(response: &CallResponse) -> Reply {
    match ServiceResponse::parse(response) {
        Ok(ServiceResponse::Node { .. } | ServiceResponse::Error { code: 100, .. }) => {
            health::healthy()
        }
        _ => health::unhealthy(""),
    }
}

fn read(path: &str) -> LocalRead {
    LocalRead { path: format!("{KEYS_DIR}/{path}"), recursive: false }
}

fn registry_read(key: &str) -> LocalRead {
    read(&format!("{REGISTRY_DIR}/{key}"))
}

fn directory_op(head: &RequestHead, token: &str) -> TokenOp {
    let read = registry_read(token);
    match wait_index(head) {
        Some(since) => {
            TokenOp::Wait(Watch { path: read.path, recursive: true, stream: false, since })
        }
        None if is_for_browser(head) => TokenOp::Page,
        None => TokenOp::Read(read),
    }
}

fn member_op(head: &RequestHead, token: &str, id: &str) -> TokenOp {
    let read = registry_read(&format!("{token}/{id}"));
    let Some(since) = wait_index(head) else { return TokenOp::Read(read) };
    TokenOp::Wait(Watch { path: read.path, recursive: false, stream: false, since })
}

/// Returns the start index of a long poll, or `None` for a read that does not wait.
fn wait_index(head: &RequestHead) -> Option<u64> {
    let wait = parameter(head, "wait").is_some_and(|wait| wait == "true");
    let since = parameter(head, "waitIndex").and_then(|index| index.parse().ok());
    wait.then(|| since.unwrap_or_default())
}

fn parameter(head: &RequestHead, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(head.query.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

fn size(head: &RequestHead) -> Result<u64, Reply> {
    let Some(text) = parameter(head, "size") else { return Ok(DEFAULT_SIZE) };
    let size = parse_uint(text.as_bytes()).filter(|size| (1..=MAX_SIZE).contains(size));
    size.ok_or_else(|| bad_request("size"))
}

fn register(head: &RequestHead, body: &[u8], token: &str, id: &str) -> Result<Command, Reply> {
    if parameter(head, "prevExist").is_none_or(|exist| exist != "false") {
        return Err(reply::method_not_allowed(&[Method::Get]));
    }
    if body.len() > BODY_LIMIT {
        return Err(reply::text(413, "the registration is too long\n"));
    }
    let value = form_urlencoded::parse(body).find(|(name, _)| name == "value");
    let (_, value) = value.ok_or_else(|| bad_request("value"))?;
    let is_single = InitialCluster::parse(&value).is_ok_and(|list| list.len() == 1);
    if !is_single || value.len() > VALUE_LIMIT || value.chars().any(char::is_control) {
        return Err(bad_request("value"));
    }
    Ok(put(&format!("{REGISTRY_DIR}/{token}/{id}"), Bytes::copy_from_slice(value.as_bytes())))
}

/// Returns a write that fails if the key exists.
fn put(path: &str, value: Bytes) -> Command {
    let path = format!("{KEYS_DIR}/{path}");
    Command { value, prev_exist: Some(false), ..Command::new(Verb::Put, path) }
}

fn bad_request(parameter: &str) -> Reply {
    reply::text(400, format!("bad {parameter}\n"))
}

fn is_token(text: &str) -> bool {
    text.len() == 2 * TOKEN_BYTES && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
}

fn is_id(text: &str) -> bool {
    (1..=16).contains(&text.len()) && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
}

#[cfg(test)]
mod tests;
