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

use super::{CLUSTER_ID, Local, MEMBERS, SERVER_FROM, header, said, said_peer_urls};
use crate::base::http::{Head, Reply};
use crate::base::id::{ClusterId, MemberId};
use crate::base::secret::redact;
use crate::base::url::Url;
use crate::cluster::identity::Introduction;
use crate::cluster::version::Version;

/// How many bytes of a list are sent, or read.
const LIST_MAX: usize = 1024;

/// The status with which a member of another cluster is refused.
const MISMATCH: u16 = 412;

impl Local<'_> {
    /// The header that a request for a stream has if the peer has refused this member as one of
    /// another cluster.
    pub fn introduction(&self) -> (String, String) {
        (MEMBERS.into(), self.list())
    }

    /// Adds the list of this cluster to the refusal of a member of another one.
    pub(super) fn introduced(&self, mut refusal: Reply) -> Reply {
        refusal.headers.push((MEMBERS, self.list()));
        refusal
    }

    /// The sender of a request from another cluster, and an explanation for the operator. `None` if
    /// the sender is of this cluster, or is a member of Quorate that has not sent its list yet.
    pub fn stranger(&self, head: &Head) -> Option<(MemberId, String)> {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from))?;
        let theirs = header(head, CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id))?;
        let list = header(head, MEMBERS);
        if theirs == self.cluster_id || said(head).incarnation.is_some() && list.is_none() {
            return None;
        }
        let urls = said_peer_urls(head);
        let place = match urls.first() {
            Some(_) => urls.iter().map(Url::to_string).collect::<Vec<_>>().join(", "),
            None => "an unknown address".into(),
        };
        let list = list.map(|list| bounded(&redact(&list)));
        let with = list.as_ref().map(|list| format!(" with the members {list}"));
        let cause = format!(
            "it belongs to cluster {theirs} at {place}{}, and this member to cluster {} with the \
             members {}; {}",
            with.unwrap_or_default(),
            self.cluster_id,
            self.list(),
            self.reason(&urls, list.as_deref())
        );
        Some((from, cause))
    }

    /// The sender of a request that was refused because its release of etcd has no v2 API, and what
    /// it says about itself.
    pub fn unfit(&self, head: &Head) -> Option<(MemberId, Introduction)> {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from))?;
        let said = said(head);
        let unfit = said.incarnation.is_none() && said.server.and_then(Version::unfit).is_some();
        (unfit && self.cluster.members.contains_key(&from)).then_some((from, said))
    }

    /// The sender of a request for this cluster, if this member does not know it as a member,
    /// present or removed.
    pub fn unlisted(&self, head: &Head) -> Option<MemberId> {
        let from = header(head, SERVER_FROM).and_then(|from| MemberId::parse_hex(&from))?;
        let theirs = header(head, CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id))?;
        let known =
            self.cluster.members.contains_key(&from) || self.cluster.removed.contains(&from);
        (theirs == self.cluster_id && !known).then_some(from)
    }

    /// Explains to the operator why a peer has refused this member, if the peer is of another
    /// cluster. `None` if the answer says something else.
    pub fn told_of_another_cluster(
        &self,
        status: u16,
        header: impl Fn(&str) -> Option<String>,
    ) -> Option<String> {
        let theirs = header(CLUSTER_ID).and_then(|id| ClusterId::parse_hex(&id))?;
        if status != MISMATCH || theirs == self.cluster_id {
            return None;
        }
        let list = header(MEMBERS).map(|list| bounded(&redact(&list)));
        let with = list.as_ref().map(|list| format!(" with the members {list}"));
        let reason = match &list {
            Some(list) if same_places(list, &self.list()) => SAME_LIST,
            _ => {
                "one of the two members was started with the data of another cluster, or with \
                 another -initial-cluster or -initial-cluster-token"
            }
        };
        Some(format!(
            "it answered with status {status}: cluster ID mismatch: it belongs to cluster \
             {theirs}{}, and this member to cluster {} with the members {}; {reason}",
            with.unwrap_or_default(),
            self.cluster_id,
            self.list()
        ))
    }

    /// Why a member of another cluster with these URLs contacts this one.
    fn reason(&self, urls: &[Url], list: Option<&str>) -> String {
        if list.is_some_and(|list| same_places(list, &self.list())) {
            return SAME_LIST.into();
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
    fn list(&self) -> String {
        let pairs = self.cluster.iter().flat_map(|member| {
            member.peer_urls.iter().map(move |url| format!("{}={url}", member.name))
        });
        bounded(&pairs.collect::<Vec<_>>().join(","))
    }
}

const SAME_LIST: &str = "both clusters have the same list: they were formed with different \
                         tokens (-initial-cluster-token), or one of them was restored from a \
                         backup";

/// Makes a list fit for one line: escapes control characters, and cuts what is too long.
fn bounded(list: &str) -> String {
    let mut text = utf8_percent_encode(list, CONTROLS).to_string();
    if text.len() > LIST_MAX {
        text.truncate(LIST_MAX);
        text.push_str("...");
    }
    text
}

/// Whether both lists have the same URLs.
fn same_places(one: &str, other: &str) -> bool {
    let places = |list: &str| -> BTreeSet<String> {
        let urls = list.split(',').filter_map(|pair| pair.split_once('='));
        urls.map(|(_, url)| url.to_string()).collect()
    };
    places(one) == places(other)
}
