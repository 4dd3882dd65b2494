//! Compares `-initial-cluster` with the membership of the running cluster that a member joins.
//!
//! A joining member takes its ID from the cluster, so members are matched by their peer URLs alone.
//!
//! `member add` prints the list, and the cluster accepts further additions before the member starts. So
//! the list may lack members. The other members are compared URL by URL, because several can share a
//! name: all that have not started have the empty one.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::advertised::{is_dns_name, same_endpoint, same_host};
use super::{InitialCluster, ResolvedHosts};
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::member::Member;
use crate::base::url::Url;

impl InitialCluster {
    /// The lower-case host names to resolve before calling [`Self::match_running`]. Empty if the
    /// cluster has each listed URL as it is spelled.
    pub(crate) fn hosts_to_compare(&self, running: &[Member]) -> BTreeSet<String> {
        let unresolved = ResolvedHosts::new();
        let mut listed = self.urls_outside(running, &unresolved).map(|(_, url)| url).peekable();
        if listed.peek().is_none() {
            return BTreeSet::new();
        }
        let known = running.iter().flat_map(|member| &member.peer_urls);
        let urls = listed.chain(known.filter(|url| !self.has_url(url, &unresolved)));
        urls.filter(|url| is_dns_name(url)).map(Url::canonical_host).collect()
    }

    /// Returns the running member that corresponds to `name` in this list. The list may lack other
    /// members, and their names do not count.
    ///
    /// # Errors
    /// The URLs of `name` are not those of exactly one member, or the cluster lacks another listed
    /// URL. The hints show both sides and the difference.
    pub(crate) fn match_running<'a>(
        &self,
        running: &'a [Member],
        name: &str,
        resolved: &ResolvedHosts,
    ) -> Result<&'a Member, Refusal> {
        let local = self.require(name).map_err(Failure::into_refusal)?;
        // Two members may share an address under different host names, so the spelling comes first.
        let found = only_member_at(local, running, &ResolvedHosts::new())
            .or_else(|| only_member_at(local, running, resolved));
        let foreign = Vec::from_iter(self.urls_outside(running, resolved));
        let remedies = match found {
            Some(member) if foreign.is_empty() => return Ok(member),
            Some(_) => Vec::from([format!(
                "remove or correct {} in -initial-cluster: it may list only members of the cluster",
                describe_pairs(foreign.iter().copied())
            )]),
            None => self.remedies_for_own_urls(running, name, resolved),
        };
        Err(remedies.into_iter().fold(self.mismatch_error(running, resolved), Refusal::hint))
    }

    /// Whether any member is listed with `url`.
    pub(crate) fn has_url(&self, url: &Url, resolved: &ResolvedHosts) -> bool {
        self.iter().any(|(_, urls)| is_among(url, urls, resolved))
    }

    /// The listed URLs that no running member has, each with its name.
    fn urls_outside<'a>(
        &'a self,
        running: &'a [Member],
        resolved: &'a ResolvedHosts,
    ) -> impl Iterator<Item = (&'a str, &'a Url)> {
        let all = self.iter().flat_map(|(name, urls)| urls.iter().map(move |url| (name, url)));
        all.filter(|(_, url)| !running.iter().any(|it| is_among(url, &it.peer_urls, resolved)))
    }

    fn mismatch_error(&self, running: &[Member], resolved: &ResolvedHosts) -> Refusal {
        let count = |(name, urls): (&str, &[Url])| if name.is_empty() { urls.len() } else { 1 };
        let cause = if self.iter().map(count).sum::<usize>() == running.len() {
            "unmatched member while checking PeerURLs"
        } else {
            "member count is unequal"
        };
        let known = running.iter().flat_map(|it| it.peer_urls.iter().map(|url| (label(it), url)));
        Refusal::new(format!("error validating peerURLs {}: {cause}", describe_members(running)))
            .hint(format!("-initial-cluster lists {self}"))
            .hint(format!(
                "only in -initial-cluster: {}; only in the cluster: {}",
                describe_pairs(self.urls_outside(running, resolved)),
                describe_pairs(known.filter(|(_, url)| !self.has_url(url, resolved)))
            ))
    }

    /// The remedies if no single member has the URLs of `name`.
    fn remedies_for_own_urls(
        &self,
        running: &[Member],
        name: &str,
        resolved: &ResolvedHosts,
    ) -> Vec<String> {
        let local = self.urls(name).unwrap_or_default();
        let urls = quote(&Vec::from_iter(local.iter().map(Url::to_string)).join(","));
        let update = |member: &Member| {
            format!(
                "member {} was added with {}, and has never started. If that was meant for {name}, \
                 run: quorate member update {} --peer-urls {urls}",
                member.id,
                Vec::from_iter(member.peer_urls.iter().map(Url::to_string)).join(","),
                member.id
            )
        };
        let shares_url =
            |it: &&Member| it.peer_urls.iter().any(|url| is_among(url, local, resolved));
        // The cluster refuses to add a URL that it has, so `member add` is no remedy for an overlap.
        match Vec::from_iter(running.iter().filter(shares_url).cloned()).as_slice() {
            [] => {}
            [member] => {
                let list = format!(
                    "list {name} with exactly the peer URLs of one member; the cluster has {}",
                    describe_members(core::slice::from_ref(member))
                );
                let update = (!member.has_started()).then(|| update(member));
                return [list].into_iter().chain(update).collect();
            }
            members => {
                return Vec::from([format!(
                    "{name} is listed with the peer URLs of several members: {}. Choose a -name \
                     that no other member has, and list only this member's URLs under it",
                    describe_members(members)
                )]);
            }
        }
        // An entry without a name may be the mistyped one, which a later `member add` has printed.
        let is_named = |url: &Url| {
            self.iter().any(|(name, urls)| !name.is_empty() && is_among(url, urls, resolved))
        };
        let is_on_host = |url: &Url| local.iter().any(|own| same_host(own, url, resolved));
        let mistyped = running.iter().filter(|member| {
            !member.has_started()
                && (member.name.is_empty() || member.name == name)
                && member.peer_urls.iter().any(|url| is_on_host(url) && !is_named(url))
        });
        let add = format!(
            "{name} is not a member yet: add it first, by starting it with 'quorate join', or run: \
             quorate member add {} --peer-urls {urls}",
            quote(name)
        );
        mistyped.map(update).chain([add]).collect()
    }
}

