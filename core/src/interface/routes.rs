//! The routing table of a proxy, which decides where each client request goes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::http::reply;
use crate::base::http::{Method, Reply, RequestHead};
use crate::base::json;
use crate::base::url::Url;
use crate::config::{ProxyConfig, ProxyMode};

/// The probe of a proxy. A proxy is healthy if it reaches a healthy member, so it asks for `/health`.
pub const PROXY_HEALTH_PATH: &str = "/proxy/health";

/// The metrics of the proxy's own process. `/metrics` has those of a member.
pub const PROXY_METRICS_PATH: &str = "/proxy/metrics";

/// The current endpoints of a proxy. Routes are immutable; the node publishes a new value instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Routes {
    /// The flags of the proxy: its mode and its timeouts.
    pub proxying: ProxyConfig,
    /// The client URLs of the members that are up, in the order in which they are tried.
    pub available: Vec<Url>,
    /// The client URLs of members that have just failed.
    pub down: Vec<Url>,
    /// Why members may be unreachable; empty if unknown.
    pub why: String,
}

/// The action that a proxy takes for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RouteDecision {
    /// Send this reply.
    Answer(Reply),
    /// Forward the request to the first of these URLs that accepts a connection.
    Forward(Vec<Url>),
}

impl Routes {
    /// Decides what to do with a request, by its head.
    pub fn decide(&self, head: &RequestHead) -> RouteDecision {
        if head.path == "/v2/config/local/proxy" {
            return RouteDecision::Answer(self.config_reply(head.method));
        }
        let is_read = matches!(head.method, Method::Get | Method::Head);
        if self.proxying.mode == ProxyMode::Readonly && !is_read {
            let body = bytes::Bytes::new();
            return RouteDecision::Answer(Reply { status: 501, headers: Vec::new(), body });
        }
        self.forward()
    }

    /// The decision for a request that may be forwarded.
    pub(crate) fn forward(&self) -> RouteDecision {
        match self.endpoints() {
            Ok(urls) => RouteDecision::Forward(urls),
            Err(message) => RouteDecision::Answer(reply::message(503, &message)),
        }
    }

    /// The URLs in the order in which they are tried, or the message that there are none.
    pub(crate) fn endpoints(&self) -> Result<Vec<Url>, String> {
        // A member that has just failed may be back once all others have been tried.
        let urls: Vec<Url> = self.available.iter().chain(&self.down).cloned().collect();
        if urls.is_empty() {
            return Err(self.with_reason("proxy: zero endpoints currently available"));
        }
        Ok(urls)
    }

    /// `GET /v2/config/local/proxy`: the URLs that requests are forwarded to.
    fn config_reply(&self, method: Method) -> Reply {
        if method != Method::Get {
            return reply::method_not_allowed(&[Method::Get]);
        }
        let mut body = json::JsonWriter::default();
        body.object(|fields| fields.strings("endpoints", self.available.iter().map(Url::as_str)));
        reply::json(200, body.finish_line())
    }

    /// The reply to the client after `tried` members failed to respond.
    pub fn bad_gateway(&self, tried: usize) -> Reply {
        reply::message(502, &self.no_response(tried))
    }

    pub(crate) fn no_response(&self, tried: usize) -> String {
        self.with_reason(&format!("proxy: unable to get response from {tried} endpoint(s)"))
    }

    /// etcd's message, which clients may look for, followed by the reason.
    fn with_reason(&self, message: &str) -> String {
        if self.why.is_empty() { message.into() } else { format!("{message}: {}", self.why) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned as _;
    use alloc::vec;

    use super::*;
    use crate::config::{Config, Settings};

    fn routes(mode: &str, available: &[&str], down: &[&str]) -> Routes {
        let settings = Settings::new().flag("proxy", mode);
        let proxying = Config::validate(settings, [0; 32]).unwrap().proxying;
        let urls = |texts: &[&str]| texts.iter().map(|text| Url::parse(text).unwrap()).collect();
        Routes { proxying, available: urls(available), down: urls(down), why: String::new() }
    }

    fn head(method: Method, path: &str) -> RequestHead {
        RequestHead { method, path: path.to_owned(), query: "".to_owned(), headers: vec![] }
    }

    fn status_and_body(decision: RouteDecision) -> (u16, String) {
        let RouteDecision::Answer(reply) = decision else { panic!("expected a local reply") };
        (reply.status, String::from_utf8(reply.body.to_vec()).unwrap())
    }

    #[test]
    fn available_endpoints_are_tried_before_failed_ones() {
        let put = head(Method::Put, "/v2/keys/a");
        let forward = |routes: Routes| match routes.decide(&put) {
            RouteDecision::Forward(urls) => {
                urls.iter().map(|url| url.as_str().to_owned()).collect()
            }
            RouteDecision::Answer(reply) => panic!("{reply:?}"),
        };
        let a = "http://a:1";
        let b = "http://b:1";
        let urls: Vec<String> = forward(routes("on", &[a], &[b]));
        assert_eq!(urls, [a, b]);
        assert_eq!(forward(routes("on", &[], &[b])), [b]);
        assert_eq!(
            status_and_body(routes("on", &[], &[]).decide(&put)),
            (503, r#"{"message":"proxy: zero endpoints currently available"}"#.to_owned())
        );
        let why = "a \"reason\"".to_owned();
        assert_eq!(
            status_and_body(Routes { why, ..routes("on", &[], &[]) }.decide(&put)).1,
            r#"{"message":"proxy: zero endpoints currently available: a \"reason\""}"#
        );
        let reply = routes("on", &[], &[]).bad_gateway(2);
        assert_eq!(reply.status, 502);
        assert_eq!(reply.body, r#"{"message":"proxy: unable to get response from 2 endpoint(s)"}"#);
    }

    #[test]
    fn readonly_proxy_forwards_only_reads() {
        let readonly = routes("readonly", &["http://a:1"], &[]);
        for (method, forwarded) in [
            (Method::Get, true),
            (Method::Head, true),
            (Method::Put, false),
            (Method::Post, false),
            (Method::Delete, false),
            (Method::Options, false),
            (Method::Other, false),
        ] {
            match readonly.decide(&head(method, "/v2/keys/a")) {
                RouteDecision::Forward(_) => assert!(forwarded, "{method:?}"),
                answer => {
                    assert_eq!((status_and_body(answer), forwarded), ((501, "".to_owned()), false));
                }
            }
        }
    }

    #[test]
    fn config_path_lists_available_endpoints() {
        let routes = routes("on", &["http://a:1", "http://b:1"], &["http://c:1"]);
        let path = "/v2/config/local/proxy";
        assert_eq!(
            status_and_body(routes.decide(&head(Method::Get, path))),
            (200, "{\"endpoints\":[\"http://a:1\",\"http://b:1\"]}\n".to_owned())
        );
        assert_eq!(status_and_body(routes.decide(&head(Method::Put, path))).0, 405);
    }
}
