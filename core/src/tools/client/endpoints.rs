//! The client URLs of a cluster, and which of them gets a request.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

/// The client URLs of a cluster. The one that has answered last is asked first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    urls: Vec<String>,
    first: usize,
}

/// Why an endpoint gave no usable answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EndpointError {
    /// The request was not sent, so it can be sent elsewhere.
    Unsent(String),
    /// Nobody knows whether the request had an effect.
    Unanswered(String),
    /// The status says that this member cannot serve now.
    Status(u16),
}

/// A request on its way through the endpoints.
#[derive(Clone, Debug)]
pub struct Failover {
    current: usize,
    remaining: usize,
    repeatable: bool,
    causes: Vec<String>,
}

impl Endpoints {
    /// Asks these URLs, in this order.
    pub fn new(urls: Vec<String>) -> Self {
        Self { urls, first: 0 }
    }

    /// The URLs.
    pub fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Uses the URLs that the members advertise from now on. The current one stays the first if it
    /// is among them. Returns false, and changes nothing, if there are none.
    pub fn replace(&mut self, advertised: Vec<String>) -> bool {
        if advertised.is_empty() {
            return false;
        }
        let current = self.urls.get(self.first);
        let first = advertised.iter().position(|url| Some(url) == current);
        *self = Self { first: first.unwrap_or_default(), urls: advertised };
        true
    }

    /// Begins a request. One that is not `repeatable` must not reach two members, because it would
    /// fail at the second one: a deletion, or a write on a condition.
    pub fn begin(&self, repeatable: bool) -> Failover {
        Failover { current: self.first, remaining: self.urls.len(), repeatable, causes: Vec::new() }
    }

    /// Notes that the current endpoint of a request has answered it.
    pub fn answered(&mut self, request: &Failover) {
        self.first = request.current;
    }
}

impl Failover {
    /// Where to send the request; `None` if it has failed.
    pub fn url<'a>(&self, endpoints: &'a Endpoints) -> Option<&'a str> {
        if self.remaining == 0 {
            None
        } else {
            endpoints.urls.get(self.current).map(String::as_str)
        }
    }

    /// Notes that the current endpoint has failed, and goes on to the next one.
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
        let is_final = !self.repeatable && !matches!(failure, EndpointError::Unsent(_));
        self.remaining = if is_final { 0 } else { self.remaining - 1 };
        self.current = (self.current + 1) % endpoints.urls.len();
    }

    /// Why each endpoint has failed.
    pub fn causes(&self) -> &[String] {
        &self.causes
    }
}

/// The names that Go has for the statuses of broken servers.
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
