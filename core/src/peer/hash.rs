//! `GET /members/hashkv`, as the member that asks sees it.

use alloc::format;
use alloc::string::{String, ToString as _};

use serde::Deserialize;

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::ClusterId;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::state::v3::keyspace::KeyspaceError;

pub(crate) const PATH: &str = "/members/hashkv";

/// Asks a Quorate member for its hash even if no comparison has confirmed it. Without this, members
/// that have all restarted would wait for each other.
pub(crate) const UNCONFIRMED_HEADER: &str = "x-quorate-unconfirmed";

/// In the response to `GET /version`, tells the leader that a comparison has confirmed the member.
pub(crate) const HASH_MATCHED_HEADER: &str = "x-quorate-hash-matched";

/// A request for the hash of the keys up to a revision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HashRequest {
    pub(crate) cluster: ClusterId,
    pub(crate) revision: i64,
    /// The compacted revision with which the hash is comparable.
    pub(crate) compacted: i64,
    pub(crate) accepts_unconfirmed: bool,
}

/// Why a peer has no comparable hash.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoHash {
    pub(crate) cause: String,
    /// Whether the peer may have it in a moment.
    pub(crate) is_transient: bool,
}

impl HashRequest {
    pub(crate) fn call(self, peer: &Url, timeout: Duration) -> Call {
        // For a revision that it has compacted to, etcd responds with the hash from before that
        // compaction. So this asks for the peer's current revision instead.
        let revision = if self.revision == self.compacted { 0 } else { self.revision };
        let mut call = Call::get(peer.join(PATH), TlsRole::Peer, timeout);
        call.body = format!("{{\"revision\":{revision}}}").into();
        call.headers.push(("Content-Type".into(), "application/json".into()));
        call.headers.push(("X-Etcd-Cluster-ID".into(), self.cluster.to_string()));
        call.headers
            .extend(self.accepts_unconfirmed.then(|| (UNCONFIRMED_HEADER.into(), "1".into())));
        call
    }

    /// Returns the peer's hash, if it covers the same records as this member's.
    pub(crate) fn parse(self, result: &Result<CallResponse, CallError>) -> Result<u32, NoHash> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Header {
            revision: i64,
        }
        #[derive(Deserialize)]
        struct Body {
            header: Header,
            #[serde(default)]
            hash: u32,
            #[serde(default)]
            compact_revision: i64,
        }
        let no_hash = |cause: String, is_transient| NoHash { cause, is_transient };
        let response = result.as_ref().map_err(|error| no_hash(error.message.clone(), false))?;
        if response.status != 200 {
            let is_transient = is_future_revision(response) || response.status == 503;
            return Err(no_hash(response.summary(), is_transient));
        }
        let Body { header, hash, compact_revision } = serde_json::from_slice(&response.body)
            .map_err(|_| no_hash("its response is not a hash".into(), false))?;
        if compact_revision != self.compacted {
            let cause = format!("it is compacted to {compact_revision}, not {}", self.compacted);
            return Err(no_hash(cause, compact_revision < self.compacted));
        }
        if self.revision == self.compacted && header.revision != self.revision {
            return Err(no_hash(format!("it is at revision {}", header.revision), false));
        }
        Ok(hash)
    }
}

/// Whether the peer has not reached the revision yet. etcd's protocol has no code for that: the
/// body is the text of etcd's error.
fn is_future_revision(response: &CallResponse) -> bool {
    let error = KeyspaceError::FutureRevision.to_string();
    str::from_utf8(&response.body).is_ok_and(|body| body.contains(&error))
}

/// Parses the response to a request for the hash at revision 9, after a compaction to 5. Only for
/// the fuzzer.
///
/// # Errors
/// Why the response has no comparable hash.
pub fn parse_response(response: CallResponse) -> Result<u32, String> {
    let request = HashRequest {
        cluster: ClusterId(1),
        revision: 9,
        compacted: 5,
        accepts_unconfirmed: false,
    };
    request.parse(&Ok(response)).map_err(|no_hash| no_hash.cause)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn only_a_hash_of_the_same_records_is_comparable() {
        const FUTURE: &str = "mvcc: required revision is a future revision\n";
        for (revision, status, body, expected) in [
            (9, 200, r#"{"header":{"revision":12},"hash":7,"compact_revision":5}"#, Ok(7)),
            (9, 200, r#"{"header":{"revision":9},"compact_revision":5,"hash_revision":9}"#, Ok(0)),
            (9, 200, r#"{"header":{"revision":9},"hash":7,"compact_revision":-1}"#, Err(true)),
            (9, 200, r#"{"header":{"revision":9},"hash":7,"compact_revision":6}"#, Err(false)),
            (5, 200, r#"{"header":{"revision":5},"hash":7,"compact_revision":5}"#, Ok(7)),
            (5, 200, r#"{"header":{"revision":6},"hash":7,"compact_revision":5}"#, Err(false)),
            (9, 200, "{}", Err(false)),
            (9, 400, FUTURE, Err(true)),
            (9, 400, "mvcc: required revision has been compacted\n", Err(false)),
            (9, 503, "", Err(true)),
        ] {
            let cluster = ClusterId(1);
            let request =
                HashRequest { cluster, revision, compacted: 5, accepts_unconfirmed: false };
            let response = CallResponse { status, headers: Vec::new(), body: body.into() };
            let parsed = request.parse(&Ok(response)).map_err(|no_hash| no_hash.is_transient);
            assert_eq!(parsed, expected, "{body}");
        }
    }
}
