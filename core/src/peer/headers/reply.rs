//! Replies to Raft requests, in etcd's words.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use bytes::Bytes;

use super::{CLUSTER_ID, KNOWN_INCARNATION, LocalMember, SERVER_VERSION};
use crate::base::http::Reply;
use crate::base::id::MemberId;
use crate::state::cluster::identity::Incarnation;
use crate::state::cluster::version::VersionProfile;
use crate::state::entry::error::WireError;

impl LocalMember<'_> {
    /// The message or snapshot was accepted.
    pub fn accepted(&self) -> Reply {
        Reply { status: 204, headers: self.response_headers(), body: Bytes::new() }
    }

    /// The head that opens a stream of `to`; the endless body follows it.
    pub fn stream_opened(&self, to: MemberId) -> Reply {
        let mut headers = self.response_headers();
        headers.push((SERVER_VERSION, self.personality.server.to_string()));
        headers.extend(self.intro_for(to).headers());
        Reply { status: 200, headers, body: Bytes::new() }
    }

    /// The body of a pipeline request could not be read to its end.
    pub fn unreadable(&self) -> Reply {
        self.text_error(400, "error reading raft message")
    }

    /// The body of a pipeline request is not a message.
    pub fn undecodable(&self) -> Reply {
        let is_2_3 = self.personality == VersionProfile::V2_3;
        let word = if is_2_3 { "unmarshaling" } else { "unmarshalling" };
        self.text_error(400, &format!("error {word} raft message"))
    }

    /// The body of a snapshot request is malformed:
    /// [`SnapshotDecoder::finish`](crate::wire::snapshot::SnapshotDecoder::finish).
    pub fn not_a_snapshot(&self, error: &WireError) -> Reply {
        match error {
            WireError::Misplaced => self.text_error(400, "wrong raft message type"),
            _ => self.text_error(400, &format!("failed to decode raft message ({error})")),
        }
    }

    /// The sender was removed from the cluster; it will shut itself down.
    pub fn removed_sender(&self) -> Reply {
        let mut headers = self.response_headers();
        headers.push(("Content-Type", "application/json".into()));
        let body = "{\"message\":\"cannot process message from removed member\"}";
        Reply { status: 403, headers, body: Bytes::from_static(body.as_bytes()) }
    }

    /// The message could not be passed to Raft.
    pub fn not_processed(&self) -> Reply {
        self.text_error(500, "error processing raft message")
    }

    /// The snapshot could not be passed to Raft.
    pub fn snapshot_not_processed(&self, cause: &str) -> Reply {
        self.text_error(500, &format!("failed to process raft message ({cause})"))
    }

    /// The sender is known by another data directory. It must be replaced.
    pub(super) fn incarnation_mismatch(&self, known: Incarnation) -> Reply {
        let mut reply = self.text_error(412, "incarnation mismatch");
        reply.headers.push((KNOWN_INCARNATION, known.to_string()));
        reply
    }

    /// A line of text, as Go's `http.Error` sends it.
    pub(super) fn text_error(&self, status: u16, line: &str) -> Reply {
        let mut headers = self.response_headers();
        headers.push(("Content-Type", "text/plain; charset=utf-8".into()));
        headers.push(("X-Content-Type-Options", "nosniff".into()));
        Reply { status, headers, body: Bytes::from(format!("{line}\n")) }
    }

    fn response_headers(&self) -> Vec<(&'static str, String)> {
        Vec::from([(CLUSTER_ID, self.cluster_id.to_string())])
    }
}
