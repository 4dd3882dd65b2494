//! The request with which a process with `-auto-join` asks for a place in a running cluster.
//!
//! `GET` asks whether the leader would admit the process, and `POST` has it admitted. Both get the
//! response of `GET /members?quorum=true`, which is confirmed only if the leader agrees. With `PUT`, a
//! member with data asks the leader to publish its new peer URLs.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use sha2::{Digest as _, Sha256};

use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;

/// The path of the request, on the peer port.
pub const JOIN_PATH: &str = "/quorate/join";

/// The status of the response if a process has reached its own port.
pub(crate) const STATUS_OWN_REQUEST: u16 = 508;

/// Set in the response to a `GET` if the sender would replace a learner that only a client may promote.
/// The sender repeats that, because the cluster forgets it if a `POST` ends after the removal.
pub(crate) const STANDBY_HEADER: &str = "x-quorate-standby";

/// Names the silent member that the sender would succeed, now or after a longer silence.
pub(crate) const SUCCEEDS_HEADER: &str = "x-quorate-succeeds";

/// Set if the sender was not removed by an operator, but has made way for another member.
pub(crate) const READMITS_HEADER: &str = "x-quorate-readmits";

/// Says why the leader does not publish the URLs of a `PUT`.
pub(crate) const MOVE_OBSTACLE_HEADER: &str = "x-quorate-move-obstacle";

/// Set in a refusal if the member has another `-initial-cluster-token`. Only this shows that its
/// cluster is not the sender's.
pub(crate) const OTHER_TOKEN_HEADER: &str = "x-quorate-other-token";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JoinRequest {
    pub(crate) name: String,
    pub(crate) urls: Vec<Url>,
    /// See [`process_id`].
    pub(crate) process: String,
    /// The member that was last listed at these URLs. A delayed request cannot remove its successor.
    pub(crate) replaces: Option<MemberId>,
    /// The URLs in the sender's `-initial-cluster` or SRV records.
    pub(crate) listed: Vec<Url>,
    /// The removed member that the sender was, or else those whose places it has waited for.
    pub(crate) former: BTreeSet<MemberId>,
    /// The sender of a `PUT`.
    pub(crate) moves: Option<MemberId>,
    /// Whether a response has had [`STANDBY_HEADER`].
    pub(crate) is_standby: bool,
}

impl JoinRequest {
    /// The query string, which ends with a proof that the sender knows the cluster token.
    pub(crate) fn encode(&self, token: &str) -> String {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("name", &self.name)
            .append_pair("process", &self.process)
            .extend_pairs(self.urls.iter().map(|url| ("url", url.as_str())))
            .extend_pairs(self.replaces.map(|id| ("replaces", id.to_string())))
            .extend_pairs(self.listed.iter().map(|url| ("listed", url.as_str())))
            .extend_pairs(self.former.iter().map(|id| ("former", id.to_string())))
            .extend_pairs(self.moves.map(|id| ("moves", id.to_string())))
            .extend_pairs(self.is_standby.then_some(("standby", "true")))
            .finish();
        format!("{query}&proof={}", keyed_hash(token.as_bytes(), &query))
    }

    /// Returns `None` unless the query is well-formed, and was encoded with this token.
    pub(crate) fn decode(query: &str, token: &str) -> Option<Self> {
        let (query, proof) = query.rsplit_once("&proof=")?;
        // The time of a comparison of digests reveals nothing about the expected proof.
        if Sha256::digest(proof) != Sha256::digest(keyed_hash(token.as_bytes(), query)) {
            return None;
        }
        let mut request = Self::default();
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*key {
                "name" => request.name = value.into(),
                "process" => request.process = value.into(),
                "url" => request.urls.push(Url::parse(&value).and_then(Url::into_peer_url).ok()?),
                "replaces" => request.replaces = Some(MemberId::parse_hex(&value)?),
                "listed" => request.listed.push(Url::parse(&value).ok()?),
                "former" => _ = request.former.insert(MemberId::parse_hex(&value)?),
                "moves" => request.moves = Some(MemberId::parse_hex(&value)?),
                "standby" => request.is_standby = true,
                _ => {}
            }
        }
        request.urls.sort_unstable();
        (!request.name.is_empty() && !request.urls.is_empty()).then_some(request)
    }

    /// Whether the process with this [ID](process_id) has sent the query, with whichever token.
    pub(crate) fn is_from(query: &str, process: &str) -> bool {
        form_urlencoded::parse(query.as_bytes()).any(|(key, id)| key == "process" && id == process)
    }

    pub(crate) fn has_url(&self, url: &Url) -> bool {
        self.urls.iter().any(|own| own.canonical() == url.canonical())
    }

    pub(crate) fn has_exactly(&self, urls: &[Url]) -> bool {
        urls.len() == self.urls.len() && urls.iter().all(|url| self.has_url(url))
    }

    /// Whether the sender's list names a URL of the member.
    pub(crate) fn lists(&self, member: &Member) -> bool {
        member.has_any_peer_url(&self.listed)
    }

    pub(crate) fn shares_url_with(&self, member: &Member) -> bool {
        member.has_any_peer_url(&self.urls)
    }
}

/// Distinguishes a process from others with the same flags.
pub(crate) fn process_id(entropy: &[u8; 32]) -> String {
    keyed_hash(entropy, "process")
}

/// SHA-256 of a fixed-length key and the text. The truncation prevents length extension.
fn keyed_hash(key: &[u8], text: &str) -> String {
    let hash = Sha256::new().chain_update(Sha256::digest(key)).chain_update(text).finalize();
    format!("{:032x}", u128::from_be_bytes(core::array::from_fn(|at| hash[at])))
}
