//! The requests and responses of v3 discovery, which uses the v3 API over gRPC.
//!
//! The keys are those of etcd 3.6, so members of both can share a token. etcd overwrites its key at
//! each start. This client creates its key in a transaction instead, so that it never replaces the
//! registration of another process.

mod errors;

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message;

use super::query::{Query, QueryOutcome, parse_size};
use super::token::V3Options;
use super::{DiscoveryEntry, DiscoveryToken, TokenListing, refusals};
use crate::base::error::Refusal;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::ClusterId;
use crate::base::secret::Secret;
use crate::base::server_url::ServerUrl;
use crate::base::tls::TlsRole;
use crate::proto::ResponseHeader;
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::call::{self, GrpcCall, GrpcFailure};
use crate::proto::kv::{
    Compare, CompareResult, CompareTarget, KeyValue, Operand, Operation, PutRequest, RangeRequest,
    RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use crate::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion, WatchResponse};
use errors::ErrorKind;

/// The state of a client's exchange with a v3 service.
#[derive(Debug)]
pub(super) struct V3Session {
    options: V3Options,
    /// The auth token, which is valid at every endpoint.
    auth_token: Option<Secret>,
    /// Whether the next call is a login, which precedes the query.
    must_log_in: bool,
    /// Whether no query has succeeded since the last login.
    is_login_unproven: bool,
    /// The endpoint that has responded last, and its cluster.
    responder: Option<(ServerUrl, ClusterId)>,
}

impl V3Session {
    pub(super) const fn new(options: V3Options) -> Self {
        let must_log_in = options.credentials.is_some();
        Self { options, auth_token: None, must_log_in, is_login_unproven: false, responder: None }
    }

    pub(super) fn call(
        &self,
        token: &DiscoveryToken,
        server: &ServerUrl,
        query: Query<'_>,
    ) -> Call {
        let V3Options { dial_timeout, request_timeout, watch_timeout, .. } = self.options;
        let (method, message) = match &self.options.credentials {
            Some((name, password)) if self.must_log_in => {
                let login =
                    AuthenticateRequest { name: name.clone(), password: password.expose().into() };
                (call::AUTHENTICATE, login.encode_to_vec())
            }
            _ => request(token, query),
        };
        let call = GrpcCall {
            server: server.to_string(),
            method,
            token: self.auth_token.as_ref().map(|token| token.expose().into()),
            message: message.into(),
            dial_timeout,
            timeout: if method == call::WATCH { watch_timeout } else { request_timeout },
        };
        call.into_call(TlsRole::Public)
    }

    /// Interprets the result of the call to `server` for `query`. An error is permanent.
    pub(super) fn handle_result(
        &mut self,
        token: &DiscoveryToken,
        server: &ServerUrl,
        query: Query<'_>,
        result: Result<CallResponse, CallError>,
    ) -> Result<QueryOutcome, Refusal> {
        let response = match result {
            Ok(response) => response,
            Err(error) => return Ok(QueryOutcome::Failed(error.message)),
        };
        let message = match call::decode_result(&response) {
            Some(Ok(message)) => message,
            Some(Err(failure)) => return self.handle_failure(token, server, failure),
            None => return Ok(QueryOutcome::Failed(format!("it sent {}", response.summary()))),
        };
        if self.must_log_in {
            return Ok(self.handle_login(message));
        }
        let Some((header, outcome)) = parse_response(token, query, message) else {
            return Ok(malformed());
        };
        self.is_login_unproven = false;
        self.check_cluster(server, ClusterId(header.cluster_id))?;
        outcome
    }

    fn handle_login(&mut self, message: Bytes) -> QueryOutcome {
        let auth_token = AuthenticateResponse::decode(message).map(|response| response.token);
        // The token must fit into a header.
        match auth_token.ok().filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic())) {
            Some(auth_token) => self.finish_login(Some(Secret::new(auth_token))),
            None => malformed(),
        }
    }

    fn finish_login(&mut self, auth_token: Option<Secret>) -> QueryOutcome {
        self.auth_token = auth_token;
        self.must_log_in = false;
        self.is_login_unproven = true;
        QueryOutcome::Repeat
    }

    fn handle_failure(
        &mut self,
        token: &DiscoveryToken,
        server: &ServerUrl,
        failure: GrpcFailure,
    ) -> Result<QueryOutcome, Refusal> {
        let user = self.options.credentials.as_ref().map(|(name, _)| name.as_str());
        let kind = ErrorKind::of(&failure);
        let cause = failure.message;
        match (kind, user) {
            (ErrorKind::AuthDisabled, _) if self.must_log_in => Ok(self.finish_login(None)),
            (ErrorKind::NoUser | ErrorKind::StaleToken, Some(_)) if !self.must_log_in => {
                plant!(KeepExpiredToken, return Ok(QueryOutcome::Failed(cause)));
                self.auth_token = None;
                self.must_log_in = true;
                // If even a new token is rejected, further logins need a backoff.
                Ok(if self.is_login_unproven {
                    QueryOutcome::Failed(cause)
                } else {
                    QueryOutcome::Repeat
                })
            }
            (ErrorKind::NoUser, None) => Err(errors::no_user(server, &cause)),
            (ErrorKind::WrongPassword, Some(user)) => {
                Err(errors::wrong_password(server, user, &cause))
            }
            (ErrorKind::Denied, _) => Err(errors::denied(token, server, user, &cause)),
            // A server that has responded correctly before only has a temporary outage.
            (ErrorKind::NoApi, _) if self.responder.is_none() => {
                Err(errors::bad_endpoint(server, &cause))
            }
            (ErrorKind::BadRequest, _) => {
                Err(refusals::bad_request(&format!("{} at {server}", token.key("")), &cause))
            }
            _ => Ok(QueryOutcome::Failed(cause)),
        }
    }

    /// Refuses endpoints of different clusters: each would form a cluster from the same token. One
    /// endpoint may change its cluster ID, as it does after a restore.
    fn check_cluster(&mut self, server: &ServerUrl, cluster: ClusterId) -> Result<(), Refusal> {
        match self.responder.replace((server.clone(), cluster)) {
            Some(last) if last.0 != *server && last.1 != cluster => {
                Err(errors::different_clusters([last, (server.clone(), cluster)]))
            }
            _ => Ok(()),
        }
    }
}

