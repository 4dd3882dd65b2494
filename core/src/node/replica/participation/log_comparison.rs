//! Lets the newest log win if members have started on older copies of their data.
//!
//! Raft trusts that a majority has each committed entry, and restored volume snapshots break that.
//! So a restarted member asks its peers for their logs until it is ready. It refuses a peer whose
//! commits conflict with its own. Without a leader, it derives a *vote floor*: the entry that a
//! candidate must have reached. [`rules`] has that decision.
//!
//! Nothing here is durable. The floor follows from the latest responses, so a peer that
//! disappears cannot block an election. A member with lost data stays marked on its disk until a
//! leader has restored it, so after a crash it compares again.

pub mod rules;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogId, MemberId};
use crate::base::log_summary::LogSummary;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::node::peer_activity::{self, PeerActivity};
use crate::node::replica::context::{Context, Start};
use crate::node::replica::membership::peers::KnownPeers;
use crate::peer::members::report::{ClusterInfo, ClusterMatch, MembersReport};
use crate::peer::poll::PeerPoll;
use crate::raft::Integrity;
use rules::{Circumstances, LogVerdict, MemberLog};

/// Limits the calls that unknown senders can cause.
const MAX_URLS: usize = 64;

/// For how many election timeouts the newest log is preferred, although no member is known to have
/// lost data. That is time for two campaigns. Its member may be unable to lead, so the wait must end.
const PREFERENCE_TIMEOUTS: u32 = 4;

/// How much longer it is preferred if its member is still fetching damaged data.
const REPAIR_TIME: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LogComparison {
    is_restart: bool,
    /// False at a first start, and beside etcd. The poll then only shows whether the peers are idle.
    compares_logs: bool,
    /// `None` while there is nothing to ask.
    poll: Option<PeerPoll<Url, LastCall>>,
    /// When all voters had first responded to that poll.
    complete_since: Option<Instant>,
    /// The end of the newest log that a peer was repairing, and until when an election waits for it.
    repairing: Option<(LogId, Instant)>,
    /// Whether a peer has responded that it waits for a repair.
    has_seen_repair: bool,
    /// The peers whose last response has conflicted with this member's log.
    conflicting: BTreeSet<MemberId>,
    /// Whether there is no leader, and a voter has not responded.
    is_waiting: bool,
    /// Whether all members that have responded may be older copies, too.
    may_fork: bool,
    vote_floor: LogId,
    /// Whether this member votes, although it has lost data.
    overrides_loss: bool,
    /// Whether the last verdict that needed such votes had no quorum of intact voters.
    lacks_intact_quorum: bool,
    /// The summary in the last view, while there is no leader.
    published: Option<LogSummary>,
    /// What the last call to each URL has shown.
    activity: BTreeMap<Url, PeerActivity>,
    first_campaign: FirstCampaign,
}

/// The campaign that spares a restarted cluster its first election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum FirstCampaign {
    NotDue,
    Due,
    /// It has begun, or there has been a leader. Raft's timers decide from now on.
    Over,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum LastCall {
    /// No call has ended yet.
    Pending,
    Failed,
    Succeeded(MemberId, MemberLog),
}

/// The summary of this member's log.
pub(crate) fn summarize(cx: &Context, has_lost_data: bool) -> LogSummary {
    LogSummary {
        is_discarded: cx.is_restoring,
        members_index: cx.members_index(),
        ..rules::summarize(&cx.raft, cx.ready, has_lost_data)
    }
}

impl LogComparison {
    pub(crate) fn new(start: Start) -> Self {
        Self {
            is_restart: start == Start::Restart,
            compares_logs: false,
            poll: None,
            complete_since: None,
            repairing: None,
            has_seen_repair: false,
            conflicting: BTreeSet::new(),
            is_waiting: false,
            may_fork: false,
            vote_floor: LogId::default(),
            overrides_loss: false,
            lacks_intact_quorum: false,
            published: None,
            activity: BTreeMap::new(),
            first_campaign: FirstCampaign::NotDue,
        }
    }

    pub(crate) const fn vote_floor(&self) -> LogId {
        self.vote_floor
    }

    pub(crate) const fn overrides_loss(&self) -> bool {
        self.overrides_loss
    }

    /// Whether the vote of this member may elect a log that lacks acknowledged writes.
    pub(crate) const fn may_drop_writes(&self) -> bool {
        self.overrides_loss && self.lacks_intact_quorum
    }

    pub(crate) const fn has_seen_repair(&self) -> bool {
        self.has_seen_repair
    }

    /// Whether a voter has yet to report its log.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Whether an election could part from the history of a voter that takes no part in it.
    pub(crate) const fn may_fork(&self) -> bool {
        self.may_fork
    }

    /// Whether a peer has committed other entries than this member. As a leader, it would replace
    /// what may be their last copy by its snapshot.
    pub(crate) fn conflicts_with(&self, peer: MemberId) -> bool {
        self.conflicting.contains(&peer)
    }

