//! Chooses among the URLs of a peer, for all streams and calls of a running member.
//!
//! The current URL of a peer is one at which its stream works, or else the first one that has not
//! failed, or else the one whose last failure is the oldest. So only a failure at the current URL moves
//! it on. Several calls may wait at a silent URL, and their late failures must not lead back to it.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// Far more than the URLs of a cluster. Those of former members are forgotten first.
const MAX_URLS: usize = 256;

/// The last result at each peer URL. Cloning it is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UrlChoice {
    /// The origin of each URL, and whether it works. The oldest result comes first.
    results: Arc<Vec<(String, bool)>>,
}

/// The lowest rank is chosen.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Working,
    Untried,
    /// The position of the failure among the results.
    Failed(usize),
}

impl UrlChoice {
    /// The current one of a peer's `urls`.
    pub(crate) fn current<'a, U: core::fmt::Display>(&self, urls: &'a [U]) -> Option<&'a U> {
        if urls.len() < 2 {
            return urls.first();
        }
        plant!(UseFirstUrl, return urls.first());
        urls.iter().min_by_key(|url| self.rank(&format!("{url}")))
    }

    /// Records that a connection or a request to `url`, which may have a path, got no response.
    pub(crate) fn record_failure(&mut self, url: &str) {
        self.record(url, false);
    }

    /// Records that a call to `url` got an error response. Only a stream shows that the peer itself is
    /// there. Without one, the error may come from a balancer, or from another server.
    pub(crate) fn record_error_response(&mut self, url: &str) {
        if self.rank(url) != Rank::Working {
            self.record(url, false);
        }
    }

    /// Records that the stream at `url` works, and returns whether that is news. A slow response there
    /// counts as a failure, and the next URL may be dead, so this leads back before a call finds that out.
    pub(crate) fn record_success(&mut self, url: &str) -> bool {
        let is_news = self.rank(url) != Rank::Working;
        if is_news {
            self.record(url, true);
        }
        is_news
    }

    fn record(&mut self, url: &str, works: bool) {
        let (origin, results) = (origin(url), Arc::make_mut(&mut self.results));
        results.retain(|(other, _)| *other != origin);
        if results.len() >= MAX_URLS {
            results.remove(0);
        }
        results.push((origin, works));
    }

    fn rank(&self, url: &str) -> Rank {
        let origin = origin(url);
        match self.results.iter().enumerate().find(|(_, (other, _))| *other == origin) {
            Some((_, (_, true))) => Rank::Working,
            None => Rank::Untried,
            Some((at, (_, false))) => Rank::Failed(at),
        }
    }
}

/// The scheme, host and port of a URL.
pub(crate) fn origin(url: &str) -> String {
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
    fn added_url_does_not_replace_one_that_works() {
        let mut choice = UrlChoice::default();
        assert_eq!([URLS[1]; 2].map(|url| choice.record_success(url)), [true, false]);
        choice.record_error_response(URLS[1]);
        assert_eq!(choice.current(&URLS), Some(&URLS[1]));
        // After a slow response, the calls meet a balancer without backends.
        choice.record_failure(URLS[1]);
        choice.record_error_response(URLS[0]);
        assert_eq!(choice.current(&URLS[..2]), Some(&URLS[1]));
    }

    #[test]
    fn oldest_failures_are_forgotten() {
        let mut choice = UrlChoice::default();
        (0..1000).for_each(|port| choice.record_failure(&format!("http://a:{port}")));
        assert_eq!(choice.results.len(), MAX_URLS);
        assert_eq!(choice.current(&["http://a:999", "http://a:998"]), Some(&"http://a:998"));
    }
}
