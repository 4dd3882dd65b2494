//! The replies to peer requests, with etcd's status codes and messages.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::{CLUSTER_ID, KNOWN_INCARNATION, LocalMember, SERVER_VERSION};
use crate::base::http::{Reply, reply};
use crate::base::id::MemberId;
use crate::peer::intro::NONCE;
use crate::state::cluster::identity::Incarnation;
use crate::state::cluster::version::VersionProfile;
use crate::state::entry::error::WireError;

impl LocalMember<'_> {
    /// The reply to a message or snapshot that was accepted.
    pub fn accepted(&self) -> Reply {
        Reply { status: 204, headers: self.response_headers(), body: Bytes::new() }
    }

    /// The head of the reply that opens a stream to `to`. The stream is the body.
    pub fn stream_opened(&self, to: MemberId) -> Reply {
        let mut headers = self.response_headers();
        headers.push((SERVER_VERSION, self.personality.server.to_string()));
        headers.extend(self.intro_for(to).headers());
        Reply { status: 200, headers, body: Bytes::new() }
    }

    /// The reply to a pipeline request whose body could not be read completely.
    pub fn unreadable(&self) -> Reply {
        self.text_error(400, "error reading raft message")
    }

    /// The reply to a pipeline request whose body is not a Raft message.
    pub fn undecodable(&self) -> Reply {
        let is_2_3 = self.personality == VersionProfile::V2_3;
        let word = if is_2_3 { "unmarshaling" } else { "unmarshalling" };
        self.text_error(400, &format!("error {word} raft message"))
    }

    /// The reply to a snapshot request whose body could not be decoded.
    pub fn not_a_snapshot(&self, error: &WireError) -> Reply {
        match error {
            WireError::Misplaced => self.text_error(400, "wrong raft message type"),
            _ => self.text_error(400, &format!("failed to decode raft message ({error})")),
        }
    }

    /// The reply to a removed member, which makes it shut down.
    pub(crate) fn removed_sender(&self) -> Reply {
        let mut headers = self.response_headers();
        headers.push(("Content-Type", "application/json".into()));
        headers.extend(self.nonce_header());
        let body = "{\"message\":\"cannot process message from removed member\"}";
        Reply { status: 403, headers, body: Bytes::from_static(body.as_bytes()) }
    }

    /// The reply to a message that could not be passed to Raft.
    pub fn not_processed(&self) -> Reply {
        self.text_error(500, "error processing raft message")
    }

    /// The reply to a snapshot that could not be passed to Raft.
    pub fn snapshot_not_processed(&self, cause: &str) -> Reply {
        self.text_error(500, &format!("failed to process raft message ({cause})"))
    }

    /// The reply to a member whose data directory is not the one on record.
    pub(super) fn incarnation_mismatch(&self, known: Incarnation) -> Reply {
        let mut reply = self.text_error(412, "incarnation mismatch");
        reply.headers.push((KNOWN_INCARNATION, known.to_string()));
        reply
    }

    pub(super) fn text_error(&self, status: u16, line: &str) -> Reply {
        let mut reply = reply::text_error(status, format!("{line}\n"));
        reply.headers.insert(0, (CLUSTER_ID, self.cluster_id.to_string()));
        reply.headers.extend(self.nonce_header());
        reply
    }

    /// A refusal names its cluster, because a member of another one must not act on it.
    fn nonce_header(&self) -> Option<(&'static str, String)> {
        self.said.nonce.map(|nonce| (NONCE, nonce.to_string()))
    }

    fn response_headers(&self) -> Vec<(&'static str, String)> {
        Vec::from([(CLUSTER_ID, self.cluster_id.to_string())])
    }
}
