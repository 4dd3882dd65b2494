//! Checks the `Origin` and `Host` of a request, before it is routed.
//!
//! Any web page can make a browser send requests. Four rules protect a server that trusts its
//! network:
//!
//! 1. Only pages from the origins in `-cors` may read responses.
//! 2. Other pages may not write, unless this server has served them.
//! 3. If `-host-whitelist` is set, other host names are refused, which defeats DNS rebinding.
//! 4. Otherwise a browser on this machine must use an address, or a name of this server. A page
//!    could else point its own name at the loopback address, and would count as served by it.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::{CallResponse, Reply, RequestHead, reply, websocket};

/// The list element that matches every origin or host.
const WILDCARD: &str = "*";

/// The origins and host names that are admitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OriginPolicy {
    /// `-cors`: the origins whose pages are admitted, in the form that browsers send.
    pub origins: Vec<String>,
    /// `-host-whitelist`: the host names that are served without TLS. If there are none, only the
    /// requests of local browsers are checked.
    pub hosts: Vec<String>,
    /// The hosts of this server's own URLs, which a local browser may use.
    pub own_hosts: Vec<String>,
}

/// The CORS permission for one response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorsGrant {
    allow_origin: Option<String>,
}

impl CorsGrant {
    /// Returns the CORS headers; none if cross-origin reads are not allowed.
    pub fn headers(self) -> Vec<(&'static str, String)> {
        let Some(origin) = self.allow_origin else { return Vec::new() };
        Vec::from([
            ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE".to_owned()),
            ("Access-Control-Allow-Origin", origin),
            ("Access-Control-Allow-Headers", "accept, content-type, authorization".to_owned()),
        ])
    }
}

impl OriginPolicy {
    /// Checks a request. `secure` says whether it came over TLS. In that case the host is not
    /// checked, because the client has verified it against the certificate. `from` is the client's
    /// address.
    ///
    /// # Errors
    /// The reply that rejects the request: 421 for an unlisted host, 403 for a cross-origin write.
    pub fn admit(
        &self,
        head: &RequestHead,
        secure: bool,
        from: Option<IpAddr>,
    ) -> Result<CorsGrant, Reply> {
        let host = head.header("host").unwrap_or_default();
        let name = host_name(host);
        if !secure && !self.allows_host(name) {
            let message = format!(
                "this member does not accept requests for the host name {name:?}\n\
                 hint: add the name to -host-whitelist, or use TLS\n"
            );
            return Err(reply::text(421, message));
        }
        if self.allows_origin(WILDCARD) {
            return Ok(CorsGrant { allow_origin: Some(WILDCARD.to_owned()) });
        }
        let origin = head.header("origin");
        let allow_origin = origin.filter(|origin| self.allows_origin(origin)).map(String::from);
        // Browsers let any page read and write a WebSocket.
        if let Some(origin) = origin
            && allow_origin.is_none()
            && (!head.method.is_safe() || websocket::is_upgrade(head))
            && !is_same_origin(origin, host)
        {
            let message = format!(
                "cross-origin writes from {origin} are not allowed: add the origin to -cors to \
                 allow them"
            );
            return Err(reply::message(403, &message));
        }
        self.check_local_browser(head, secure, from)?;
        Ok(CorsGrant { allow_origin })
    }

    /// Lets local browsers use the host of `url`, which may have a path.
    pub fn add_own_url(&mut self, url: &str) {
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        let authority = rest.split('/').next().and_then(|it| it.rsplit('@').next());
        self.own_hosts.extend(authority.map(host_name).map(String::from));
    }

    /// Applies the rule for browsers on this machine, which the peer port needs too.
    ///
    /// # Errors
    /// The 421 for a browser's request to a host name that the operator has not allowed.
    pub fn check_local_browser(
        &self,
        head: &RequestHead,
        secure: bool,
        from: Option<IpAddr>,
    ) -> Result<(), Reply> {
        let is_local = from.is_some_and(|address| address.to_canonical().is_loopback());
        if secure || !is_local || !is_from_browser(head) {
            return Ok(());
        }
        let name = host_name(head.header("host").unwrap_or_default());
        let is_listed = !self.hosts.is_empty() && self.allows_host(name)
            || head.header("origin").is_some_and(|origin| self.allows_origin(origin));
        if is_listed || self.is_own_host(name) {
            return Ok(());
        }
        let message = format!(
            "this member does not accept a browser's requests for the host name {name:?}\n\
             hint: use localhost or an address; behind a reverse proxy, list all names and \
             addresses that clients use in -host-whitelist\n"
        );
        Err(reply::text(421, message))
    }

