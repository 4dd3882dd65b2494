//! A simple HTTP client, like curl.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use serde_json::Value;
use ureq::http::request::Builder;
use ureq::http::{HeaderMap, Request, Response};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{Connector as _, TcpConnector};
use ureq::{Agent, Body};

use super::certificates::{IssuedCert, TestCa};
use super::tls_connector::TlsConnector;

/// The request timeout. It exceeds the server's timeout for reaching a quorum.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout of a watch.
pub(crate) const WATCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Why a request got no response.
pub(crate) type TransportError = ureq::Error;

/// Sends requests. By default each has its own connection, so that none uses the connection of a
/// killed process.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    agent: Agent,
    tls: TlsConnector,
}

/// A response of any status.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: u16,
    pub(crate) body: String,
    headers: HeaderMap,
}

/// A watch whose headers have arrived.
pub(crate) struct WatchStream {
    pub(crate) head: TestResponse,
    pub(crate) lines: Box<dyn Iterator<Item = std::io::Result<String>> + Send>,
}

impl Client {
    pub(crate) fn new() -> Self {
        Self::with_timeout(REQUEST_TIMEOUT)
    }

    /// A client that gives up on a request after `timeout`.
    pub(crate) fn with_timeout(timeout: Duration) -> Self {
        Self::plain(timeout, 0)
    }

    /// A client for many requests to processes that are not killed.
    pub(crate) fn pooled() -> Self {
        Self::plain(REQUEST_TIMEOUT, 1)
    }

    /// A TLS client that trusts `ca`, and presents `identity` if it is given.
    pub(crate) fn with_tls(ca: &TestCa, identity: Option<&IssuedCert>) -> Self {
        Self::build(TlsConnector::new(ca, identity), REQUEST_TIMEOUT, 0)
    }

    /// A client with the same TLS settings that gives up on a request after `timeout`.
    pub(crate) fn with_other_timeout(&self, timeout: Duration) -> Self {
        Self::build(self.tls.clone(), timeout, 0)
    }

    fn plain(timeout: Duration, max_idle: usize) -> Self {
        Self::build(TlsConnector::default(), timeout, max_idle)
    }

    fn build(tls: TlsConnector, timeout: Duration, max_idle: usize) -> Self {
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .allow_non_standard_methods(true)
            .proxy(None)
            .max_idle_connections(max_idle)
            .timeout_global(Some(timeout))
            .build();
        let connector = ().chain(TcpConnector::default()).chain(tls.clone());
        Self { agent: Agent::with_parts(config, connector, DefaultResolver::default()), tls }
    }

    pub(crate) fn get(&self, url: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.get(url).call()?)
    }

    pub(crate) fn head(&self, url: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.head(url).call()?)
    }

    pub(crate) fn delete(&self, url: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.delete(url).call()?)
    }

    /// Like `curl -XPUT -d form`.
    pub(crate) fn put(&self, url: &str, form: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.put(url).content_type(FORM_CONTENT_TYPE).send(form)?)
    }

    /// Like `curl -XPOST -d form`.
    pub(crate) fn post(&self, url: &str, form: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.post(url).content_type(FORM_CONTENT_TYPE).send(form)?)
    }

    /// Sends a request with arbitrary method and headers.
    pub(crate) fn request(
        &self,
        method: &str,
        url: &str,
        headers: &BTreeMap<String, String>,
        body: Option<&str>,
    ) -> Result<TestResponse, TransportError> {
        let request = builder(method, url, headers);
        TestResponse::read(match body {
            Some(body) => self.agent.run(request.body(body.to_owned())?)?,
            None => self.agent.run(request.body(())?)?,
        })
    }

    /// Like `curl -XGET -d body`.
    pub(crate) fn get_with_body(
        &self,
        url: &str,
        body: &str,
    ) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.get(url).force_send_body().send(body)?)
    }

    /// Sends a POST with a streaming response. Returns once the headers have arrived.
    pub(crate) fn post_watch(&self, url: &str, body: &str) -> Result<WatchStream, TransportError> {
        self.post_watch_with(url, &BTreeMap::new(), body)
    }

    /// Like [`Self::post_watch`], with headers.
    pub(crate) fn post_watch_with(
        &self,
        url: &str,
        headers: &BTreeMap<String, String>,
        body: &str,
    ) -> Result<WatchStream, TransportError> {
        let request = builder("POST", url, headers).body(body.to_owned())?;
        let config = self.agent.configure_request(request).timeout_global(Some(WATCH_TIMEOUT));
        Ok(WatchStream::new(self.agent.run(config.build())?))
    }

    /// Sends a POST with a binary body and arbitrary headers.
    pub(crate) fn post_bytes(
        &self,
        url: &str,
        headers: &BTreeMap<String, String>,
        body: &[u8],
    ) -> Result<TestResponse, TransportError> {
        let request = builder("POST", url, headers);
        TestResponse::read(self.agent.run(request.body(body.to_vec())?)?)
    }

    /// Starts a request without a body, whose response is a long poll or a stream.
    pub(crate) fn open_stream(
        &self,
        method: &str,
        url: &str,
        headers: &BTreeMap<String, String>,
    ) -> Result<WatchStream, TransportError> {
        let request = builder(method, url, headers).body(())?;
        let config = self.agent.configure_request(request).timeout_global(Some(WATCH_TIMEOUT));
        Ok(WatchStream::new(self.agent.run(config.build())?))
    }

    /// Like `curl -XPOST -H 'Content-Type: application/json' -d body`.
    pub(crate) fn post_json(&self, url: &str, body: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.post(url).content_type("application/json").send(body)?)
    }

    /// Like `curl -XPUT -H 'Content-Type: application/json' -d body`.
    pub(crate) fn put_json(&self, url: &str, body: &str) -> Result<TestResponse, TransportError> {
        TestResponse::read(self.agent.put(url).content_type("application/json").send(body)?)
    }

    /// Starts a watch. Returns once the headers have arrived.
    pub(crate) fn watch(&self, url: &str) -> Result<WatchStream, TransportError> {
        let request = self.agent.get(url).config().timeout_global(Some(WATCH_TIMEOUT)).build();
        Ok(WatchStream::new(request.call()?))
    }
}

