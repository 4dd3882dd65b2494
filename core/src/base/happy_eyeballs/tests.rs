use alloc::format;
use alloc::string::ToString as _;
use alloc::vec;

use proptest::prelude::*;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(2);

fn at(ms: u64) -> Instant {
    Instant::from_nanos(ms * 1_000_000)
}

fn addresses(texts: &[&str]) -> Vec<SocketAddr> {
    texts.iter().map(|text| SocketAddr::new(text.parse().unwrap(), 2380)).collect()
}

/// The order in which unresponsive addresses are tried, with the start times in milliseconds.
fn attempt_schedule(texts: &[&str], timeout: Duration) -> Vec<(String, u64)> {
    let mut race = ConnectRace::new(&addresses(texts), at(0), timeout);
    let mut tried = Vec::new();
    let mut now = at(0);
    while let Some(due) = race.deadline() {
        now = now.max(due);
        let address = race.next(now).expect("an attempt is due at the deadline");
        tried.push((address.ip().to_string(), now.as_nanos() / 1_000_000));
    }
    assert!(!race.all_failed(), "attempts are under way");
    tried
}

#[test]
fn address_families_alternate_at_rfc_delay() {
    let tried =
        attempt_schedule(&["2001:db8::1", "2001:db8::2", "10.0.0.1", "2001:db8::1"], TIMEOUT);
    let expected = [("2001:db8::1", 0), ("10.0.0.1", 250), ("2001:db8::2", 500)];
    assert_eq!(tried, expected.map(|(text, ms)| (text.to_string(), ms)));
}

#[test]
fn first_family_follows_resolver_order() {
    let tried = attempt_schedule(&["10.0.0.1", "10.0.0.2", "2001:db8::1"], TIMEOUT);
    let order: Vec<&str> = tried.iter().map(|(text, _)| text.as_str()).collect();
    assert_eq!(order, ["10.0.0.1", "2001:db8::1", "10.0.0.2"]);
}

#[test]
fn next_attempt_starts_immediately_after_failure() {
    let mut race = ConnectRace::new(&addresses(&["10.0.0.1", "10.0.0.2"]), at(0), TIMEOUT);
    assert!(race.next(at(0)).is_some());
    assert_eq!(race.next(at(3)), None);
    race.failed(at(3));
    assert_eq!(race.deadline(), Some(at(3)));
    assert_eq!(race.next(at(3)), Some(addresses(&["10.0.0.2"])[0]));
    assert!(!race.all_failed());
    race.failed(at(4));
    assert!(race.all_failed());
}

#[test]
fn race_fails_immediately_without_addresses() {
    let race = ConnectRace::new(&[], at(0), TIMEOUT);
    assert!(race.all_failed() && race.deadline().is_none());
}

#[test]
fn cached_address_is_preferred_until_it_expires() {
    let mut cache = AddressCache::default();
    let resolved = addresses(&["2001:db8::1", "10.0.0.1", "10.0.0.2"]);
    let first = |cache: &AddressCache, host: &str, now| {
        let mut order = resolved.clone();
        cache.prefer(host, &mut order, now);
        assert_eq!(order.len(), resolved.len());
        order[0]
    };
    cache.won("n1", resolved[1], at(0));
    assert_eq!(first(&cache, "n1", at(1)), resolved[1]);
    assert_eq!(first(&cache, "n2", at(1)), resolved[0]);
    // A second win does not prolong the preference.
    cache.won("n1", resolved[1], at(599_000));
    assert_eq!(first(&cache, "n1", at(600_000)), resolved[0]);
    cache.won("n1", resolved[2], at(600_000));
    assert_eq!(first(&cache, "n1", at(600_001)), resolved[2]);
}

#[test]
fn address_cache_is_bounded() {
    let mut cache = AddressCache::default();
    let address = addresses(&["10.0.0.1"])[0];
    for host in 0..2 * MAX_HOSTS {
        cache.won(&format!("n{host}"), address, at(0));
    }
    assert_eq!(cache.0.len(), MAX_HOSTS);
    assert_eq!(cache.0[0].host, format!("n{MAX_HOSTS}"));
}

proptest! {
    /// Unresponsive addresses cannot use up the timeout, unless the minimum delay forces it.
    #[test]
    fn all_attempts_start_within_half_the_timeout(count in 1_u8..40, timeout_ms in 1000_u64..10_000) {
        let texts: Vec<String> = (0..count).map(|n| format!("10.0.0.{n}")).collect();
        let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
        let tried = attempt_schedule(&texts, Duration::from_millis(timeout_ms));
        prop_assert_eq!(tried.len(), usize::from(count));
        let last = tried.last().map_or(0, |(_, ms)| *ms);
        prop_assert!(last <= timeout_ms / 2, "{last} of {timeout_ms} ms");
    }

    /// Each address is tried once, whichever attempts fail.
    #[test]
    fn each_address_is_tried_once(
        hosts in proptest::collection::vec((any::<bool>(), 0_u8..9), 0..12),
        failures in proptest::collection::vec(any::<bool>(), 40),
    ) {
        let given: Vec<SocketAddr> = hosts
            .iter()
            .map(|(v4, n)| if *v4 { format!("10.0.0.{n}") } else { format!("2001:db8::{n}") })
            .map(|text| SocketAddr::new(text.parse().unwrap(), 1))
            .collect();
        let mut race = ConnectRace::new(&given, at(0), TIMEOUT);
        let mut tried = vec![];
        let mut running = 0;
        for (step, fails) in failures.iter().enumerate() {
            let now = at(step as u64 * 250);
            if *fails && running > 0 {
                race.failed(now);
                running -= 1;
            }
            if let Some(address) = race.next(now) {
                prop_assert!(!tried.contains(&address));
                tried.push(address);
                running += 1;
            }
        }
        prop_assert!(given.iter().all(|address| tried.contains(address)));
        prop_assert_eq!(race.all_failed(), running == 0);
    }
}
