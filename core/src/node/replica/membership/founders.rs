//! Keeps dialling the founders in the list of a member with `-auto-join`, once none of them is a member.
//!
//! An empty founder looks for its cluster only among the other founders, and among the members that
//! dial it. Members dial only each other. So a cluster without a founder, as after a forced start of a
//! later member, would be invisible to the founders, and they would form it again.
//!
//! A dial claims nothing. The founders ask the caller, and decide whether its cluster is theirs.

use alloc::format;
use alloc::vec::Vec;
use core::slice;

use serde::{Deserialize, Serialize};

use crate::base::dns::DnsResult;
use crate::base::http::Call;
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::interface::Effects;
use crate::node::boot::sources::srv::FounderLookup;
use crate::node::replica::context::Context;
use crate::peer::headers::{LocalMember, NO_RECEIVER, StreamKind};
use crate::peer::poll::PeerPoll;
use crate::state::cluster::Cluster;
use crate::state::cluster::list::{InitialCluster, describe_members};
use crate::storage::origin::OriginKind;

/// As often as members dial each other, because a founder listens only briefly before it forms.
const DIAL_INTERVAL: Duration = Duration::from_millis(100);

/// As for the dial of a stream, and it gets the same slack. A founder listens for about that long.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FounderDialer {
    /// The members of the list, with the IDs that they had if they were founders. Empty without
    /// `-auto-join`.
    listed: Vec<Member>,
    /// Set with `-auto-join`, if the list comes from SRV records.
    lookup: Option<FounderLookup>,
    poll: PeerPoll<Url, ()>,
}

impl FounderDialer {
    pub(crate) fn new(config: &Config) -> Self {
        // A member with data ignores a malformed list.
        let list = config.given_initial_cluster().and_then(|it| InitialCluster::parse(it).ok());
        let token = config.auto_join_token();
        Self {
            lookup: if token.is_some() { FounderLookup::new(config) } else { None },
            listed: list.zip(token).map(|(list, token)| list.members(&token)).unwrap_or_default(),
            poll: PeerPoll::new(DIAL_INTERVAL, []),
        }
    }

    /// Whether the member has `-auto-join` and a list.
    pub(crate) const fn is_enabled(&self) -> bool {
        !self.listed.is_empty() || self.lookup.is_some()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let lookup = self.lookup.as_ref().and_then(FounderLookup::deadline);
        self.poll.deadline().into_iter().chain(lookup).min()
    }

    /// Starts the dials that are due. `local` is this member, as its requests describe it.
    pub(crate) fn advance(&mut self, cx: &Context, local: &LocalMember<'_>, fx: &mut Effects<'_>) {
        let member = local.cluster.members.get(&local.member);
        if let Some(lookup) = &mut self.lookup {
            if let Some(member) = member
                && may_be_unlisted(&cx.origin.kind, local.cluster)
            {
                lookup.advance(cx.now, &member.peer_urls, fx);
            } else {
                lookup.pause();
                self.listed.clear();
            }
        }
        let mut absent = absent_founders(&self.listed, local.cluster);
        plant!(ForgetFounders, absent.clear());
        if member.is_none() {
            absent.clear();
        }
        self.poll.retain(|url, ()| absent.iter().any(|founder| founder.peer_urls.contains(url)));
        if absent.is_empty() {
            return;
        }
        if self.poll.peers().is_empty() {
            let founders = absent.iter().map(|it| describe_members(slice::from_ref(it))).collect();
            let members = describe_members(&Vec::from_iter(local.cluster.iter().cloned()));
            fx.log(Note::FoundersAbsent { founders, members });
        }
        for url in absent.iter().flat_map(|founder| &founder.peer_urls) {
            self.poll.add_due(url.clone(), (), cx.now);
        }
        self.poll.ask_due(cx.now, |url, ()| {
            let target = format!("{url}{}", StreamKind::Message.path(local.member));
            let headers = local.stream_headers(NO_RECEIVER);
            fx.http_for(
                Owner::Founders,
                Call { headers, ..Call::get(target, TlsRole::Peer, DIAL_TIMEOUT) },
            )
        });
    }

    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) {
        if let Some((urls, is_listed)) =
            self.lookup.as_mut().and_then(|it| it.handle_dns(now, call, answer, fx))
        {
            let founder = |url: Url| Member {
                id: NO_RECEIVER,
                name: url.host().into(),
                peer_urls: Vec::from([url]),
                client_urls: Vec::new(),
                learner: false,
            };
            // The founders ask a member that has a record.
            self.listed = urls.into_iter().filter(|_| !is_listed).map(founder).collect();
        }
    }

    /// Ends a dial. Its response says nothing that this member may act on.
    pub(crate) fn handle_response(&mut self, now: Instant, call: CallId) {
        if let Some((url, ())) = self.poll.finish(call) {
            self.poll.retry(url, now);
        }
    }
}

/// Whether the SRV records may name no member. A restart must not query DNS otherwise. Members join
/// through the records, so only a forced start or a restore takes a cluster out of them unnoticed.
fn may_be_unlisted(origin: &OriginKind, cluster: &Cluster) -> bool {
    match origin {
        OriginKind::Forced { .. } => true,
        OriginKind::Other => cluster.members.len() == 1,
        OriginKind::Formed { .. } | OriginKind::Duplicate(_) => false,
    }
}

/// The listed members whose URLs no member has, unless a member has the URL of a founder.
///
/// The list of a later member may also name later members, which the founders do not ask. The IDs tell
/// them apart. A restored cluster knows none of those IDs, so all listed members count as its founders.
fn absent_founders<'a>(listed: &'a [Member], cluster: &Cluster) -> Vec<&'a Member> {
    let is_known =
        |it: &Member| cluster.removed.contains(&it.id) || cluster.members.contains_key(&it.id);
    let is_used = |url: &Url| {
        let used = || cluster.iter().flat_map(|member| &member.peer_urls);
        used().any(|it| it == url) || used().any(|it| it.canonical() == url.canonical())
    };
    let is_present = |it: &Member| it.peer_urls.iter().any(is_used);
    let knows_ids = listed.iter().any(is_known);
    if listed.iter().filter(|it| is_known(it) || !knows_ids).any(is_present) {
        return Vec::new();
    }
    listed.iter().filter(|it| !is_present(it)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(list: &str, token: &str) -> Vec<Member> {
        InitialCluster::parse(list).unwrap().members(token)
    }

    #[test]
    fn founders_are_absent_only_if_no_member_has_the_url_of_one() {
        const FOUNDERS: &str = "a=http://a:1,b=http://b:1";
        for (list, current, has_removed, expected) in [
            (FOUNDERS, "x=http://x:1", true, 2),
            ("a=http://a:1,b=http://b:1,x=http://x:1", "x=http://x:1", true, 2),
            (FOUNDERS, "a=http://y:1,x=http://x:1", true, 2),
            (FOUNDERS, "b=http://b:1,x=http://x:1", true, 0),
            (FOUNDERS, "b=http://B:1", true, 0),
            ("a=http://a:1,b=http://b:1,c=http://c:1", "x=http://x:1", true, 3),
            (FOUNDERS, "x=http://x:1", false, 2),
            (FOUNDERS, "a=http://a:1", false, 0),
        ] {
            let mut cluster: Cluster = members(current, "later").into_iter().collect();
            if has_removed {
                cluster.removed.extend(members(FOUNDERS, "t").iter().map(|founder| founder.id));
            }
            let absent = absent_founders(&members(list, "t"), &cluster).len();
            assert_eq!(absent, expected, "{list} {current} {has_removed}");
        }
    }
}
