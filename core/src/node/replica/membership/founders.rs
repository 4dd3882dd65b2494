//! Keeps dialling the founders in the list of a member with `-auto-join`, once none of them is a member.
//!
//! An empty founder looks for its cluster only among the other founders, and among the members that
//! dial it. Members dial only each other. So a cluster without a founder, as after a forced start of a
//! later member, would be invisible to the founders, and they would form it again.

use alloc::format;
use alloc::vec::Vec;
use core::slice;

use serde::{Deserialize, Serialize};

use crate::base::http::Call;
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::internal::{Effects, Notice, Output};
use crate::node::boot::peer_poll::PeerPoll;
use crate::node::replica::context::Context;
use crate::peer::headers::{LocalMember, NO_RECEIVER, StreamKind};
use crate::state::cluster::Cluster;
use crate::state::cluster::list::{InitialCluster, describe_members};

/// As often as members dial each other, because a founder listens only briefly before it forms.
const DIAL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FounderDialer {
    /// The members of the list, with the IDs that they had if they were founders. Empty without
    /// `-auto-join`.
    listed: Vec<Member>,
    poll: PeerPoll<Url, ()>,
}

impl FounderDialer {
    pub(crate) fn new(config: &Config) -> Self {
        // A member with data ignores a malformed list.
        let list = config.given_initial_cluster().and_then(|it| InitialCluster::parse(it).ok());
        let listed = list.zip(config.auto_join_token()).map(|(list, token)| list.members(&token));
        Self { listed: listed.unwrap_or_default(), poll: PeerPoll::new(DIAL_INTERVAL, []) }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.poll.deadline()
    }

    /// Starts the dials that are due. `local` is this member, as its requests describe it.
    pub(crate) fn advance(&mut self, cx: &Context, local: &LocalMember<'_>, fx: &mut Effects<'_>) {
        let absent = absent_founders(&self.listed, local.cluster);
        let is_member = local.cluster.members.contains_key(&local.member);
        if absent.is_empty() || !is_member || planted!(ForgetFounders) {
            return self.poll.retain(|_, ()| false);
        }
        if self.poll.peers().is_empty() {
            let founders = absent.iter().map(|it| describe_members(slice::from_ref(it))).collect();
            let members = describe_members(&Vec::from_iter(local.cluster.iter().cloned()));
            fx.out.push(Output::Notice(Notice::FoundersAbsent { founders, members }));
        }
        for url in absent.iter().flat_map(|founder| &founder.peer_urls) {
            self.poll.add_due(url.clone(), (), cx.now);
        }
        self.poll.ask_due(cx.now, |url, ()| {
            let target = format!("{url}{}", StreamKind::Message.path(local.member));
            let timeout = cx.config.election_timeout * 2;
            let headers = local.stream_headers(NO_RECEIVER);
            fx.http_for(
                Owner::Founders,
                Call { headers, ..Call::get(target, TlsRole::Peer, timeout) },
            )
        });
    }

    /// Ends a dial. Its response says nothing that this member may act on.
    pub(crate) fn handle_response(&mut self, now: Instant, call: CallId) {
        if let Some((url, ())) = self.poll.finish(call) {
            self.poll.retry(url, now);
        }
    }
}

/// The founders that `cluster` has removed, unless a member has the URL of any of its founders.
///
/// An ID proves that a listed member was a founder of this very cluster. So a backup that is restored
/// elsewhere, which forgets all IDs, does not dial the founders of the original.
fn absent_founders<'a>(listed: &'a [Member], cluster: &Cluster) -> Vec<&'a Member> {
    let is_removed = |it: &&Member| cluster.removed.contains(&it.id);
    let is_founder = |it: &&Member| is_removed(it) || cluster.members.contains_key(&it.id);
    let is_used = |url| cluster.iter().any(|member| member.peer_urls.contains(url));
    if listed.iter().filter(is_founder).flat_map(|founder| &founder.peer_urls).any(is_used) {
        return Vec::new();
    }
    listed.iter().filter(is_removed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(list: &str, token: &str) -> Vec<Member> {
        InitialCluster::parse(list).unwrap().members(token)
    }

    #[test]
    fn founders_are_absent_only_if_they_were_removed_and_none_has_returned() {
        const FOUNDERS: &str = "a=http://a:1,b=http://b:1";
        for (list, current, has_removed, expected) in [
            (FOUNDERS, "x=http://x:1", true, 2),
            ("a=http://a:1,b=http://b:1,x=http://x:1", "x=http://x:1", true, 2),
            (FOUNDERS, "a=http://y:1,x=http://x:1", true, 2),
            (FOUNDERS, "b=http://b:1,x=http://x:1", true, 0),
            (FOUNDERS, "x=http://x:1", false, 0),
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
