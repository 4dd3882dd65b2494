//! Notices that this member's flags have moved it to other peer URLs, and with `-auto-join`, asks the
//! leader to [publish](super::move_checks) them.
//!
//! Only a flag that has changed since the previous start counts, because `member update` leaves an
//! unchanged one outdated. The change is pending, across restarts, until the listed URLs change too.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::move_checks::MoveChecks;
use super::origin::OriginCheck;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::note::{Note, PeerUrlMismatch};
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::peer::join::{JOIN_PATH, JoinRequest};
use crate::peer::members::report::MembersReport;
use crate::peer::poll::PeerPoll;
use crate::state::cluster::list::InitialCluster;
use crate::storage::origin::PeerUrlFlag;

const INTERVAL: Duration = Duration::from_millis(500);

const CALL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MoveRequest {
    /// Any of these URLs may lead to the leader. A member whose certificate does not fit its listed URL
    /// gets no stream, so it knows no leader, and may have missed changes of the members.
    poll: PeerPoll<Url, ()>,
    /// This member's URLs in the cluster, when it had caught up.
    listed: Option<Vec<Url>>,
    /// The last obstacle that was logged. The status has it too.
    pub(crate) obstacle: Option<String>,
}

impl Default for MoveRequest {
    fn default() -> Self {
        Self { poll: PeerPoll::new(INTERVAL, []), listed: None, obstacle: None }
    }
}

/// Compares the flag with that of the previous start, and records it.
pub(crate) fn record_flag(cx: &mut Context, origin: &mut OriginCheck, fx: &mut Effects<'_>) {
    let Some(urls) = cx.config.flagged_peer_urls() else { return };
    let previous = cx.origin.peer_url_flag.as_ref();
    let has_changed = previous.is_none_or(|previous| previous.urls != urls);
    plant!(PublishUnchangedFlag, let has_changed = true);
    if has_changed {
        // An earlier release has recorded no flag, so nothing says that this one is current.
        cx.origin.peer_url_flag = Some(PeerUrlFlag { urls, is_pending: previous.is_some() });
        origin.rewrite();
    }
    if let Some(flags) = cx.unlisted_peer_urls() {
        let member = cx.members().members[&cx.owner.member].clone();
        let is_automatic = cx.config.auto_join_token().is_some();
        let mismatch = PeerUrlMismatch { member, flags: flags.into(), is_automatic };
        fx.log(Note::PeerUrlsDiffer(Box::new(mismatch)));
    }
}

/// Whether this member has moved, and has peers, none of which reaches it.
pub(crate) fn is_out_of_reach(cx: &Context) -> bool {
    plant!(HealthyOutOfReach, return false);
    let peers = || cx.members().iter().filter(|it| it.id != cx.owner.member);
    // Peers that are down reach nobody. But a certificate for the new address gets no stream either.
    let may_run =
        |peer: &Member| cx.links.has_stream(peer.id) || !peer.learner && !cx.links.was_reached;
    cx.unlisted_peer_urls().is_some()
        && peers().any(may_run)
        && !peers().any(|peer| cx.links.is_reached_by(peer.id))
}

impl MoveRequest {
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.poll.deadline()
    }

    pub(crate) fn advance(
        &mut self,
        cx: &mut Context,
        origin: &mut OriginCheck,
        checks: &mut MoveChecks,
        fx: &mut Effects<'_>,
    ) {
        if !cx.origin.peer_url_flag.as_ref().is_some_and(|flag| flag.is_pending) {
            return;
        }
        if self.has_ended(cx) {
            cx.origin.peer_url_flag.iter_mut().for_each(|flag| flag.is_pending = false);
            origin.rewrite();
            cx.view_dirty = true;
        }
        let is_reached = match cx.raft.leader() {
            Some(leader) if leader != cx.owner.member => cx.links.is_reached_by(leader),
            _ => cx.other_members().any(|peer| cx.links.is_reached_by(peer.id)),
        };
        let (Some(urls), Some(token), false) =
            (cx.unlisted_peer_urls(), cx.config.auto_join_token(), is_reached)
        else {
            return self.poll.retain(|_, ()| false);
        };
        let name = cx.config.name.clone();
        let moves = Some(cx.owner.member);
        let request = JoinRequest { name, urls: urls.into(), moves, ..JoinRequest::default() };
        if self.poll.peers().is_empty() {
            let list =
                cx.config.given_initial_cluster().and_then(|it| InitialCluster::parse(it).ok());
            for (_, urls) in list.unwrap_or_default().iter() {
                urls.iter().for_each(|url| self.poll.add_due(url.clone(), (), cx.now));
            }
            // At its own URL, the member finds out whether it leads.
            self.poll.add_due(request.urls[0].clone(), (), cx.now);
        }
        self.add_peers(cx, cx.members().iter());
        for url in self.poll.take_due(cx.now) {
            if !request.has_url(&url) {
                let target = format!("{url}{JOIN_PATH}?{}", request.encode(&token));
                let call =
                    Call { method: Method::Put, ..Call::get(target, TlsRole::Peer, CALL_TIMEOUT) };
                self.poll.track(fx.http_for(Owner::MoveRequest, call), url, ());
                continue;
            }
            self.poll.retry(url, cx.now);
            let obstacle = checks.request(cx, cx.owner.member, request.urls.clone());
            self.report(cx, obstacle, fx);
        }
    }

    /// Whether the cluster lists the new URLs, or an operator has chosen others.
    fn has_ended(&mut self, cx: &Context) -> bool {
        let Some(own) = cx.state.cluster.members.get(&cx.owner.member).filter(|_| cx.ready) else {
            return false;
        };
        let listed = self.listed.get_or_insert_with(|| own.peer_urls.clone());
        cx.unlisted_peer_urls().is_none() || *listed != own.peer_urls
    }

    fn add_peers<'a>(&mut self, cx: &Context, members: impl Iterator<Item = &'a Member>) {
        for url in members.filter(|it| it.id != cx.owner.member).flat_map(|it| &it.peer_urls) {
            self.poll.add_due(url.clone(), (), cx.now);
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let Some((url, ())) = self.poll.finish(call) else { return };
        // The request has ended meanwhile.
        if self.poll.peers().is_empty() {
            return;
        }
        self.poll.retry(url.clone(), cx.now);
        let report = MembersReport::of(result);
        if let Some(info) = report.running_in(cx.cluster_key()) {
            self.add_peers(cx, info.members.iter());
            self.report(cx, info.move_obstacle.clone(), fx);
        } else if let MembersReport::Denied { cause, .. } = report
            // All peers usually deny for the same reason, which is logged once.
            && self.obstacle.is_none()
            && cx.other_members().any(|peer| peer.peer_urls.contains(&url))
        {
            self.report(cx, Some(format!("{url} refuses: {cause}")), fx);
        }
    }

    fn report(&mut self, cx: &mut Context, obstacle: Option<String>, fx: &mut Effects<'_>) {
        if let Some(cause) = obstacle.filter(|it| self.obstacle.as_ref() != Some(it)) {
            self.obstacle = Some(cause.clone());
            cx.view_dirty = true;
            fx.log(Note::MoveWaits { member: cx.owner.member, cause });
        }
    }
}
