//! What members of different clusters tell each other when they meet.
//!
//! An operator must find out which list or which directory is wrong, mostly at three in the
//! morning. So both members report both IDs, both lists and the likely reason. A member sends its
//! list only if it explains something: with a refusal, or with the first request after one.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use percent_encoding::{CONTROLS, utf8_percent_encode};

use super::{
    CLUSTER_ID, LocalMember, MEMBERS, SERVER_FROM, header, sender_intro, sender_peer_urls,
};
use crate::base::http::{Reply, RequestHead};
use crate::base::id::{ClusterId, MemberId};
use crate::base::secret::redact;
use crate::base::url::Url;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::Version;

/// How many bytes of a list are sent, or read.
const MAX_LIST_LEN: usize = 1024;

/// The status with which a member of another cluster is refused.
const MISMATCH_STATUS: u16 = 412;

impl LocalMember<'_> {
    /// The header that a request for a stream has if the peer has refused this member as one of
    /// another cluster.
    pub fn introduction(&self) -> (String, String) {
        (MEMBERS.into(), self.member_list())
    }

    /// Adds the list of this cluster to the refusal of a member of another one.
    pub(super) fn with_member_list(&self, mut refusal: Reply) -> Reply {
        refusal.headers.push((MEMBERS, self.member_list()));
        refusal
    }

    /// The sender of a request from another cluster, and an explanation for the operator. `None` if
    /// the sender is of this cluster, or is a member of Quorate that has not sent its list yet.
    pub fn foreign_sender(&self, head: &RequestHead) -> Option<(MemberId, String)> {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from))?;
        let remote = header(head, CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id))?;
        let list = header(head, MEMBERS);
        if remote == self.cluster_id || sender_intro(head).incarnation.is_some() && list.is_none() {
            return None;
        }
        let urls = sender_peer_urls(head);
        let address = match urls.first() {
            Some(_) => urls.iter().map(Url::to_string).collect::<Vec<_>>().join(", "),
            None => "an unknown address".into(),
        };
        let list = list.map(|list| sanitize(&redact(&list)));
        let with = list.as_ref().map(|list| format!(" with the members {list}"));
        let cause = format!(
            "it belongs to cluster {remote} at {address}{}, and this member to cluster {} with the \
             members {}; {}",
            with.unwrap_or_default(),
            self.cluster_id,
            self.member_list(),
            self.mismatch_reason(&urls, list.as_deref())
        );
        Some((from, cause))
    }

    /// The sender of a request that was refused because its release of etcd has no v2 API, and what
    /// it says about itself.
    pub fn unsupported_sender(&self, head: &RequestHead) -> Option<(MemberId, Introduction)> {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from))?;
        let intro = sender_intro(head);
        let unsupported = intro.incarnation.is_none()
            && intro.server.and_then(Version::incompatibility).is_some();
        (unsupported && self.cluster.members.contains_key(&from)).then_some((from, intro))
    }

    /// The sender of a request for this cluster, if this member does not know it as a member,
    /// present or removed.
    pub fn unlisted(&self, head: &RequestHead) -> Option<MemberId> {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from))?;
        let remote = header(head, CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id))?;
        let known =
            self.cluster.members.contains_key(&from) || self.cluster.removed.contains(&from);
        (remote == self.cluster_id && !known).then_some(from)
    }

    /// Explains to the operator why a peer has refused this member, if the peer is of another
    /// cluster. `None` if the answer says something else.
    pub fn explain_cluster_mismatch(
        &self,
        status: u16,
        header: impl Fn(&str) -> Option<String>,
    ) -> Option<String> {
        let remote = header(CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id))?;
        if status != MISMATCH_STATUS || remote == self.cluster_id {
            return None;
        }
        let list = header(MEMBERS).map(|list| sanitize(&redact(&list)));
        let with = list.as_ref().map(|list| format!(" with the members {list}"));
        let reason = match &list {
            Some(list) if same_urls(list, &self.member_list()) => SAME_LIST_REASON,
            _ => {
                "one of the two members was started with the data of another cluster, or with \
                 another -initial-cluster or -initial-cluster-token"
            }
        };
        Some(format!(
            "it answered with status {status}: cluster ID mismatch: it belongs to cluster \
             {remote}{}, and this member to cluster {} with the members {}; {reason}",
            with.unwrap_or_default(),
            self.cluster_id,
            self.member_list()
        ))
    }

    /// Why a member of another cluster with these URLs contacts this one.
    fn mismatch_reason(&self, urls: &[Url], list: Option<&str>) -> String {
        if list.is_some_and(|list| same_urls(list, &self.member_list())) {
            return SAME_LIST_REASON.into();
        }
        let known = self
            .cluster
            .iter()
            .find(|member| member.peer_urls.iter().any(|url| urls.contains(url)));
        match known {
            Some(member) => format!(
                "it has the address of {}, a member of this cluster: it was started with the data \
                 of another cluster, or with another -initial-cluster or -initial-cluster-token",
                member.name
            ),
            None => "its -initial-cluster lists an address of this cluster, or its data \
                     directory remembers one"
                .into(),
        }
    }

    /// The members by name and URL, fit for a header.
    fn member_list(&self) -> String {
        let pairs = self.cluster.iter().flat_map(|member| {
            member.peer_urls.iter().map(move |url| format!("{}={url}", member.name))
        });
        sanitize(&pairs.collect::<Vec<_>>().join(","))
    }
}

const SAME_LIST_REASON: &str = "both clusters have the same list: they were formed with different \
                         tokens (-initial-cluster-token), or one of them was restored from a \
                         backup";

/// Makes a list fit for one line: escapes control characters, and cuts what is too long.
fn sanitize(list: &str) -> String {
    let mut text = utf8_percent_encode(list, CONTROLS).to_string();
    if text.len() > MAX_LIST_LEN {
        text.truncate(MAX_LIST_LEN);
        text.push_str("...");
    }
    text
}

/// Whether both lists have the same URLs.
fn same_urls(one: &str, other: &str) -> bool {
    let url_set = |list: &str| -> BTreeSet<String> {
        let urls = list.split(',').filter_map(|pair| pair.split_once('='));
        urls.map(|(_, url)| url.to_string()).collect()
    };
    url_set(one) == url_set(other)
}
