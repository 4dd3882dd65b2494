//! The heads of requests between peers: what a sender says, and what a receiver checks before it
//! reads the body.
//!
//! The checks have etcd's order and etcd's words, because peers of etcd act on both. A 403 makes
//! the sender shut itself down. A 410 makes it stop dialling.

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
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::{DEFAULT_VERSION, Version, VersionProfile};

/// The ID of the sender; on every request.
pub const SERVER_FROM: &str = "X-Server-From";
/// The version of the sender; on every request, and on replies that open a stream.
pub const SERVER_VERSION: &str = "X-Server-Version";
/// The lowest version of a cluster that the sender joins; on every request.
pub const MIN_CLUSTER_VERSION: &str = "X-Min-Cluster-Version";
/// The ID of the cluster; on every request and every reply.
pub const CLUSTER_ID: &str = "X-Etcd-Cluster-ID";
/// The ID of the receiver; on requests for a stream.
pub const RAFT_TO: &str = "X-Raft-To";
/// The peer URLs of the sender; on every request, if they are known.
pub const PEER_URLS: &str = "X-PeerURLs";

/// The data directory by which the receiver knows the sender; on a 412, if the sender has come with
/// another one.
pub const KNOWN_INCARNATION: &str = "X-Quorate-Known-Incarnation";

/// The members of the cluster by name and URL; between members of different clusters.
pub const MEMBERS: &str = "X-Quorate-Members";

/// The path of the pipeline.
pub const PIPELINE_PATH: &str = "/raft";
/// The path of snapshots.
pub const SNAPSHOT_PATH: &str = "/raft/snapshot";
/// The beginning of the paths of streams.
pub const STREAM_PREFIX: &str = "/raft/stream/";

