//! Chooses among the URLs of a peer, for all streams and calls of a running member.
//!
//! The current URL of a peer is the first one that has not failed, or else the one whose last failure
//! is the oldest. So only a failure at the current URL moves it on. Several calls may wait at a silent
//! URL, and their late failures must not lead back to it.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// Far more than the URLs of a cluster. Those of former members are forgotten first.
const MAX_FAILED_URLS: usize = 256;

/// The peer URLs that have failed. Cloning it is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UrlChoice {
    /// Their origins, ordered by their last failure.
    failed: Arc<Vec<String>>,
}

impl UrlChoice {
    /// The current one of a peer's `urls`.
    pub(crate) fn current<'a, U: core::fmt::Display>(&self, urls: &'a [U]) -> Option<&'a U> {
        if urls.len() < 2 {
            return urls.first();
        }
        plant!(UseFirstUrl, return urls.first());
        urls.iter().min_by_key(|url| self.position(&format!("{url}")))
    }

    /// Records that a connection or a request to `url`, which may have a path, got no response.
    pub(crate) fn record_failure(&mut self, url: &str) {
        self.record_success(url);
        let failed = Arc::make_mut(&mut self.failed);
        if failed.len() >= MAX_FAILED_URLS {
            failed.remove(0);
        }
        failed.push(origin(url));
    }

    /// Records that the stream at `url` works. A slow response there counts as a failure, and the next
    /// URL may be dead, so this leads back before a call has to find that out.
    pub(crate) fn record_success(&mut self, url: &str) {
        if let Some(at) = self.position(url) {
            Arc::make_mut(&mut self.failed).remove(at);
        }
    }

    fn position(&self, url: &str) -> Option<usize> {
        let origin = origin(url);
        self.failed.iter().position(|failed| *failed == origin)
    }
}

/// The scheme, host and port of a URL.
fn origin(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    // The path of a Unix socket begins with a slash, and is escaped in the URL of a request.
    let authority = rest.split(['/', '?']).next().filter(|it| !it.is_empty()).unwrap_or(rest);
    format!("{scheme}://{}", authority.rsplit('@').next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const URLS: [&str; 3] = ["http://a:1", "http://user:secret@b:1", "https://[::1]:1"];

    #[test]
    fn only_a_failure_at_the_current_url_moves_it_on() {
        let mut choice = UrlChoice::default();
        assert_eq!(choice.current(&URLS), Some(&URLS[0]));
        for late_call in ["http://a:1/leases", "http://a:1/version?x", "http://other:1"] {
            choice.record_failure(late_call);
            assert_eq!(choice.current(&URLS), Some(&URLS[1]));
        }
        choice.record_failure("http://user:xxx@b:1/leases");
        assert_eq!(choice.current(&URLS), Some(&URLS[2]));
        choice.record_failure("https://[::1]:1/leases");
        assert_eq!(choice.current(&URLS), Some(&URLS[0]));
    }

    #[test]
    fn working_stream_leads_back_to_its_url() {
        let mut choice = UrlChoice::default();
        URLS.iter().for_each(|url| choice.record_failure(url));
        choice.record_success(URLS[2]);
        assert_eq!(choice.current(&URLS), Some(&URLS[2]));
    }

    #[test]
    fn oldest_failures_are_forgotten() {
        let mut choice = UrlChoice::default();
        (0..1000).for_each(|port| choice.record_failure(&format!("http://a:{port}")));
        assert_eq!(choice.failed.len(), MAX_FAILED_URLS);
        assert_eq!(choice.current(&["http://a:999", "http://a:998"]), Some(&"http://a:998"));
    }
}
