//! The list of initial members, from `-initial-cluster`, a discovery service or DNS.
//!
//! All members of a new cluster independently derive the same IDs and the same bootstrap entries
//! from this list. So it is fully validated before anything is written to the data directory.

mod advertised;
mod running;
mod spelling;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

pub use advertised::ResolvedHosts;
pub(crate) use running::describe_members;
pub(crate) use spelling::spelling_mismatch;

use super::json;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::secret::{parse_redacting, redact};
use crate::base::url::Url;
use crate::raft::{Entry, EntryKind};
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// The initial members of a cluster, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitialCluster {
    /// Each member has at least one URL. The URLs are sorted as text.
    members: BTreeMap<String, Vec<Url>>,
}

impl InitialCluster {
    /// Parses comma-separated `NAME=URL` pairs, skipping empty items. A repeated name adds a URL to
    /// that member. Whitespace is significant in a name, but not around a URL.
    ///
    /// # Errors
    /// An item has no `=`, or an invalid URL. [`InitialCluster::check`] validates the list itself.
    pub fn parse(text: &str) -> Result<Self, Refusal> {
        parse_redacting(text, Self::parse_unredacted, |text| {
            setup_error("net/url: invalid userinfo")
                .hint(format!("-initial-cluster is {text}; percent-encode the password"))
        })
    }

    /// Like [`Self::parse`], but the refusal may quote a password.
    fn parse_unredacted(text: &str) -> Result<Self, Refusal> {
        let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
        for pair in text.split(',').filter(|pair| !pair.is_empty()) {
            // As in etcd, an item without "=" is reported as an empty URL. The hint explains more.
            let (name, url) = pair.split_once('=').unwrap_or((pair, ""));
            let url = Url::parse(url).and_then(Url::into_peer_url);
            let url = url.map_err(|error| malformed(pair, &error.to_string()))?;
            members.entry(name.into()).or_default().push(url);
        }
        for urls in members.values_mut() {
            urls.sort_unstable();
        }
        Ok(Self { members })
    }

    /// Creates a list with a single member.
    pub fn alone(name: &str, urls: &[Url]) -> Self {
        let mut urls = urls.to_vec();
        urls.sort_unstable();
        Self { members: BTreeMap::from([(name.into(), urls)]) }
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Names and peer URLs, in the order of the names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[Url])> {
        self.members.iter().map(|(name, urls)| (name.as_str(), urls.as_slice()))
    }

    /// The peer URLs of `name`, sorted, if it is listed.
    pub fn urls(&self, name: &str) -> Option<&[Url]> {
        self.members.get(name).map(Vec::as_slice)
    }

    /// The ID of `name` under `token`, if it is listed.
    pub fn member_id(&self, name: &str, token: &str) -> Option<MemberId> {
        self.urls(name).map(|urls| MemberId::derive(urls, token))
    }

    /// The members under `token`, sorted by ID, and without client URLs.
    pub fn members(&self, token: &str) -> Vec<Member> {
        let mut members: Vec<Member> =
            self.iter().map(|(name, urls)| Member::listed(name, urls, token)).collect();
        members.sort_by_key(|member| member.id);
        members
    }

    /// The ID of the cluster that these members form under `token`.
    pub fn cluster_id(&self, token: &str) -> ClusterId {
        ClusterId::derive(self.iter().map(|(_, urls)| MemberId::derive(urls, token)))
    }

    /// The first entries of a new cluster's log, byte for byte as in etcd: one addition per member,
    /// sorted by ID, in term 1. Every member writes them by itself, and treats them as committed.
    pub fn bootstrap_entries(&self, token: &str) -> Vec<Entry> {
        let addition = |(index, member)| {
            let context = json::encode_member(&member).into();
            let change =
                ConfChange { id: 0, kind: ConfChangeKind::AddNode, node: member.id, context };
            Entry { term: 1, index, kind: EntryKind::ConfChange, data: change.encode() }
        };
        (1..).zip(self.members(token)).map(addition).collect()
    }

    /// Validates the list for the member `name`, which must be listed. Every member needs a name,
    /// a unique ID and unique URLs. With several members, no URL may be a wildcard address.
    ///
    /// # Errors
    /// The first rule that is violated, with the members concerned.
    pub fn check(&self, name: &str, token: &str) -> Result<(), Failure> {
        self.require(name)?;
        self.check_names()?;
        self.check_duplicate_urls()?;
        self.check_ids(token)?;
        Ok(self.check_routable()?)
    }

    /// Validates the list for the member `name`, which joins a running cluster. That cluster has
    /// assigned the IDs, and `member add` prints no name for the other members that have not started.
    pub(crate) fn check_for_joiner(&self, name: &str) -> Result<(), Failure> {
        self.require(name)?;
        if name.is_empty() {
            self.check_names()?;
        }
        self.check_duplicate_urls()?;
        Ok(self.check_routable()?)
    }

    /// The peer URLs of `name`.
    ///
    /// # Errors
    /// The member is not listed. The message is that of etcd's clustering guide.
    pub fn require(&self, name: &str) -> Result<&[Url], Failure> {
        self.urls(name).ok_or_else(|| self.not_listed(name).with_kind(FailureKind::InvalidList))
    }

