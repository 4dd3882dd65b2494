//! The file in which a joining member stores the member list that it received.
//!
//! The member needs the list to reply to its peers until its log contains the membership. Without
//! the file, a restart before the first entry arrives would leave it with no known peers.
//!
//! In a migration from etcd, the cluster version precedes the list, for the same reason. A founder
//! that starts after etcd members stores only that version.

use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::disk_state::JOIN_MEMBERS;
use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::Failure;
use crate::base::member::Member;
use crate::state::cluster::json;
use crate::state::cluster::version::Version;

const FILE: SmallFile = SmallFile { path: JOIN_MEMBERS, magic: b"QUORTOLD", version: 1 };

pub(crate) fn write(
    members: &[Member],
    version: Option<Version>,
    ops: &mut DiskOps,
) -> AtomicWrite {
    let version = version.map(|version| version.to_string()).unwrap_or_default();
    FILE.write((version + &json::encode_members(members)).as_bytes(), ops)
}

/// Decodes the file. Fails if it is damaged or was written by a later release.
pub(crate) fn decode(file: &[u8]) -> Result<Vec<Member>, Failure> {
    json::decode_members(split(FILE.decode(file)?).1).map_err(|_| FILE.damage())
}

/// The cluster version in the file, if it is intact and has one.
pub(crate) fn version(file: &[u8]) -> Option<Version> {
    Version::parse(str::from_utf8(split(FILE.decode(file).ok()?).0).ok()?)
}

/// Splits the content into the version and the list.
fn split(content: &[u8]) -> (&[u8], &[u8]) {
    content.split_at(content.iter().position(|byte| *byte == b'[').unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::id::MemberId;
    use crate::base::url::Url;

    #[test]
    fn member_list_round_trips() {
        let member = |id, name: &str, learner| Member {
            id: MemberId(id),
            name: name.into(),
            peer_urls: vec![Url::parse("http://h:1").unwrap()],
            client_urls: vec!["http://h:2".into()],
            learner,
        };
        let members = vec![member(1, "a", false), member(2, "", true)];
        let file = FILE.encode(json::encode_members(&members).as_bytes());
        assert_eq!(decode(&file), Ok(members));
        assert!(decode(&file[1..]).is_err());
        assert!(decode(&FILE.encode(b"{")).is_err());
    }
}
