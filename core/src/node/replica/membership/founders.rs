//! Keeps dialling the founders in the list of a member with `-auto-join`, once none of them is a member.
//!
//! An empty founder looks for its cluster only among the other founders, and among the members that
//! dial it. Members dial only each other. So a cluster without a founder, as after a forced start of a
//! later member, would be invisible to the founders, and they would form it again.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::Call;
use crate::base::id::{CallId, MemberId};
use crate::base::member::Member;
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::internal::{Effects, Notice, Output};
use crate::node::boot::peer_poll::PeerPoll;
use crate::node::replica::context::Context;
use crate::peer::headers::{LocalMember, StreamKind};
use crate::state::cluster::list::{InitialCluster, describe_members};

/// As often as members dial each other, because a founder listens only briefly before it forms.
const DIAL_INTERVAL: Duration = Duration::from_millis(100);

/// No member has this ID, so every process refuses the stream. The refusal tells it about the sender.
const NO_RECEIVER: MemberId = MemberId(0);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FounderDialer {
    /// The name of the founder at each listed URL. Empty without `-auto-join`.
    founders: Vec<(String, Url)>,
    poll: PeerPoll<Url, ()>,
}

impl FounderDialer {
    pub(crate) fn new(config: &Config) -> Self {
        // A member with data ignores a malformed list.
        let list = config.given_initial_cluster().filter(|_| config.auto_join_token().is_some());
        let list = list.and_then(|it| InitialCluster::parse(it).ok()).unwrap_or_default();
        let founders = list
            .iter()
            .flat_map(|(name, urls)| urls.iter().map(move |url| (name.into(), url.clone())));
        Self { founders: founders.collect(), poll: PeerPoll::new(DIAL_INTERVAL, []) }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.poll.deadline()
    }

    /// Starts the dials that are due. `local` is this member, as its requests describe it.
    pub(crate) fn advance(&mut self, cx: &Context, local: &LocalMember<'_>, fx: &mut Effects<'_>) {
        if !self.are_all_absent(local) || planted!(ForgetFounders) {
            return self.poll.retain(|_, ()| false);
        }
        if self.poll.peers().is_empty() {
            self.founders.iter().for_each(|(_, url)| self.poll.add_due(url.clone(), (), cx.now));
            let founders =
                self.founders.iter().map(|(name, url)| format!("{name}={url}")).collect();
            let members = describe_members(&Vec::from_iter(local.cluster.iter().cloned()));
            fx.out.push(Output::Notice(Notice::FoundersAbsent { founders, members }));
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

    /// Whether there are founders, and the cluster of `local` has none of them. A list may name a
    /// member by another address, so an equal name counts too.
    fn are_all_absent(&self, local: &LocalMember<'_>) -> bool {
        let is_founder = |member: &Member| {
            self.founders
                .iter()
                .any(|(name, url)| member.name == *name || member.peer_urls.contains(url))
        };
        !self.founders.is_empty()
            && local.cluster.members.contains_key(&local.member)
            && !local.cluster.iter().any(is_founder)
    }
}