fn malformed() -> QueryOutcome {
    QueryOutcome::Failed("its response is malformed".into())
}

/// The range of the registrations. As in etcd, the prefix does not end in a slash.
fn members_range(token: &DiscoveryToken) -> (Bytes, Bytes) {
    (token.key("members").into(), token.key("membert").into())
}

/// The method and the encoded request for a query.
fn request(token: &DiscoveryToken, query: Query<'_>) -> (&'static str, Vec<u8>) {
    let range = |key, range_end| {
        (call::RANGE, RangeRequest { key, range_end, ..RangeRequest::default() }.encode_to_vec())
    };
    let (key, range_end) = members_range(token);
    match query {
        Query::Size => range(token.key("_config/size").into(), Bytes::new()),
        Query::List => range(key, range_end),
        Query::Create(registration) => {
            let key = Bytes::from(token.key(&format!("members/{}", registration.key)));
            let is_absent = Compare {
                result: CompareResult::Equal.into(),
                target: CompareTarget::Create.into(),
                key: key.clone(),
                target_union: Some(Operand::CreateRevision(0)),
                range_end: Bytes::new(),
            };
            let value = registration.value.clone().into();
            let put = Operation::Put(PutRequest { key, value, ..PutRequest::default() });
            let txn = TxnRequest {
                compare: [is_absent].into(),
                success: [RequestOp { request: Some(put) }].into(),
                failure: Vec::new(),
            };
            (call::TXN, txn.encode_to_vec())
        }
        Query::Watch { since } => {
            let start_revision = i64::try_from(since).unwrap_or(i64::MAX);
            let create =
                WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
            let request_union = Some(WatchRequestUnion::CreateRequest(create));
            (call::WATCH, WatchRequest { request_union }.encode_to_vec())
        }
    }
}

/// Parses the response to a query. Returns `None` if it is malformed.
fn parse_response(
    token: &DiscoveryToken,
    query: Query<'_>,
    message: Bytes,
) -> Option<(ResponseHeader, Result<QueryOutcome, Refusal>)> {
    Some(match query {
        Query::Size => {
            let RangeResponse { header, kvs, .. } = Message::decode(message).ok()?;
            (header?, read_size(token, kvs.first()).map(QueryOutcome::Size))
        }
        Query::List => {
            let RangeResponse { header, kvs, .. } = Message::decode(message).ok()?;
            let entries = kvs.iter().filter_map(|kv| read_entry(token, kv)).collect();
            let revision = u64::try_from(header?.revision).ok()?;
            (header?, Ok(QueryOutcome::Listing(TokenListing::sorted(entries, revision))))
        }
        Query::Create(_) => {
            let TxnResponse { header, succeeded, .. } = Message::decode(message).ok()?;
            (header?, Ok(if succeeded { QueryOutcome::Created } else { QueryOutcome::Changed }))
        }
        Query::Watch { .. } => {
            let WatchResponse { header, events, .. } = Message::decode(message).ok()?;
            (
                header?,
                Ok(if events.is_empty() { QueryOutcome::WatchLost } else { QueryOutcome::Changed }),
            )
        }
    })
}

/// Reads the size. `echo 3 | etcdctl put KEY` stores it with a line break.
fn read_size(token: &DiscoveryToken, kv: Option<&KeyValue>) -> Result<usize, Refusal> {
    let text = String::from_utf8_lossy(&kv.ok_or_else(|| errors::no_size(token))?.value);
    let number = text.trim();
    parse_size(number.strip_prefix('+').unwrap_or(number))
        .ok_or_else(|| refusals::bad_size(token, &text))
}

/// Reads a registration. As in etcd, a value without `=` takes no member's place.
fn read_entry(token: &DiscoveryToken, kv: &KeyValue) -> Option<DiscoveryEntry> {
    let value = String::from_utf8_lossy(&kv.value);
    let path = String::from_utf8_lossy(&kv.key);
    let key = path.strip_prefix(&token.key("members/")).unwrap_or(&path);
    let created = u64::try_from(kv.create_revision).ok().filter(|_| value.contains('='))?;
    Some(DiscoveryEntry { key: key.trim().into(), value: value.trim().into(), created })
}
