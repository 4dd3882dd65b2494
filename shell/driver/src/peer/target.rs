//! Chooses among a peer's URLs, and builds requests to it.

use std::sync::Arc;

use hyper::header::{HOST, HeaderName, HeaderValue};
use hyper::{Method, Request};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;

use super::CONNECT_TIMEOUT;
use super::links::LinkHandle;
use crate::http::{ClientBody, ClientConnection, HttpError, authority};
use crate::platform::{Endpoint, Platform};

/// Rotates through a peer's URLs: a failure moves on to the next.
#[derive(Debug, Default)]
pub(super) struct UrlPicker(usize);

impl UrlPicker {
    pub(super) fn url(&self, urls: &Arc<[Url]>) -> Option<Url> {
        let at = self.0.checked_rem(urls.len())?;
        urls.get(at).cloned()
    }

    pub(super) const fn advance(&mut self) {
        self.0 = self.0.wrapping_add(1);
    }
}

pub(super) async fn connect<P: Platform>(
    link: &LinkHandle<P>,
    url: &Url,
) -> Result<ClientConnection, HttpError> {
    let context = &link.context;
    let to = Endpoint::of(url, TlsRole::Peer);
    ClientConnection::open(&context.platform, &context.tasks, &to, CONNECT_TIMEOUT).await
}

/// A request to a peer. The headers tell it who the sender is.
pub(super) fn build_request(
    url: &Url,
    method: Method,
    path: &str,
    headers: Vec<(String, String)>,
    body: ClientBody,
) -> Result<Request<ClientBody>, HttpError> {
    let mut request = Request::new(body);
    *request.method_mut() = method;
    *request.uri_mut() = path.parse().map_err(|error| format!("{path}: {error}"))?;
    let host = HeaderValue::try_from(authority(url.host(), url.port()));
    request.headers_mut().insert(HOST, host.map_err(|error| format!("{url}: {error}"))?);
    for (name, value) in headers {
        let name = HeaderName::try_from(name).map_err(|error| error.to_string())?;
        let value = HeaderValue::try_from(value).map_err(|error| error.to_string())?;
        request.headers_mut().insert(name, value);
    }
    Ok(request)
}
