//! Makes HTTP and gRPC calls to other servers, such as members and discovery services.

mod client;
pub(crate) mod dialer;
pub(crate) mod fetch;
mod grpc;

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Frame, Incoming};
use hyper::header::{CONNECTION, HOST, HeaderName, HeaderValue, PROXY_AUTHORIZATION};
use hyper::{Request, Response, Uri};
use quorate_core::base::http::call_error::{CallError, CallErrorKind};
use quorate_core::base::http::prefer::PREFER_NO_WAIT;
use quorate_core::base::http::{Call, CallResponse, HttpProxy, Method};
use quorate_core::base::server_url::ServerUrl;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::{
    Scheme, is_socket_path, socket_path, split_escaped_host, split_socket_url,
};
use quorate_core::proto::call::GrpcCall;

use crate::concurrency::timer::with_timeout;
use crate::http::checksum::{report_mismatch, seal_request, verify_response};
use crate::http::{
    ClientBody, ClientConnection, CollectedBody, authority, collect_body_sized, error_kind,
};
use crate::platform::{Endpoint, Platform};
use crate::shutdown::TaskGroup;
pub use client::HttpClient;
pub(crate) use client::LinkedServer;

/// Maximum size of a response body. Member lists and discovery responses are far smaller.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// Makes a call over a new connection, within the call's timeout.
pub(crate) async fn call<P: Platform>(
    platform: &P,
    tasks: &TaskGroup,
    call: Call,
) -> Result<CallResponse, CallError> {
    let timeout = call.timeout;
    let calling = async {
        match GrpcCall::from_call(&call) {
            None => Ok(send(platform, tasks, &call).await?.collect().await?),
            Some(rpc) => {
                let to = RequestTarget::parse(&rpc.server, call.role)?.endpoint;
                // Boxed, so that the futures of all other calls stay small.
                Box::pin(grpc::call(platform, &to, &rpc)).await
            }
        }
    };
    with_timeout(platform, timeout, calling).await.unwrap_or_else(|| Err(no_response(timeout)))
}

fn no_response(timeout: Duration) -> CallError {
    CallError::new(CallErrorKind::TimedOut, format!("no response within {timeout:?}"))
}

/// A response whose head has arrived.
pub struct PendingResponse {
    response: Response<Incoming>,
    server: Endpoint,
    connection: ClientConnection,
}

