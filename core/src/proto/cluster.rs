//! The messages of the v3 Cluster service: membership.

use alloc::string::String;
use alloc::vec::Vec;

use super::ResponseHeader;

/// A member.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Member {
    /// The member ID.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The name; empty until the member has started.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The peer URLs.
    #[prost(string, repeated, tag = "3")]
    pub peer_ur_ls: Vec<String>,
    /// The client URLs.
    #[prost(string, repeated, tag = "4")]
    pub client_ur_ls: Vec<String>,
    /// Whether the member is a learner.
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

/// Adds a member.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberAddRequest {
    /// The peer URLs of the new member.
    #[prost(string, repeated, tag = "1")]
    pub peer_ur_ls: Vec<String>,
    /// Whether to add the member as a learner.
    #[prost(bool, tag = "2")]
    pub is_learner: bool,
}

/// The response to a [`MemberAddRequest`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MemberAddResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The new member.
    #[prost(message, optional, tag = "2")]
    pub member: Option<Member>,
    /// All members.
    #[prost(message, repeated, tag = "3")]
    pub members: Vec<Member>,
}

/// Removes a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberRemoveRequest {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// Changes the peer URLs of a member.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberUpdateRequest {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The new peer URLs.
    #[prost(string, repeated, tag = "2")]
    pub peer_ur_ls: Vec<String>,
}

/// Promotes a learner to a voter.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberPromoteRequest {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// Lists the members.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberListRequest {
    /// Whether a quorum must confirm the list.
    #[prost(bool, tag = "1")]
    pub linearizable: bool,
}

/// The response to listing, removing, updating or promoting a member.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MembersResponse {
    /// The response header.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The members.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}