/// The member that sends or receives.
#[derive(Clone, Copy, Debug)]
pub struct LocalMember<'a> {
    /// Its ID.
    pub member: MemberId,
    /// Its cluster.
    pub cluster_id: ClusterId,
    /// The release of etcd that it presents itself as.
    pub personality: VersionProfile,
    /// The members that it knows.
    pub cluster: &'a Cluster,
    /// What it tells other members of Quorate beyond that.
    pub said: Introduction,
    /// What it remembers of its peers.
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
    /// The member that dialled, and will read.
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

    /// What this member tells a peer about itself, and about that peer's past.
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
            headers.push((PEER_URLS, urls.join(",")));
        }
        headers.extend(self.intro_for(to).headers());
        headers.into_iter().map(|(name, value)| (name.into(), value)).collect()
    }

    /// Checks the head of `POST /raft`.
    ///
    /// # Errors
    /// The answer that refuses it.
    pub fn check_pipeline(&self, head: &RequestHead) -> Result<(), Reply> {
        self.check_method(head, Method::Post, "POST")?;
        self.check_cluster(head)?;
        match header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from)) {
            Some(from) => self.check_incarnation(head, from),
            None => Ok(()),
        }
    }

    /// Checks the head of `POST /raft/snapshot`.
    ///
    /// # Errors
    /// The answer that refuses it.
    pub fn check_snapshot(&self, head: &RequestHead) -> Result<(), Reply> {
        self.check_pipeline(head)
    }

    /// Checks the head of a request for a file of a checkpoint. Returns the member that asks.
    ///
    /// # Errors
    /// The answer that refuses it.
    pub fn check_download(&self, head: &RequestHead) -> Result<MemberId, Reply> {
        self.check_method(head, Method::Get, "GET")?;
        self.check_cluster(head)?;
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from));
        let from = from.filter(|from| self.cluster.members.contains_key(from));
        let from = from.ok_or_else(|| self.text_error(404, "error sender not found"))?;
        self.check_incarnation(head, from)?;
        Ok(from)
    }

    /// Checks the head of `GET /raft/stream/…`.
    ///
    /// # Errors
    /// The answer that refuses it. A member that was just added may get a 404 for a while, because
    /// this member does not know it yet.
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
        if header(head, SERVER_FROM).is_some_and(|value| MemberId::parse_hex(&value) != Some(from))
        {
            return Err(self.text_error(412, "from field mismatch"));
        }
        if from == self.member || !self.cluster.members.contains_key(&from) {
            return Err(self.text_error(404, "error sender not found"));
        }
        self.check_incarnation(head, from)?;
        let to = header(head, RAFT_TO).and_then(|to| MemberId::parse_hex(&to));
        if to != Some(self.member) {
            return Err(self.text_error(412, "to field mismatch"));
        }
        Ok(StreamRequest { kind, from })
    }

    /// Returns the sender of a message. The head names it; if not, as with etcd 2.0, the message
    /// does. Both must be the same member, except for messages that members forward for others.
    ///
    /// # Errors
    /// The answer that refuses it.
    pub fn sender(&self, head: &RequestHead, message: &Message) -> Result<MemberId, Reply> {
        let Some(header_from) = header(head, SERVER_FROM) else { return Ok(message.from) };
        let forwarded = matches!(message.body, Body::Propose { .. } | Body::TransferLeader);
        match MemberId::parse_hex(&header_from) {
            Some(sender) if sender == message.from || forwarded => Ok(sender),
            _ => {
                let from = message.from;
                Err(self.text_error(
                    412,
                    &format!("the message is from {from}, but was sent by {header_from}"),
                ))
            }
        }
    }

    /// Checks that the holder of a certificate may speak for the member `from`. The certificate
    /// must be valid for one of that member's peer URLs. If this member does not know `from`, the
    /// URLs in `said` count. Without a certificate nothing is checked: the handshake decides
    /// whether one is required.
    ///
    /// # Errors
    /// The answer that refuses it. Its status makes etcd neither stop nor give up.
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
        let urls: Vec<String> = urls.iter().map(|url| format!("{url}")).collect();
        let (names, urls) = (certificate.names(), urls.join(", "));
        Err(self.text_error(
            401,
            &format!("the certificate is for {names}; member {from} is at {urls}"),
        ))
    }

    /// Checks the sender of the message in a body.
    ///
    /// # Errors
    /// The answer that tells a removed member that it was removed.
    pub fn check_sender(&self, from: MemberId) -> Result<(), Reply> {
        if self.cluster.removed.contains(&from) { Err(self.removed_sender()) } else { Ok(()) }
    }

    /// Refuses a member that comes with another data directory than before: it has lost what it may
    /// have acknowledged.
    fn check_incarnation(&self, head: &RequestHead, from: MemberId) -> Result<(), Reply> {
        let presented = sender_intro(head).incarnation;
        match (self.peers.get(&from), presented) {
            (Some(known), Some(presented)) if known.incarnation != presented => {
                Err(self.incarnation_mismatch(known.incarnation))
            }
            _ => Ok(()),
        }
    }

    fn was_removed(&self, head: &RequestHead) -> bool {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from));
        from.is_some_and(|from| self.cluster.removed.contains(&from))
    }

    /// Whether a snapshot for `to` must go through the pipeline. etcd 2.3 takes it nowhere else,
    /// and 3.4 crashes if one comes there.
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

    /// Checks the version first, because other versions may identify clusters differently. Two
    /// kinds of senders pass with any version. Members of Quorate announce the version of the
    /// members around them, which may be changing. Removed members must learn of their removal,
    /// whatever the cluster has become since.
    fn check_cluster(&self, head: &RequestHead) -> Result<(), Reply> {
        let (server, min_cluster) = sender_versions(head);
        let accepts = |(server, min)| self.personality.accepts(server, min);
        let compatible = sender_intro(head).incarnation.is_some()
            || server.zip(min_cluster).is_some_and(accepts)
            || self.was_removed(head);
        if !compatible {
            return Err(self.text_error(412, "incompatible version"));
        }
        let cluster = header(head, CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id));
        if cluster != Some(self.cluster_id) {
            return Err(self.with_member_list(self.text_error(412, "cluster ID mismatch")));
        }
        Ok(())
    }
}

/// The server version and the lowest cluster version that a request announces. A missing one counts
/// as 2.0.0. A malformed one is `None`, and not acceptable.
pub fn sender_versions(head: &RequestHead) -> (Option<Version>, Option<Version>) {
    let version = |name| match header(head, name) {
        Some(text) => Version::parse(&text),
        None => Some(DEFAULT_VERSION),
    };
    (version(SERVER_VERSION), version(MIN_CLUSTER_VERSION))
}

/// The URLs at which the sender of a request says that it can be reached. Empty if the header is
/// missing or malformed.
pub fn sender_peer_urls(head: &RequestHead) -> Vec<Url> {
    header(head, PEER_URLS).and_then(|urls| Url::parse_list(&urls).ok()).unwrap_or_default()
}

/// What the sender of a request says beyond etcd's headers.
pub fn sender_intro(head: &RequestHead) -> Introduction {
    Introduction::read(|name| head.header(name))
}

fn header(head: &RequestHead, name: &str) -> Option<String> {
    head.header(&name.to_ascii_lowercase()).map(String::from)
}

#[cfg(test)]
mod tests;
