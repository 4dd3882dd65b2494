//! The record of one cluster member.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::id::MemberId;
use super::url::Url;

/// One member, as the v2 store records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member ID.
    pub id: MemberId,
    /// The name; empty until the member has started and published it.
    pub name: String,
    /// The advertised peer URLs, sorted.
    pub peer_urls: Vec<Url>,
    /// The advertised client URLs, sorted; empty until published. etcd does not validate them.
    pub client_urls: Vec<String>,
    /// Whether the member is a learner, which receives the log but does not vote.
    pub learner: bool,
}

impl Member {
    /// Creates an initial member from its entry in `-initial-cluster`, without client URLs.
    pub fn listed(name: &str, peer_urls: &[Url], token: &str) -> Self {
        Self {
            id: MemberId::derive(peer_urls, token),
            name: name.into(),
            peer_urls: peer_urls.to_vec(),
            client_urls: Vec::new(),
            learner: false,
        }
    }

    /// Whether the log records a start of this member. A founder has its name before that.
    pub(crate) const fn has_started(&self) -> bool {
        !self.client_urls.is_empty()
    }

    /// Whether its peer URLs are `urls`, however they are spelled.
    pub(crate) fn has_exactly_peer_urls(&self, urls: &[Url]) -> bool {
        self.peer_urls.len() == urls.len() && urls.chunks(1).all(|url| self.has_any_peer_url(url))
    }

    /// Whether one of its peer URLs is among `urls`, however they are spelled.
    pub(crate) fn has_any_peer_url(&self, urls: &[Url]) -> bool {
        self.peer_urls.iter().any(|own| urls.iter().any(|url| own.is_equivalent(url)))
    }
}

/// Formats a member for messages: `name (id)`, or only the ID if it has no name yet.
pub fn display_name(name: &str, id: MemberId) -> String {
    if name.is_empty() { id.to_string() } else { format!("{name} ({id})") }
}