    fn is_own_host(&self, name: &str) -> bool {
        let name = name.trim_end_matches('.');
        // Browsers resolve `localhost` and all names below it themselves.
        name.rsplit('.').next().is_some_and(|it| it.eq_ignore_ascii_case("localhost"))
            || name.parse::<IpAddr>().is_ok()
            || self.own_hosts.iter().any(|own| own.trim_end_matches('.').eq_ignore_ascii_case(name))
    }

    fn allows_origin(&self, origin: &str) -> bool {
        self.origins.iter().any(|known| known.eq_ignore_ascii_case(origin))
    }

    fn allows_host(&self, name: &str) -> bool {
        let named = |known: &String| known == WILDCARD || known.eq_ignore_ascii_case(name);
        self.hosts.is_empty() || self.hosts.iter().any(named)
    }
}

/// Whether a server of Quorate or etcd has refused a call's host name. A port that serves only gRPC
/// has the same status, but responds in JSON.
pub(crate) fn is_host_refusal(response: &CallResponse) -> bool {
    let body = serde_json::from_slice::<serde_json::Value>(&response.body);
    response.status == 421 && !body.is_ok_and(|body| body["message"].is_string())
}

/// A page reads from its own origin without `Origin`, and may replace `User-Agent`. But it cannot
/// remove `Accept-Language`. The `fetch` of Node.js sends that too, with `Sec-Fetch-Mode`, which a
/// browser never sends to a foreign name without TLS.
fn is_from_browser(head: &RequestHead) -> bool {
    let has = |name| head.header(name).is_some();
    let product = head.header("user-agent").and_then(|agent| agent.split('/').next());
    has("origin")
        || product.is_some_and(|product| product.eq_ignore_ascii_case("Mozilla"))
        || has("accept-language") && !has("sec-fetch-mode")
}

/// The name in a `Host` header, without the port and the brackets around an IPv6 address.
fn host_name(host: &str) -> &str {
    if let Some(address) = host.strip_prefix('[') {
        return address.split(']').next().unwrap_or(address);
    }
    match host.rsplit_once(':') {
        Some((name, _)) if !name.contains(':') => name,
        _ => host,
    }
}

