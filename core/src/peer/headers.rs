//! The headers of peer requests: what a sender sets, and what a receiver checks before the body.
//!
//! The checks use etcd's order and messages, because etcd peers act on both. A 403 makes the sender
//! shut down, and a 410 makes it stop dialling.

mod mismatch;
mod reply;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::http::{Method, Reply, RequestHead};
use crate::base::id::{ClusterId, MemberId};
use crate::base::tls::Certificate;
use crate::base::url::Url;
use crate::raft::{Body, Message};
use crate::state::cluster::Cluster;
use crate::state::cluster::boots::KnownPeer;
use crate::state::cluster::identity::{Introduction, Nonce};
use crate::state::cluster::version::{DEFAULT_VERSION, Version, VersionProfile};

/// The ID of the sender; on every request.
pub(crate) const SERVER_FROM: &str = "X-Server-From";
/// The version of the sender; on every request, and on replies that open a stream.
pub(crate) const SERVER_VERSION: &str = "X-Server-Version";
/// The lowest cluster version that the sender supports; on every request.
pub(crate) const MIN_CLUSTER_VERSION: &str = "X-Min-Cluster-Version";
/// The ID of the cluster; on every request and every reply.
pub(crate) const CLUSTER_ID: &str = "X-Etcd-Cluster-ID";
/// The ID of the receiver; on requests for a stream.
pub(crate) const RAFT_TO: &str = "X-Raft-To";
/// The peer URLs of the sender; on every request, if they are known.
pub const PEER_URLS: &str = "X-PeerURLs";
/// Replaces [`PEER_URLS`] in a dial to [`NO_RECEIVER`]. The receiver must not ask the sender for a
/// place, because its cluster may be a copy.
pub(crate) const CALLER_URLS: &str = "X-Quorate-Caller-URLs";
/// The incarnation (the random ID of a data directory) that the receiver has on record for the
/// sender; on a 412, if the sender has presented another one.
pub(crate) const KNOWN_INCARNATION: &str = "X-Quorate-Known-Incarnation";
/// The member list, by name and URL; exchanged to explain a cluster ID mismatch.
pub const MEMBERS: &str = "X-Quorate-Members";

/// The receiver in a dial that only makes its sender known. No member has this ID, so every process
/// refuses the stream.
pub(crate) const NO_RECEIVER: MemberId = MemberId(0);

/// The path of the pipeline.
pub const PIPELINE_PATH: &str = "/raft";
/// The path of snapshots.
pub const SNAPSHOT_PATH: &str = "/raft/snapshot";
/// The prefix of the stream paths.
pub const STREAM_PREFIX: &str = "/raft/stream/";

/// The state of this member that is needed to send and to check peer requests.
#[derive(Clone, Copy, Debug)]
pub struct LocalMember<'a> {
    /// The member ID.
    pub member: MemberId,
    /// The cluster ID.
    pub cluster_id: ClusterId,
    /// The etcd versions that this member reports.
    pub personality: VersionProfile,
    /// The current membership.
    pub cluster: &'a Cluster,
    /// The Quorate-specific headers that this member sends.
    pub said: Introduction,
    /// This member's records of its peers.
    pub peers: &'a BTreeMap<MemberId, KnownPeer>,
}

/// The kinds of streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// Appends: [`MsgAppStreamDecoder`](super::stream::MsgAppStreamDecoder).
    MsgApp,
    /// All other messages: [`MessageStreamDecoder`](super::stream::MessageStreamDecoder).
    Message,
}

/// A valid request for a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamRequest {
    /// The kind of the stream.
    pub kind: StreamKind,
    /// The member that dialled the stream, and reads it.
    pub from: MemberId,
}

impl StreamKind {
    /// The path under which `reader` dials the stream.
    pub fn path(self, reader: MemberId) -> String {
        let kind = match self {
            Self::MsgApp => "msgapp",
            Self::Message => "message",
        };
        format!("{STREAM_PREFIX}{kind}/{reader}")
    }
}