fn builder(method: &str, url: &str, headers: &BTreeMap<String, String>) -> Builder {
    let request = Request::builder().method(method).uri(url);
    headers.iter().fold(request, |request, (name, value)| request.header(name, value))
}

const FORM_CONTENT_TYPE: &str = "application/x-www-form-urlencoded";

impl TestResponse {
    fn read(response: Response<Body>) -> Result<Self, TransportError> {
        let (parts, body) = response.into_parts();
        let body = body.into_with_config().limit(u64::MAX).read_to_string()?;
        Ok(Self { status: parts.status.as_u16(), body, headers: parts.headers })
    }

    /// A header as text.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// `X-Etcd-Index`.
    ///
    /// # Panics
    /// If the response has none.
    pub(crate) fn index(&self) -> u64 {
        let index = self.header("X-Etcd-Index").and_then(|index| index.parse().ok());
        index.unwrap_or_else(|| panic!("no X-Etcd-Index in {self:?}"))
    }

    /// Parses the body as JSON.
    ///
    /// # Panics
    /// If it is not JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error} in {self:?}"))
    }

    /// The value at a JSON pointer in the body, or null.
    pub(crate) fn at(&self, pointer: &str) -> Value {
        self.json().pointer(pointer).cloned().unwrap_or(Value::Null)
    }

    /// Asserts that the status is 200 or 201, and returns the response.
    ///
    /// # Panics
    /// On any other status.
    pub(crate) fn ok(self) -> Self {
        assert!(matches!(self.status, 200 | 201), "not a success: {self:?}");
        self
    }
}

impl WatchStream {
    fn new(response: Response<Body>) -> Self {
        let (parts, body) = response.into_parts();
        let head = TestResponse {
            status: parts.status.as_u16(),
            body: String::new(),
            headers: parts.headers,
        };
        Self { head, lines: Box::new(BufReader::new(body.into_reader()).lines()) }
    }

    /// The next event; `None` if the response has ended or was cut off.
    pub(crate) fn try_next_event(&mut self) -> Option<Value> {
        let line = self.lines.next()?.ok().filter(|line| !line.is_empty())?;
        Some(serde_json::from_str(&line).expect("an event is JSON"))
    }

    /// The next event; `None` if the response has ended.
    pub(crate) fn next_event(&mut self) -> Option<Value> {
        loop {
            let line = self.lines.next()?.expect("reading the watch failed");
            if !line.is_empty() {
                return Some(serde_json::from_str(&line).expect("an event is JSON"));
            }
        }
    }
}

/// The value of the node in an event.
pub(crate) fn value(event: &Value) -> Option<&str> {
    event.pointer("/node/value")?.as_str()
}
