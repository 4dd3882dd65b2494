//! The requests and responses of `quorate join`, in the members API of v2 or of v3.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message;
use serde::Deserialize;

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::MemberId;
use crate::base::links::LinkState;
use crate::base::secret::Secret;
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::proto::auth::{AuthenticateRequest, AuthenticateResponse};
use crate::proto::call::{self, GrpcCall, GrpcFailure};
use crate::proto::cluster::{
    MemberAddRequest, MemberListRequest, MemberRemoveRequest, MembersResponse,
};
use crate::state::cluster::version::Version;

/// The request timeout: the time to commit a membership change, plus a margin.
const TIMEOUT: Duration = Duration::from_secs(15);
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The gRPC status codes that reject a request for good.
const INVALID_ARGUMENT: u32 = 3;
const NOT_FOUND: u32 = 5;
const PERMISSION_DENIED: u32 = 7;
const FAILED_PRECONDITION: u32 = 9;
const UNAUTHENTICATED: u32 = 16;

/// etcd's errors that share their status code with unrelated ones, so that only the text tells them
/// apart. These texts are part of etcd's protocol, and its own client matches them too.
const AUTH_NOT_ENABLED: &str = "authentication is not enabled";
const URL_TAKEN: &str = "Peer URLs already exists";
const STALE_TOKEN_ERRORS: [&str; 2] = ["invalid auth token", "revision of auth store is old"];
const LOGIN_ERRORS: [&str; 4] =
    [AUTH_NOT_ENABLED, "authentication failed", "user name is empty", "user name not found"];

/// A member as the cluster lists it.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ExistingMember {
    pub(super) id: String,
    #[serde(default)]
    pub(super) name: String,
    #[serde(rename = "peerURLs", default)]
    pub(super) peer_urls: Vec<String>,
}

/// Why a request has not succeeded.
#[derive(Debug)]
pub(super) enum ApiError {
    Rejected(EnrollRejection, String),
    /// A change may still take effect.
    Unclear(String),
    /// The token has expired, or auth has changed since the login. Another login may succeed.
    StaleToken(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EnrollRejection {
    Unauthorized,
    NotFound,
    UrlTaken,
    Other,
}

/// The members API of an endpoint.
#[derive(Debug)]
pub(super) enum MembersApi {
    /// Adds a member as the cluster sees fit.
    V2,
    /// Adds a learner, with this auth token. For etcd 3.5 or later, and for a migrating cluster.
    V3(Option<Secret>),
}

impl MembersApi {
    pub(super) fn list(&self, endpoint: &Url) -> Call {
        match self {
            Self::V2 => get(endpoint, "/v2/members"),
            Self::V3(_) => {
                self.rpc(endpoint, call::MEMBER_LIST, &MemberListRequest { linearizable: true })
            }
        }
    }

    pub(super) fn add(&self, endpoint: &Url, urls: &[Url]) -> Call {
        let urls = urls.iter().map(Url::as_str);
        if let Self::V3(_) = self {
            let request =
                MemberAddRequest { peer_ur_ls: urls.map(Into::into).collect(), is_learner: true };
            return self.rpc(endpoint, call::MEMBER_ADD, &request);
        }
        let urls: Vec<String> = urls.map(|url| format!("\"{url}\"")).collect();
        let body = Bytes::from(format!("{{\"peerURLs\":[{}]}}", urls.join(",")));
        let mut request = Call { method: Method::Post, body, ..get(endpoint, "/v2/members") };
        request.headers.push(("Content-Type".into(), "application/json".into()));
        request
    }

    pub(super) fn remove(&self, endpoint: &Url, id: &str) -> Call {
        match self {
            Self::V2 => {
                Call { method: Method::Delete, ..get(endpoint, &format!("/v2/members/{id}")) }
            }
            Self::V3(_) => {
                let id = MemberId::parse_hex(id).map_or(0, |id| id.0);
                self.rpc(endpoint, call::MEMBER_REMOVE, &MemberRemoveRequest { id })
            }
        }
    }

    /// The login with the credentials in the endpoint's URL, if there are any and this API needs it.
    pub(super) fn login(&self, endpoint: &Url) -> Option<Call> {
        let Self::V3(_) = self else { return None };
        let basic = credentials(endpoint)?;
        let pair = String::from_utf8(STANDARD.decode(basic.strip_prefix("Basic ")?).ok()?).ok()?;
        let (name, password) = pair.split_once(':')?;
        let request = AuthenticateRequest { name: name.into(), password: password.into() };
        Some(Self::V3(None).rpc(endpoint, call::AUTHENTICATE, &request))
    }

    pub(super) fn handle_login(
        &mut self,
        result: Result<CallResponse, CallError>,
    ) -> Result<(), ApiError> {
        let token = match self.body(result, 200) {
            Ok(body) => AuthenticateResponse::decode(body).ok().map(|response| response.token),
            Err(ApiError::Rejected(_, cause)) if cause.ends_with(AUTH_NOT_ENABLED) => None,
            Err(failure) => return Err(failure),
        };
        // The token must fit into a header.
        let token = token.filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic()));
        *self = Self::V3(token.map(Secret::new));
        Ok(())
    }