impl LocalMember<'_> {
    /// The headers of a request to the pipeline of `to`.
    pub fn pipeline_headers(&self, to: MemberId) -> Vec<(String, String)> {
        self.request_headers(to, ("Content-Type", "application/protobuf".into()))
    }

    /// The headers of a request that sends a snapshot to `to`.
    pub fn snapshot_headers(&self, to: MemberId) -> Vec<(String, String)> {
        self.request_headers(to, ("Content-Type", "application/octet-stream".into()))
    }

    /// The headers of a request for a stream from `to`.
    pub fn stream_headers(&self, to: MemberId) -> Vec<(String, String)> {
        self.request_headers(to, (RAFT_TO, to.to_string()))
    }

    /// The Quorate-specific headers for `peer`, including this member's record of its history.
    pub fn intro_for(&self, peer: MemberId) -> Introduction {
        Introduction { evidence: self.peers.get(&peer).copied(), ..self.said }
    }

    fn request_headers(&self, to: MemberId, extra: (&str, String)) -> Vec<(String, String)> {
        let mut headers = Vec::from([
            (SERVER_FROM, self.member.to_string()),
            (SERVER_VERSION, self.personality.server.to_string()),
            (MIN_CLUSTER_VERSION, self.personality.min_cluster.to_string()),
            (CLUSTER_ID, self.cluster_id.to_string()),
            extra,
        ]);
        if let Some(member) = self.cluster.members.get(&self.member)
            && !member.peer_urls.is_empty()
        {
            let urls: Vec<&str> = member.peer_urls.iter().map(Url::as_str).collect();
            headers.push((if to == NO_RECEIVER { CALLER_URLS } else { PEER_URLS }, urls.join(",")));
        }
        headers.extend(self.intro_for(to).headers());
        headers.into_iter().map(|(name, value)| (name.into(), value)).collect()
    }

    /// Checks the head of `POST /raft`.
    ///
    /// # Errors
    /// The reply that rejects the request.
    pub fn check_pipeline(&self, head: &RequestHead) -> Result<(), Reply> {
        self.check_method(head, Method::Post, "POST")?;
        self.check_cluster(head)?;
        sender_id(head).map_or(Ok(()), |from| self.check_incarnation(head, from))
    }

    /// Checks the head of `POST /raft/snapshot`.
    ///
    /// # Errors
    /// The reply that rejects the request.
    pub fn check_snapshot(&self, head: &RequestHead) -> Result<(), Reply> {
        self.check_pipeline(head)
    }

    /// Checks the head of a request for a checkpoint file, and returns the requesting member.
    ///
    /// # Errors
    /// The reply that rejects the request.
    pub fn check_download(&self, head: &RequestHead) -> Result<MemberId, Reply> {
        self.check_method(head, Method::Get, "GET")?;
        self.check_cluster(head)?;
        let from = sender_id(head).filter(|from| self.cluster.members.contains_key(from));
        let from = from.ok_or_else(|| self.text_error(404, "error sender not found"))?;
        self.check_incarnation(head, from)?;
        Ok(from)
    }

    /// Checks the head of `GET /raft/stream/…`.
    ///
    /// # Errors
    /// The reply that rejects the request. A new member gets a 404 until this member has applied
    /// its addition.
    pub fn check_stream(&self, head: &RequestHead) -> Result<StreamRequest, Reply> {
        self.stream_request(head).map_err(|mut reply| {
            reply.headers.push((SERVER_VERSION, self.personality.server.to_string()));
            reply
        })
    }

    fn stream_request(&self, head: &RequestHead) -> Result<StreamRequest, Reply> {
        self.check_method(head, Method::Get, "GET")?;
        self.check_cluster(head)?;
        let rest = head.path.strip_prefix(STREAM_PREFIX).unwrap_or("");
        let (kind, from) = match rest.split_once('/') {
            Some(("msgapp", from)) => (StreamKind::MsgApp, from),
            Some(("message", from)) => (StreamKind::Message, from),
            _ => return Err(self.text_error(404, "invalid path")),
        };
        let from = MemberId::parse_hex(from).ok_or_else(|| self.text_error(404, "invalid from"))?;
        if self.cluster.removed.contains(&from) {
            return Err(self.text_error(410, "removed member"));
        }
        if header(head, SERVER_FROM).is_some_and(|value| MemberId::parse_hex(value) != Some(from)) {
            return Err(self.text_error(412, "from field mismatch"));
        }
        if from == self.member || !self.cluster.members.contains_key(&from) {
            return Err(self.text_error(404, "error sender not found"));
        }
        self.check_incarnation(head, from)?;
        if header(head, RAFT_TO).and_then(MemberId::parse_hex) != Some(self.member) {
            return Err(self.text_error(412, "to field mismatch"));
        }
        Ok(StreamRequest { kind, from })
    }

    /// Returns the sender of a message: from the header or, as with etcd 2.0, from the message if
    /// there is no header. The two must agree, unless the message was forwarded.
    ///
    /// # Errors
    /// The reply that rejects the request.
    pub fn sender(&self, head: &RequestHead, message: &Message) -> Result<MemberId, Reply> {
        let Some(header_from) = header(head, SERVER_FROM) else { return Ok(message.from) };
        let forwarded = matches!(message.body, Body::Propose { .. } | Body::TransferLeader);
        match MemberId::parse_hex(header_from) {
            Some(sender) if sender == message.from || forwarded => Ok(sender),
            _ => {
                let from = message.from;
                let error = format!("the message is from {from}, but was sent by {header_from}");
                Err(self.text_error(412, &error))
            }
        }
    }

    /// Checks that a certificate is valid for one of the peer URLs of the member `from`, or for the
    /// `claimed` URLs if that member is unknown. An absent certificate passes, because the
    /// handshake enforces whether one is required.
    ///
    /// # Errors
    /// The reply that rejects the request, with a status after which etcd keeps retrying.
    pub fn check_certificate(
        &self,
        from: MemberId,
        claimed: &[Url],
        certificate: Option<&Certificate>,
    ) -> Result<(), Reply> {
        let Some(certificate) = certificate else { return Ok(()) };
        let known = self.cluster.members.get(&from).map(|member| member.peer_urls.as_slice());
        let urls = known.unwrap_or(claimed);
        if urls.iter().any(|url| certificate.is_valid_for(url)) {
            return Ok(());
        }
        let names = certificate.names();
        let urls = join_urls(urls);
        let error = format!("the certificate is for {names}; member {from} is at {urls}");
        Err(self.text_error(401, &error))
    }

    /// Checks that the sender of a message has not been removed from the cluster.
    ///
    /// # Errors
    /// The reply that tells a removed member to shut down.
    pub fn check_sender(&self, from: MemberId) -> Result<(), Reply> {
        if self.cluster.removed.contains(&from) { Err(self.removed_sender()) } else { Ok(()) }
    }

    /// Rejects a member whose data directory was replaced: it may have lost acknowledged data.
    fn check_incarnation(&self, head: &RequestHead, from: MemberId) -> Result<(), Reply> {
        let presented = sender_intro(head).incarnation;
        match (self.peers.get(&from), presented) {
            (Some(known), Some(presented)) if known.incarnation != presented => {
                Err(self.incarnation_mismatch(known.incarnation))
            }
            _ => Ok(()),
        }
    }

    /// Whether a snapshot for `to` must go through the pipeline. etcd 2.3 accepts it nowhere else,
    /// whereas etcd 3.4 crashes if one arrives there.
    pub fn takes_snapshots_by_pipeline(&self, to: MemberId) -> bool {
        self.personality == VersionProfile::V2_3 && !self.peers.contains_key(&to)
    }

    fn check_method(&self, head: &RequestHead, method: Method, name: &str) -> Result<(), Reply> {
        if head.method == method {
            return Ok(());
        }
        let mut reply = self.text_error(405, "Method Not Allowed");
        reply.headers.push(("Allow", name.into()));
        Err(reply)
    }

    /// Checks the version first, because other versions may identify clusters differently. Quorate
    /// members pass with any version: they announce that of the cluster, which may be changing.
    /// Removed members pass too, so that they always learn of their removal.
    fn check_cluster(&self, head: &RequestHead) -> Result<(), Reply> {
        let (server, min_cluster) = sender_versions(head);
        let accepts = |(server, min)| self.personality.accepts(server, min);
        let compatible = sender_intro(head).incarnation.is_some()
            || server.zip(min_cluster).is_some_and(accepts)
            || sender_id(head).is_some_and(|from| self.cluster.removed.contains(&from));
        if !compatible {
            return Err(self.text_error(412, "incompatible version"));
        }
        if sender_cluster(head) != Some(self.cluster_id) {
            let mut reply = self.text_error(412, "cluster ID mismatch");
            reply.headers.push((MEMBERS, self.member_list()));
            return Err(reply);
        }
        // The sender's ID may be that of a member here, but what is known of that member does not apply.
        if self.other_nonce(sender_intro(head)).is_some() {
            return Err(self.text_error(412, "another cluster with the same ID"));
        }
        Ok(())
    }

    /// The nonce in a peer's introduction, if it proves that the peer is in another cluster.
    pub(crate) fn other_nonce(&self, intro: Introduction) -> Option<Nonce> {
        intro.nonce.filter(|remote| self.said.nonce.is_some_and(|local| local != *remote))
    }
}

