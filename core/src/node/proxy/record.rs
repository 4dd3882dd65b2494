//! The file that marks a data directory as a proxy's, and holds the last known peer URLs.
//!
//! Once the file exists, the process starts as a proxy whatever the flags say. The URLs are a hint.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::Failure;
use crate::base::url::Url;
use crate::storage::disk_state::PROXY;

const FILE: SmallFile = SmallFile { path: PROXY, magic: b"QUORPRXY", version: 1 };

#[derive(Serialize, Deserialize)]
struct Content {
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

/// Reads the peer URLs of the members.
///
/// # Errors
/// The file has a newer format, or is damaged.
pub(super) fn decode(file: &[u8]) -> Result<Vec<Url>, Failure> {
    let content: Content =
        serde_json::from_slice(FILE.try_decode(file)?).map_err(|_| FILE.damage())?;
    let urls = content.peer_urls.iter().map(|text| Url::parse(text));
    urls.collect::<Result<_, _>>().map_err(|_| FILE.damage())
}

/// Starts writing the peer URLs of the members.
pub(super) fn write(urls: &[Url], ops: &mut DiskOps) -> AtomicWrite {
    let peer_urls = urls.iter().map(|url| url.as_str().into()).collect();
    let content = serde_json::to_vec(&Content { peer_urls }).expect("strings are valid JSON");
    FILE.write(&content, ops)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decode_accepts_only_a_list_of_urls() {
        let file = FILE.encode(br#"{"peerURLs":["http://a:1","http://b:2"]}"#);
        let urls = ["http://a:1", "http://b:2"].map(|text| Url::parse(text).unwrap());
        assert_eq!(decode(&file), Ok(urls.into()));
        for content in [&br#"{"peerURLs":["a"]}"#[..], b"[]", b""] {
            assert_eq!(decode(&FILE.encode(content)), Err(FILE.damage()));
        }
    }
}
