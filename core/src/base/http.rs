//! HTTP requests and responses as data.
//!
//! The core never holds a connection. Pure functions turn a [`RequestHead`] and a body into a typed
//! request, and a typed result into a [`Reply`]. An outgoing request is a [`Call`], whose response
//! comes back as an input.

pub mod call_error;
pub mod framing;
pub mod gate;
pub mod head;
pub mod malformed;
pub mod prefer;
pub(crate) mod reply;
pub mod websocket;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::time::Duration;
use super::tls::TlsRole;

/// The header with which a proxy marks each request that it forwards.
pub(crate) const PROXY_HEADER: &str = "grpcgateway-accept";

/// The methods that etcd's resources support; every other token is [`Method::Other`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// GET
    Get,
    /// HEAD
    Head,
    /// PUT
    Put,
    /// POST
    Post,
    /// DELETE
    Delete,
    /// OPTIONS
    Options,
    /// A method that no resource supports.
    Other,
}

impl Method {
    /// The method as written in a request; empty for [`Method::Other`].
    pub const fn name(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Head => "HEAD",
            Self::Put => "PUT",
            Self::Post => "POST",
            Self::Delete => "DELETE",
            Self::Options => "OPTIONS",
            Self::Other => "",
        }
    }

    /// Parses a method name.
    pub fn named(name: &str) -> Self {
        match name {
            "GET" => Self::Get,
            "HEAD" => Self::Head,
            "PUT" => Self::Put,
            "POST" => Self::Post,
            "DELETE" => Self::Delete,
            "OPTIONS" => Self::Options,
            _ => Self::Other,
        }
    }

    /// Whether the method is safe, that is, read-only.
    pub const fn is_safe(self) -> bool {
        matches!(self, Self::Get | Self::Head | Self::Options)
    }
}

/// The head of a request as the server received it.
#[derive(Clone, Debug)]
pub struct RequestHead {
    /// The method.
    pub method: Method,
    /// The path as sent, percent-encoded, without the query.
    pub path: String,
    /// The query as sent, without the question mark; empty if there is none.
    pub query: String,
    /// Header names (lower case) and values, in order.
    pub headers: Vec<(String, String)>,
}

impl RequestHead {
    /// The first value of the header `name`, which is given in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str())
    }

    /// The user that the connection's certificate, with `common_name`, names for this request. The
    /// certificate of a proxy does not identify the proxy's clients.
    pub fn certified_user<'a>(&self, common_name: Option<&'a str>) -> Option<&'a str> {
        if self.header(PROXY_HEADER).is_some() { None } else { common_name }
    }
}

/// A complete response, except for `Content-Length` and `Date`, which the server adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// Header names and values, in order.
    pub headers: Vec<(&'static str, String)>,
    /// The body. The server drops it in a response to HEAD.
    pub body: Bytes,
}

/// A request from the core to another server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The method.
    pub method: Method,
    /// The absolute URL.
    pub url: String,
    /// Header names and values, in order. With `Connection: keep-alive`, a driver may reuse a
    /// connection.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Bytes,
    /// The total timeout for connecting and receiving the response.
    pub timeout: Duration,
    /// The role in which to connect, if the URL has TLS.
    pub role: TlsRole,
    /// The HTTP proxy to send it through, if any.
    pub via: Option<HttpProxy>,
}

/// An HTTP proxy. The connection to the proxy itself does not use TLS.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpProxy {
    /// A name or an address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The value of the `Proxy-Authorization` header, if the proxy requires one.
    pub credentials: Option<String>,
}

impl core::fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let mut debug = f.debug_struct("HttpProxy");
        debug.field("host", &self.host).field("port", &self.port).finish_non_exhaustive()
    }
}

impl Call {
    /// Creates a GET request without headers or a proxy.
    pub const fn get(url: String, role: TlsRole, timeout: Duration) -> Self {
        Self {
            method: Method::Get,
            url,
            headers: Vec::new(),
            body: Bytes::new(),
            timeout,
            role,
            via: None,
        }
    }
}

/// The response to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallResponse {
    /// The status code.
    pub status: u16,
    /// Header names (lower case) and values, in order.
    pub headers: Vec<(String, String)>,
    /// The body.
    #[serde(with = "super::sparse")]
    pub body: Bytes,
}

impl CallResponse {
    /// Returns the status and the first line of the body, which often names the cause of an error.
    pub fn summary(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        let line: String = text.lines().next().unwrap_or_default().chars().take(200).collect();
        match line.trim() {
            "" => format!("status {}", self.status),
            line => format!("status {}: {line}", self.status),
        }
    }

    /// The first value of the header `name`, which is given in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str())
    }
}