    fn not_listed(&self, name: &str) -> Refusal {
        let names: Vec<&str> = self.members.keys().map(String::as_str).collect();
        let listed = if names.is_empty() { "no member".into() } else { names.join(", ") };
        let mut refusal = Refusal::new(format!("{name} not listed in the initial cluster config"))
            .hint(format!("-name is {name}; -initial-cluster lists {listed}"));
        let is_similar =
            |other: &&&str| other.trim() == name.trim() || other.eq_ignore_ascii_case(name);
        if let Some(other) = names.iter().find(is_similar) {
            refusal = refusal.hint(format!(
                "{other:?} is listed, and differs from {name:?} only in case or spaces"
            ));
        }
        refusal.hint(format!(
            "add {name}=URL to -initial-cluster on every member, with the URL that this member \
             advertises to its peers, or start it with a -name that is listed"
        ))
    }

    /// etcd accepts an empty name, but a member without a name always counts as not started.
    fn check_names(&self) -> Result<(), Refusal> {
        let Some([url, ..]) = self.urls("") else { return Ok(()) };
        Err(setup_error(&format!("a member has no name: ={url}"))
            .hint("-initial-cluster takes pairs of NAME=URL, separated by commas")
            .hint(format!("write the -name of the member at {url} before the \"=\"")))
    }

    fn check_duplicate_urls(&self) -> Result<(), Failure> {
        let mut owners: BTreeMap<String, &str> = BTreeMap::new();
        for (name, urls) in self.iter() {
            for url in urls {
                let Some(first) = owners.insert(url.canonical(), name) else { continue };
                let detail = if first == name {
                    format!("{name} is listed twice with {url}")
                } else {
                    format!("{first} and {name} are both listed with {}", redact(&url.canonical()))
                };
                return Err(Refusal::new(format!("initial cluster {self} has duplicate url"))
                    .hint(detail)
                    .hint("list each peer URL only once, for one member")
                    .with_kind(FailureKind::InvalidList));
            }
        }
        Ok(())
    }

    fn check_ids(&self, token: &str) -> Result<(), Refusal> {
        let mut owners: BTreeMap<MemberId, &str> = BTreeMap::new();
        for (name, urls) in self.iter() {
            let id = MemberId::derive(urls, token);
            let remedy = "member IDs are derived from the peer URLs and -initial-cluster-token; \
                          change one of them on every member";
            if id == MemberId(0) {
                return Err(setup_error("cannot use 0 as member id")
                    .hint(format!("{name} would have the ID 0"))
                    .hint(remedy));
            }
            if let Some(first) = owners.insert(id, name) {
                return Err(setup_error(&format!("member exists with identical ID {id}"))
                    .hint(format!("{first} and {name} would both have the ID {id}"))
                    .hint(remedy));
            }
        }
        Ok(())
    }

    fn check_routable(&self) -> Result<(), Refusal> {
        if self.len() < 2 {
            return Ok(());
        }
        for (name, urls) in self.iter() {
            if let Some(url) = urls.iter().find(|url| url.is_unspecified()) {
                return Err(setup_error(&format!(
                    "{name} is listed at {url}, but other members cannot connect to that address"
                ))
                .hint(format!(
                    "{} stands for all addresses of one machine: a member can listen on it \
                     (-listen-peer-urls), but not advertise it in a cluster of {} members",
                    if url.host().is_empty() { "an empty host" } else { url.host() },
                    self.len()
                ))
                .hint(format!(
                    "use the address at which the others reach {name}, in -initial-cluster on \
                     every member and in its -initial-advertise-peer-urls"
                )));
            }
        }
        Ok(())
    }

    /// Formats the list like `Display`, but with the passwords, for a discovery service.
    pub fn expose(&self) -> String {
        self.pairs(|url| url.as_str().into())
    }

    fn pairs(&self, text: impl Fn(&Url) -> String) -> String {
        let urls = self.iter().flat_map(|(name, urls)| urls.iter().map(move |url| (name, url)));
        let mut pairs: Vec<String> =
            urls.map(|(name, url)| format!("{name}={}", text(url))).collect();
        pairs.sort_unstable();
        pairs.join(",")
    }
}

impl core::fmt::Display for InitialCluster {
    /// Writes sorted, comma-separated `NAME=URL` pairs.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&self.pairs(|url| format!("{url}")))
    }
}

fn setup_error(cause: &str) -> Refusal {
    Refusal::new(format!("error setting up initial cluster: {cause}"))
}

fn malformed(pair: &str, error: &str) -> Refusal {
    let refusal = setup_error(error);
    if pair.contains('=') {
        refusal.hint(format!(
            "{pair:?} in -initial-cluster is not NAME=http://HOST:PORT; separate members by commas"
        ))
    } else {
        refusal
            .hint(format!("{pair:?} in -initial-cluster has no \"=\"; write NAME=URL"))
            .hint("if a member has several URLs, repeat its name: a=http://…,a=http://…")
    }
}

#[cfg(test)]
mod tests;
