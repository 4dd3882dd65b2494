//! Checks that a member advertises the peer URLs under which the initial cluster lists it.
//!
//! IDs are hashes of the listed URLs, so a mismatch would not change them, but peers would look for
//! the member at the wrong address. The caller resolves host names if the comparison needs them.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::{InitialCluster, setup_error};
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::secret::redact;
use crate::base::url::Url;

/// The results of looking up host names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolvedHosts {
    hosts: BTreeMap<String, Result<BTreeSet<IpAddr>, String>>,
}

impl ResolvedHosts {
    /// Creates an empty set of results.
    pub const fn new() -> Self {
        Self { hosts: BTreeMap::new() }
    }

    /// Records the addresses of `host`, or the lookup error. Invalid addresses are skipped.
    pub fn insert(&mut self, host: &str, result: Result<Vec<String>, String>) {
        let result = result.map(|texts| texts.iter().filter_map(|text| address(text)).collect());
        self.hosts.insert(host.to_ascii_lowercase(), result);
    }

    /// The addresses of a URL's host: the host itself if it is an address, or what it resolved to.
    fn addresses(&self, url: &Url) -> BTreeSet<IpAddr> {
        match (literal_address(url), self.hosts.get(&url.canonical_host())) {
            (Some(ip), _) => BTreeSet::from([ip]),
            (None, Some(Ok(addresses))) => addresses.clone(),
            (None, _) => BTreeSet::new(),
        }
    }

    fn describe(&self, url: &Url) -> String {
        let canonical = redact(&url.canonical()).into_owned();
        match self.hosts.get(&url.canonical_host()) {
            None => canonical,
            Some(Err(cause)) => format!("{canonical} (not resolved: {cause})"),
            Some(Ok(addresses)) => {
                let texts: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
                format!("{canonical} (resolved: {})", texts.join(" "))
            }
        }
    }
}

/// The URLs that occur on only one side, compared by their canonical form.
struct UrlDiff<'a> {
    listed: Vec<&'a Url>,
    advertised: Vec<&'a Url>,
}

impl InitialCluster {
    /// The lower-case host names to resolve before calling [`Self::advertised_matches`]. Empty if
    /// the URLs are already equal, or if no address could make them equal.
    pub(crate) fn hosts_to_resolve(&self, name: &str, advertised: &[Url]) -> BTreeSet<String> {
        let Some(listed) = self.urls(name) else { return BTreeSet::new() };
        let diff = UrlDiff::between(listed, advertised);
        if !diff.all_match(|a, b| same_except_host(a, b) && may_be_same_host(a, b)) {
            return BTreeSet::new();
        }
        let urls = diff.listed.iter().chain(&diff.advertised);
        urls.filter(|url| is_dns_name(url)).map(|url| url.canonical_host()).collect()
    }

    /// Checks that `advertised` are the URLs under which `name` is listed. URLs match if their
    /// canonical forms are equal, or if their hosts share an address.
    ///
    /// # Errors
    /// The URLs differ, or `name` is not listed. The hints show both sets and the difference.
    pub fn advertised_matches(
        &self,
        name: &str,
        advertised: &[Url],
        resolved: &ResolvedHosts,
    ) -> Result<(), Refusal> {
        let listed = self.require(name).map_err(Failure::into_refusal)?;
        let diff = UrlDiff::between(listed, advertised);
        if diff.all_match(|a, b| same_endpoint(a, b, resolved)) {
            return Ok(());
        }
        let flag = quote(&Vec::from_iter(listed.iter().map(Url::to_string)).join(","));
        let is_advertised = |url| advertised.iter().any(|own| same_endpoint(own, url, resolved));
        let owner =
            self.iter().find(|(other, urls)| *other != name && urls.iter().any(is_advertised));
        let remedy = match owner {
            // The command was probably copied from another machine, and only partly changed.
            Some((other, _)) => format!(
                "-initial-cluster lists the advertised URL under {other}. If this machine is {other}, \
                 start it with -name {}. If it is {name}, start it with \
                 -initial-advertise-peer-urls {flag}",
                quote(other)
            ),
            None => format!(
                "start {name} with -initial-advertise-peer-urls {flag}, or list it as {} in \
                 -initial-cluster on every member",
                Vec::from_iter(advertised.iter().map(|url| format!("{name}={url}"))).join(","),
            ),
        };
        Err(mismatch(name, listed, advertised, &diff, resolved).hint(remedy))
    }
}

