//! The endpoints to which a proxy forwards requests, and which of them are down.

use alloc::vec::Vec;

use crate::base::rng::Rng;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;

/// The client URLs of the members, in the order in which they are tried.
#[derive(Debug, Default)]
pub(super) struct ProxyEndpoints {
    all: Vec<Endpoint>,
}

#[derive(Debug)]
struct Endpoint {
    url: Url,
    /// After a failure, the endpoint is tried last until this time.
    down_until: Option<Instant>,
}

impl ProxyEndpoints {
    /// Replaces the endpoints. Existing ones keep their position and state. New ones are appended
    /// in random order. Returns true if anything has changed.
    pub(super) fn set(&mut self, urls: Vec<Url>, rng: &mut Rng) -> bool {
        let before = self.all.len();
        self.all.retain(|endpoint| urls.contains(&endpoint.url));
        let mut changed = self.all.len() != before;
        let known = |all: &[Endpoint], url: &Url| all.iter().any(|endpoint| endpoint.url == *url);
        let mut new: Vec<Url> = urls.into_iter().filter(|url| !known(&self.all, url)).collect();
        while !new.is_empty() {
            let at = usize::try_from(rng.below(new.len() as u64)).unwrap_or_default();
            self.all.push(Endpoint { url: new.swap_remove(at), down_until: None });
            changed = true;
        }
        changed
    }

    /// Moves the endpoints of a member that has just responded to the front.
    pub(super) fn prefer(&mut self, urls: &[Url]) {
        self.all.sort_by_key(|endpoint| !urls.contains(&endpoint.url));
    }

    /// Moves the endpoints of an unhealthy member to the end. The others may be no better, so they stay up.
    pub(super) fn avoid(&mut self, urls: &[Url]) {
        self.all.sort_by_key(|endpoint| urls.contains(&endpoint.url));
    }

    /// The endpoint that gets new requests, unless all are down.
    pub(super) fn in_use(&self) -> Option<&Url> {
        self.all.iter().find(|endpoint| endpoint.down_until.is_none()).map(|it| &it.url)
    }

    /// Marks an endpoint as down for the time `wait`. It also moves to the end, so requests stay with
    /// the member that has taken over. Returns true if it was up before.
    pub(super) fn mark_down(&mut self, url: &Url, now: Instant, wait: Duration) -> bool {
        self.all.sort_by_key(|endpoint| endpoint.url == *url);
        let found = self.all.iter_mut().find(|endpoint| endpoint.url == *url);
        found.is_some_and(|endpoint| endpoint.down_until.replace(now + wait).is_none())
    }

    /// Removes the marks that have expired. Returns true if there were any.
    pub(super) fn clear_expired(&mut self, now: Instant) -> bool {
        let mut cleared = false;
        for endpoint in &mut self.all {
            cleared |= endpoint.down_until.take_if(|until| *until <= now).is_some();
        }
        cleared
    }

    /// When [`ProxyEndpoints::clear_expired`] is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.all.iter().filter_map(|endpoint| endpoint.down_until).min()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether all endpoints are down, or none is known.
    pub(super) fn all_down(&self) -> bool {
        self.all.iter().all(|endpoint| endpoint.down_until.is_some())
    }

    /// The endpoints that are up, and those that are down.
    pub(super) fn up_and_down(&self) -> (Vec<Url>, Vec<Url>) {
        let urls = |down: bool| {
            let matching =
                self.all.iter().filter(move |endpoint| endpoint.down_until.is_some() == down);
            matching.map(|endpoint| endpoint.url.clone()).collect()
        };
        (urls(false), urls(true))
    }
}

/// Whether a request to `url` would come back to a process that listens on `listeners`.
pub(super) fn is_own_address(url: &Url, listeners: &[Url]) -> bool {
    listeners.iter().any(|local| {
        local.port() == url.port()
            && (local.canonical_host() == url.canonical_host()
                || url.is_local() && local.is_unspecified()
                || is_localhost(url) && is_localhost(local))
    })
}

/// Whether a connection to `url` reaches `localhost`, as one to the unspecified address does.
fn is_localhost(url: &Url) -> bool {
    url.is_unspecified()
        || matches!(url.canonical_host().as_str(), "localhost" | "127.0.0.1" | "::1")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::rng::RngStream;

    fn url(text: &str) -> Url {
        Url::parse(text).unwrap()
    }

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    #[test]
    fn failed_endpoint_stays_last_until_it_is_preferred() {
        let mut rng = Rng::new([1; 32], RngStream::Boot);
        let mut endpoints = ProxyEndpoints::default();
        assert!(endpoints.all_down());
        let urls: Vec<Url> = ["http://a:1", "http://b:1", "http://c:1"].map(url).into();
        assert!(endpoints.set(urls.clone(), &mut rng));
        assert!(!endpoints.set(urls, &mut rng));
        let first = endpoints.up_and_down().0;
        assert!(endpoints.mark_down(&first[0], at(0), Duration::from_secs(5)));
        assert!(!endpoints.mark_down(&first[0], at(1), Duration::from_secs(5)), "already down");
        assert_eq!(endpoints.up_and_down(), (first[1..].to_vec(), first[..1].to_vec()));
        assert!(!endpoints.clear_expired(at(5)));
        assert_eq!(endpoints.deadline(), Some(at(6)));
        assert!(endpoints.clear_expired(at(6)));
        assert_eq!(endpoints.up_and_down().0, [&first[1..], &first[..1]].concat());
        endpoints.prefer(&first[..1]);
        assert_eq!(endpoints.up_and_down().0, first);
        assert!(endpoints.set(first[1..].to_vec(), &mut rng));
        assert_eq!(endpoints.up_and_down().0, first[1..]);
    }

    #[test]
    fn first_endpoint_varies_with_seed() {
        let firsts = (0..40).map(|seed| {
            let mut endpoints = ProxyEndpoints::default();
            let urls = ["http://a:1", "http://b:1", "http://c:1"].map(url).into();
            endpoints.set(urls, &mut Rng::new([seed; 32], RngStream::Boot));
            endpoints.up_and_down().0[0].clone()
        });
        assert_eq!(firsts.collect::<alloc::collections::BTreeSet<_>>().len(), 3);
    }

    #[test]
    fn proxy_detects_its_own_address() {
        for (listener, endpoint, expected) in [
            ("http://10.0.0.1:2379", "http://10.0.0.1:2379", true),
            ("http://10.0.0.1:2379", "http://10.0.0.1:4001", false),
            ("http://10.0.0.1:2379", "http://10.0.0.2:2379", false),
            ("http://0.0.0.0:2379", "http://localhost:2379", true),
            ("http://0.0.0.0:2379", "http://10.0.0.2:2379", false),
            ("http://localhost:2379", "http://127.0.0.1:2379", true),
            ("http://127.0.0.1:2379", "http://LOCALHOST:2379", true),
            ("http://127.0.0.1:2379", "http://[::1]:2379", true),
            ("http://127.0.0.1:2379", "http://127.0.0.2:2379", false),
            ("http://0.0.0.0:2379", "http://127.0.0.2:2379", true),
            ("http://127.0.0.1:2379", "http://0.0.0.0:2379", true),
            ("http://[::]:2379", "http://:2379", true),
            ("http://10.0.0.1:2379", "http://0.0.0.0:2379", false),
        ] {
            assert_eq!(
                is_own_address(&url(endpoint), &[url(listener)]),
                expected,
                "{listener} {endpoint}"
            );
        }
    }
}