    /// Whether this member has no leader, and its peers have shown that no majority can be running.
    pub(crate) fn rules_out_majority(&self, cx: &Context) -> bool {
        if self.poll.is_none() || cx.raft.leader().is_some() {
            return false;
        }
        let activity = |peer: &Member| {
            let at_url = |url| self.activity.get(url).copied().unwrap_or(PeerActivity::MayServe);
            peer.peer_urls.iter().map(at_url).max().unwrap_or(PeerActivity::MayServe)
        };
        let voters = || cx.members().iter().filter(|member| !member.learner);
        let peers = Vec::from_iter(voters().filter(|it| it.id != cx.owner.member).map(activity));
        peer_activity::rules_out_majority(voters().count(), &peers)
    }

    /// Asks a peer that has just connected without a pause, if its log is still unknown.
    pub(crate) fn handle_connection(&mut self, cx: &Context, peer: MemberId) {
        let (Some(poll), Some(peer)) = (&mut self.poll, cx.members().members.get(&peer)) else {
            return;
        };
        for url in &peer.peer_urls {
            if matches!(poll.peers().get(url), Some(LastCall::Failed)) {
                poll.hasten(url, cx.now);
            }
        }
    }

    /// Campaigns once without waiting, if [`rules::first_candidate`] has chosen this member.
    pub(crate) fn campaign_if_first(&mut self, cx: &mut Context) {
        if self.first_campaign == FirstCampaign::Due && cx.raft.integrity() == Integrity::Sound {
            self.first_campaign = FirstCampaign::Over;
            if cx.config.role.leader_priority > 0 && !cx.raft.campaigns() {
                cx.raft.campaign(cx.now);
            }
        }
    }

