//! Joins a running cluster (`-initial-cluster-state existing`).
//!
//! This member asks the other listed members for the member list of the cluster. The answer must
//! match its own list, and say that this member has never started. This program must know the
//! version of the cluster. A member that lags may not know yet that this one was added. So one
//! matching answer is enough, and the start is refused only if no answer matches. Until then
//! nothing is touched, so a refusal leaves no trace.
//!
//! A member that lags may also not know that this one has started before, and has lost its data
//! since. So each member that is asked has a quorum confirm its answer (`heard.rs`). As long as no
//! quorum does, this member asks again.

mod locator;
mod response;
mod round;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::refusals;
use super::versions::{VersionCheck, VersionStatus};
use crate::base::dns::{self, DnsQuery};
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogOwner};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::interface::{Effects, Output};
use crate::node::boot::StageResult;
use crate::peer::members::CONFIRM_QUERY;
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::cluster::list::{InitialCluster, ResolvedHosts};
use locator::MemberLocator;
use response::{ClusterInfo, MembersResponse};
use round::{JoinRound, RoundResult};

/// How long a member may take to answer, as in etcd.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before all are asked again, where that may help.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A member that is about to join.
#[derive(Debug, PartialEq, Eq)]
pub struct JoinInfo {
    /// Its ID in the cluster, and the cluster's.
    pub owner: LogOwner,
    /// The members of the cluster, including this one.
    pub members: Vec<Member>,
    /// The incarnations by which the others know this member.
    pub known: Vec<Incarnation>,
}

impl JoinInfo {
    /// Returns itself, unless a member knows another data directory in this place.
    ///
    /// # Errors
    /// A member does, so the data of this one is lost.
    pub(super) fn check_incarnation(
        self,
        identity: Identity,
        config: &Config,
    ) -> Result<Self, Refusal> {
        let local = identity.incarnation;
        if self.known.iter().all(|known| *known == local) || planted!(AcceptWiped) {
            return Ok(self);
        }
        Err(refusals::already_bootstrapped(self.owner, &config.name, &config.data_dir))
    }
}

/// A join in progress.
#[derive(Debug)]
pub(super) struct ClusterJoin {
    locator: MemberLocator,
    data_dir: String,
    /// The others, with their peer URLs.
    peers: BTreeMap<String, Vec<Url>>,
    /// The members that have not answered yet, with the URL that was asked.
    calls: BTreeMap<CallId, (String, String)>,
    /// Answers that are still to be compared, with the member that was asked.
    responses: VecDeque<(String, ClusterInfo)>,
    round: JoinRound,
    /// The incarnations by which the others know this member.
    known: Vec<Incarnation>,
    /// When all are asked again.
    retry_at: Option<Instant>,
    step: JoinStep,
}

#[derive(Debug)]
enum JoinStep {
    /// Waits for an answer.
    Querying,
    /// Looks up host names.
    Resolving {
        peer: String,
        running: ClusterInfo,
        waiting: BTreeSet<(CallId, Arc<str>)>,
        resolved: ResolvedHosts,
    },
    /// Asks for the version of the cluster.
    CheckingVersion(JoinInfo, VersionCheck),
}

