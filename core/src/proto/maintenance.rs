//! The messages of the v3 Maintenance service: alarms, status, hashes and snapshots.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;

/// The kinds of alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum AlarmType {
    /// No alarm. In a query, it matches every kind.
    None = 0,
    /// A member has exceeded its space quota.
    Nospace = 1,
    /// The data of the members is inconsistent.
    Corrupt = 2,
}

impl AlarmType {
    /// The name in etcd's protobuf definition.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Nospace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        }
    }
}

/// The action of an [`AlarmRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum AlarmAction {
    /// List the alarms.
    Get = 0,
    /// Raise an alarm.
    Activate = 1,
    /// Clear an alarm.
    Deactivate = 2,
}

/// Lists, raises or clears alarms.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct AlarmRequest {
    /// The action.
    #[prost(enumeration = "AlarmAction", tag = "1")]
    pub action: i32,
    /// The member; 0 for all.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The kind of alarm.
    #[prost(enumeration = "AlarmType", tag = "3")]
    pub alarm: i32,
}

/// An alarm of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct AlarmMember {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    /// The kind of alarm.
    #[prost(enumeration = "AlarmType", tag = "2")]
    pub alarm: i32,
}

/// The alarms that the request listed or changed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AlarmResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The alarms.
    #[prost(message, repeated, tag = "2")]
    pub alarms: Vec<AlarmMember>,
}

/// Queries the status of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct StatusRequest {}

/// The status of a member.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct StatusResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The version of the server.
    #[prost(string, tag = "2")]
    pub version: String,
    /// The size of the database in bytes.
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    /// The leader, as far as the member knows; 0 for none.
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    /// The commit index.
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
    /// The current term.
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    /// The applied index.
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
    /// The member's current errors, such as active alarms.
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    /// The part of the size that is in use, in bytes.
    #[prost(int64, tag = "9")]
    pub db_size_in_use: i64,
    /// Whether the member is a learner.
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
    /// The version of the storage format.
    #[prost(string, tag = "11")]
    pub storage_version: String,
    /// The quota for the database size, in bytes.
    #[prost(int64, tag = "12")]
    pub db_size_quota: i64,
    /// The state of a downgrade to an earlier release.
    #[prost(message, optional, tag = "13")]
    pub downgrade_info: Option<DowngradeInfo>,
}

/// The state of a downgrade to an earlier release.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct DowngradeInfo {
    /// Whether a downgrade is under way.
    #[prost(bool, tag = "1")]
    pub enabled: bool,
    /// The target version of the downgrade.
    #[prost(string, tag = "2")]
    pub target_version: String,
}

/// The action of a [`DowngradeRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum DowngradeAction {
    /// Check whether a downgrade is possible.
    Validate = 0,
    /// Begin a downgrade.
    Enable = 1,
    /// Cancel the downgrade.
    Cancel = 2,
}

/// Validates, starts or cancels a downgrade to an earlier release.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct DowngradeRequest {
    /// The action.
    #[prost(enumeration = "DowngradeAction", tag = "1")]
    pub action: i32,
    /// The target version.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// The response to a [`DowngradeRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DowngradeResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The current version of the cluster.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// Asks a member to defragment its database.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct DefragmentRequest {}

/// Asks for a checksum of the whole database.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct HashRequest {}

/// A response that has only a header.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct HeaderResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}

/// A checksum of the whole database.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct HashResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The checksum.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
}

/// Asks for a checksum of the keys.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct HashKvRequest {
    /// The last revision to include; 0 for the current one.
    #[prost(int64, tag = "1")]
    pub revision: i64,
}

/// A checksum of the keys, equal on all members.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct HashKvResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The checksum.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
    /// The compacted revision.
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
    /// The last revision that the checksum includes.
    #[prost(int64, tag = "4")]
    pub hash_revision: i64,
}

/// Requests a snapshot of the whole database.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct SnapshotRequest {}

/// A chunk of a database snapshot.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SnapshotResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// How many bytes follow.
    #[prost(uint64, tag = "2")]
    pub remaining_bytes: u64,
    /// The chunk.
    #[prost(bytes = "bytes", tag = "3")]
    pub blob: Bytes,
    /// The version of the storage format.
    #[prost(string, tag = "4")]
    pub version: String,
}

/// Transfers leadership to another member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MoveLeaderRequest {
    /// The member that takes over.
    #[prost(uint64, tag = "1")]
    pub target_id: u64,
}
