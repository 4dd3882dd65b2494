//! One member of a cluster.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::id::MemberId;
use super::url::Url;
pub use crate::compat::base::member::*;

/// One member, as the v2 store records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its ID.
    pub id: MemberId,
    /// Its name; empty until it has published itself.
    pub name: String,
    /// Its advertised peer URLs, sorted.
    pub peer_urls: Vec<Url>,
    /// Its advertised client URLs, sorted; empty until it has published itself. Text, because
    /// etcd does not validate them.
    pub client_urls: Vec<String>,
    /// Whether it is a learner: it receives the log, but has no vote.
    pub learner: bool,
}

impl Member {
    /// An initial member, as the list of the cluster has it. It has not published anything yet.
    pub fn listed(name: &str, peer_urls: &[Url], token: &str) -> Self {
        Self {
            id: MemberId::derive(peer_urls, token),
            name: name.into(),
            peer_urls: peer_urls.to_vec(),
            client_urls: Vec::new(),
            learner: false,
        }
    }
}

/// The name, if there is one yet, and the ID, for messages.
pub fn display_name(name: &str, id: MemberId) -> String {
    if name.is_empty() { id.to_string() } else { format!("{name} ({id})") }
}