impl ClusterJoin {
    /// Asks the others on `list`, where this member is `name`.
    ///
    /// # Errors
    /// The list is invalid, or does not fit this member.
    pub(super) fn begin(
        config: &Config,
        list: InitialCluster,
        name: &str,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, JoinInfo>, Refusal> {
        // The token does not matter here: the cluster has assigned the IDs already.
        list.check(name, "")?;
        let locator = MemberLocator::Listed { list, name: name.into() };
        if locator.peers().is_empty() {
            return Err(no_usable_response(&[], &locator));
        }
        Ok(StageResult::Waiting(Box::new(Self::start(locator, config, fx))))
    }

    /// Asks the others in a cluster to which this member was added.
    pub(super) fn begin_found(
        config: &Config,
        joined: JoinInfo,
        fx: &mut Effects<'_>,
    ) -> Box<Self> {
        let JoinInfo { owner, members, known } = joined;
        let locator = MemberLocator::Found { owner, name: config.name.clone(), members };
        Box::new(Self { known, ..Self::start(locator, config, fx) })
    }

    /// The IDs of this member and its cluster, if it was found in one. It tells them while it asks,
    /// because another joining member may wait for its answer that it has no data.
    pub(super) const fn owner(&self) -> Option<LogOwner> {
        match &self.locator {
            MemberLocator::Found { owner, .. } => Some(*owner),
            MemberLocator::Listed { .. } => None,
        }
    }

    fn start(locator: MemberLocator, config: &Config, fx: &mut Effects<'_>) -> Self {
        let (peers, data_dir) = (locator.peers(), config.data_dir.clone());
        let (calls, responses, known) = (BTreeMap::new(), VecDeque::new(), Vec::new());
        let (round, retry_at, step) = (JoinRound::default(), None, JoinStep::Querying);
        let mut join =
            Self { locator, data_dir, peers, calls, responses, round, known, retry_at, step };
        join.query_peers(fx);
        join
    }

    fn query_peers(&mut self, fx: &mut Effects<'_>) {
        self.retry_at = None;
        self.round.begin_round();
        for (peer, urls) in &self.peers {
            for url in urls {
                let url = format!("{url}/members");
                let query = if planted!(JoinUnconfirmed) { "" } else { CONFIRM_QUERY };
                let call = send_get(&format!("{url}?{query}"), TIMEOUT, fx);
                self.calls.insert(call, (peer.clone(), url));
            }
        }
    }

    /// An HTTP call has ended.
    ///
    /// # Errors
    /// This member cannot join.
    pub(super) fn handle_response(
        mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, JoinInfo>, Refusal> {
        if let Some((peer, url)) = self.calls.remove(&call) {
            match result.and_then(|response| MembersResponse::parse(&response)) {
                Ok(MembersResponse::Running(running)) => self.responses.push_back((peer, running)),
                Ok(MembersResponse::Empty { member, cluster }) => {
                    self.round.record_empty(&peer, member, cluster);
                }
                Err(cause) => self.round.record_failure(&peer, &url, &cause),
            }
            return self.advance(now, fx);
        }
        if let JoinStep::CheckingVersion(_, versions) = &mut self.step {
            let status = versions.handle_response(now, call, result)?;
            return Ok(self.after_versions(status));
        }
        Ok(StageResult::Waiting(Box::new(self)))
    }

    /// Compares the next answer, unless one is being compared.
    fn advance(
        mut self,
        now: Instant,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, JoinInfo>, Refusal> {
        if matches!(self.step, JoinStep::Querying)
            && let Some((peer, running)) = self.responses.pop_front()
        {
            return self.compare(peer, running, now, fx);
        }
        if matches!(self.step, JoinStep::Querying) && self.calls.is_empty() {
            match self.round.outcome() {
                RoundResult::Wait => self.retry_at = Some(now + RETRY_INTERVAL),
                RoundResult::Refuse(refusal) => return Err(refusal),
                RoundResult::AllFailed(causes) => {
                    return Err(no_usable_response(&causes, &self.locator));
                }
            }
        }
        Ok(StageResult::Waiting(Box::new(self)))
    }

    /// Looks up the host names that the comparison needs.
    fn compare(
        mut self,
        peer: String,
        running: ClusterInfo,
        now: Instant,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, JoinInfo>, Refusal> {
        let mut waiting = BTreeSet::new();
        for host in self.locator.hosts_to_compare(&running.members) {
            let (call, host) = (fx.next_call(), Arc::<str>::from(host));
            fx.out.push(Output::Dns { call, query: DnsQuery::Addresses(host.clone()) });
            waiting.insert((call, host));
        }
        self.step = JoinStep::Resolving { peer, running, waiting, resolved: ResolvedHosts::new() };
        self.finish_compare(now, fx)
    }

    /// A DNS lookup has ended.
    ///
    /// # Errors
    /// This member cannot join.
    pub(super) fn handle_dns(
        mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, JoinInfo>, Refusal> {
        if let JoinStep::Resolving { waiting, resolved, .. } = &mut self.step
            && let Some(lookup) = waiting.iter().find(|(id, _)| *id == call).cloned()
        {
            waiting.remove(&lookup);
            resolved.insert(&lookup.1, dns::addresses(&lookup.1, answer));
        }
        self.finish_compare(now, fx)
    }

    fn finish_compare(
        mut self,
        now: Instant,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, JoinInfo>, Refusal> {
        let (peer, running, resolved) = match core::mem::replace(&mut self.step, JoinStep::Querying)
        {
            JoinStep::Resolving { peer, running, waiting, resolved } if waiting.is_empty() => {
                (peer, running, resolved)
            }
            step => {
                self.step = step;
                return Ok(StageResult::Waiting(Box::new(self)));
            }
        };
        let local = match self.locator.find_in(&running, &resolved) {
            Ok(local) => local,
            Err(refusal) => {
                self.round.record_mismatch(refusal);
                return self.advance(now, fx);
            }
        };
        let owner = LogOwner { member: local.id, cluster: running.cluster };
        if !local.client_urls.is_empty() {
            return Err(refusals::already_bootstrapped(owner, self.locator.name(), &self.data_dir));
        }
        self.known.extend(running.known_as(local.id));
        if !self.round.record_match(&peer, local, &running) {
            return self.advance(now, fx);
        }
        let known = core::mem::take(&mut self.known);
        let joined = JoinInfo { owner, members: running.members, known };
        Ok(StageResult::Waiting(Box::new(self.check_version(joined, now, fx))))
    }

    fn check_version(mut self, joined: JoinInfo, now: Instant, fx: &mut Effects<'_>) -> Self {
        let peers = joined.members.iter().filter(|member| member.id != joined.owner.member);
        let mut versions = VersionCheck::new(peers, now);
        versions.poll(now, fx);
        self.step = JoinStep::CheckingVersion(joined, versions);
        self
    }

    fn after_versions(self, status: VersionStatus) -> StageResult<Box<Self>, JoinInfo> {
        match (status, self.step) {
            (VersionStatus::Compatible, JoinStep::CheckingVersion(joined, _)) => {
                StageResult::Done(joined)
            }
            (_, step) => StageResult::Waiting(Box::new(Self { step, ..self })),
        }
    }

    /// Time has passed.
    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        match &mut self.step {
            JoinStep::CheckingVersion(_, versions) => versions.poll(now, fx),
            JoinStep::Querying if self.retry_at.is_some_and(|retry_at| retry_at <= now) => {
                if let Some(missing) = self.round.report(now) {
                    fx.note(Note::WaitingToJoin { missing });
                }
                self.query_peers(fx);
            }
            JoinStep::Querying | JoinStep::Resolving { .. } => {}
        }
    }

    /// When to call `wake` next.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        match &self.step {
            JoinStep::CheckingVersion(_, versions) => versions.deadline(),
            JoinStep::Querying => self.retry_at,
            JoinStep::Resolving { .. } => None,
        }
    }
}

/// Sends a GET request.
pub(super) fn send_get(url: &str, timeout: Duration, fx: &mut Effects<'_>) -> CallId {
    let call = fx.next_call();
    let request = Call::get(url.to_string(), TlsRole::Peer, timeout);
    fx.out.push(Output::Http { call, request });
    call
}

fn no_usable_response(errors: &[String], locator: &MemberLocator) -> Refusal {
    let refusal = Refusal::new(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from \
         the given urls",
    );
    if errors.is_empty()
        && let MemberLocator::Listed { list, name } = locator
    {
        return refusal
            .hint(format!("-initial-cluster lists only {name}: {list}"))
            .hint("list all members of the cluster to join");
    }
    let refusal = errors.iter().fold(refusal, |refusal, cause| refusal.hint(cause.clone()));
    refusal.hint(
        "start at least one of these members; to form a new cluster, use -initial-cluster-state \
         new",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::DiskOps;
    use crate::base::id::{ClusterId, MemberId};
    use crate::config::{Config, Settings};
    use crate::node::boot::stage::BootStage;

    /// Otherwise two voters that join at once would wait for each other's answer.
    #[test]
    fn found_member_publishes_its_id_while_joining() {
        let (mut ops, mut calls, mut out) = (DiskOps::default(), 0, Vec::new());
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        let config = Config::validate(Settings::new(), [0; 32]).unwrap();
        let owner = LogOwner { member: MemberId(7), cluster: ClusterId(8) };
        let joined = JoinInfo { owner, members: Vec::new(), known: Vec::new() };
        assert_eq!(
            BootStage::Joining(ClusterJoin::begin_found(&config, joined, &mut fx)).owner(),
            Some(owner)
        );
    }
}
