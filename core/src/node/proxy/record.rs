//! The file that marks a data directory as a proxy's, and holds its cluster with the last known peer URLs.
//!
//! Once the file exists, the process starts as a proxy, unless the flags make it join the cluster.
//! The URLs are a hint.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::affiliation::Affiliation;
use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::Failure;
use crate::base::url::Url;
use crate::storage::disk_state::PROXY;

const FILE: SmallFile = SmallFile { path: PROXY, magic: b"QUORPRXY", version: 1 };

#[derive(Serialize, Deserialize)]
struct Content {
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    /// Releases before 0.9.3 neither write nor read this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    affiliation: Option<Affiliation>,
}

/// What a proxy knows about its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ProxyRecord {
    /// The peer URLs of the members, sorted. Until a member has responded, those that were found.
    pub(super) peers: Vec<Url>,
    /// `None` until a member has responded.
    pub(super) affiliation: Option<Affiliation>,
}

impl ProxyRecord {
    pub(super) fn set_peers(&mut self, peers: &[Url]) {
        self.peers = peers.to_vec();
        self.peers.sort_unstable();
    }
}

/// Reads the file.
///
/// # Errors
/// The file has a newer format, or is damaged.
pub(super) fn decode(file: &[u8]) -> Result<ProxyRecord, Failure> {
    let Content { peer_urls, affiliation } =
        serde_json::from_slice(FILE.decode(file)?).map_err(|_| FILE.damage())?;
    let peers = peer_urls.iter().map(|text| Url::parse(text));
    let peers = peers.collect::<Result<_, _>>().map_err(|_| FILE.damage())?;
    Ok(ProxyRecord { peers, affiliation })
}

/// Starts writing the file.
pub(super) fn write(record: &ProxyRecord, ops: &mut DiskOps) -> AtomicWrite {
    let peer_urls = record.peers.iter().map(|url| url.as_str().into()).collect();
    let content = Content { peer_urls, affiliation: record.affiliation.clone() };
    FILE.write(&serde_json::to_vec(&content).expect("strings are valid JSON"), ops)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decode_accepts_only_a_list_of_urls() {
        let file = FILE.encode(br#"{"peerURLs":["http://a:1","http://b:2"]}"#);
        let urls = ["http://a:1", "http://b:2"].map(|text| Url::parse(text).unwrap());
        assert_eq!(decode(&file), Ok(ProxyRecord { peers: urls.into(), affiliation: None }));
        for content in [&br#"{"peerURLs":["a"]}"#[..], b"[]", b""] {
            assert_eq!(decode(&FILE.encode(content)), Err(FILE.damage()));
        }
    }
}
