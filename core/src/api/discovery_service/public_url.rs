//! Chooses the base of the token URLs for one request.

use alloc::format;

use super::ServiceConfig;
use crate::base::http::RequestHead;
use crate::base::url::Url;

/// The settings with which to respond to a request. A wildcard address leads no other machine to this
/// service, so the host by which the client has reached the service replaces it.
pub fn service_config_for(config: &ServiceConfig, head: &RequestHead) -> ServiceConfig {
    // Operators paste the URL into a shell.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:[]".contains(c);
    let host = head.header("host").filter(|host| !host.is_empty() && host.chars().all(is_plain));
    let public_url = match (Url::parse(&config.public_url), host) {
        (Ok(url), Some(host)) if url.is_unspecified() => {
            format!("{}://{host}", url.scheme().as_str())
        }
        _ => config.public_url.clone(),
    };
    ServiceConfig { public_url, token_ttl: config.token_ttl }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::http::Method;
    use crate::base::time::Duration;

    #[test]
    fn host_of_request_replaces_only_a_wildcard() {
        for (configured, host, expected) in [
            ("http://0.0.0.0:8087", "10.0.1.5:9000", "http://10.0.1.5:9000"),
            ("https://[::]:443", "tokens.example", "https://tokens.example"),
            ("http://[::]:1", "[fd00::5]:1", "http://[fd00::5]:1"),
            ("http://0.0.0.0:1", "a;b", "http://0.0.0.0:1"),
            ("http://10.0.1.5:1", "other:1", "http://10.0.1.5:1"),
        ] {
            let config = ServiceConfig { public_url: configured.into(), token_ttl: Duration::ZERO };
            let headers = [("host".into(), host.into())].into();
            let head = RequestHead {
                method: Method::Get,
                path: "/new".into(),
                query: "size=3".into(),
                headers,
            };
            assert_eq!(service_config_for(&config, &head).public_url, expected);
        }
    }
}
