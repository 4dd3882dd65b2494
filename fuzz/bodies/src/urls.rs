//! Fuzzes the parsers of URLs and of `-initial-cluster` lists.

use quorate_core::base::url::Url;
use quorate_core::state::cluster::list::{InitialCluster, ResolvedHosts};

use crate::assert_explained;
use crate::memory::with_alloc_limit;

/// Each line is parsed as a URL, and all lines together as an `-initial-cluster` value.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let urls: Vec<Url> = text.lines().filter_map(|line| Url::parse(line).ok()).collect();
    for url in &urls {
        let reparsed = Url::parse(url.as_str());
        assert_eq!(reparsed.as_ref(), Ok(url), "must round-trip");
        assert_eq!(reparsed.map(|url| url.canonical()), Ok(url.canonical()));
    }
    let list = text.replace('\n', ",");
    match with_alloc_limit(input.len(), || InitialCluster::parse(&list)) {
        Ok(read) => check_list(&read, &list, &urls),
        Err(refusal) => assert_explained(&refusal),
    }
}

fn check_list(list: &InitialCluster, text: &str, urls: &[Url]) {
    let reparsed = InitialCluster::parse(&list.expose());
    assert_eq!(reparsed.as_ref(), Ok(list), "must round-trip");
    let reversed = InitialCluster::parse(&text.rsplit(',').collect::<Vec<_>>().join(","));
    assert_eq!(reversed.as_ref(), Ok(list), "the order does not matter");
    for (name, _) in list.iter() {
        let id = list.member_id(name, "t");
        assert!(id.is_some() && id == reparsed.as_ref().ok().and_then(|a| a.member_id(name, "t")));
        // A member that advertises exactly the listed URLs is always accepted.
        if let Some(listed) = list.urls(name) {
            let matches = list.advertised_matches(name, listed, &ResolvedHosts::new());
            assert_eq!(matches, Ok(()), "{name} advertises what is listed");
        }
        if let Err(refusal) = list.advertised_matches(name, urls, &ResolvedHosts::new()) {
            assert_explained(&refusal);
        }
        match list.check(name, "t") {
            Err(failure) => assert_explained(&failure.into_refusal()),
            Ok(()) => assert_eq!(list.bootstrap_entries("t").len(), list.len(), "one per member"),
        }
    }
}
