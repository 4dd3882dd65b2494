//! A public discovery service, as pure functions from requests to replies.
//!
//! It speaks the protocol of the [client](crate::discovery::Client), with the token right after the
//! host, as in `https://discovery.etcd.io/TOKEN`. Anyone can use it, so it allows little:
//! - Only the service makes tokens, and they cannot be guessed.
//! - It serves only the size and the members of a token, and lets clients wait for members.
//! - A member can register once, with a valid registration.
//! - Nothing can be changed or deleted.
//!
//! All other requests are refused before they reach the store.
//!
//! The tokens are in the service's own store, or in another cluster ([`Backend`]). Both answer like
//! the v2 API.

mod backend;
mod expiry;
mod limits;
mod page;

use alloc::format;
use alloc::string::{String, ToString as _};

use bytes::Bytes;

use super::page::is_for_browser;
use super::v2::error::V2Error;
use super::v2::keys::ROOT as KEYS;
use super::{LocalRead, health, path};
use crate::base::http::reply;
use crate::base::http::{CallResponse, Method, Reply, RequestHead};
use crate::base::time::Duration;
use crate::discovery::response::ServiceResponse;
use crate::state::cluster::list::InitialCluster;
use crate::state::v2::store;
use crate::state::v2::store::{Command, Expiry, Verb, Watch};

pub use backend::{Backend, forward_response, to_response, unavailable};
pub use expiry::{TokenSweeper, activity};
pub use limits::RateLimiter;
pub use page::{page, page_reads};

/// Bytes that the body of a registration may have. Percent-encoding can make three of one.
pub const BODY_LIMIT: usize = 3 * VALUE_LIMIT + 64;
/// Bytes that a registration may have.
const VALUE_LIMIT: usize = 4 << 10;
/// The size of a cluster if the request gives none, as in the guide.
const DEFAULT_SIZE: u64 = 3;
/// The largest size that a token can have.
const MAX_SIZE: u64 = 1000;
/// Bytes of a token: 160 bits.
pub const TOKEN_BYTES: usize = 20;

const REGISTRY_DIR: &str = "_etcd/registry";
const ACTIVITY_DIR: &str = "_etcd/activity";

