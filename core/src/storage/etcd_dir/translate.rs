//! Translates the log entries that etcd 3.5 added into entries that every Quorate member applies.
//!
//! Source: `InternalRaftRequest` in `raft_internal.proto`, and `membership.proto`, of etcd 3.7.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use prost::Message as _;

use crate::base::id::MemberId;
use crate::raft::{Entry, EntryKind};
use crate::state::cluster::json::Attributes;
use crate::state::cluster::record::{VERSION_KEY, attributes_path};
use crate::state::v2::store::{Command, Verb};

/// The part of `InternalRaftRequest` that etcd 3.4 lacks.
#[derive(Clone, PartialEq, prost::Message)]
struct NewerRequest {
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
    #[prost(bytes = "bytes", tag = "1302")]
    DowngradeInfoSet(Bytes),
    #[prost(bytes = "bytes", tag = "9900")]
    DowngradeVersionTest(Bytes),
}

#[derive(Clone, PartialEq, prost::Message)]
struct ClusterVersionSet {
    #[prost(bytes = "bytes", tag = "1")]
    version: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct MemberAttributesSet {
    #[prost(uint64, tag = "1")]
    member: u64,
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

/// Translates the entries in place. Returns whether any of them shows a member of etcd 3.6 or
/// later: earlier releases write their attributes and the cluster version as v2 commands.
pub(super) fn translate(entries: &mut [Entry]) -> bool {
    let mut is_from_3_6 = false;
    for entry in entries.iter_mut().filter(|entry| entry.kind == EntryKind::Normal) {
        let request = NewerRequest::decode(entry.data.clone());
        let Some(operation) = request.ok().and_then(|request| request.operation) else { continue };
        let command = operation.into_command();
        is_from_3_6 |= command.is_some();
        entry.data = command.as_ref().map(Command::encode).unwrap_or_default();
    }
    is_from_3_6
}

impl Operation {
    /// The v2 command with the same effect. `None` for a read, and for a downgrade of etcd.
    fn into_command(self) -> Option<Command> {
        let (path, value) = match self {
            Self::ClusterVersionSet(set) => (VERSION_KEY.into(), set.version),
            Self::MemberAttributesSet(MemberAttributesSet { member, attributes }) => {
                let MemberAttributes { name, client_urls } = attributes;
                let value = Attributes { name, client_urls }.encode();
                (attributes_path(MemberId(member)), value.into())
            }
            Self::AuthStatus(_) | Self::DowngradeInfoSet(_) | Self::DowngradeVersionTest(_) => {
                return None;
            }
        };
        Some(Command { value, ..Command::new(Verb::Put, path) })
    }
}
