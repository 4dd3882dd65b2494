//! Compares `-initial-cluster` with the membership of the running cluster that a member joins.
//!
//! A joining member takes its ID from the cluster, so members are matched by their peer URLs alone.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::advertised::{is_dns_name, same_endpoint};
use super::{InitialCluster, ResolvedHosts};
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::base::member::Member;
use crate::base::url::Url;

impl InitialCluster {
    /// The lower-case host names to resolve before calling [`Self::match_running`]. Empty if all
    /// URLs are already equal.
    pub fn hosts_to_compare(&self, running: &[Member]) -> BTreeSet<String> {
        let unresolved = ResolvedHosts::new();
        let (listed, members) = self.unmatched(running, &unresolved);
        if listed.len() != members.len() {
            return BTreeSet::new();
        }
        let listed = listed.into_iter().flat_map(|(_, urls)| urls);
        let urls = listed.chain(members.into_iter().flat_map(|member| &member.peer_urls));
        urls.filter(|url| is_dns_name(url)).map(Url::canonical_host).collect()
    }

    /// Returns the running member that corresponds to `name` in this list.
    ///
    /// # Errors
    /// The list does not match the cluster. The hints show both sides and the difference.
    pub fn match_running<'a>(
        &self,
        running: &'a [Member],
        name: &str,
        resolved: &ResolvedHosts,
    ) -> Result<&'a Member, Refusal> {
        let local = self.require(name)?;
        let (listed, members) = self.unmatched(running, resolved);
        if !listed.is_empty() || !members.is_empty() {
            return Err(self.mismatch_error(running, &listed, &members, name));
        }
        let found = running.iter().find(|member| same_urls(local, &member.peer_urls, resolved));
        found.ok_or_else(|| self.mismatch_error(running, &[(name, local)], &[], name))
    }

    /// The members on each side that have no counterpart on the other.
    fn unmatched<'a>(
        &'a self,
        running: &'a [Member],
        resolved: &ResolvedHosts,
    ) -> (Vec<(&'a str, &'a [Url])>, Vec<&'a Member>) {
        let mut members: Vec<&Member> = running.iter().collect();
        let mut listed = Vec::new();
        for (name, urls) in self.iter() {
            let same = |member: &&Member| same_urls(urls, &member.peer_urls, resolved);
            match members.iter().position(same) {
                Some(at) => drop(members.remove(at)),
                None => listed.push((name, urls)),
            }
        }
        (listed, members)
    }

    fn mismatch_error(
        &self,
        running: &[Member],
        listed: &[(&str, &[Url])],
        members: &[&Member],
        name: &str,
    ) -> Refusal {
        let cause = if self.len() == running.len() {
            "unmatched member while checking PeerURLs"
        } else {
            "member count is unequal"
        };
        let only_listed: Vec<String> =
            listed.iter().flat_map(|(name, urls)| pairs(name, urls)).collect();
        let only_running: Vec<String> = members.iter().flat_map(|m| member_pairs(m)).collect();
        let refusal = Refusal::new(format!(
            "error validating peerURLs {}: {cause}",
            describe_members(running)
        ))
        .hint(format!("-initial-cluster lists {self}"))
        .hint(format!(
            "only in -initial-cluster: {}; only in the cluster: {}",
            or_nothing(&only_listed),
            or_nothing(&only_running)
        ));
        match listed.iter().find(|(other, _)| *other == name) {
            Some((_, urls)) => {
                let urls: Vec<String> = urls.iter().map(Url::to_string).collect();
                refusal.hint(format!(
                    "{name} is not a member yet: add it first, by starting it with 'quorate join', \
                     or run: quorate member add {} --peer-urls {}",
                    quote(name),
                    quote(&urls.join(","))
                ))
            }
            None => refusal.hint(
                "list exactly the members of the cluster in -initial-cluster, including this one",
            ),
        }
    }
}

/// Whether both lists name the same endpoints.
fn same_urls(a: &[Url], b: &[Url], resolved: &ResolvedHosts) -> bool {
    let among = |url: &Url, others: &[Url]| others.iter().any(|o| same_endpoint(url, o, resolved));
    a.len() == b.len() && a.iter().all(|url| among(url, b)) && b.iter().all(|url| among(url, a))
}

/// Formats members as `NAME=URL` pairs. A member that has not started has no name yet.
pub(crate) fn describe_members(members: &[Member]) -> String {
    let all: Vec<String> = members.iter().flat_map(member_pairs).collect();
    all.join(",")
}

fn member_pairs(member: &Member) -> impl Iterator<Item = String> {
    let name = if member.name.is_empty() { "(not started)" } else { member.name.as_str() };
    pairs(name, &member.peer_urls)
}

fn pairs(name: &str, urls: &[Url]) -> impl Iterator<Item = String> {
    urls.iter().map(move |url| format!("{name}={url}"))
}

fn or_nothing(texts: &[String]) -> String {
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
        assert!(more.hints[2].contains("exactly the members"), "{more:?}");
    }

    #[test]
    fn all_peer_urls_of_a_member_must_match() {
        let running = [member(1, "x", &["http://10.0.0.1:1", "http://10.0.0.1:2"])];
        let same = list("a=http://10.0.0.1:2,a=http://10.0.0.1:1");
        assert!(same.match_running(&running, "a", &ResolvedHosts::new()).is_ok());
        let fewer = list("a=http://10.0.0.1:1");
        assert!(fewer.match_running(&running, "a", &ResolvedHosts::new()).is_err());
    }
}