    pub(super) fn members(
        &self,
        result: Result<CallResponse, CallError>,
    ) -> Result<Vec<ExistingMember>, ApiError> {
        #[derive(Deserialize)]
        struct Body {
            members: Vec<ExistingMember>,
        }
        let body = self.body(result, 200)?;
        let members = match self {
            Self::V2 => serde_json::from_slice(&body)
                .map(|body: Body| body.members)
                .map_err(|error| error.to_string()),
            Self::V3(_) => {
                MembersResponse::decode(body).map_err(|error| error.to_string()).map(|list| {
                    let listed = list.members.into_iter().map(|member| ExistingMember {
                        id: MemberId(member.id).to_string(),
                        name: member.name,
                        peer_urls: member.peer_ur_ls,
                    });
                    listed.collect()
                })
            }
        };
        match members {
            Ok(members) if members.is_empty() => {
                Err(ApiError::Unclear("it has no members yet".into()))
            }
            Ok(members) => Ok(members),
            Err(error) => {
                Err(ApiError::Unclear(format!("the response is not a list of members: {error}")))
            }
        }
    }

    /// Returns the body of a successful response. `v2_status` is the status of one in the v2 API.
    pub(super) fn body(
        &self,
        result: Result<CallResponse, CallError>,
        v2_status: u16,
    ) -> Result<Bytes, ApiError> {
        let response = result.map_err(|error| ApiError::Unclear(error.message))?;
        let unclear = || ApiError::Unclear(format!("unexpected response: {}", response.summary()));
        if let Self::V3(_) = self {
            return call::decode_result(&response).ok_or_else(unclear)?.map_err(ApiError::from);
        }
        let cause = response.header("x-quorate-cause");
        let rejection = match response.status {
            status if status == v2_status => return Ok(response.body),
            401 | 403 => EnrollRejection::Unauthorized,
            404 | 410 => EnrollRejection::NotFound,
            409 => EnrollRejection::UrlTaken,
            // After a 408, the outcome is unknown.
            400..500 if response.status != 408 => EnrollRejection::Other,
            _ if cause.is_some() && v2_status == 201 => EnrollRejection::Other,
            _ => return Err(unclear()),
        };
        Err(ApiError::Rejected(rejection, cause.map_or_else(|| response.summary(), Into::into)))
    }

    fn rpc(&self, endpoint: &Url, method: &'static str, message: &impl Message) -> Call {
        let token = if let Self::V3(token) = self { token.as_ref() } else { None };
        // Without a token, v3 auth is off. The cluster may then require a v2 login instead.
        let v2_login = if method == call::AUTHENTICATE { None } else { credentials(endpoint) };
        let call = GrpcCall {
            server: endpoint.join(""),
            method,
            token: token.map(|token| token.expose().into()).or(v2_login),
            message: message.encode_to_vec().into(),
            dial_timeout: DIAL_TIMEOUT,
            timeout: TIMEOUT,
        };
        call.into_call(TlsRole::Client)
    }
}

impl From<GrpcFailure> for ApiError {
    fn from(GrpcFailure { code, message }: GrpcFailure) -> Self {
        if STALE_TOKEN_ERRORS.iter().any(|error| message.contains(error)) {
            return Self::StaleToken(message);
        }
        let is_about_login = LOGIN_ERRORS.iter().any(|error| message.contains(error));
        let rejection = match code {
            PERMISSION_DENIED | UNAUTHENTICATED => EnrollRejection::Unauthorized,
            _ if is_about_login => EnrollRejection::Unauthorized,
            NOT_FOUND => EnrollRejection::NotFound,
            _ if message.contains(URL_TAKEN) => EnrollRejection::UrlTaken,
            INVALID_ARGUMENT | FAILED_PRECONDITION => EnrollRejection::Other,
            _ => return Self::Unclear(message),
        };
        Self::Rejected(rejection, message)
    }
}

/// Builds a GET request, with the credentials in the endpoint's URL.
pub(super) fn get(endpoint: &Url, path: &str) -> Call {
    let mut call = Call::get(endpoint.join(path), TlsRole::Client, TIMEOUT).without_wait();
    call.headers.extend(credentials(endpoint).map(|value| ("Authorization".into(), value)));
    call
}

fn credentials(endpoint: &Url) -> Option<String> {
    ServerUrl::parse(endpoint.as_str()).ok()?.0.credentials
}

/// The version of the server, in the response to `GET /version`.
pub(super) fn server_version(response: &CallResponse) -> Option<Version> {
    #[derive(Deserialize)]
    struct Body {
        etcdserver: String,
    }
    Version::parse(&serde_json::from_slice::<Body>(&response.body).ok()?.etcdserver)
}

/// Whether the response to `GET /debug/vars` comes from the member `id`, or shows a stream with it.
/// etcd reports no streams.
pub(super) fn is_in_contact(response: &CallResponse, id: &str) -> bool {
    let vars: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let link = LinkState::deserialize(&vars["quorate.health"]["links"][id]).unwrap_or_default();
    vars["raft.status"]["id"].as_str() == Some(id) || link.incoming || link.outgoing
}
