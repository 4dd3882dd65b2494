//! The state and helpers that the tasks of a peer link share.

use std::sync::Arc;

use hyper::header::{HOST, HeaderName, HeaderValue};
use hyper::{Method, Request};
use quorate_core::api::peer::secret;
use quorate_core::base::id::MemberId;
use quorate_core::base::links::StreamDirection;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::{Scheme, Url};
use quorate_core::interface::peer_url::current_url;
use quorate_core::interface::{Input, LinkEvent, View};
use quorate_core::peer::headers::StreamKind;
use tokio::sync::mpsc;

use crate::concurrency::watch_channel::WatchReceiver;
use crate::http::checksum::seal_request;
use crate::http::{ClientBody, ClientConnection, HttpError, authority};
use crate::log::MemberNames;
use crate::outbound::HttpClient;
use crate::platform::{Endpoint, Platform};
use crate::shared::Shared;
use crate::shutdown::TaskGroup;

/// The state that the peer port and all link tasks share.
#[derive(Clone)]
pub(super) struct PeerContext<P: Platform> {
    pub(super) platform: P,
    pub(super) tasks: TaskGroup,
    pub(super) shared: Shared,
    pub(super) http: Arc<HttpClient<P>>,
}

impl<P: Platform> PeerContext<P> {
    /// Sends an input to the node, unless the node has halted.
    pub(super) fn notify(&self, input: Input) {
        let _ = self.shared.mailbox.control.send(input);
    }
}

/// Reports a stream to the node as open, until this value is dropped.
pub(super) struct OpenStream {
    control: mpsc::UnboundedSender<Input>,
    peer: MemberId,
    direction: StreamDirection,
}

impl OpenStream {
    /// Returns `None` for the stream of appends, which the other one can replace.
    pub(super) fn report(
        shared: &Shared,
        peer: MemberId,
        kind: StreamKind,
        direction: StreamDirection,
    ) -> Option<Self> {
        (kind == StreamKind::Message).then(|| {
            let stream = Self { control: shared.mailbox.control.clone(), peer, direction };
            stream.send(true);
            stream
        })
    }

    fn send(&self, is_open: bool) {
        let _ = self.control.send(Input::Stream {
            peer: self.peer,
            direction: self.direction,
            is_open,
        });
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.send(false);
    }
}

/// The state shared by the async tasks that send to and receive from one peer. The driver's event
/// loop holds the matching `Link`.
#[derive(Clone)]
pub(super) struct LinkHandle<P: Platform> {
    pub(super) context: PeerContext<P>,
    pub(super) peer: MemberId,
    pub(super) urls: WatchReceiver<Arc<[Url]>>,
    /// The secret that the peer has shown, if this member does not list it yet.
    pub(super) echo: Option<PeerSecret>,
}

impl<P: Platform> LinkHandle<P> {
    pub(super) fn new(
        context: PeerContext<P>,
        peer: MemberId,
        urls: WatchReceiver<Arc<[Url]>>,
    ) -> Self {
        Self { context, peer, urls, echo: None }
    }

    /// The header with the peer secret, if this member has one for the peer.
    pub(super) fn secret_header(&self, view: &View) -> Option<(String, String)> {
        secret::header_for(view, self.peer, self.echo)
    }

    /// Returns the peer's name and ID for log lines.
    pub(super) fn label(&self) -> String {
        MemberNames::new(&self.context.shared).label(self.peer)
    }

    pub(super) fn report(&self, event: LinkEvent) {
        self.context.notify(Input::Link { peer: self.peer, event });
    }

    /// Returns the peer's current URL, which the node chooses.
    pub(super) async fn url(&self) -> Result<Url, HttpError> {
        let view = self.context.shared.published.wait_for_member_id().await;
        let urls = self.urls.get();
        let url = current_url(&view, &urls).cloned();
        url.ok_or_else(|| "the peer has no known URL".to_owned())
    }

    /// Tells the node whether a URL works. A failure matters only if there is another URL, but a success
    /// also protects against one that is added later.
    pub(super) fn report_url(&self, url: &Url, works: bool) {
        if self.urls.get().len() < 2 && !works {
            return;
        }
        self.context.notify(Input::UrlTried { url: url.clone(), works });
    }

    pub(super) async fn connect(&self, url: &Url) -> Result<ClientConnection, HttpError> {
        let PeerContext { http, shared, .. } = &self.context;
        let to = Endpoint::of(url, TlsRole::Peer);
        Ok(http.connect(&to, shared.peer_links.connect_timeout).await?)
    }

    /// Connects to `url`, or else to another URL of the peer, which then replaces it.
    pub(super) async fn connect_any(&self, url: &mut Url) -> Result<ClientConnection, HttpError> {
        let others = Vec::from_iter(self.urls.get().iter().filter(|it| *it != url).cloned());
        for other in others {
            if let Ok(connection) = self.connect(url).await {
                return Ok(connection);
            }
            self.report_url(url, false);
            *url = other;
        }
        self.connect(url).await
    }

    /// Spawns a task that is dropped when the link is closed.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let urls = self.urls.clone();
        self.context.tasks.spawn(&self.context.platform, async move {
            tokio::select! {
                biased;
                () = task => {}
                () = urls.closed() => {}
            }
        });
    }
}

/// Builds a request to a peer. `headers` identify the sender.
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
    // Only etcd gets a streamed body.
    if let (Scheme::Http, ClientBody::Full(body)) = (url.scheme(), request.body()) {
        let body = body.clone();
        seal_request(&mut request, &body);
    }
    Ok(request)
}