/// The member that has exactly these URLs, unless there are several.
fn only_member_at<'a>(
    urls: &[Url],
    running: &'a [Member],
    resolved: &ResolvedHosts,
) -> Option<&'a Member> {
    let mut found = running.iter().filter(|member| same_urls(urls, &member.peer_urls, resolved));
    found.next().filter(|_| found.next().is_none())
}

fn is_among(url: &Url, others: &[Url], resolved: &ResolvedHosts) -> bool {
    others.iter().any(|other| same_endpoint(url, other, resolved))
}

/// Whether both lists name the same endpoints.
fn same_urls(a: &[Url], b: &[Url], resolved: &ResolvedHosts) -> bool {
    a.len() == b.len()
        && a.iter().all(|url| is_among(url, b, resolved))
        && b.iter().all(|url| is_among(url, a, resolved))
}

/// Formats members as `NAME=URL` pairs.
pub(crate) fn describe_members(members: &[Member]) -> String {
    let pairs = members.iter().flat_map(|member| {
        member.peer_urls.iter().map(move |url| format!("{}={url}", label(member)))
    });
    Vec::from_iter(pairs).join(",")
}

/// A member that has not started has no name yet.
fn label(member: &Member) -> &str {
    if member.name.is_empty() { "(not started)" } else { &member.name }
}