    /// Asks an unknown caller too. It may have been added after this copy was made.
    pub(crate) fn add_caller(&mut self, now: Instant, urls: &[Url]) {
        let Some(poll) = &mut self.poll else { return };
        for url in urls.iter().take(MAX_URLS.saturating_sub(poll.peers().len())) {
            poll.add_due(url.clone(), LastCall::Pending, now);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.poll.as_ref()?.deadline()
    }

    /// Requests a view if the summary has changed without a leader, because peers then rely on it.
    pub(crate) fn refresh_summary(&mut self, cx: &mut Context, has_lost_data: bool) {
        let summary = (!cx.has_leader()).then(|| summarize(cx, has_lost_data));
        cx.view_dirty |= summary != self.published;
        self.published = summary;
    }

    /// Starts over, because this member has lost data. Earlier responses prove nothing about that.
    pub(crate) fn restart(&mut self) {
        let conflicting = core::mem::take(&mut self.conflicting);
        *self = Self { conflicting, ..Self::new(Start::Restart) };
    }

    /// Asks the peers that are due, and decides from their latest responses.
    pub(crate) fn advance(
        &mut self,
        cx: &mut Context,
        peers: &mut KnownPeers,
        has_lost_data: bool,
        fx: &mut Effects<'_>,
    ) {
        // A ready member has applied a current entry, so its log is no older copy.
        let is_settled = cx.ready || cx.is_only_voter();
        self.compares_logs = !is_settled && self.is_restart && !peers.is_mixed(cx);
        if !self.compares_logs {
            self.conflicting.clear();
        }
        if is_settled || !self.compares_logs && (cx.has_leader() || !cx.has_reported_outage()) {
            self.poll = None;
            self.activity.clear();
            return self.end_election(has_lost_data);
        }
        let poll =
            self.poll.get_or_insert_with(|| PeerPoll::new(cx.config.election_timeout / 4, []));
        add_peers(poll, cx, cx.members().iter());
        poll.ask_due(cx.now, |url, _| {
            let call = Call::get(format!("{url}/members"), TlsRole::Peer, cx.request_timeout());
            fx.http_for(Owner::LogComparison, call)
        });

        if cx.has_leader() || !self.compares_logs {
            return self.end_election(has_lost_data);
        }

        let own = MemberLog::new(summarize(cx, has_lost_data), cx.members().iter());
        let mut logs = BTreeMap::new();
        let mut has_asked_all = true;
        for call in poll.peers().values() {
            match call {
                LastCall::Pending => has_asked_all = false,
                LastCall::Failed => {}
                LastCall::Succeeded(member, log) => drop(logs.insert(*member, log)),
            }
        }
        logs.insert(cx.owner.member, &own);

        let outcome = rules::compare(&logs);
        self.is_waiting = outcome == LogVerdict::Incomplete;
        if matches!(outcome, LogVerdict::Prefer(_) | LogVerdict::Require { is_optional: true, .. })
        {
            self.complete_since.get_or_insert(cx.now);
        }
        let patience = cx.config.election_timeout * PREFERENCE_TIMEOUTS;
        let circumstances = Circumstances {
            may_prefer: self.complete_since.is_none_or(|since| cx.now.since(since) < patience),
            has_asked_all,
            knows_peers: cx.members().members.len() != 1,
            did_override: self.overrides_loss,
        };
        let stance = rules::stance(&logs, cx.owner.member, circumstances);
        (self.vote_floor, self.may_fork) = (stance.vote_floor, stance.skips_terms);
        self.overrides_loss = stance.overrides_loss;
        match outcome {
            LogVerdict::Incomplete => {
                let awaited = self.repairing.filter(|(_, until)| cx.now < *until);
                self.vote_floor = self.vote_floor.max(awaited.unwrap_or_default().0);
            }
            LogVerdict::Conflict { newest, other } => {
                let peer = if newest == cx.owner.member { other } else { newest };
                let [newest, other] = [newest, other].map(|id| cx.members().display_name(id));
                let cause = format!(
                    "the newest log, of {newest}, may lack entries that {other} has committed, so \
                     neither can continue; run 'quorate status'"
                );
                peers.refuse(cx, peer, cause, fx);
            }
            LogVerdict::Prefer(_) => {
                if self.first_campaign == FirstCampaign::NotDue
                    && rules::first_candidate(&logs) == Some(cx.owner.member)
                {
                    self.first_campaign = FirstCampaign::Due;
                }
            }
            LogVerdict::Require { newest, last, is_optional, .. } => {
                self.lacks_intact_quorum = !is_optional;
                if let Some(term) = stance.leaves_terms_up_to {
                    cx.raft.skip_past_term(cx.now, term);
                    cx.observe_leader();
                    let warning = if is_optional {
                        describe_preference(cx, newest, last)
                    } else {
                        describe_loss(cx, newest, last)
                    };
                    fx.log(Note::NewestLogWins { warning });
                }
            }
        }
        plant!(IgnoreNewerLog, self.vote_floor = LogId::default());
    }

    fn end_election(&mut self, has_lost_data: bool) {
        (self.complete_since, self.is_waiting, self.may_fork) = (None, false, false);
        self.first_campaign = FirstCampaign::Over;
        // The new leader needs the acknowledgements of this member to restore it.
        self.overrides_loss &= has_lost_data;
        if !self.overrides_loss {
            self.vote_floor = LogId::default();
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let Some(poll) = &mut self.poll else { return };
        let Some((url, ())) = poll.finish(call) else { return };
        let report = MembersReport::of(result);
        self.activity.entry(url.clone()).or_default().update(&report);
        self.has_seen_repair |= matches!(report, MembersReport::Repairing { .. });
        if !self.compares_logs {
            return poll.retry(url, cx.now);
        }
        if let MembersReport::Repairing { nonce, last: Some(last) } = report
            && cx.cluster_key().compare(None, nonce) == ClusterMatch::Same
        {
            let repair_time = REPAIR_TIME + cx.config.peer_slack() * 2;
            let until = cx.now + repair_time + cx.config.election_timeout * PREFERENCE_TIMEOUTS;
            let (newest, _) = self.repairing.get_or_insert((last, until));
            *newest = last.max(*newest);
        }
        let outcome =
            member_log(cx, &report).map_or(LastCall::Failed, |(member, summary, info)| {
                if summary.conflicts_with(&summarize(cx, false)) {
                    self.conflicting.insert(member);
                } else {
                    self.conflicting.remove(&member);
                }
                // An older copy does not know the members that were added since.
                add_peers(poll, cx, &info.members);
                LastCall::Succeeded(member, MemberLog::new(summary, &info.members))
            });
        poll.insert(url.clone(), outcome);
        if cx.has_leader() {
            poll.retry_at(url, cx.now + cx.config.election_timeout);
        } else {
            poll.retry(url, cx.now);
        }
    }
}

fn add_peers<'a>(
    poll: &mut PeerPoll<Url, LastCall>,
    cx: &Context,
    members: impl IntoIterator<Item = &'a Member>,
) {
    let peers = members.into_iter().filter(|member| member.id != cx.owner.member);
    for url in peers.flat_map(|peer| &peer.peer_urls) {
        poll.add_due(url.clone(), LastCall::Pending, cx.now);
    }
}

/// The log of a member of this cluster. A copy may be older than the cluster's nonce.
fn member_log<'a>(
    cx: &Context,
    report: &'a MembersReport,
) -> Option<(MemberId, LogSummary, &'a ClusterInfo)> {
    let info = report.running_in(cx.cluster_key())?;
    let member = info.responder.filter(|id| !cx.state.cluster.removed.contains(id))?;
    Some((member, info.log.clone()?, info))
}

fn describe_preference(cx: &Context, newest: MemberId, last: LogId) -> String {
    format!(
        "only the repaired log of {} has entry {}, so this member votes for it",
        cx.members().display_name(newest),
        last.index
    )
}

fn describe_loss(cx: &Context, newest: MemberId, LogId { term, index }: LogId) -> String {
    format!(
        "no quorum of voters has all its data, and all have responded, so the cluster \
         continues with the newest log: that of {}, which ends with entry {index} of term {term}. \
         Any acknowledged writes from entry {} on are lost. The log of this member ends with entry {}",
        cx.members().display_name(newest),
        index.saturating_add(1),
        cx.raft.log().last().index
    )
}
