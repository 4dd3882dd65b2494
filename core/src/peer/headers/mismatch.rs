//! Diagnoses peer requests from members of another cluster.
//!
//! The operator must find the wrong `-initial-cluster` or data directory, so both members log both
//! cluster IDs, both member lists and the likely reason. A member sends its member list only when
//! it rejects a request because the cluster ID differs, or with its first request after being
//! rejected.
//!
//! Only members that run Quorate send an incarnation (the random ID of their data directory).

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use percent_encoding::{CONTROLS, utf8_percent_encode};

use super::{CLUSTER_ID, LocalMember, MEMBERS, header, join_urls};
use super::{sender_cluster, sender_id, sender_intro, sender_peer_urls};
use crate::base::http::RequestHead;
use crate::base::id::{ClusterId, MemberId};
use crate::base::member::Member;
use crate::base::secret::redact;
use crate::base::url::Url;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::version::Version;

/// Longer member lists are truncated, both when sent and when received.
const MAX_LIST_LEN: usize = 1024;
const MISMATCH_STATUS: u16 = 412;

impl LocalMember<'_> {
    /// The member list header, for the next stream request after a cluster ID mismatch.
    pub fn member_list_header(&self) -> (String, String) {
        (MEMBERS.into(), self.member_list())
    }

    /// Returns the sender of a request from another cluster, and an explanation for the operator.
    /// Returns `None` for this cluster, and for a Quorate member that has not sent its list yet.
    pub(crate) fn foreign_sender(&self, head: &RequestHead) -> Option<(MemberId, String)> {
        let from = sender_id(head)?;
        let remote = sender_cluster(head)?;
        let list = header(head, MEMBERS);
        if remote == self.cluster_id || sender_intro(head).incarnation.is_some() && list.is_none() {
            return None;
        }
        let urls = sender_peer_urls(head);
        let address = if urls.is_empty() { "an unknown address".into() } else { join_urls(&urls) };
        let list = list.map(|list| sanitize(&redact(list)));
        let members_clause = list.as_ref().map(|list| format!(" with the members {list}"));
        let cause = format!(
            "it belongs to cluster {remote} at {address}{}, and this member to cluster {} with the \
             members {}; {}",
            members_clause.unwrap_or_default(),
            self.cluster_id,
            self.member_list(),
            self.mismatch_reason(&urls, list.as_deref())
        );
        Some((from, cause))
    }

    /// Returns the sender and its handshake headers, if it is an etcd member without the v2 API.
    pub(crate) fn unsupported_sender(
        &self,
        head: &RequestHead,
    ) -> Option<(MemberId, Introduction)> {
        let from = sender_id(head)?;
        let intro = sender_intro(head);
        let unsupported = intro.incarnation.is_none()
            && intro.server.and_then(Version::incompatibility).is_some();
        (unsupported && self.cluster.members.contains_key(&from)).then_some((from, intro))
    }

    /// Returns the sender if it has this cluster's ID, but is not a current or removed member.
    pub(crate) fn unlisted_sender(&self, head: &RequestHead) -> Option<MemberId> {
        let from = sender_id(head)?;
        let known =
            self.cluster.members.contains_key(&from) || self.cluster.removed.contains(&from);
        (sender_cluster(head)? == self.cluster_id && !known).then_some(from)
    }

    /// Explains a peer's response to the operator, if it reports a cluster ID mismatch.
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
        let members_clause = list.as_ref().map(|list| format!(" with the members {list}"));
        let reason = list.and_then(|list| similar_list_reason(&list, &self.member_list())).unwrap_or(
            "one of the two members was started with the data of another cluster, or with another \
             -initial-cluster or -initial-cluster-token",
        );
        Some(format!(
            "unexpected status {status}: cluster ID mismatch: it belongs to cluster {remote}{}, \
             and this member to cluster {} with the members {}; {reason}",
            members_clause.unwrap_or_default(),
            self.cluster_id,
            self.member_list()
        ))
    }

    /// The likely reason why a member of another cluster with these URLs contacts this member.
    fn mismatch_reason(&self, urls: &[Url], list: Option<&str>) -> String {
        if let Some(reason) = list.and_then(|list| similar_list_reason(list, &self.member_list())) {
            return reason.into();
        }
        let has_url = |member: &&Member| member.peer_urls.iter().any(|url| urls.contains(url));
        match self.cluster.iter().find(has_url) {
            Some(member) => format!(
                "it has the address of {}, a member of this cluster: it was started with the data \
                 of another cluster, or with another -initial-cluster or -initial-cluster-token",
                member.name
            ),
            None => "its -initial-cluster lists an address of this cluster, or its data directory \
                contains one"
                .into(),
        }
    }

    /// The members by name and URL, as a header value.
    pub(super) fn member_list(&self) -> String {
        let pairs = self.cluster.iter().flat_map(|member| {
            member.peer_urls.iter().map(move |url| format!("{}={url}", member.name))
        });
        sanitize(&pairs.collect::<Vec<_>>().join(","))
    }
}

const SAME_LIST_REASON: &str = "both clusters have the same list: they were formed with different \
                         tokens (-initial-cluster-token), or one of them was restored from a \
                         backup";

/// Escapes control characters and truncates, so that a list fits into a header or a log line.
fn sanitize(list: &str) -> String {
    let mut text = utf8_percent_encode(list, CONTROLS).to_string();
    if text.len() > MAX_LIST_LEN {
        text.truncate(MAX_LIST_LEN);
        text.push_str("...");
    }
    text
}

/// Why two clusters have different IDs, if their lists have the same addresses.
fn similar_list_reason(one: &str, other: &str) -> Option<&'static str> {
    if same_urls(one, other) {
        return Some(SAME_LIST_REASON);
    }
    same_urls(&one.to_ascii_lowercase(), &other.to_ascii_lowercase())
        .then_some("the lists differ only in letter case, but IDs depend on the spelling")
}

fn same_urls(one: &str, other: &str) -> bool {
    let url_set = |list: &str| -> BTreeSet<String> {
        let urls = list.split(',').filter_map(|pair| pair.split_once('='));
        urls.map(|(_, url)| url.to_string()).collect()
    };
    url_set(one) == url_set(other)
}
