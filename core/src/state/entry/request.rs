//! Decodes the data of a log entry as a v2 command or a v3 request.

use bytes::Bytes;
use prost::Message as _;

use super::command::CommandError;
use crate::proto::log::{Proposal, RaftRequest};
use crate::state::v2::auth::is_auth_path;
use crate::state::v2::store::{Command, Verb};

/// The first byte of an unwrapped v2 command, which always starts with field 1.
pub(super) const COMMAND_TAG: u8 = 1 << 3;

/// The request in a log entry.
#[derive(Clone, Debug, PartialEq)]
pub enum EntryRequest {
    /// A command for the v2 store.
    V2(Command),
    /// A request of the v3 API.
    V3(RaftRequest),
}

impl EntryRequest {
    /// Decodes the data of an entry, which must not be empty.
    ///
    /// # Errors
    /// The data is neither kind of request, or is a command that this member cannot apply.
    pub fn decode(data: &Bytes) -> Result<Self, CommandError> {
        if data.first() != Some(&COMMAND_TAG)
            && let Ok(request) = RaftRequest::decode(data.clone())
            && !matches!(request.proposal, Some(Proposal::V2(_)) | None)
        {
            return Ok(Self::V3(request));
        }
        Command::decode(data).map(Self::V2)
    }

    /// Whether the request may change users or roles, or turn auth on or off, in either API.
    pub(crate) fn changes_auth(&self) -> bool {
        match self {
            Self::V2(command) => command.verb != Verb::Get && is_auth_path(&command.path),
            Self::V3(request) => matches!(
                request.proposal,
                Some(
                    Proposal::AuthEnable(_)
                        | Proposal::AuthDisable(_)
                        | Proposal::UserAdd(_)
                        | Proposal::UserDelete(_)
                        | Proposal::UserChangePassword(_)
                        | Proposal::UserGrantRole(_)
                        | Proposal::UserRevokeRole(_)
                        | Proposal::RoleAdd(_)
                        | Proposal::RoleDelete(_)
                        | Proposal::RoleGrantPermission(_)
                        | Proposal::RoleRevokePermission(_)
                )
            ),
        }
    }
}

/// A serde adapter that stores a v3 request in a recording in its log encoding.
pub(crate) mod as_bytes {
    use bytes::Bytes;
    use prost::Message as _;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::proto::log::{Proposal, RaftRequest};

    pub(crate) fn serialize<S: Serializer>(proposal: &Proposal, to: S) -> Result<S::Ok, S::Error> {
        let request = RaftRequest { proposal: Some(proposal.clone()), ..RaftRequest::default() };
        to.serialize_bytes(&request.encode_to_vec())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Proposal, D::Error> {
        let request = RaftRequest::decode(Bytes::deserialize(from)?).map_err(D::Error::custom)?;
        request.proposal.ok_or_else(|| D::Error::custom("empty request"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::kv::PutRequest;
    use crate::state::v2::store::Verb;

    #[test]
    fn decode_distinguishes_v2_from_v3() {
        let command = Command::new(Verb::Put, "/1/a");
        assert_eq!(EntryRequest::decode(&command.encode()), Ok(EntryRequest::V2(command.clone())));
        let wrapped = Proposal::V2(command.encode());
        let put = PutRequest { key: "a".into(), ..PutRequest::default() };
        for (proposal, is_v3) in [(wrapped, false), (Proposal::Put(put), true)] {
            let request = RaftRequest { proposal: Some(proposal), ..RaftRequest::default() };
            let read = EntryRequest::decode(&request.encode_to_vec().into()).unwrap();
            assert_eq!(
                read,
                if is_v3 { EntryRequest::V3(request) } else { EntryRequest::V2(command.clone()) }
            );
        }
        assert!(EntryRequest::decode(&Bytes::from_static(b"\x22\xff")).is_err());
    }
}