impl PendingResponse {
    /// Returns the response without its body.
    pub fn head(&self) -> CallResponse {
        let headers = self.response.headers().iter().map(|(name, value)| {
            (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        let status = self.response.status().as_u16();
        CallResponse { status, headers: headers.collect(), body: Bytes::new() }
    }

    /// Returns the next bytes of the body, or `None` at its end.
    pub async fn next_chunk(&mut self) -> Option<Result<Bytes, String>> {
        loop {
            let frame = self.response.body_mut().frame().await?;
            match frame.map(Frame::into_data) {
                Ok(Ok(data)) => return Some(Ok(data)),
                // Trailers are ignored.
                Ok(Err(_)) => {}
                Err(error) => return Some(Err(error.to_string())),
            }
        }
    }

    /// Reads the body and returns the whole response.
    pub(crate) async fn collect(&mut self) -> Result<CallResponse, String> {
        let head = self.head();
        let mismatch = |_| report_mismatch(&self.server.host);
        let check = verify_response(&self.response).map_err(mismatch)?;
        let body = self.response.body_mut();
        // A buffer that grows would copy each chunk of a snapshot transfer twice.
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        match collect_body_sized(body, MAX_RESPONSE_BYTES, announced).await {
            CollectedBody::Bytes(body) => {
                if let Some(mut check) = check {
                    check.update(&body);
                    check.finish().map_err(mismatch)?;
                }
                Ok(CallResponse { body, ..head })
            }
            CollectedBody::TooLong(_) => {
                Err(format!("the response exceeds {MAX_RESPONSE_BYTES} bytes"))
            }
            CollectedBody::Failed(cause) => Err(cause),
        }
    }
}

/// Gets several `paths` below the client URL `url`, over one connection. Stops at the first
/// failure, which is then the last result.
pub(crate) async fn get_all<P: Platform>(
    platform: &P,
    tasks: &TaskGroup,
    url: &str,
    paths: &[&str],
    timeout: Duration,
) -> Vec<Result<CallResponse, CallError>> {
    let role = TlsRole::Client;
    let mut responses = Vec::new();
    let requesting = async {
        let socket = split_socket_url(url).map(|_| ServerUrl::parse(url)).transpose()?;
        let url = socket.map_or_else(|| url.to_owned(), |(socket, _)| socket.join(""));
        let url = url.as_str();
        let to = RequestTarget::parse(url, role)?.endpoint;
        let client = HttpClient::in_group(platform.clone(), tasks.clone());
        for path in paths {
            let mut call = Call::get([url, path].concat(), role, timeout);
            call.headers.push((PREFER_NO_WAIT.0.into(), PREFER_NO_WAIT.1.into()));
            let request = build_request(&RequestTarget::parse(&call.url, role)?, &call, true)?;
            let mut pending = client.send(&to, request, timeout).await?;
            responses.push(Ok(pending.collect().await?));
            client.recycle(pending);
        }
        Ok(())
    };
    let result = with_timeout(platform, timeout, requesting).await;
    if let Err(cause) = result.unwrap_or_else(|| Err(no_response(timeout))) {
        responses.push(Err(cause));
    }
    responses
}

/// Starts a call and waits for the response head, without a timeout.
pub(crate) async fn send<P: Platform>(
    platform: &P,
    tasks: &TaskGroup,
    call: &Call,
) -> Result<PendingResponse, CallError> {
    let target = RequestTarget::parse(&call.url, call.role)?;
    let request = build_request(&target, call, is_keep_alive(call))?;
    let mut connection = match &call.via {
        None => ClientConnection::open(platform, tasks, &target.endpoint, call.timeout).await?,
        Some(via) => connect_via_proxy(platform, tasks, via, &target, call.timeout).await.map_err(
            |cause| {
                let proxy = authority(&via.host, via.port);
                CallError::new(cause.kind, format!("the proxy {proxy}: {cause}"))
            },
        )?,
    };
    let response = connection.send(request.map(ClientBody::Full)).await?;
    Ok(PendingResponse { response, server: target.endpoint, connection })
}

/// Connects through an HTTP proxy, which forwards plain requests to `target`. If `target` uses TLS,
/// opens a tunnel through the proxy instead.
async fn connect_via_proxy<P: Platform>(
    platform: &P,
    tasks: &TaskGroup,
    via: &HttpProxy,
    target: &RequestTarget,
    timeout: Duration,
) -> Result<ClientConnection, CallError> {
    let host = via.host.clone();
    let proxy = Endpoint { role: TlsRole::Public, scheme: Scheme::Http, host, port: via.port };
    let connection = ClientConnection::open(platform, tasks, &proxy, timeout).await?;
    let Endpoint { scheme, host, port, .. } = &target.endpoint;
    if *scheme == Scheme::Http {
        return Ok(connection);
    }
    let address = authority(host, *port);
    let stream = connection.tunnel::<P>(&address, via.credentials.as_deref()).await?;
    let secured = platform.secure(stream, &target.endpoint, timeout).await;
    let stream = secured.map_err(|error| {
        CallError::new(error_kind(&error), format!("{address} behind it: {error}"))
    })?;
    Ok(ClientConnection::handshake(platform, tasks, stream).await?)
}

/// The server and the path of an absolute URL.
struct RequestTarget {
    endpoint: Endpoint,
    path: String,
}

impl RequestTarget {
    fn parse(url: &str, role: TlsRole) -> Result<Self, String> {
        // A server outside the cluster must not be able to redirect a call to a local socket.
        if let Some((scheme, rest)) = split_socket_url(url).filter(|_| role != TlsRole::Public) {
            let (address, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
            let host = socket_path(address).map_err(|cause| format!("{url}: {cause}"))?;
            let endpoint = Endpoint { role, scheme, host, port: 0 };
            return Ok(Self { endpoint, path: path.to_owned() });
        }
        // `Uri` rejects percent escapes in the host.
        let escaped = split_escaped_host(url);
        let plain = escaped.as_ref().map(|(before, _, after)| format!("{before}host{after}"));
        let uri = plain.as_deref().unwrap_or(url).parse::<Uri>();
        let uri = uri.map_err(|error| format!("{url}: {error}"))?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("http") => (Scheme::Http, 80),
            Some("https") => (Scheme::Https, 443),
            _ => return Err(format!("{url}: not an http or https URL")),
        };
        let host = match escaped {
            Some((_, host, _)) if is_socket_path(&host) => {
                return Err(format!("{url}: invalid host"));
            }
            Some((_, host, _)) => host,
            None => {
                let host = uri.host().ok_or_else(|| format!("{url}: no host"))?;
                host.trim_start_matches('[').trim_end_matches(']').to_owned()
            }
        };
        let port = uri.port_u16().unwrap_or(default_port);
        let path = uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
        Ok(Self { endpoint: Endpoint { role, scheme, host, port }, path })
    }
}

/// Whether the connection of a call may be used again.
fn is_keep_alive(call: &Call) -> bool {
    call.via.is_none()
        && call
            .headers
            .iter()
            .any(|(name, value)| name.eq_ignore_ascii_case("connection") && value == "keep-alive")
}

fn build_request(
    target: &RequestTarget,
    call: &Call,
    keeps_alive: bool,
) -> Result<Request<Bytes>, String> {
    let method = match call.method {
        Method::Get => hyper::Method::GET,
        Method::Head => hyper::Method::HEAD,
        Method::Put => hyper::Method::PUT,
        Method::Post => hyper::Method::POST,
        Method::Delete => hyper::Method::DELETE,
        Method::Options => hyper::Method::OPTIONS,
        Method::Other => return Err("the method of the call is unknown".to_owned()),
    };
    let mut request = Request::new(call.body.clone());
    *request.method_mut() = method;
    // A forwarding proxy needs the absolute URL and the credentials.
    let proxy = call.via.as_ref().filter(|_| target.endpoint.scheme == Scheme::Http);
    let uri = if proxy.is_some() { &call.url } else { &target.path };
    *request.uri_mut() = uri.parse().map_err(|error| format!("{}: {error}", call.url))?;
    let headers = request.headers_mut();
    let host = HeaderValue::try_from(authority(&target.endpoint.host, target.endpoint.port));
    headers.insert(HOST, host.map_err(|error| format!("{}: {error}", call.url))?);
    if !keeps_alive {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if let Some(credentials) = proxy.and_then(|via| via.credentials.as_ref()) {
        let value = HeaderValue::try_from(credentials).map_err(|error| error.to_string())?;
        headers.insert(PROXY_AUTHORIZATION, value);
    }
    for (name, value) in &call.headers {
        let name = HeaderName::try_from(name.as_str()).map_err(|error| error.to_string())?;
        let value = HeaderValue::try_from(value.as_str()).map_err(|error| error.to_string())?;
        headers.append(name, value);
    }
    if call.role == TlsRole::Peer && target.endpoint.scheme == Scheme::Http {
        seal_request(&mut request, &call.body);
    }
    Ok(request)
}

#[cfg(test)]
mod tests;