/// Whether the origin is this server itself, with any scheme.
fn is_same_origin(origin: &str, host: &str) -> bool {
    origin.split_once("://").is_some_and(|(_, authority)| authority.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;
    use crate::api::v2::fixture;
    use crate::base::http::Method;

    fn policy(origins: &[&str], hosts: &[&str]) -> OriginPolicy {
        let owned = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
        OriginPolicy { origins: owned(origins), hosts: owned(hosts), own_hosts: Vec::new() }
    }

    fn head(method: Method, host: &str, origin: Option<&str>) -> RequestHead {
        let mut head = fixture::head(method, "/v2/keys/a");
        head.headers.push(("host".into(), host.into()));
        head.headers.extend(origin.map(|origin| ("origin".into(), origin.into())));
        head
    }

    fn allowed_origin(policy: &OriginPolicy, origin: Option<&str>) -> Option<String> {
        policy.admit(&head(Method::Get, "h:1", origin), false, None).unwrap().allow_origin
    }

    #[test]
    fn cors_allows_only_listed_origins() {
        let none = policy(&[], &[]);
        let all = policy(&["*"], &[]);
        let some = policy(&["http://a.test", "http://b.test:81"], &[]);
        for (policy, origin, allow_origin) in [
            (&none, None, None),
            (&none, Some("http://a.test"), None),
            (&all, None, Some("*")),
            (&all, Some("http://a.test"), Some("*")),
            (&some, None, None),
            (&some, Some("http://a.test"), Some("http://a.test")),
            (&some, Some("HTTP://B.test:81"), Some("HTTP://B.test:81")),
            (&some, Some("http://a.test:81"), None),
            (&some, Some("null"), None),
        ] {
            assert_eq!(
                allowed_origin(policy, origin).as_deref(),
                allow_origin,
                "{origin:?} of {:?}",
                policy.origins
            );
        }
        let names: Vec<_> = CorsGrant { allow_origin: Some("*".into()) }.headers();
        assert_eq!(names.len(), 3);
        assert!(CorsGrant { allow_origin: None }.headers().is_empty());
    }

    #[test]
    fn cross_origin_writes_are_rejected() {
        let none = policy(&[], &[]);
        let some = policy(&["http://a.test"], &[]);
        for (policy, origin, may_write) in [
            (&none, None, true),
            (&none, Some("http://h:1"), true),
            (&none, Some("https://H:1"), true),
            (&none, Some("http://h"), false),
            (&none, Some("http://a.test"), false),
            (&none, Some("null"), false),
            (&some, Some("http://a.test"), true),
            (&some, Some("http://b.test"), false),
        ] {
            for method in [Method::Put, Method::Post, Method::Delete, Method::Other] {
                let admitted = policy.admit(&head(method, "h:1", origin), false, None);
                assert_eq!(admitted.is_ok(), may_write, "{method:?} from {origin:?}");
                if let Err(reply) = admitted {
                    assert_eq!(reply.status, 403);
                    assert!(fixture::text(&reply).contains("-cors"), "{reply:?}");
                }
            }
            assert!(policy.admit(&head(Method::Get, "h:1", origin), false, None).is_ok());
        }
    }

    #[test]
    fn local_browser_must_use_a_name_of_this_server() {
        let (local, remote) = (Some([127, 0, 0, 1].into()), Some([192, 0, 2, 1].into()));
        let mut default = policy(&[], &[]);
        default.add_own_url("https://node.test/discovery");
        let request = |host, (name, value): (&'static str, &str)| {
            let mut head = head(Method::Get, host, None);
            head.headers.push((name.into(), value.into()));
            head
        };
        for sign in [
            ("origin", "http://evil.test"),
            ("user-agent", "Mozilla/5.0"),
            ("accept-language", "*"),
        ] {
            for host in ["LocalHost.:1", "a.localhost", "127.0.0.1:1", "[::1]:1", "NODE.test:1"] {
                assert!(default.admit(&request(host, sign), false, local).is_ok(), "{host}");
            }
            for host in ["evil.test:1", "localhost.evil.test", "127.0.0.1.evil.test"] {
                let head = request(host, sign);
                assert_eq!(default.admit(&head, false, local).unwrap_err().status, 421, "{host}");
                assert!(default.admit(&head, true, local).is_ok());
                assert!(default.admit(&head, false, remote).is_ok());
                assert!(policy(&[], &["*"]).admit(&head, false, local).is_ok());
            }
        }
        assert!(default.admit(&request("sidecar", ("user-agent", "curl/8")), false, local).is_ok());
    }

    #[test]
    fn unlisted_hosts_are_rejected_without_tls() {
        let some = policy(&[], &["localhost", "::1", "node.test"]);
        for (host, served) in [
            ("localhost", true),
            ("localhost:2379", true),
            ("LOCALHOST:1", true),
            ("[::1]:2379", true),
            ("[::1]", true),
            ("::1", true),
            ("node.test:2379", true),
            ("evil.test:2379", false),
            ("localhost.evil.test", false),
            ("", false),
        ] {
            let admitted = some.admit(&head(Method::Get, host, None), false, None);
            assert_eq!(admitted.is_ok(), served, "{host}");
            assert_eq!(admitted.err().map_or(421, |reply| reply.status), 421);
            assert!(some.admit(&head(Method::Get, host, None), true, None).is_ok());
            for all in [policy(&[], &[]), policy(&[], &["x", "*"])] {
                assert!(all.admit(&head(Method::Get, host, None), false, None).is_ok());
            }
        }
    }
}
