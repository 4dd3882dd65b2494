//! The leader's side of a [move](super::move_request): it publishes a member's new peer URLs once it has
//! reached that member at one of them, and then at none of the listed ones.
//!
//! The order matters: a member that is still starting responds nowhere, not even at a listed URL that works.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::peer::members::report::{ClusterMatch, MembersReport};
use crate::raft::EntryKind;
use crate::state::cluster::json::ConfChangeContext;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};

/// This leaves time for one lost SYN. The old address usually drops all packets.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MoveChecks {
    checks: BTreeMap<MemberId, MoveCheck>,
    /// Why the last check of a member has failed, until its next request.
    obstacles: BTreeMap<MemberId, String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct MoveCheck {
    term: u64,
    listed: Vec<Url>,
    claimed: Vec<Url>,
    /// The calls in flight. `None` until those of this stage are sent.
    calls: Option<BTreeMap<CallId, Url>>,
    /// Whether the member has responded at a claimed URL, so that the listed ones are tried.
    is_reached: bool,
}

impl MoveChecks {
    /// Begins a check, unless one runs. Returns what is known to keep the member from moving.
    pub(crate) fn request(&mut self, cx: &Context, id: MemberId, urls: Vec<Url>) -> Option<String> {
        let cluster = &cx.state.cluster;
        let member = cluster.members.get(&id).filter(|_| cx.is_established_leader())?;
        if member.has_exactly_peer_urls(&urls) {
            return None;
        }
        if let Some(other) = cluster.iter().find(|it| it.id != id && it.has_any_peer_url(&urls)) {
            let other = other.id;
            return Some(format!(
                "member {other} is listed at that URL. If its machine is gone, run: quorate member \
                 remove {other}"
            ));
        }
        if !cx.mode().is_pure() || !cluster.allows_peer_urls(&urls) {
            return Some(
                "not all members can apply the change: use 'quorate member update'".into(),
            );
        }
        if urls.iter().any(Url::is_unspecified) {
            return Some("peers cannot reach a wildcard address: correct the flag".into());
        }
        let (term, listed) = (cx.raft.term(), member.peer_urls.clone());
        self.checks.entry(id).or_insert(MoveCheck {
            term,
            listed,
            claimed: urls,
            calls: None,
            is_reached: false,
        });
        self.obstacles.remove(&id)
    }

    /// Sends the calls of new checks, and proposes the changes that have passed theirs.
    pub(crate) fn advance(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        self.checks.retain(|id, check| {
            let member = cx.state.cluster.members.get(id).filter(|it| it.peer_urls == check.listed);
            let Some(member) = member.filter(|_| cx.raft.leads() && cx.raft.term() == check.term)
            else {
                return false;
            };
            plant!(PublishUnreachedUrl, check.is_reached = true);
            let urls = if check.is_reached { &check.listed } else { &check.claimed };
            let calls = check.calls.get_or_insert_with(|| {
                let ask = |url: &Url| {
                    let call = Call::get(format!("{url}/members"), TlsRole::Peer, CALL_TIMEOUT);
                    (fx.http_for(Owner::MoveChecks, call), url.clone())
                };
                urls.iter().map(ask).collect()
            });
            let is_done = calls.is_empty();
            // After another change, the member asks again.
            if is_done && check.is_reached && !cx.raft.change_is_pending() {
                let moved = Member { peer_urls: check.claimed.clone(), ..member.clone() };
                publish(cx, moved, fx);
            }
            !is_done
        });
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let found = self.checks.iter_mut().find_map(|(id, check)| {
            let url = check.calls.as_mut()?.remove(&call)?;
            Some((*id, check, url))
        });
        let Some((id, check, url)) = found else { return };
        let report = MembersReport::of(result);
        let is_member = report.running().is_some_and(|info| {
            info.responder == Some(id) && info.compare(cx.cluster_key()) == ClusterMatch::Same
        });
        plant!(MoveReachedMember if check.is_reached, return);
        let may_reach = check.calls.as_ref().is_some_and(|calls| !calls.is_empty());
        let obstacle = match (check.is_reached, is_member) {
            (false, true) => {
                (check.is_reached, check.calls) = (true, None);
                return;
            }
            (false, false) if !may_reach => format!(
                "the leader does not reach this member at {url} ({}): check -listen-peer-urls, DNS, \
                 firewalls and its peer certificate",
                report.describe()
            ),
            (true, true) => format!("member {id} still responds at {url}"),
            (_, false) => return,
        };
        self.checks.remove(&id);
        self.obstacles.insert(id, obstacle);
    }
}

fn publish(cx: &mut Context, member: Member, fx: &mut Effects<'_>) {
    let (node, urls) = (member.id, member.peer_urls.clone());
    let context = ConfChangeContext { member, promote: false }.encode().into();
    let change =
        ConfChange { id: cx.next_request_id(), kind: ConfChangeKind::UpdateNode, node, context };
    cx.propose_entry(EntryKind::ConfChange, change.encode());
    if cx.raft.change_is_pending() {
        fx.log(Note::MemberMoved { member: node, urls });
    }
}
