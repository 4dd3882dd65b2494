//! The one poller of a starting process. It fills the [table of observations](observations), and
//! condenses that to the facts for the [decision](super::decision).
//!
//! Each [`Role`] has a module that chooses its peers, and finds the members and URLs in their responses.
//! The rules for what those prove are in [`evidence`](super::decision::evidence).

pub(super) mod applicant;
pub(super) mod founder;
pub(super) mod joiner;
pub(super) mod listing;
pub(super) mod lone;
mod observations;
mod refusal_text;
mod requests;
pub(super) mod restart;
#[cfg(test)]
mod tests;
mod wait_text;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::decision::evidence::caller;
use super::decision::facts::{Caller, Facts, Founding};
use super::decision::{blocks, doubt};
use super::sources::list_check::HostLookups;
use crate::base::decision::WaitCause;
use crate::base::dns::DnsResult;
use crate::base::id::{CallId, MemberId};
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::interface::Effects;
use crate::peer::members::report::MembersReport;
use crate::peer::poll::PeerPoll;
use crate::state::cluster::identity::Incarnation;
use applicant::{Applicant, ApplicationStage};
use founder::{Founder, OtherList};
use joiner::Joiner;
use listing::JoinInfo;
use lone::LoneMember;
use observations::{BootQuery, MAX_CALLERS, Observations, Target};
use restart::{Forcer, Restarter};
pub(crate) use wait_text::BootWait;

/// The facts that follow from time alone are read at this interval, and a wait is described anew.
const TICK: Duration = Duration::from_millis(500);

/// How often a forced start asks its peers. It counts ticks, so that a paused process still asks.
const FORCE_TICKS: u32 = 5;

/// How long an added member retries calls that time out: a minute. A wrong address times out too, so
/// the member then exits, as etcd does after its first call.
const JOIN_TICKS: u32 = 120;

/// The shortest time between two log events about a wait.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// What the directory and the flags make of a process.
#[derive(Debug)]
pub(super) enum Role {
    Restarter(Restarter),
    Alone(LoneMember),
    Forcer(Box<Forcer>),
    Founder(Founder),
    /// A founder with `-initial-cluster-form majority`.
    HastyFounder,
    Joiner(Joiner),
    /// A removed member, or a process with `-auto-join`. That may be a founder too.
    Applicant(Box<Applicant>, Option<Founder>),
}

/// The settings that all roles need.
#[derive(Debug, Default)]
pub(super) struct SurveySettings {
    pub(super) data_dir: String,
    pub(super) listen_peer_urls: Vec<Url>,
    pub(super) listen_client_urls: Vec<Url>,
    /// See [`Config::peer_slack`](crate::Config::peer_slack).
    pub(super) slack: Duration,
    pub(super) election_timeout: Duration,
}

#[derive(Debug)]
pub(super) struct BootSurvey {
    pub(super) role: Role,
    settings: SurveySettings,
    seen: Observations,
    poll: PeerPoll<Target, ()>,
    /// The reports whose host names are being resolved.
    resolving: Vec<(Target, MembersReport, HostLookups)>,
    /// The time of the last [`Self::advance`].
    now: Instant,
    ticks: u32,
    /// The current wait, and the tick in which it was described.
    wait: Option<(BootWait, u32)>,
    logged: Option<(BootWait, Instant)>,
}

impl BootSurvey {
    pub(super) fn new(role: Role, settings: SurveySettings, now: Instant) -> Self {
        let mut poll = PeerPoll::new(TICK, []);
        poll.schedule_round(now);
        let (seen, resolving, wait, logged) = Default::default();
        let mut survey =
            Self { role, settings, seen, poll, resolving, now, ticks: 0, wait, logged };
        survey.update_targets(now);
        survey
    }

    pub(super) const fn founder(&self) -> Option<&Founder> {
        match &self.role {
            Role::Founder(founder) | Role::Applicant(_, Some(founder)) => Some(founder),
            _ => None,
        }
    }

    pub(super) fn applicant(&self) -> Option<&Applicant> {
        if let Role::Applicant(applicant, _) = &self.role { Some(applicant) } else { None }
    }

    /// Lets an applicant form the cluster too. The responses about any earlier list no longer count.
    pub(super) fn set_founder(&mut self, founder: Founder) {
        if let Role::Applicant(_, slot) = &mut self.role {
            *slot = Some(founder);
            let lists =
                self.seen.reports.iter_mut().filter(|((query, _), _)| *query == BootQuery::Members);
            lists.for_each(|(_, report)| *report = None);
        }
    }

    /// Brings the table up to date with the time and with the role. This precedes each decision.
    pub(super) fn advance(&mut self, now: Instant) {
        self.now = now;
        self.update_targets(now);
        if self.poll.take_due_round(now) {
            self.poll.schedule_round(now);
            self.ticks = self.ticks.saturating_add(1);
            self.repeat_forced_calls(now);
        }
    }