/// Returns the server version and the lowest cluster version that a request announces. A missing
/// version counts as 2.0.0; a malformed one is `None`.
pub fn sender_versions(head: &RequestHead) -> (Option<Version>, Option<Version>) {
    let version = |name| header(head, name).map_or(Some(DEFAULT_VERSION), Version::parse);
    (version(SERVER_VERSION), version(MIN_CLUSTER_VERSION))
}

/// Returns the peer URLs that the sender announces; empty if the header is missing or malformed.
pub fn sender_peer_urls(head: &RequestHead) -> Vec<Url> {
    let urls = header(head, PEER_URLS).or_else(|| header(head, CALLER_URLS));
    urls.and_then(|urls| Url::parse_list(urls).ok()).unwrap_or_default()
}

/// Parses the Quorate-specific headers of a request.
pub fn sender_intro(head: &RequestHead) -> Introduction {
    Introduction::read(|name| head.header(name))
}

/// Whether the body of a 403 says that the message was for another member. etcd uses that status
/// for a removed sender too, but this only means that a new member has the address of an old one.
pub fn is_wrong_receiver(body: &[u8]) -> bool {
    str::from_utf8(body).is_ok_and(|body| body.contains("message to mismatch member"))
}

pub(crate) fn sender_id(head: &RequestHead) -> Option<MemberId> {
    header(head, SERVER_FROM).and_then(MemberId::parse_hex)
}

pub(crate) fn sender_cluster(head: &RequestHead) -> Option<ClusterId> {
    header(head, CLUSTER_ID).and_then(ClusterId::parse_hex)
}

fn header<'a>(head: &'a RequestHead, name: &str) -> Option<&'a str> {
    head.header(&name.to_ascii_lowercase())
}

fn join_urls(urls: &[Url]) -> String {
    urls.iter().map(Url::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
