//! The cluster's records in the v2 store, under `/0`.
//!
//! As in etcd, the members and the cluster version are ordinary keys that are written through the
//! log. So they are part of snapshots, and advance the store index.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use super::Cluster;
use super::identity::Nonce;
use super::json::{Attributes, RaftAttributes};
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::state::v2::store::{Command, NodeView, Store, StoreImage};

/// The directory of the members.
pub const MEMBERS_DIR: &str = "/0/members";
/// The directory of the IDs that are never used again.
pub const REMOVED_DIR: &str = "/0/removed_members";
/// The value in that directory for a [replaced](Cluster::replaced) member. Other values are empty.
pub(super) const REPLACED: &[u8] = b"replaced";
/// The key of the cluster's version.
pub const VERSION_KEY: &str = "/0/version";
/// The path of the command that sets the cluster's nonce, the random ID that it gets once all its
/// members run Quorate. It is not a key in the store.
pub const NONCE_PATH: &str = "nonce";

/// The path of a member's name and client URLs, which the member publishes itself.
pub fn attributes_path(id: MemberId) -> String {
    format!("{MEMBERS_DIR}/{id}/attributes")
}

/// The path of a member's peer URLs and learner flag, which configuration changes set.
pub fn raft_attributes_path(id: MemberId) -> String {
    format!("{MEMBERS_DIR}/{id}/raftAttributes")
}

/// The member that the learner in a configuration change, or in a record, is to succeed.
pub(crate) fn read_predecessor(json: &[u8]) -> Option<MemberId> {
    #[derive(Deserialize)]
    struct Marks {
        succeeds: u64,
    }
    serde_json::from_slice(json).ok().map(|Marks { succeeds }| MemberId(succeeds))
}

/// The inverse of [`attributes_path`].
pub fn member_of_attributes(path: &str) -> Option<MemberId> {
    let hex = path.strip_prefix(MEMBERS_DIR)?.strip_prefix('/')?.strip_suffix("/attributes")?;
    MemberId::parse_hex(hex)
}

/// The effect of a write under `/0` on the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteEffect {
    /// A member has published its attributes.
    Published(MemberId),
    /// The version of the cluster was written.
    Version,
    /// The write concerns an unknown or removed member, and must not reach the store.
    Stale,
    /// The write does not affect the membership.
    None,
}

impl Cluster {
    /// Classifies a write to `path`.
    pub fn classify_write(&self, path: &str) -> WriteEffect {
        if path == VERSION_KEY {
            return WriteEffect::Version;
        }
        match member_of_attributes(path) {
            Some(id) if self.members.contains_key(&id) => WriteEffect::Published(id),
            Some(_) => WriteEffect::Stale,
            None => WriteEffect::None,
        }
    }

    /// Updates a member from the attributes that it has published.
    pub fn publish(&mut self, id: MemberId, text: &[u8]) {
        // As in etcd, invalid attributes are ignored here, but the store keeps them.
        if let Some(member) = self.members.get_mut(&id)
            && let Ok(Attributes { name, mut client_urls }) = Attributes::decode(text)
        {
            client_urls.sort_unstable();
            member.name = name;
            member.client_urls = client_urls;
        }
    }

    /// Reads the cluster from the store.
    pub fn from_image(image: &StoreImage) -> Self {
        let members = children(image, MEMBERS_DIR);
        let removed = children(image, REMOVED_DIR);
        let recursive = false;
        let version = image.get(VERSION_KEY, recursive).ok().and_then(|event| event.node.value);
        let id_of = |node| MemberId::parse_hex(base_name(node));
        let predecessor = |id| read_predecessor(image.file(&raft_attributes_path(id))?.0);
        let ids = members.iter().filter_map(id_of);
        let replaced = removed.iter().filter(|it| it.value.as_deref() == Some(REPLACED));
        let replaced: BTreeSet<MemberId> = replaced.filter_map(id_of).collect();
        Self {
            members: members.iter().filter_map(read_member).map(|it| (it.id, it)).collect(),
            removed: removed.iter().filter_map(id_of).collect(),
            // A learner's record still names its predecessor after that has gone.
            predecessors: ids
                .filter_map(|id| Some((id, predecessor(id).filter(|old| !replaced.contains(old))?)))
                .collect(),
            replaced,
            version: version.map(|value| String::from_utf8_lossy(&value).to_string()),
            nonce: str::from_utf8(image.identity()).ok().and_then(Nonce::parse),
        }
    }

    /// Adopts the nonce in a `QUORATE` command, which ends mixed mode. Only the first nonce counts.
    /// Returns whether the nonce was adopted.
    pub fn adopt_nonce(&mut self, request: &Command, store: &mut Store) -> bool {
        if request.path != NONCE_PATH {
            return false;
        }
        let nonce = str::from_utf8(&request.value).ok().and_then(Nonce::parse);
        let (None, Some(nonce)) = (self.nonce, nonce) else { return false };
        self.nonce = Some(nonce);
        store.set_identity(nonce.to_string().into());
        true
    }
}

fn children(image: &StoreImage, path: &str) -> Vec<NodeView> {
    let recursive = true;
    image.get(path, recursive).map(|event| event.node.nodes).unwrap_or_default()
}

fn read_member(node: &NodeView) -> Option<Member> {
    let id = MemberId::parse_hex(base_name(node))?;
    let file = |name| node.nodes.iter().find(|file| base_name(file) == name)?.value.as_deref();
    let raft = RaftAttributes::decode(file("raftAttributes")?).ok()?;
    let published = file("attributes").and_then(|text| Attributes::decode(text).ok());
    let Attributes { name, mut client_urls } = published.unwrap_or_default();
    client_urls.sort_unstable();
    Some(Member { id, name, peer_urls: raft.peer_urls, client_urls, learner: raft.learner })
}

fn base_name(node: &NodeView) -> &str {
    node.path.rsplit('/').next().unwrap_or_default()
}