    /// Gives the table a row for each target of the role, and no other.
    fn update_targets(&mut self, now: Instant) {
        let mut targets = match &self.role {
            Role::Restarter(restarter) => restarter.targets(&self.seen),
            Role::Alone(lone) => lone.targets(),
            Role::Forcer(forcer) => forcer.targets(&self.seen),
            Role::Joiner(joiner) => joiner.targets(),
            Role::Applicant(applicant, _) => applicant.targets(),
            Role::Founder(_) | Role::HastyFounder => Vec::new(),
        };
        targets.extend(self.founder().into_iter().flat_map(|it| it.targets(&self.seen)));
        self.seen.reports.retain(|target, _| targets.contains(target));
        self.poll.retain(|target, ()| targets.contains(target));
        for target in targets {
            if !self.seen.reports.contains_key(&target) {
                self.seen.reports.insert(target.clone(), None);
                self.poll.add_due(target, (), now);
            }
        }
    }

    /// When to call [`Self::advance`] next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let listened = self.founder().map(|it| it.listens_until).filter(|_| self.is_listening());
        self.poll.deadline().into_iter().chain(listened).min()
    }

    /// Whether this founder must still tell its peers that a dial may be on its way.
    pub(super) fn is_listening(&self) -> bool {
        self.founder().is_some_and(|founder| self.now < founder.listens_until)
    }

    pub(super) fn has_sent(&self, call: CallId) -> bool {
        self.poll.is_in_flight(call)
    }

    /// Handles the result of a call. A joining member resolves host names through `fx`.
    pub(super) fn handle_report(
        &mut self,
        now: Instant,
        call: CallId,
        report: MembersReport,
        fx: &mut Effects<'_>,
    ) {
        let Some((target, ())) = self.poll.finish(call) else { return };
        match &mut self.role {
            Role::Applicant(applicant, _) => applicant.finish_application(call, &report),
            Role::Joiner(joiner) => {
                let lookups = HostLookups::begin(joiner.hosts_to_resolve(&report), fx);
                if !lookups.is_done() {
                    return self.resolving.push((target, report, lookups));
                }
            }
            _ => {}
        }
        self.record(now, target, report);
    }

    pub(super) fn handle_dns(&mut self, now: Instant, call: CallId, answer: &DnsResult) {
        for (target, report, mut lookups) in mem::take(&mut self.resolving) {
            lookups.handle_dns(call, answer.clone());
            match &mut self.role {
                Role::Joiner(joiner) if lookups.is_done() => {
                    joiner.resolved.insert(target.1.clone(), lookups.resolved);
                    self.record(now, target, report);
                }
                _ => self.resolving.push((target, report, lookups)),
            }
        }
    }

    fn record(&mut self, now: Instant, target: Target, report: MembersReport) {
        if !self.seen.reports.contains_key(&target) {
            return;
        }
        if let Some(pause) = self.pause_after(target.0) {
            self.poll.retry_at(target.clone(), now + pause);
        }
        let (query, url) = &target;
        let founding = if *query == BootQuery::Place { self.founding(now) } else { None };
        match (&mut self.role, query) {
            (Role::Joiner(joiner), _) => joiner.remember(url, &report),
            (Role::Forcer(forcer), BootQuery::Members | BootQuery::Confirmed) => {
                forcer.remember(url, &report);
            }
            // The peers get their whole time after this.
            (Role::Forcer(_), BootQuery::Identity) => {
                self.ticks = 0;
                self.poll.schedule_round(now);
            }
            (Role::Applicant(applicant, _), BootQuery::Place) => {
                applicant.remember(now, url, &report);
                if let Some(info) = report.running()
                    && !applicant.is_own(url)
                {
                    let search = applicant.search(now, &self.seen, founding.as_ref());
                    if doubt(&search, &applicant.offer(now, &self.seen, url, info)).is_none() {
                        applicant.add_members(now, info);
                    }
                }
            }
            _ => {}
        }
        self.seen.reports.insert(target, Some(report));
        self.update_targets(now);
    }

    /// Records a dial from a member with the cluster ID of the list.
    pub(super) fn record_contact(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        let Some(founder) = self.founder() else { return };
        if from == founder.local.id || founder.others().any(|other| other.id == from) {
            return;
        }
        if self.seen.unlisted.len() < MAX_CALLERS {
            self.seen.unlisted.insert(from);
        }
        self.record_dial(now, from, urls);
    }

    /// Records a dial from a member of any cluster.
    pub(super) fn record_dial(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        self.seen.record_dial(now, self.settings.slack, from, urls);
        if let Role::Applicant(applicant, _) = &mut self.role {
            applicant.add_caller(from, urls);
        }
    }

    /// The callers that have dialled with the cluster ID of the list.
    pub(super) const fn unlisted(&self) -> &BTreeSet<MemberId> {
        &self.seen.unlisted
    }

    fn callers(&self, now: Instant) -> BTreeMap<MemberId, Caller> {
        let asked = self.applicant().into_iter().flat_map(Applicant::callers_with_data);
        let with_data = BTreeSet::from_iter(self.seen.unlisted.iter().copied().chain(asked));
        let classify = |id: &MemberId| {
            let dial = self.seen.dials.get(id).filter(|dial| now < dial.until);
            let may_share_token =
                self.applicant().zip(dial).is_some_and(|(it, dial)| !it.is_stranger(&dial.urls));
            Some((*id, caller(with_data.contains(id), dial.is_some(), may_share_token)?))
        };
        self.seen.dials.keys().chain(&with_data).filter_map(classify).collect()
    }

    /// The callers that keep this founder from forming. The other founders must wait for them too.
    pub(super) fn blocking_callers(&self) -> BTreeSet<MemberId> {
        let Some(founder) = self.founder() else { return BTreeSet::new() };
        let is_sole = founder.others().next().is_none();
        let blocking = self.callers(self.now).into_iter().filter(|(_, it)| blocks(*it, is_sole));
        blocking.map(|(id, _)| id).collect()
    }

    fn founding(&self, now: Instant) -> Option<Founding> {
        Some(self.founder()?.facts(now, &self.seen, self.callers(now).into_values().collect()))
    }

    pub(super) fn facts(&self, now: Instant) -> Facts {
        let seen = &self.seen;
        match &self.role {
            Role::Restarter(restarter) => restarter.facts(seen),
            Role::Alone(lone) => lone.facts(seen),
            Role::Forcer(forcer) => forcer.facts(seen, self.forced_ticks_left() == 0),
            Role::Founder(_) => Facts::Found(self.founding(now).expect("the role is a founder's")),
            Role::HastyFounder => Facts::FoundUnasked,
            Role::Joiner(joiner) => joiner.facts(seen, self.ticks < JOIN_TICKS),
            Role::Applicant(applicant, _) => applicant.facts(now, seen, self.founding(now)),
        }
    }

    /// Distant peers get more ticks, so that their responses arrive before the end.
    fn forced_ticks_left(&self) -> u32 {
        (FORCE_TICKS + self.settings.slack.div_duration_f32(TICK) as u32).saturating_sub(self.ticks)
    }

    /// The incarnations of the other members, for a founder that starts.
    pub(super) fn incarnations(&self) -> BTreeMap<MemberId, Incarnation> {
        self.founder().map(|founder| founder.incarnations(&self.seen)).unwrap_or_default()
    }

    /// The voters that run etcd, for a founder that starts late.
    pub(super) fn etcd_voters(&self) -> Vec<Member> {
        self.founder().map(|founder| founder.etcd_voters(&self.seen)).unwrap_or_default()
    }

    /// The list that a founder has decided to adopt from this peer.
    pub(super) fn other_list(&self, peer: usize) -> OtherList {
        let found =
            self.founder().and_then(|it| it.find_in(self.seen.evidence(BootQuery::Members, peer)));
        found.and_then(|(_, list)| list).expect("the peer has this founder in another list")
    }

    /// The place that a joining member has decided to take from this peer.
    pub(super) fn listed_place(&self, peer: usize) -> JoinInfo {
        let Role::Joiner(joiner) = &self.role else { unreachable!("only an added member joins") };
        joiner.evidence(&self.seen, peer).expect("the peer lists this member")
    }

    /// The place that the leader has granted.
    pub(super) fn into_granted_place(self) -> JoinInfo {
        let Role::Applicant(applicant, _) = self.role else {
            unreachable!("no other role applies")
        };
        let ApplicationStage::Granted(joined) = applicant.admission else {
            unreachable!("it was admitted")
        };
        joined
    }

    /// Records that the decision is to wait. Returns the wait, if it is time to log it.
    pub(super) fn record_wait(&mut self, cause: WaitCause) -> Option<&BootWait> {
        if self.wait.as_ref().is_none_or(|(it, tick)| it.cause != cause || *tick != self.ticks) {
            self.wait = Some((self.describe_wait(cause), self.ticks));
        }
        let wait = self.lasting_wait()?;
        let is_news =
            |(last, at): &(BootWait, Instant)| last != wait && self.now >= *at + LOG_INTERVAL;
        if !self.logged.as_ref().is_none_or(is_news) {
            return None;
        }
        Some(&self.logged.insert((wait.clone(), self.now)).0)
    }

    pub(super) fn wait_cause(&self) -> Option<WaitCause> {
        self.wait.as_ref().map(|(wait, _)| wait.cause)
    }

    /// The current wait, unless it is one that every start has.
    pub(super) fn lasting_wait(&self) -> Option<&BootWait> {
        // The leader needs longer to consent than a peer needs to list its members.
        let min_ticks = if self.wait_cause()? == WaitCause::Admission { 2 } else { 1 };
        let (wait, tick) = self.wait.as_ref()?;
        (*tick >= min_ticks && !wait.missing.is_empty()).then_some(wait)
    }
}