fn describe_pairs<'a>(pairs: impl Iterator<Item = (&'a str, &'a Url)>) -> String {
    let texts = Vec::from_iter(pairs.map(|(name, url)| format!("{name}={url}")));
    if texts.is_empty() { "nothing".to_string() } else { texts.join(", ") }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::id::MemberId;

    fn member(id: u64, name: &str, urls: &[&str]) -> Member {
        Member {
            id: MemberId(id),
            name: name.into(),
            peer_urls: urls.iter().map(|url| Url::parse(url).unwrap()).collect(),
            client_urls: vec![],
            learner: false,
        }
    }

    fn list(text: &str) -> InitialCluster {
        InitialCluster::parse(text).unwrap()
    }

    #[test]
    fn list_matches_regardless_of_order_and_names() {
        let running =
            [member(1, "x", &["http://10.0.0.2:1"]), member(2, "", &["http://10.0.0.1:1"])];
        let list = list("a=http://10.0.0.1:1,b=http://10.0.0.2:1");
        assert!(list.hosts_to_compare(&running).is_empty());
        let local = list.match_running(&running, "a", &ResolvedHosts::new());
        assert_eq!(local.map(|member| member.id), Ok(MemberId(2)));
    }

    #[test]
    fn host_names_are_compared_by_resolved_address() {
        let running = [member(1, "x", &["http://n1:1"]), member(2, "y", &["http://10.0.0.2:1"])];
        let list = list("a=http://10.0.0.1:1,b=http://n2:1");
        assert_eq!(list.hosts_to_compare(&running), ["n1".into(), "n2".into()].into());
        let mut resolved = ResolvedHosts::new();
        resolved.insert("n1", Ok(vec!["10.0.0.1".into()]));
        assert!(list.match_running(&running, "a", &resolved).is_err());
        resolved.insert("n2", Ok(vec!["10.0.0.9".into(), "10.0.0.2".into()]));
        assert_eq!(
            list.match_running(&running, "a", &resolved).map(|member| member.id),
            Ok(MemberId(1))
        );
    }

    #[test]
    fn mismatch_error_shows_the_difference() {
        let running = [member(1, "x", &["http://10.0.0.1:1"])];
        let refusal = |text: &str| {
            list(text).match_running(&running, "a", &ResolvedHosts::new()).unwrap_err()
        };
        let other = refusal("a=http://10.0.0.9:1");
        assert_eq!(
            other.message,
            "error validating peerURLs x=http://10.0.0.1:1: unmatched member while checking \
             PeerURLs"
        );
        assert!(other.hints[1].contains("only in -initial-cluster: a=http://10.0.0.9:1"));
        assert!(other.hints[1].contains("only in the cluster: x=http://10.0.0.1:1"));
        assert!(other.hints[2].contains("add it first"), "{other:?}");
        let more = refusal("a=http://10.0.0.1:1,b=http://10.0.0.2:1");
        assert!(more.message.ends_with("member count is unequal"), "{more:?}");
        assert!(more.hints[2].starts_with("remove or correct b=http://10.0.0.2:1 in"), "{more:?}");
    }

    #[test]
    fn all_peer_urls_of_a_member_must_match() {
        let running = [member(1, "x", &["http://10.0.0.1:1", "http://10.0.0.1:2"])];
        let same = list("a=http://10.0.0.1:2,a=http://10.0.0.1:1");
        assert!(same.match_running(&running, "a", &ResolvedHosts::new()).is_ok());
        let fewer = list("a=http://10.0.0.1:1");
        assert!(fewer.match_running(&running, "a", &ResolvedHosts::new()).is_err());
    }

    /// The member `x` has started, and three others were added.
    fn growing() -> [Member; 4] {
        let started = member(1, "x", &["http://10.0.0.1:1"]);
        [
            Member { client_urls: vec!["http://10.0.0.1:2".into()], ..started },
            member(2, "", &["http://10.0.0.2:1"]),
            member(3, "", &["http://10.0.0.3:1", "http://10.0.1.3:1"]),
            member(4, "", &["http://10.0.0.4:1"]),
        ]
    }

    fn find(text: &str, name: &str) -> Result<u64, Vec<String>> {
        let found = list(text).match_running(&growing(), name, &ResolvedHosts::new()).cloned();
        found.map(|member| member.id.0).map_err(|refusal| refusal.hints[2..].to_vec())
    }

    #[test]
    fn list_may_lack_members_and_names() {
        for others in [
            "x=http://10.0.0.1:1",
            "x=http://10.0.0.1:1,=http://10.0.0.2:1,=http://10.0.0.3:1,=http://10.0.1.3:1",
            "x=http://10.0.0.1:1,x=http://10.0.0.2:1",
        ] {
            assert_eq!(find(&format!("{others},a=http://10.0.0.4:1"), "a"), Ok(4), "{others}");
        }
        assert!(find("=http://10.0.0.1:1,=http://10.0.0.9:1,a=http://10.0.0.4:1", "a").is_err());
    }

    #[test]
    fn name_with_the_urls_of_two_members_gets_neither_id() {
        let hints = find("x=http://10.0.0.1:1,=http://10.0.0.2:1,x=http://10.0.0.4:1", "x");
        let [hint] = &hints.unwrap_err()[..] else { panic!("there is one remedy") };
        assert!(hint.contains("Choose a -name that no other member has"), "{hint}");
    }

    #[test]
    fn host_names_are_resolved_although_the_list_is_short() {
        let (running, list) = (growing(), list("x=http://n1:1,a=http://n4:1"));
        assert_eq!(list.hosts_to_compare(&running), ["n1".into(), "n4".into()].into());
        let mut resolved = ResolvedHosts::new();
        resolved.insert("n1", Ok(vec!["10.0.0.1".into()]));
        resolved.insert("n4", Ok(vec!["10.0.0.4".into()]));
        assert_eq!(list.match_running(&running, "a", &resolved), Ok(&running[3]));
        resolved.insert("n4", Ok(vec!["10.0.0.2".into(), "10.0.0.4".into()]));
        assert!(list.match_running(&running, "a", &resolved).is_err(), "two members match");
    }

    #[test]
    fn update_is_advised_for_an_unstarted_member_on_the_same_host() {
        let update = "quorate member update 4 --peer-urls http://10.0.0.4:7";
        let advises = |text| find(text, "a").unwrap_err().iter().any(|it| it.ends_with(update));
        assert!(advises("x=http://10.0.0.1:1,a=http://10.0.0.4:7"));
        assert!(!advises("b=http://10.0.0.4:1,a=http://10.0.0.4:7"));
        let beside_started = find("=http://10.0.0.2:1,a=http://10.0.0.1:7", "a").unwrap_err();
        assert!(!beside_started.concat().contains("member update"), "{beside_started:?}");
        let partial = find("x=http://10.0.0.1:1,a=http://10.0.0.3:1", "a").unwrap_err().concat();
        assert!(
            partial.contains("member update 3") && !partial.contains("member add"),
            "{partial}"
        );
    }
}
