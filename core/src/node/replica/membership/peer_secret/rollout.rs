//! The leader draws the peer secret, lends it to all members, and then has it enforced.
//!
//! Each of its calls carries the secret, so one poll of `/members` both lends it and shows who has
//! saved it. The first entry has the hash, and waits until every member could apply it. The second one
//! enforces it, and waits until every member has the secret: any of them may be needed for a quorum
//! while all others are down.

use alloc::format;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, MemberId};
use crate::base::member::Member;
use crate::base::owner::Owner;
use crate::base::peer_secret::{PeerSecret, SecretHash, SecretRecord, SecretReport};
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::node::replica::context::Context;
use crate::peer::members::report::MembersReport;
use crate::peer::poll::PeerPoll;
use crate::state::entry::safeguard::SafeguardEntry;

/// The first rounds come quickly, because the client that has enabled auth waits for them.
const ROUNDS: Retry = Retry::backoff(Duration::from_millis(5), Duration::from_secs(2));

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Rollout(Option<Step>);

/// The work towards the next entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Step {
    term: u64,
    /// The applied record, which that entry replaces.
    record: Option<SecretRecord>,
    /// The last report from each URL.
    poll: PeerPoll<(MemberId, Url), Option<SecretReport>>,
    rounds: Retry,
    /// Whether any peer port admits strangers, or has done so before.
    is_needed: bool,
    is_logged: bool,
}

/// The peers that must have the secret before it is enforced. A member that has never run borrows it
/// when it joins.
fn running_peers(cx: &Context) -> impl Iterator<Item = &Member> {
    cx.other_members().filter(|peer| peer.has_started() || cx.links.has_stream(peer.id))
}

impl Rollout {
    /// `spare` is the secret to draw. `holds_current` says whether this member has the recorded one.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        spare: Option<PeerSecret>,
        holds_current: bool,
        own: SecretReport,
        fx: &mut Effects<'_>,
    ) {
        let (record, term) = (cx.secret_record(), cx.raft.term());
        let has_work = cx.is_established_leader()
            && cx.mode().is_pure()
            && match record {
                Some(SecretRecord { hash: SecretHash::REVOKED, .. }) => true,
                // A peer that enforces the old secret could never learn of a new one.
                Some(SecretRecord { is_enforced: true, .. }) => {
                    !holds_current && running_peers(cx).next().is_none()
                }
                _ => cx.restricts_clients(),
            };
        self.0.take_if(|step| !has_work || (step.term, step.record) != (term, record));
        if !has_work {
            return;
        }
        let step = self.0.get_or_insert_with(|| Step::new(cx));
        if step.is_logged {
            return;
        }
        step.ask(cx, fx);
        let mut reports = step.poll.peers().values().flatten().chain([&own]);
        step.is_needed |= reports.any(|report| report.admits_strangers);
        let hash = match record {
            Some(record) if holds_current => {
                Some(record.hash).filter(|hash| own.saved == Some(*hash))
            }
            _ => spare.map(|secret| secret.hash()),
        };
        if let Some(hash) = hash.filter(|_| step.is_needed)
            && step.awaited(cx, holds_current.then_some(hash)).is_empty()
        {
            let is_enforced = holds_current || running_peers(cx).next().is_none();
            step.is_logged = cx
                .propose_safeguard(SafeguardEntry::PeerSecret(SecretRecord { hash, is_enforced }));
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let Some(Step { poll, .. }) = &mut self.0 else { return };
        let Some((key, ())) = poll.finish(call) else { return };
        let report = MembersReport::of(result);
        let info = report.running_in(cx.cluster_key()).filter(|info| info.responder == Some(key.0));
        if let Some(state) = poll.peer_mut(&key) {
            *state = info.and_then(|info| info.peer_secret);
        }
    }

    /// The members that keep this leader from closing a port that admits strangers.
    pub(super) fn awaited(&self, cx: &Context) -> Vec<MemberId> {
        let step = self.0.as_ref().filter(|step| step.is_needed);
        step.map(|step| step.awaited(cx, step.record.map(|it| it.hash))).unwrap_or_default()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.as_ref().filter(|step| !step.is_logged)?.rounds.deadline()
    }
}

impl Step {
    fn new(cx: &Context) -> Self {
        let (record, mut rounds) = (cx.secret_record(), ROUNDS);
        rounds.schedule_at(cx.now);
        let poll = PeerPoll::once([]);
        Self {
            term: cx.raft.term(),
            record,
            poll,
            rounds,
            is_needed: record.is_some(),
            is_logged: false,
        }
    }

    fn ask(&mut self, cx: &Context, fx: &mut Effects<'_>) {
        if !self.rounds.take_due(cx.now) {
            return;
        }
        self.rounds.schedule(cx.now);
        let urls = running_peers(cx)
            .flat_map(|peer| peer.peer_urls.iter().map(|url| (peer.id, url.clone())));
        let keys = Vec::from_iter(urls);
        self.poll.retain(|key, _| keys.contains(key));
        for key in keys {
            self.poll.add_due(key, None, cx.now);
        }
        self.poll.ask_idle(|(_, url), _| {
            let call = Call::get(format!("{url}/members"), TlsRole::Peer, cx.request_timeout());
            fx.http_for(Owner::PeerSecret, call)
        });
    }

    /// The peers that have sent no report, or have not saved the secret with this `hash`.
    fn awaited(&self, cx: &Context, hash: Option<SecretHash>) -> Vec<MemberId> {
        plant!(EnforceSecretEarly, return Vec::new());
        let is_ready = |peer: MemberId| {
            let reports = self.poll.peers().iter().filter(|((id, _), _)| *id == peer);
            reports.filter_map(|(_, report)| *report).any(|it| hash.is_none() || it.saved == hash)
        };
        running_peers(cx).map(|peer| peer.id).filter(|peer| !is_ready(*peer)).collect()
    }
}
