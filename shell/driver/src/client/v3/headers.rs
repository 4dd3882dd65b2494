//! The request headers that a gRPC call can use.

use hyper::HeaderMap;
use hyper::header::HeaderValue;
use quorate_core::api::readiness::Patience;
use quorate_core::api::v3::client_version::ClientApiVersion;
use quorate_core::api::v3::{forward, gzip, timeout};
use quorate_core::base::http::prefer::PREFER_NO_WAIT;

/// The first value of each header.
#[derive(Default)]
pub(super) struct GrpcHeaders<'a> {
    authorization: Option<&'a HeaderValue>,
    client_version: Option<&'a HeaderValue>,
    encoding: Option<&'a HeaderValue>,
    prefer: Option<&'a HeaderValue>,
    proxy: Option<&'a HeaderValue>,
    require_leader: Option<&'a HeaderValue>,
    timeout: Option<&'a HeaderValue>,
    token: Option<&'a HeaderValue>,
}

impl<'a> GrpcHeaders<'a> {
    /// Finds all of them in one pass. A lookup by hash for each took 4 % of the instructions of a read.
    pub(super) fn new(headers: &'a HeaderMap) -> Self {
        let mut found = Self::default();
        for (name, value) in headers {
            let field = match name.as_str() {
                "authorization" => &mut found.authorization,
                ClientApiVersion::HEADER => &mut found.client_version,
                "grpc-encoding" => &mut found.encoding,
                forward::PROXY_HEADER => &mut found.proxy,
                "hasleader" => &mut found.require_leader,
                timeout::HEADER => &mut found.timeout,
                "token" => &mut found.token,
                name if name == PREFER_NO_WAIT.0 => &mut found.prefer,
                _ => continue,
            };
            field.get_or_insert(value);
        }
        found
    }

    pub(super) fn authorization(&self) -> Option<&'a str> {
        self.authorization.map(ascii)
    }

    pub(super) fn client_version(&self) -> Option<&'a [u8]> {
        self.client_version.map(HeaderValue::as_bytes)
    }

    pub(super) fn announces_gzip(&self) -> bool {
        self.encoding.is_some_and(|name| name == gzip::ENCODING)
    }

    pub(super) const fn is_proxied(&self) -> bool {
        self.proxy.is_some()
    }

    /// Whether the client wants an error if there is no leader.
    pub(super) fn needs_leader(&self) -> bool {
        self.require_leader.is_some_and(|value| value == "true")
    }

    /// `ignores_handshake` says whether the client has called before its handshake was complete.
    pub(super) fn patience(&self, ignores_handshake: bool) -> Patience {
        let usual = if ignores_handshake { Patience::UntilTimeout } else { Patience::UntilGoAway };
        usual.unless_asked(self.prefer.map(ascii), self.is_proxied())
    }

    pub(super) fn timeout(&self) -> Option<&'a str> {
        self.timeout.map(ascii)
    }

    /// The auth token, which some clients send in `authorization`.
    pub(super) fn token(&self) -> Option<&'a str> {
        self.token.or(self.authorization).map(ascii)
    }
}

/// Returns the value of a header, or "" if it is not ASCII. Valid tokens are always ASCII.
fn ascii(value: &HeaderValue) -> &str {
    value.to_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_value_counts_and_token_precedes_authorization() {
        let mut map = HeaderMap::new();
        map.append("authorization", HeaderValue::from_static("bearer a"));
        assert_eq!(GrpcHeaders::new(&map).token(), Some("bearer a"));
        for (name, value) in [("token", "b"), ("hasleader", "no"), ("hasleader", "true")] {
            map.append(name, HeaderValue::from_static(value));
        }
        let headers = GrpcHeaders::new(&map);
        assert_eq!((headers.token(), headers.needs_leader()), (Some("b"), false));
    }
}