impl<'a> UrlDiff<'a> {
    fn between(listed: &'a [Url], advertised: &'a [Url]) -> Self {
        let without = |urls: &'a [Url], others: &[Url]| {
            let others: BTreeSet<String> = others.iter().map(Url::canonical).collect();
            urls.iter().filter(|url| !others.contains(&url.canonical())).collect()
        };
        Self { listed: without(listed, advertised), advertised: without(advertised, listed) }
    }

    /// Whether every URL on either side has a counterpart on the other.
    fn all_match(&self, same: impl Fn(&Url, &Url) -> bool) -> bool {
        self.listed.len() == self.advertised.len()
            && self.listed.iter().all(|a| self.advertised.iter().any(|b| same(a, b)))
            && self.advertised.iter().all(|b| self.listed.iter().any(|a| same(a, b)))
    }
}

fn same_except_host(a: &Url, b: &Url) -> bool {
    a.scheme() == b.scheme()
        && a.port() == b.port()
        && a.userinfo_and_tail() == b.userinfo_and_tail()
}

/// Whether two URLs name the same endpoint, textually or after resolving their hosts.
pub(super) fn same_endpoint(a: &Url, b: &Url, resolved: &ResolvedHosts) -> bool {
    a.canonical() == b.canonical()
        || same_except_host(a, b) && !resolved.addresses(a).is_disjoint(&resolved.addresses(b))
}

/// Whether two URLs have the same host, textually or after resolving it.
pub(super) fn same_host(a: &Url, b: &Url, resolved: &ResolvedHosts) -> bool {
    a.canonical_host() == b.canonical_host()
        || !resolved.addresses(a).is_disjoint(&resolved.addresses(b))
}

/// Two IP literals can be compared directly. If a host is a name, only DNS can tell.
fn may_be_same_host(a: &Url, b: &Url) -> bool {
    match (literal_address(a), literal_address(b)) {
        (Some(a), Some(b)) => a == b,
        (Some(_), None) => is_dns_name(b),
        (None, Some(_)) => is_dns_name(a),
        (None, None) => is_dns_name(a) && is_dns_name(b),
    }
}

fn address(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// The host as a canonical IP address. An address with a zone is excluded, because the same address
/// is another host in another zone.
fn literal_address(url: &Url) -> Option<IpAddr> {
    if url.host().contains('%') { None } else { url.ip().map(|ip| ip.to_canonical()) }
}

/// Whether the host must be resolved. As in etcd, `localhost` never is: it differs for each member.
pub(super) fn is_dns_name(url: &Url) -> bool {
    url.ip().is_none() && !url.is_local()
}

fn mismatch(
    name: &str,
    listed: &[Url],
    advertised: &[Url],
    diff: &UrlDiff<'_>,
    resolved: &ResolvedHosts,
) -> Refusal {
    let show = |urls: &mut dyn Iterator<Item = &Url>| {
        let texts: Vec<String> = urls.map(|url| resolved.describe(url)).collect();
        if texts.is_empty() { "nothing".into() } else { texts.join(", ") }
    };
    setup_error(&format!(
        "{name} has different advertised URLs in the cluster and advertised peer URLs list"
    ))
    .hint(format!("-initial-cluster lists {name} at {}", show(&mut listed.iter())))
    .hint(format!("-initial-advertise-peer-urls is {}", show(&mut advertised.iter())))
    .hint(format!(
        "only in -initial-cluster: {}; only in -initial-advertise-peer-urls: {}",
        show(&mut diff.listed.iter().copied()),
        show(&mut diff.advertised.iter().copied()),
    ))
}