/// The settings of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceConfig {
    /// The part before the token in the URLs that clients get, without a slash at its end.
    pub public_url: String,
    /// A token expires after this time without a registration.
    pub token_ttl: Duration,
}

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceRequest {
    /// Nothing to do: send this reply.
    Answer(Reply),
    /// A new token.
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
    /// Whether the service is healthy.
    Health,
    /// The metrics.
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

/// Reads a request. `body` has at most one byte more than [`BODY_LIMIT`], which shows that it is
/// too long.
pub fn parse(head: &RequestHead, body: &[u8]) -> ServiceRequest {
    // Decode first, so that an escape hides nothing.
    let Ok(decoded) = path::decode(head.path.as_bytes()) else {
        return ServiceRequest::Answer(bad_request("path"));
    };
    let Ok(path) = str::from_utf8(&decoded) else {
        return ServiceRequest::Answer(bad_request("path"));
    };
    let path = path.strip_suffix('/').unwrap_or(path);
    let parts: alloc::vec::Vec<&str> = path.split('/').skip(1).collect();
    let is_get = head.method == Method::Get;
    match (&parts[..], is_get) {
        (["new"], true) => match size(head) {
            Some(size) => ServiceRequest::New { size },
            None => ServiceRequest::Answer(bad_request("size")),
        },
        (["health"], true) => ServiceRequest::Health,
        (["metrics"], true) => ServiceRequest::Metrics,
        ([token], true) if is_token(token) => token_request(token, directory_op(head, token)),
        ([token, "_config", "size"], true) if is_token(token) => {
            token_request(token, get(&format!("{token}/_config/size")))
        }
        ([token, id], true) if is_token(token) && is_id(id) => {
            token_request(token, member_op(head, token, id))
        }
        ([token, id], false) if head.method == Method::Put && is_token(token) && is_id(id) => {
            match register(head, body, token, id) {
                Ok(request) => token_request(token, TokenOp::Register(request)),
                Err(refusal) => ServiceRequest::Answer(refusal),
            }
        }
        (_, true) => ServiceRequest::Answer(reply::not_found()),
        (_, false) => {
            ServiceRequest::Answer(reply::method_not_allowed(&[Method::Get, Method::Put]))
        }
    }
}

/// A token made of random bytes.
pub fn token(entropy: &[u8; 32]) -> String {
    entropy[..TOKEN_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The writes that make a token, in their order.
pub fn create_commands(token: &str, size: u64, config: &ServiceConfig) -> [Command; 2] {
    let size = Bytes::from(size.to_string());
    [touch(token, config), put(&format!("{REGISTRY_DIR}/{token}/_config/size"), size)]
}

/// The write that keeps a token alive.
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

/// Ends a poll of a token that has expired. The client then asks for the token again, and learns
/// that it is gone. It would take an event for a registration.
pub fn token_expired(index: u64) -> Reply {
    let cause = String::new();
    V2Error::from(&store::StoreError {
        code: store::StoreErrorCode::EventIndexCleared,
        cause,
        index,
    })
    .reply(None)
}

/// Whether the service is healthy, by the answer of the cluster that keeps the tokens. It may have
/// none yet.
pub fn health(response: &CallResponse) -> Reply {
    let read = ServiceResponse::parse(response);
    match read {
        Ok(ServiceResponse::Node { .. } | ServiceResponse::Error { code: 100, .. }) => {
            health::healthy()
        }
        _ => health::unhealthy(""),
    }
}

fn token_request(token: &str, what: TokenOp) -> ServiceRequest {
    ServiceRequest::Token { token: token.into(), what }
}

fn get(rest: &str) -> TokenOp {
    TokenOp::Read(LocalRead { path: format!("{KEYS}/{REGISTRY_DIR}/{rest}"), recursive: false })
}

fn directory_op(head: &RequestHead, token: &str) -> TokenOp {
    if let Some(since) = wait_index(head) {
        let path = format!("{KEYS}/{REGISTRY_DIR}/{token}");
        return TokenOp::Wait(Watch { path, recursive: true, stream: false, since });
    }
    if is_for_browser(head) { TokenOp::Page } else { get(token) }
}

fn member_op(head: &RequestHead, token: &str, id: &str) -> TokenOp {
    match wait_index(head) {
        Some(since) => {
            let path = format!("{KEYS}/{REGISTRY_DIR}/{token}/{id}");
            TokenOp::Wait(Watch { path, recursive: false, stream: false, since })
        }
        None => get(&format!("{token}/{id}")),
    }
}

/// The index from which the request waits for a change, if it waits.
fn wait_index(head: &RequestHead) -> Option<u64> {
    let wait = parameter(head, "wait").is_some_and(|wait| wait == "true");
    let since = parameter(head, "waitIndex").and_then(|index| index.parse().ok());
    wait.then(|| since.unwrap_or_default())
}

fn parameter(head: &RequestHead, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(head.query.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

fn size(head: &RequestHead) -> Option<u64> {
    let Some(text) = parameter(head, "size") else { return Some(DEFAULT_SIZE) };
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|size| digits && (1..=MAX_SIZE).contains(size))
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
    let path = format!("{REGISTRY_DIR}/{token}/{id}");
    Ok(put(&path, Bytes::copy_from_slice(value.as_bytes())))
}

/// The write of a key that must not exist yet.
fn put(path: &str, value: Bytes) -> Command {
    let path = format!("{KEYS}/{path}");
    Command { value, prev_exist: Some(false), ..Command::new(Verb::Put, path) }
}

fn bad_request(what: &str) -> Reply {
    reply::text(400, format!("bad {what}\n"))
}

fn is_token(text: &str) -> bool {
    text.len() == 2 * TOKEN_BYTES && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
}

fn is_id(text: &str) -> bool {
    (1..=16).contains(&text.len()) && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
}

#[cfg(test)]
mod tests;
