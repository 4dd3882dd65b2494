//! Why a proxy has no endpoint to forward to, in words for its log and its replies.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::endpoints::leads_here;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::secret::redact;
use crate::base::url::Url;

/// Before anything is known.
pub(super) const LOOKING: &str = "this proxy is still looking for the members of its cluster";

/// What the search for members is waiting for, if a note tells that.
pub(super) fn search(note: &Note) -> Option<String> {
    match note {
        Note::Discovered { registered, missing } if *missing > 0 => Some(format!(
            "{} member(s) have registered with the discovery service, and {missing} are missing",
            registered.len()
        )),
        Note::DiscoveryFailed { service, cause, .. } => {
            Some(format!("cannot get the members from the discovery service {service}: {cause}"))
        }
        _ => None,
    }
}

/// Why the known members have given no list.
pub(super) fn silence(causes: &[(Url, String)]) -> String {
    let causes: Vec<_> =
        causes.iter().map(|(url, cause)| format!("{} ({cause})", url.without_user())).collect();
    causes.join(", ")
}

/// Names the members whose client URLs are all unusable for a proxy. Empty if there are none.
pub(super) fn misled(members: &[Member], listeners: &[Url]) -> String {
    let wrong = |member: &Member| {
        let urls = member.client_urls.iter();
        let causes: Option<Vec<String>> =
            urls.map(|text| wrong_url(member, text, listeners)).collect();
        let cause = causes?.into_iter().next()?;
        let name = if member.name.is_empty() { member.id.to_string() } else { member.name.clone() };
        Some(format!("member {name:?} advertises {cause}"))
    };
    members.iter().filter_map(wrong).collect::<Vec<_>>().join("; ")
}

/// What is wrong with a client URL of a member, and the remedy. `None` if it may be right.
fn wrong_url(member: &Member, text: &str, listeners: &[Url]) -> Option<String> {
    let Ok(url) = Url::parse(text) else {
        return Some(format!("{:?}, which is not a valid URL", redact(text)));
    };
    let shown = url.without_user();
    let elsewhere = member.peer_urls.iter().find(|url| !url.is_local());
    if url.is_local() && (elsewhere.is_some() || leads_here(&url, listeners)) {
        let remedy = elsewhere.map_or_else(
            || "and an address that other machines can reach".into(),
            |peer| peer.with_port(url.scheme(), url.port()),
        );
        return Some(format!(
            "{shown}, which only its own machine can reach: start it with -advertise-client-urls \
             {remedy}"
        ));
    }
    leads_here(&url, listeners).then(|| format!("{shown}, which is the address of this proxy"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::MemberId;

    fn url(text: &str) -> Url {
        Url::parse(text).unwrap()
    }

    fn member(peer: &str, clients: &[&str]) -> Member {
        Member {
            id: MemberId(1),
            name: "n1".into(),
            peer_urls: [url(peer)].into(),
            client_urls: clients.iter().map(|text| text.to_string()).collect(),
            learner: false,
        }
    }

    #[test]
    fn the_remedy_for_a_client_url_that_leads_nowhere() {
        let elsewhere = "http://10.0.0.1:2380";
        for (peer, clients, words) in [
            (elsewhere, &["http://10.0.0.1:2379"][..], ""),
            (elsewhere, &["http://localhost:2379", "http://10.0.0.1:2379"], ""),
            ("http://127.0.0.1:2380", &["http://localhost:4001"], ""),
            (elsewhere, &["http://localhost:2379"], "-advertise-client-urls http://10.0.0.1:2379"),
            (elsewhere, &["https://0.0.0.0:4001"], "-advertise-client-urls https://10.0.0.1:4001"),
            (elsewhere, &["http://:2379"], "http://:2379, which only its own machine"),
            ("http://[fd00::1]:1", &["http://[::]:2379"], "http://[fd00::1]:2379"),
            ("http://127.0.0.1:2380", &["http://localhost:2379"], "an address that other machines"),
            (elsewhere, &["http://10.0.0.2:2379"], "which is the address of this proxy"),
            (elsewhere, &["a\nb"], "\"a\\nb\", which is not a valid URL"),
        ] {
            let listeners = [url("http://0.0.0.0:2379"), url("http://10.0.0.2:2379")];
            let said = misled(&[member(peer, clients)], &listeners);
            assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{said}");
        }
    }

    #[test]
    fn passwords_in_urls_are_not_told_to_clients() {
        let causes = [(url("http://u:secret@a:1"), "connection refused".to_string())];
        assert_eq!(silence(&causes), "http://a:1 (connection refused)");
        let said = misled(&[member("http://u:secret@a:1", &["http://u:secret@localhost:2"])], &[]);
        assert!(said.contains("http://a:2") && !said.contains("secret"), "{said}");
    }
}
