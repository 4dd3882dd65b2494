//! The members.

use alloc::string::String;
use alloc::vec::Vec;

use super::ResponseHeader;

/// A member.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Member {
    /// Its ID.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Its name; empty before it has started.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Where peers reach it.
    #[prost(string, repeated, tag = "3")]
    pub peer_ur_ls: Vec<String>,
    /// Where clients reach it.
    #[prost(string, repeated, tag = "4")]
    pub client_ur_ls: Vec<String>,
    /// Whether it has no vote yet.
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

/// Adds a member.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberAddRequest {
    /// Where peers reach it.
    #[prost(string, repeated, tag = "1")]
    pub peer_ur_ls: Vec<String>,
    /// Whether it begins without a vote.
    #[prost(bool, tag = "2")]
    pub is_learner: bool,
}

/// The answer to that.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MemberAddResponse {
    /// The head.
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

/// Changes where peers reach a member.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberUpdateRequest {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Where peers reach it from now on.
    #[prost(string, repeated, tag = "2")]
    pub peer_ur_ls: Vec<String>,
}

/// Gives a learner its vote.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberPromoteRequest {
    /// The member.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// Asks for the members.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct MemberListRequest {
    /// Whether a quorum must confirm the list.
    #[prost(bool, tag = "1")]
    pub linearizable: bool,
}

/// All members: the answer to a list, a removal, an update and a promotion.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MembersResponse {
    /// The head.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The members.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}
