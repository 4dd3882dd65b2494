//! The cluster's own records in the v2 store, under `/0`.
//!
//! Membership, names, URLs and the cluster's version are ordinary keys there, written through the
//! log like any other. So they are in snapshots, and count in the store index as etcd's do.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};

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
/// The key of the cluster's version.
pub const VERSION_KEY: &str = "/0/version";
/// The path of the request that brings the cluster its nonce, once all members are Quorate. It is
/// not a key in the store.
pub const NONCE_PATH: &str = "nonce";

/// The path of what a member publishes about itself: its name and client URLs.
pub fn attributes_path(id: MemberId) -> String {
    format!("{MEMBERS_DIR}/{id}/attributes")
}

/// The path of what configuration changes say about a member: its peer URLs, and whether it is a
/// learner.
pub fn raft_attributes_path(id: MemberId) -> String {
    format!("{MEMBERS_DIR}/{id}/raftAttributes")
}

/// The member whose attributes the path holds.
pub fn member_of_attributes(path: &str) -> Option<MemberId> {
    let hex = path.strip_prefix(MEMBERS_DIR)?.strip_prefix('/')?.strip_suffix("/attributes")?;
    MemberId::parse_hex(hex)
}

/// What a write to `/0` means for the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteEffect {
    /// A member has published its attributes.
    Published(MemberId),
    /// The version of the cluster was written.
    Version,
    /// The write is about a member that is gone, or never was: it must not reach the store.
    Stale,
    /// Nothing.
    None,
}

impl Cluster {
    /// What writing to `path` would mean.
    pub fn meaning(&self, path: &str) -> WriteEffect {
        if path == VERSION_KEY {
            return WriteEffect::Version;
        }
        match member_of_attributes(path) {
            Some(id) if self.members.contains_key(&id) => WriteEffect::Published(id),
            Some(_) => WriteEffect::Stale,
            None => WriteEffect::None,
        }
    }

    /// A member's attributes were written.
    pub fn publish(&mut self, id: MemberId, text: &[u8]) {
        // An invalid text changes nothing here, as in etcd. The store keeps it all the same.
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
        let mut cluster = Self::default();
        for node in children(image, MEMBERS_DIR) {
            if let Some(member) = read_member(&node) {
                cluster.members.insert(member.id, member);
            }
        }
        cluster.removed = children(image, REMOVED_DIR)
            .iter()
            .filter_map(|node| MemberId::parse_hex(base_name(&node.path)))
            .collect();
        cluster.version = image
            .get(VERSION_KEY, false)
            .ok()
            .and_then(|event| event.node.value)
            .map(|value| String::from_utf8_lossy(&value).to_string());
        cluster.nonce = str::from_utf8(image.identity()).ok().and_then(Nonce::parse);
        cluster
    }

    /// Takes the nonce from a request of method `QUORATE`, if it has one: all members were Quorate
    /// when the leader wrote it. Only the first nonce counts. Returns whether this was it.
    pub fn adopt_nonce(&mut self, request: &Command, store: &mut Store) -> bool {
        let text = Some(&request.value).filter(|_| request.path == NONCE_PATH);
        let nonce = text.and_then(|text| str::from_utf8(text).ok()).and_then(Nonce::parse);
        let (None, Some(nonce)) = (self.nonce, nonce) else { return false };
        self.nonce = Some(nonce);
        store.set_identity(nonce.to_string().into());
        true
    }
}

fn children(image: &StoreImage, path: &str) -> alloc::vec::Vec<NodeView> {
    image.get(path, true).map(|event| event.node.nodes).unwrap_or_default()
}

fn read_member(node: &NodeView) -> Option<Member> {
    let id = MemberId::parse_hex(base_name(&node.path))?;
    let files: BTreeMap<&str, &[u8]> = node
        .nodes
        .iter()
        .filter_map(|file| Some((base_name(&file.path), &**file.value.as_ref()?)))
        .collect();
    let raft = RaftAttributes::decode(files.get("raftAttributes")?).ok()?;
    let published = files.get("attributes").and_then(|text| Attributes::decode(text).ok());
    let Attributes { name, mut client_urls } = published.unwrap_or_default();
    client_urls.sort_unstable();
    Some(Member { id, name, peer_urls: raft.peer_urls, client_urls, learner: raft.learner })
}

fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
