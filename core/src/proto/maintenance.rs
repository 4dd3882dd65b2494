//! Alarms, and the state of a member.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use super::ResponseHeader;

/// The kinds of alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum AlarmType {
    /// None: any kind.
    None = 0,
    /// A member has no space.
    Nospace = 1,
    /// The members differ.
    Corrupt = 2,
}

/// What to do about an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum AlarmAction {
    /// List the alarms.
    Get = 0,
    /// Raise one.
    Activate = 1,
    /// End one.
    Deactivate = 2,
}

/// Lists, raises or ends alarms.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct AlarmRequest {
    /// What to do.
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

/// The alarms that the request was about.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AlarmResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The alarms.
    #[prost(message, repeated, tag = "2")]
    pub alarms: Vec<AlarmMember>,
}

/// Asks for the state of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct StatusRequest {}

/// The state of a member.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct StatusResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The version of the server.
    #[prost(string, tag = "2")]
    pub version: String,
    /// The size of its database, in bytes.
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    /// The leader, as far as the member knows; 0 for none.
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    /// The index of its last committed entry.
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
    /// Its term.
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    /// The index of its last applied entry.
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
    /// What is wrong with it.
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    /// The part of the size that is in use, in bytes.
    #[prost(int64, tag = "9")]
    pub db_size_in_use: i64,
    /// Whether it has no vote yet.
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
    /// The version of the form in which it stores data.
    #[prost(string, tag = "11")]
    pub storage_version: String,
    /// The size that the database may have, in bytes.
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
    /// The version that it goes back to.
    #[prost(string, tag = "2")]
    pub target_version: String,
}

/// What to do about a downgrade.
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

/// Changes a downgrade to an earlier release.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct DowngradeRequest {
    /// What to do.
    #[prost(enumeration = "DowngradeAction", tag = "1")]
    pub action: i32,
    /// The version to go back to.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// The answer to that.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DowngradeResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The present version of the cluster.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// Asks a member to compact its file.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct DefragmentRequest {}

/// Asks for a checksum of the whole database.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct HashRequest {}

/// An answer that has only a head.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct HeaderResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}

/// A checksum of the whole database.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct HashResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The checksum.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
}

/// Asks for a checksum of the keys.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct HashKvRequest {
    /// The revision up to which they count; 0 for the current one.
    #[prost(int64, tag = "1")]
    pub revision: i64,
}

/// A checksum of the keys, equal on all members.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct HashKvResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The checksum.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
    /// The compacted revision.
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
    /// The revision up to which the keys count.
    #[prost(int64, tag = "4")]
    pub hash_revision: i64,
}

/// Asks for the whole database.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct SnapshotRequest {}

/// A piece of the database.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SnapshotResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// How many bytes follow.
    #[prost(uint64, tag = "2")]
    pub remaining_bytes: u64,
    /// The piece.
    #[prost(bytes = "bytes", tag = "3")]
    pub blob: Bytes,
    /// The version of the form in which the database is stored.
    #[prost(string, tag = "4")]
    pub version: String,
}

/// Hands leadership over.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MoveLeaderRequest {
    /// The member that takes over.
    #[prost(uint64, tag = "1")]
    pub target_id: u64,
}
