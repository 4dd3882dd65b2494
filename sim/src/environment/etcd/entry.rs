//! Decodes and encodes the requests in etcd's log.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::base::id::MemberId;
use quorate_core::proto::auth::EmptyRequest;
use quorate_core::proto::log::{Proposal, RaftRequest, RequestHeader};
use quorate_core::state::cluster::json::Attributes;
use quorate_core::state::cluster::record::{VERSION_KEY, attributes_path, member_of_attributes};
use quorate_core::state::v2::store::{Command, Verb};

use super::{Fatal, Release};

/// The request in an entry that is neither empty nor a membership change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LoggedRequest {
    /// Sets the cluster version.
    Version(String),
    /// A member publishes its name and client URLs.
    Publish(MemberId, Attributes),
    /// Starts or cancels a downgrade.
    Downgrade,
    /// Reads whether auth is enabled.
    AuthStatus,
    /// Any other request of the v2 API.
    V2(Command),
    /// Any other request of the v3 API.
    V3(Proposal),
}

/// The fields of `InternalRaftRequest` that [`Proposal`] lacks.
#[derive(Clone, PartialEq, prost::Message)]
struct ServerRequest {
    #[prost(message, optional, tag = "100")]
    header: Option<RequestHeader>,
    #[prost(message, optional, tag = "1013")]
    auth_status: Option<EmptyRequest>,
    #[prost(message, optional, tag = "1300")]
    version: Option<VersionSet>,
    #[prost(message, optional, tag = "1301")]
    attributes: Option<AttributesSet>,
    #[prost(message, optional, tag = "1302")]
    downgrade: Option<EmptyRequest>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct VersionSet {
    #[prost(string, tag = "1")]
    version: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct AttributesSet {
    #[prost(uint64, tag = "1")]
    member: u64,
    #[prost(message, optional, tag = "2")]
    attributes: Option<MemberAttributes>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct MemberAttributes {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, repeated, tag = "2")]
    client_urls: Vec<String>,
}

/// Decodes the data of an entry, as etcd's `applyEntryNormal` does.
///
/// # Errors
/// etcd cannot parse the entry, or does not know its operation.
pub(crate) fn decode_entry(data: &Bytes) -> Result<(RequestHeader, LoggedRequest), Fatal> {
    let request = match RaftRequest::decode(data.clone()) {
        Ok(RaftRequest { proposal: Some(Proposal::V2(data)), .. }) => return decode_v2(&data),
        Ok(request) => request,
        Err(_) => return decode_v2(data),
    };
    let header = request.header.ok_or_else(|| Fatal::new("the entry has no header"))?;
    let server = ServerRequest::decode(data.clone()).map_err(Fatal::new)?;
    let request = match (server, request.proposal) {
        (ServerRequest { version: Some(set), .. }, _) => LoggedRequest::Version(set.version),
        (ServerRequest { attributes: Some(set), .. }, _) => {
            let MemberAttributes { name, client_urls } =
                set.attributes.ok_or_else(|| Fatal::new("the entry has no attributes"))?;
            LoggedRequest::Publish(MemberId(set.member), Attributes { name, client_urls })
        }
        (ServerRequest { downgrade: Some(_), .. }, _) => LoggedRequest::Downgrade,
        (ServerRequest { auth_status: Some(_), .. }, _) => LoggedRequest::AuthStatus,
        (_, None | Some(Proposal::Sessions(_))) => {
            return Err(Fatal::new("the entry has an unknown operation"));
        }
        (_, Some(proposal)) => LoggedRequest::V3(proposal),
    };
    Ok((header, request))
}

/// Whether an entry has the form of the v2 API, which etcd 3.7 cannot parse.
pub(super) fn is_v2(data: &Bytes) -> bool {
    matches!(
        RaftRequest::decode(data.clone()),
        Err(_) | Ok(RaftRequest { proposal: Some(Proposal::V2(_)), .. })
    )
}

fn decode_v2(data: &Bytes) -> Result<(RequestHeader, LoggedRequest), Fatal> {
    let command = Command::decode(data).map_err(Fatal::new)?;
    let header = RequestHeader { id: command.id, ..RequestHeader::ANONYMOUS };
    let request = match (command.verb, member_of_attributes(&command.path)) {
        (Verb::Put, Some(member)) => {
            LoggedRequest::Publish(member, Attributes::decode(&command.value).map_err(Fatal::new)?)
        }
        (Verb::Put, None) if command.path == VERSION_KEY => {
            LoggedRequest::Version(String::from_utf8_lossy(&command.value).into_owned())
        }
        _ => LoggedRequest::V2(command),
    };
    Ok((header, request))
}

/// Encodes a request as a member of `release` proposes it.
pub(super) fn encode_entry(
    release: Release,
    header: RequestHeader,
    request: LoggedRequest,
) -> Bytes {
    let id = header.id;
    let v2_put = |path: String, value: String| {
        Command { id, value: value.into(), ..Command::new(Verb::Put, path) }.encode()
    };
    let mut server = ServerRequest { header: Some(header), ..ServerRequest::default() };
    match (request, release) {
        (LoggedRequest::V2(command), _) => return Command { id, ..command }.encode(),
        (LoggedRequest::V3(proposal), _) => {
            let request = RaftRequest { id: 0, proposal: Some(proposal), header: server.header };
            return request.encode_to_vec().into();
        }
        (LoggedRequest::Version(version), Release::V3_5) => {
            return v2_put(VERSION_KEY.to_owned(), version);
        }
        (LoggedRequest::Publish(member, attributes), Release::V3_5) => {
            return v2_put(attributes_path(member), attributes.encode());
        }
        (LoggedRequest::Version(version), _) => {
            server.version = Some(VersionSet { version });
        }
        (LoggedRequest::Publish(member, Attributes { name, client_urls }), _) => {
            let attributes = Some(MemberAttributes { name, client_urls });
            server.attributes = Some(AttributesSet { member: member.0, attributes });
        }
        (LoggedRequest::Downgrade, _) => server.downgrade = Some(EmptyRequest {}),
        (LoggedRequest::AuthStatus, _) => server.auth_status = Some(EmptyRequest {}),
    }
    server.encode_to_vec().into()
}
