//! Constructors for the HTTP replies that several endpoints share.

use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::head::escape;
use super::{Method, Reply};
use crate::base::id::ClusterId;
use crate::base::json::JsonWriter;

pub(crate) const CLUSTER_ID: &str = "X-Etcd-Cluster-ID";
pub(crate) const CONTENT_TYPE: &str = "Content-Type";
pub(crate) const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

pub(crate) fn text(status: u16, body: impl Into<Bytes>) -> Reply {
    Reply { status, headers: vec![(CONTENT_TYPE, TEXT.to_string())], body: body.into() }
}

/// A plain-text error, as Go's `http.Error` sends it.
pub(crate) fn text_error(status: u16, body: impl Into<Bytes>) -> Reply {
    let mut reply = text(status, body);
    reply.headers.push(("X-Content-Type-Options", "nosniff".to_string()));
    reply
}

pub(crate) fn json(status: u16, body: Bytes) -> Reply {
    Reply { status, headers: vec![(CONTENT_TYPE, JSON.to_string())], body }
}

/// An error as JSON: `{"message":"…"}`, without a line feed.
pub(crate) fn message(status: u16, message: &str) -> Reply {
    let mut writer = JsonWriter::default();
    writer.object(|fields| fields.string("message", message.as_bytes()));
    json(status, writer.finish())
}

pub(crate) fn not_found() -> Reply {
    text_error(404, "404 page not found\n")
}

pub(crate) fn method_not_allowed(allowed: &[Method]) -> Reply {
    let mut reply = text_error(405, "Method Not Allowed\n");
    if !allowed.is_empty() {
        let names: Vec<&str> = allowed.iter().map(|method| method.name()).collect();
        reply.headers.push(("Allow", names.join(",")));
    }
    reply
}

pub(crate) fn redirect(method: Method, location: &str) -> Reply {
    let mut headers = vec![("Location", escape(location.as_bytes(), u8::is_ascii))];
    if matches!(method, Method::Get | Method::Head) {
        headers.push((CONTENT_TYPE, "text/html; charset=utf-8".to_string()));
    }
    let body = match method {
        Method::Get => html_link(location).into(),
        _ => Bytes::new(),
    };
    Reply { status: 301, headers, body }
}

/// Adds the cluster ID header, if the ID is known yet.
pub(crate) fn with_cluster(mut reply: Reply, cluster: Option<ClusterId>) -> Reply {
    reply.headers.extend(cluster.map(|id| (CLUSTER_ID, id.to_string())));
    reply
}

fn html_link(location: &str) -> String {
    let mut html = "<a href=\"".to_string();
    for c in location.chars() {
        match c {
            '&' => html.push_str("&amp;"),
            '<' => html.push_str("&lt;"),
            '>' => html.push_str("&gt;"),
            '"' => html.push_str("&#34;"),
            '\'' => html.push_str("&#39;"),
            _ => html.push(c),
        }
    }
    html.push_str("\">Moved Permanently</a>.\n\n");
    html
}
