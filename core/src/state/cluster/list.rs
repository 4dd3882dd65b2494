//! The list of initial members: the value of `-initial-cluster`, or what discovery or DNS put in
//! its place.
//!
//! All members of a new cluster derive the same IDs and the same first log entries from it, without
//! talking to each other. So all errors in it are found here, before anything is written.

mod advertised;
mod entries;
mod running;
mod spelling;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

pub use advertised::ResolvedHosts;
pub(crate) use running::describe_members;
pub(crate) use spelling::spelling_mismatch;

use crate::base::error::Refusal;
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::secret::{parse_redacting, redact};
use crate::base::url::Url;

/// The initial members of a cluster, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InitialCluster {
    /// Each member has at least one URL. The URLs are sorted as text.
    members: BTreeMap<String, Vec<Url>>,
}

impl InitialCluster {
    /// Reads `NAME=URL` pairs separated by commas. Empty pieces are skipped. A repeated name adds a
    /// URL to that member. Blanks belong to the name, not to the URL.
    ///
    /// # Errors
    /// A piece has no `=`, or its URL is invalid. Whether the list makes sense is decided by
    /// [`InitialCluster::check`].
    pub fn parse(text: &str) -> Result<Self, Refusal> {
        parse_redacting(text, Self::parse_unredacted, |text| {
            setup_error("net/url: invalid userinfo")
                .hint(format!("-initial-cluster is {text}; percent-encode the password"))
        })
    }

    /// As [`Self::parse`], but the refusal may quote a password.
    fn parse_unredacted(text: &str) -> Result<Self, Refusal> {
        let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
        for pair in text.split(',').filter(|pair| !pair.is_empty()) {
            // As in etcd, a piece without "=" is a name with an empty URL, and that is what the
            // message says; the hint says what is really wrong.
            let (name, url) = pair.split_once('=').unwrap_or((pair, ""));
            let url = Url::parse(url).map_err(|error| malformed(pair, &error.to_string()))?;
            members.entry(name.into()).or_default().push(url);
        }
        members.values_mut().for_each(|urls| urls.sort_unstable());
        Ok(Self { members })
    }

    /// The list of one member with these URLs.
    pub fn alone(name: &str, urls: &[Url]) -> Self {
        let mut urls = urls.to_vec();
        urls.sort_unstable();
        Self { members: BTreeMap::from([(name.into(), urls)]) }
    }

    /// How many members it lists.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether it lists no member.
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

    /// The members under `token`, in ascending order of their IDs. None has published itself.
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

    /// Checks that the list makes sense for the member `name`. It must be listed. Each member must
    /// have a name, an ID of its own, and URLs that are listed once. If there are several members,
    /// each must be at an address that the others can connect to.
    ///
    /// # Errors
    /// The first of these rules that is broken, with the members concerned.
    pub fn check(&self, name: &str, token: &str) -> Result<(), Refusal> {
        self.require(name)?;
        self.check_names()?;
        self.check_duplicate_urls()?;
        self.check_ids(token)?;
        self.check_routable()
    }

    /// The peer URLs of `name`.
    ///
    /// # Errors
    /// It is not listed; in the words of the guide.
    pub fn require(&self, name: &str) -> Result<&[Url], Refusal> {
        self.urls(name).ok_or_else(|| self.not_listed(name))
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

    /// etcd accepts a member without a name, but none can start: only started members have a name.
    fn check_names(&self) -> Result<(), Refusal> {
        let Some([url, ..]) = self.urls("") else { return Ok(()) };
        Err(setup_error(&format!("a member has no name: ={url}"))
            .hint("-initial-cluster takes pairs of NAME=URL, separated by commas")
            .hint(format!("write the -name of the member at {url} before the \"=\"")))
    }

    fn check_duplicate_urls(&self) -> Result<(), Refusal> {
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
                    .hint("list each peer URL only once, for one member"));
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
}

impl InitialCluster {
    /// The form that a discovery service gets: as `Display`, but with the passwords of the URLs.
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
    /// `NAME=URL` pairs, sorted and separated by commas.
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
        refusal.hint(format!("{pair:?} in -initial-cluster is not NAME=http://HOST:PORT"))
    } else {
        refusal
            .hint(format!("{pair:?} in -initial-cluster has no \"=\"; write NAME=URL"))
            .hint("if a member has several URLs, repeat its name: a=http://…,a=http://…")
    }
}

#[cfg(test)]
mod tests;
