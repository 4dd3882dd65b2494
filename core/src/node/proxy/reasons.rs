//! Messages that explain why a proxy has no endpoint, for its log and its error responses.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::endpoints::is_own_address;
use crate::base::command_line::quote;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::secret::redact;
use crate::base::url::Url;
use crate::node::boot::name_or_id;

/// The message until the first search has a result.
pub(super) const SEARCHING: &str = "this proxy is still looking for the members of its cluster";

/// Describes what the discovery is waiting for, if the log event `note` is about that.
pub(super) fn search_status(note: &Note) -> Option<String> {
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

/// Lists why each known member failed to return the member list.
pub(super) fn describe_failures(causes: &[(Url, String)]) -> String {
    let causes: Vec<_> =
        causes.iter().map(|(url, cause)| format!("{} ({cause})", url.without_userinfo())).collect();
    causes.join(", ")
}

/// Names the members whose client URLs are all unusable for a proxy. Empty if there are none.
pub(super) fn unusable_members(members: &[Member], listeners: &[Url]) -> String {
    let describe = |member: &Member| {
        let urls = member.client_urls.iter();
        let causes: Option<Vec<String>> =
            urls.map(|text| url_problem(member, text, listeners)).collect();
        let cause = causes?.into_iter().next()?;
        Some(format!("member {:?} advertises {cause}", name_or_id(member)))
    };
    members.iter().filter_map(describe).collect::<Vec<_>>().join("; ")
}

/// The problem with a member's client URL, and the remedy. `None` if the URL looks usable.
fn url_problem(member: &Member, text: &str, listeners: &[Url]) -> Option<String> {
    let Ok(url) = Url::parse(text) else {
        return Some(format!("{:?}, which is not a valid URL", redact(text)));
    };
    let redacted = url.without_userinfo();
    let remote = member.peer_urls.iter().find(|url| !url.is_local());
    if url.is_local() && (remote.is_some() || is_own_address(&url, listeners)) {
        let remedy = remote.map_or_else(
            || "and an address that other machines can reach".into(),
            |peer| quote(&peer.with_port(url.scheme(), url.port())),
        );
        return Some(format!(
            "{redacted}, which only its own machine can reach: start it with -advertise-client-urls \
             {remedy}"
        ));
    }
    is_own_address(&url, listeners)
        .then(|| format!("{redacted}, which is the address of this proxy"))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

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
    fn unusable_client_url_gets_a_remedy() {
        let remote = "http://10.0.0.1:2380";
        for (peer, clients, expected) in [
            (remote, &["http://10.0.0.1:2379"][..], ""),
            (remote, &["http://localhost:2379", "http://10.0.0.1:2379"], ""),
            ("http://127.0.0.1:2380", &["http://localhost:4001"], ""),
            (remote, &["http://localhost:2379"], "-advertise-client-urls http://10.0.0.1:2379"),
            (remote, &["https://0.0.0.0:4001"], "-advertise-client-urls https://10.0.0.1:4001"),
            (remote, &["http://:2379"], "http://:2379, which only its own machine"),
            ("http://[fd00::1]:1", &["http://[::]:2379"], "http://[fd00::1]:2379"),
            ("http://127.0.0.1:2380", &["http://localhost:2379"], "an address that other machines"),
            (remote, &["http://10.0.0.2:2379"], "which is the address of this proxy"),
            (remote, &["a\nb"], "\"a\\nb\", which is not a valid URL"),
        ] {
            let listeners = [url("http://0.0.0.0:2379"), url("http://10.0.0.2:2379")];
            let message = unusable_members(&[member(peer, clients)], &listeners);
            assert!(
                message.contains(expected) && message.is_empty() == expected.is_empty(),
                "{message}"
            );
        }
    }

    #[test]
    fn passwords_in_urls_are_redacted() {
        let causes = [(url("http://u:secret@a:1"), "connection refused".to_string())];
        assert_eq!(describe_failures(&causes), "http://a:1 (connection refused)");
        let message = unusable_members(
            &[member("http://u:secret@a:1", &["http://u:secret@localhost:2"])],
            &[],
        );
        assert!(message.contains("http://a:2") && !message.contains("secret"), "{message}");
    }
}
