//! The requests and responses of v2 discovery, which uses the v2 keys API over HTTP.

use alloc::format;
use alloc::string::{String, ToString as _};

use bytes::Bytes;

use super::query::{Query, QueryOutcome, WATCH_TIMEOUT, parse_size};
use super::response::{ServiceError, ServiceResponse};
use super::{DiscoveryToken, Registration, TokenListing, refusals};
use crate::base::error::Refusal;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, HttpProxy, Method};
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const MAX_REDIRECTS: u32 = 10;

// Error codes of the v2 API.
const KEY_NOT_FOUND: u64 = 100;
const NODE_EXIST: u64 = 105;
const EVENT_INDEX_CLEARED: u64 = 401;

/// The state of a client's exchange with a v2 service.
#[derive(Debug)]
pub(super) struct V2Session {
    via: Option<HttpProxy>,
    /// The target of the last redirect, and the number of redirects for this query.
    redirected: Option<(String, u32)>,
    /// Whether the server has proved to be a discovery service.
    verified: bool,
}

impl V2Session {
    pub(super) const fn new(via: Option<HttpProxy>) -> Self {
        Self { via, redirected: None, verified: false }
    }

    pub(super) fn call(&self, token: &DiscoveryToken, query: Query<'_>) -> Call {
        let get = |url, timeout| Call::get(url, TlsRole::Public, timeout);
        let directory = token.url("");
        let mut call = match query {
            Query::Size => get(token.url("_config/size?quorum=true"), REQUEST_TIMEOUT),
            Query::List => {
                get(format!("{directory}?quorum=true&recursive=false&sorted=true"), REQUEST_TIMEOUT)
            }
            Query::Create(Registration { key, value, .. }) => {
                let mut form = form_urlencoded::Serializer::new(String::new());
                let content_type = "application/x-www-form-urlencoded";
                Call {
                    method: Method::Put,
                    headers: [("Content-Type".into(), content_type.into())].into(),
                    body: Bytes::from(form.append_pair("value", value).finish()),
                    ..get(token.url(&format!("{key}?prevExist=false")), REQUEST_TIMEOUT)
                }
            }
            Query::Watch { since } => get(
                format!("{directory}?recursive=true&wait=true&waitIndex={since}"),
                WATCH_TIMEOUT,
            ),
        };
        if let Some((url, _)) = &self.redirected {
            call.url.clone_from(url);
        }
        // Credentials go only to the service itself, never to another redirect target.
        let server = token.server();
        let is_service =
            ServerUrl::parse(&call.url).is_ok_and(|(other, _)| other.is_same_server(server));
        if is_service && let Some(credentials) = &server.credentials {
            call.headers.push(("Authorization".into(), credentials.clone()));
        }
        call.via.clone_from(&self.via);
        call
    }

    /// Interprets the result of the call for `query`. An error is permanent.
    pub(super) fn handle_result(
        &mut self,
        token: &DiscoveryToken,
        query: Query<'_>,
        result: Result<CallResponse, CallError>,
    ) -> Result<QueryOutcome, Refusal> {
        let url = self.call(token, query).url;
        let redirects = self.redirected.take().map_or(0, |(_, redirects)| redirects);
        let response = match result {
            Ok(response) => response,
            Err(error) => return Ok(QueryOutcome::Failed(error.message)),
        };
        if let Some(target) = redirect_target(&url, &response).filter(|_| redirects < MAX_REDIRECTS)
        {
            self.redirected = Some((target, redirects + 1));
            return Ok(QueryOutcome::Repeat);
        }
        let parsed = match ServiceResponse::parse(&response) {
            Ok(parsed) => parsed,
            Err(ServiceError::Transient(cause)) => return Ok(QueryOutcome::Failed(cause)),
            // The server has responded correctly before, so treat this as a temporary outage.
            Err(ServiceError::NotDiscovery(cause)) if self.verified => {
                return Ok(QueryOutcome::Failed(cause));
            }
            Err(ServiceError::NotDiscovery(cause)) => {
                return Err(refusals::bad_endpoint(token, &url, &cause));
            }
            Err(ServiceError::Denied(cause)) => return Err(refusals::denied(token, &cause)),
        };
        self.verified = true;
        match (query, parsed) {
            (Query::Size, ServiceResponse::Node { entry, .. }) => parse_size(&entry.value)
                .map(QueryOutcome::Size)
                .ok_or_else(|| refusals::bad_size(token, &entry.value)),
            (
                Query::Size | Query::List,
                ServiceResponse::Error { code: KEY_NOT_FOUND, cause, .. },
            ) => Err(refusals::no_size(token, &cause)),
            (Query::List, ServiceResponse::Node { children, index, .. }) => {
                Ok(QueryOutcome::Listing(TokenListing::new(children, index)))
            }
            (Query::Create(_), ServiceResponse::Node { .. }) => Ok(QueryOutcome::Created),
            (Query::Create(_), ServiceResponse::Error { code: NODE_EXIST, .. })
            | (Query::Watch { .. }, ServiceResponse::Node { .. }) => Ok(QueryOutcome::Changed),
            (Query::Watch { .. }, ServiceResponse::Error { code: EVENT_INDEX_CLEARED, .. }) => {
                Ok(QueryOutcome::WatchLost)
            }
            (_, ServiceResponse::Error { code, message, cause }) => {
                Err(refusals::bad_request(&url, &format!("error {code}: {message} ({cause})")))
            }
        }
    }
}

/// The absolute URL to which `response` redirects the request for `url`, if it is a redirect.
fn redirect_target(url: &str, response: &CallResponse) -> Option<String> {
    let location = response.header("location").filter(|_| response.status / 100 == 3)?;
    Some(match ServerUrl::parse(url) {
        Ok((server, _)) if location.starts_with('/') => format!("{server}{location}"),
        _ => location.to_string(),
    })
}
