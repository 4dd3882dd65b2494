//! The log entries that etcd 3.5 added, most of which are about the cluster itself.
//!
//! Source: `InternalRaftRequest` in `raft_internal.proto`, and `membership.proto`, of etcd 3.7.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use super::json::Attributes;
use super::record::{VERSION_KEY, attributes_path};
use crate::base::id::MemberId;
use crate::proto::log::RequestHeader;
use crate::state::v2::store::{Command, Verb};

/// An entry that etcd 3.4 does not know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClusterEntry {
    /// `ClusterVersionSet`: sets the cluster version, such as `3.6.0`.
    Version(String),
    /// `ClusterMemberAttrSet`: publishes a member's name and client URLs.
    Attributes(MemberId, Attributes),
    /// `DowngradeInfoSet`: starts etcd's downgrade to this version, or ends the downgrade.
    Downgrade(Option<String>),
    /// `AuthStatus`, or another request without effect.
    Read,
}

impl ClusterEntry {
    /// Returns the request ID and the entry, or `None` if the data is anything else.
    pub(crate) fn decode(data: &Bytes) -> Option<(u64, Self)> {
        let ClusterRequest { header, operation } = ClusterRequest::decode(data.clone()).ok()?;
        let entry = match operation? {
            Operation::ClusterVersionSet(set) => Self::Version(set.version),
            Operation::MemberAttributesSet(MemberAttributesSet { member, attributes }) => {
                let MemberAttributes { name, client_urls } = attributes;
                Self::Attributes(MemberId(member), Attributes { name, client_urls })
            }
            Operation::DowngradeInfoSet(set) => Self::Downgrade(set.enabled.then_some(set.target)),
            Operation::AuthStatus(_) | Operation::DowngradeVersionTest(_) => Self::Read,
        };
        Some((header.unwrap_or_default().id, entry))
    }

    /// Encodes the data of an entry with this request ID.
    pub(crate) fn encode(self, id: u64) -> Bytes {
        let operation = match self {
            Self::Version(version) => Operation::ClusterVersionSet(ClusterVersionSet { version }),
            Self::Attributes(MemberId(member), Attributes { name, client_urls }) => {
                let attributes = MemberAttributes { name, client_urls };
                Operation::MemberAttributesSet(MemberAttributesSet { member, attributes })
            }
            Self::Downgrade(target) => Operation::DowngradeInfoSet(DowngradeInfoSet {
                enabled: target.is_some(),
                target: target.unwrap_or_default(),
            }),
            Self::Read => Operation::AuthStatus(Bytes::new()),
        };
        let header = Some(RequestHeader { id, ..RequestHeader::ANONYMOUS });
        ClusterRequest { header, operation: Some(operation) }.encode_to_vec().into()
    }

    /// Returns the v2 command with the same effect on the cluster's records, if there is any.
    pub(crate) fn into_command(self, id: u64) -> Option<Command> {
        let (path, value) = match self {
            Self::Version(version) => (VERSION_KEY.into(), version),
            Self::Attributes(member, attributes) => (attributes_path(member), attributes.encode()),
            Self::Downgrade(_) | Self::Read => return None,
        };
        Some(Command { id, value: value.into(), ..Command::new(Verb::Put, path) })
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct ClusterRequest {
    #[prost(message, optional, tag = "100")]
    header: Option<RequestHeader>,
    #[prost(oneof = "Operation", tags = "1013, 1300, 1301, 1302, 9900")]
    operation: Option<Operation>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum Operation {
    #[prost(bytes = "bytes", tag = "1013")]
    AuthStatus(Bytes),
    #[prost(message, tag = "1300")]
    ClusterVersionSet(ClusterVersionSet),
    #[prost(message, tag = "1301")]
    MemberAttributesSet(MemberAttributesSet),
    #[prost(message, tag = "1302")]
    DowngradeInfoSet(DowngradeInfoSet),
    #[prost(bytes = "bytes", tag = "9900")]
    DowngradeVersionTest(Bytes),
}

#[derive(Clone, PartialEq, prost::Message)]
struct ClusterVersionSet {
    #[prost(string, tag = "1")]
    version: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct MemberAttributesSet {
    #[prost(uint64, tag = "1")]
    member: u64,
    /// Always written: etcd panics without it.
    #[prost(message, required, tag = "2")]
    attributes: MemberAttributes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct MemberAttributes {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, repeated, tag = "2")]
    client_urls: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct DowngradeInfoSet {
    #[prost(bool, tag = "1")]
    enabled: bool,
    #[prost(string, tag = "2")]
    target: String,
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn entries_have_the_fields_of_etcd() {
        let attributes = Attributes { name: "a".into(), client_urls: vec!["u".into()] };
        for (entry, bytes) in [
            (ClusterEntry::Version("3.6.0".into()), &b"\xa2\x51\x07\x0a\x053.6.0"[..]),
            (
                ClusterEntry::Attributes(MemberId(9), attributes),
                b"\xaa\x51\x0a\x08\x09\x12\x06\x0a\x01a\x12\x01u",
            ),
            (ClusterEntry::Downgrade(Some("3.5.0".into())), b"\xb2\x51\x09\x08\x01\x12\x053.5.0"),
            (ClusterEntry::Downgrade(None), b"\xb2\x51\x00"),
            (ClusterEntry::Read, b"\xaa\x3f\x00"),
        ] {
            let data = Bytes::from([b"\xa2\x06\x02\x08\x07", bytes].concat());
            assert_eq!(entry.clone().encode(7), data);
            assert_eq!(ClusterEntry::decode(&data), Some((7, entry)));
        }
        assert_eq!(ClusterEntry::decode(&Command::new(Verb::Put, "/1/a").encode()), None);
    }
}
