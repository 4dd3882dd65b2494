//! The client URLs of a cluster, and which of them gets a request.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

/// The client URLs of a cluster. The last one that responded is tried first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    urls: Vec<String>,
    first: usize,
}

/// Why an endpoint gave no usable response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EndpointError {
    /// The request was not sent, so it can be sent elsewhere.
    Unsent(String),
    /// The request was sent, and may or may not have taken effect.
    Unanswered(String),
    /// The HTTP status shows that this member cannot serve requests now.
    Status(u16),
}

/// The failover state of one request.
#[derive(Clone, Debug)]
pub struct Failover {
    current: usize,
    remaining: usize,
    idempotent: bool,
    causes: Vec<String>,
}

impl Endpoints {
    /// Uses these URLs, in this order.
    pub fn new(urls: Vec<String>) -> Self {
        Self { urls, first: 0 }
    }

    /// The URLs.
    pub fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Switches to the URLs that the members advertise. The preferred URL stays preferred if it is
    /// among them. Returns false, and changes nothing, if there are none.
    pub fn replace(&mut self, advertised: Vec<String>) -> bool {
        if advertised.is_empty() {
            return false;
        }
        let current = self.urls.get(self.first);
        let first = advertised.iter().position(|url| Some(url) == current);
        *self = Self { first: first.unwrap_or_default(), urls: advertised };
        true
    }

    /// Starts a request. A request that is not `idempotent`, such as a delete or a conditional
    /// write, is not retried once it has been sent.
    pub fn begin(&self, idempotent: bool) -> Failover {
        Failover { current: self.first, remaining: self.urls.len(), idempotent, causes: Vec::new() }
    }

    /// Records that the request's current endpoint has responded.
    pub fn answered(&mut self, request: &Failover) {
        self.first = request.current;
    }
}

impl Failover {
    /// The URL to send the request to; `None` if the request has finally failed.
    pub fn url<'a>(&self, endpoints: &'a Endpoints) -> Option<&'a str> {
        endpoints.urls.get(self.current).filter(|_| self.remaining > 0).map(String::as_str)
    }

    /// Records that the current endpoint has failed, and moves on to the next one.
    pub fn failed(&mut self, endpoints: &Endpoints, failure: &EndpointError) {
        let Some(url) = self.url(endpoints) else { return };
        let cause = match failure {
            EndpointError::Unsent(cause) | EndpointError::Unanswered(cause) => cause.clone(),
            EndpointError::Status(500 | 503) => format!("client: etcd member {url} has no leader"),
            EndpointError::Status(status) => {
                format!("client: etcd member {url} returns server error [{}]", status_text(*status))
            }
        };
        self.causes.push(cause);
        let is_final = !self.idempotent && !matches!(failure, EndpointError::Unsent(_));
        self.remaining = if is_final { 0 } else { self.remaining - 1 };
        self.current = (self.current + 1) % endpoints.urls.len();
    }

    /// Why each endpoint has failed.
    pub fn causes(&self) -> &[String] {
        &self.causes
    }
}

/// Go's `http.StatusText` for server errors.
fn status_text(status: u16) -> String {
    match status {
        501 => "Not Implemented".to_string(),
        502 => "Bad Gateway".to_string(),
        504 => "Gateway Timeout".to_string(),
        505 => "HTTP Version Not Supported".to_string(),
        status => format!("status {status}"),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    fn endpoints() -> Endpoints {
        Endpoints::new(["a", "b", "c"].map(String::from).into())
    }

    fn unsent() -> EndpointError {
        EndpointError::Unsent("connection refused".into())
    }

    #[test]
    fn failover_tries_the_next_endpoint_and_prefers_it() {
        let mut endpoints = endpoints();
        let mut request = endpoints.begin(true);
        request.failed(&endpoints, &unsent());
        assert_eq!(request.url(&endpoints), Some("b"));
        endpoints.answered(&request);
        let mut request = endpoints.begin(true);
        for (url, failure) in [
            ("b", EndpointError::Status(503)),
            ("c", EndpointError::Status(502)),
            ("a", EndpointError::Unanswered("reset".into())),
        ] {
            assert_eq!(request.url(&endpoints), Some(url));
            request.failed(&endpoints, &failure);
        }
        assert_eq!(request.url(&endpoints), None);
        let causes = [
            "client: etcd member b has no leader",
            "client: etcd member c returns server error [Bad Gateway]",
            "reset",
        ];
        assert_eq!(request.causes(), causes);
        request.failed(&endpoints, &unsent());
        assert_eq!(request.causes().len(), 3);
    }

    #[test]
    fn non_repeatable_request_is_not_retried_once_sent() {
        let endpoints = endpoints();
        let mut request = endpoints.begin(false);
        request.failed(&endpoints, &unsent());
        assert_eq!(request.url(&endpoints), Some("b"));
        request.failed(&endpoints, &EndpointError::Unanswered("reset".into()));
        assert_eq!(request.url(&endpoints), None);
    }

    #[test]
    fn advertised_urls_replace_the_endpoints() {
        let mut endpoints = endpoints();
        let mut request = endpoints.begin(true);
        request.failed(&endpoints, &unsent());
        endpoints.answered(&request);
        assert!(!endpoints.replace(vec![]));
        assert!(endpoints.replace(["x", "y", "b"].map(String::from).into()));
        assert_eq!(endpoints.begin(true).url(&endpoints), Some("b"));
        assert!(endpoints.replace(vec!["z".into()]));
        assert_eq!(endpoints.begin(true).url(&endpoints), Some("z"));
    }
}
