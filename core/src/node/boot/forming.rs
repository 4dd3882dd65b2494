//! A founder's part of the boot sequence, for a program that drives it alone.
//!
//! The node does not use this type. Both run the same survey and the same decision.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::decision::decide;
use super::survey::founder::{Founder, OtherList};
use super::survey::listing::JoinInfo;
use super::survey::{BootSurvey, Role, SurveySettings};
use crate::base::decision::Decision;
use crate::base::disk::DiskOps;
use crate::base::error::Refusal;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, ClusterId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::Effects;
use crate::peer::members::report::MembersReport;
use crate::state::cluster::identity::Incarnation;
use crate::state::cluster::list::InitialCluster;

/// Polls the peers, and decides when this member may form the cluster.
#[derive(Debug)]
pub struct ClusterFormation {
    owner: LogOwner,
    survey: BootSurvey,
}

/// The next step after a response from a peer.
#[derive(Debug, PartialEq, Eq)]
pub enum FormDecision {
    /// Keep polling.
    Wait,
    /// Form the cluster: all peers are ready.
    Form,
    /// The peers have already formed the cluster, and wait for this member.
    Late,
    /// Like `Late`, but the SRV records have changed since the peers formed the cluster. Holds the
    /// member list that they used.
    Earlier(InitialCluster),
    /// A cluster with another ID runs at the listed URLs, and this member was added to it.
    Join(JoinInfo),
    /// Do not start.
    Refuse(Refusal),
}

impl ClusterFormation {
    /// Prepares to poll all `members` except `own`, which is this member. `directory` is the path
    /// and the incarnation of its data directory.
    pub fn new(
        own: Member,
        members: impl IntoIterator<Item = Member>,
        cluster: ClusterId,
        directory: (String, Incarnation),
        now: Instant,
    ) -> Self {
        let (data_dir, incarnation) = directory;
        let members: Vec<Member> = members.into_iter().collect();
        let founder = Founder {
            listens_until: now + Founder::listen_time(members.len(), Duration::ZERO, false),
            local: own,
            members,
            cluster,
            incarnation,
            may_join: false,
            srv_token: None,
        };
        let settings = SurveySettings { data_dir, ..SurveySettings::default() };
        Self {
            owner: founder.owner(),
            survey: BootSurvey::new(Role::Founder(founder), settings, now),
        }
    }

    /// Lets this member join a running cluster to which it was added.
    #[must_use]
    pub const fn with_may_join(mut self, may_join: bool) -> Self {
        if let Role::Founder(founder) = &mut self.survey.role {
            founder.may_join = may_join;
        }
        self
    }

    /// Sets the cluster token if the list comes from DNS. The records may have just changed, and
    /// peers may have formed the cluster from the earlier list.
    #[must_use]
    pub fn with_srv_token(mut self, token: Option<String>) -> Self {
        if let Role::Founder(founder) = &mut self.survey.role {
            founder.srv_token = token;
        }
        self
    }

    /// The IDs of this member and its cluster, which the WAL records as its owner.
    pub const fn owner(&self) -> LogOwner {
        self.owner
    }

    /// The incarnations of the other members that are ready or running.
    pub fn incarnations(&self) -> BTreeMap<MemberId, Incarnation> {
        self.survey.incarnations()
    }

    /// Returns the requests that are due, each with an ID from `next_call`.
    pub fn due_requests(
        &mut self,
        now: Instant,
        mut next_call: impl FnMut() -> CallId,
    ) -> Vec<(CallId, Call)> {
        let mut calls = Vec::new();
        self.survey.advance(now);
        self.survey.ask(now, |request| {
            let call = next_call();
            calls.push((call, request));
            call
        });
        calls
    }

    /// When [`ClusterFormation::due_requests`] must be called next, or the decision or a report is due.
    pub fn deadline(&self) -> Option<Instant> {
        self.survey.deadline()
    }

    /// Returns a log event with the missing peers and the causes, if one is due and has changed.
    pub fn report(&mut self, now: Instant) -> Option<Note> {
        self.survey.advance(now);
        let Decision::Wait(cause) = decide(&self.survey.facts(now)) else { return None };
        Some(self.survey.record_wait(cause)?.log_event())
    }

    /// One message for each peer that has a different list.
    pub fn differences(&self) -> Vec<String> {
        self.survey.differences()
    }

    /// Handles the result of an HTTP call.
    pub fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
    ) -> FormDecision {
        if !self.survey.has_sent(call) {
            return FormDecision::Wait;
        }
        let report = result.map_or_else(MembersReport::Silent, |it| MembersReport::parse(&it));
        // A response to a founder has no effects.
        let (mut ops, mut last_call, mut out) = (DiskOps::default(), 0, Vec::new());
        self.survey.handle_report(
            now,
            call,
            report,
            &mut Effects::new(&mut ops, &mut last_call, &mut out),
        );
        self.decision(now)
    }

    /// Decides from the responses so far.
    pub fn decision(&self, now: Instant) -> FormDecision {
        match decide(&self.survey.facts(now)) {
            Decision::Form => FormDecision::Form,
            Decision::StartLate => FormDecision::Late,
            Decision::AdoptList(peer) => match self.survey.other_list(peer) {
                OtherList::Earlier(list) => FormDecision::Earlier(list),
                OtherList::Current(joined) => FormDecision::Join(joined),
            },
            Decision::Refuse(cause) => FormDecision::Refuse(self.survey.describe_refusal(cause)),
            _ => FormDecision::Wait,
        }
    }

    /// Records that a member with the same cluster ID has contacted this member.
    pub fn record_contact(&mut self, from: MemberId) {
        self.survey.record_contact(Instant::default(), from, &[]);
    }

    /// The members that have contacted this member, but are not on the list.
    pub const fn unlisted(&self) -> &BTreeSet<MemberId> {
        self.survey.unlisted()
    }
}

#[cfg(test)]
mod tests;
