//! Joins a running cluster (`-initial-cluster-state existing`).
//!
//! This member requests the cluster's member list from the peers in its initial cluster (the list).
//! A response must match that list, and show that this member has never started. The cluster
//! version must be supported.
//! A lagging peer may not know yet that this member was added, so the start is refused only if no
//! response matches. Nothing is written until then, so such a refusal leaves no trace.
//!
//! A lagging peer may also not know that this member has started before and lost its data since. So
//! each peer asks a quorum to confirm that its member list is current (see `round`). This member
//! retries until the responses suffice.
//!
//! A voter needs the responses of all other voters, which may be joining too. So a voter that has to
//! wait *announces* itself: it binds its ports, locks its directory, and reports that it has no data.

mod locator;
mod round;

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::list_check::HostLookups;
use super::members_response::{ClusterInfo, MembersResponse};
use super::peer_poll::PeerPoll;
use super::refusals;
use super::versions::{VersionCheck, VersionStatus};
use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{CallId, LogOwner};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::Config;
use crate::internal::Effects;
use crate::peer::members::CONFIRM_QUERY;
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::cluster::list::InitialCluster;
use crate::state::cluster::version::Version;
use locator::MemberLocator;
use round::{JoinRound, RoundResult};

/// The timeout of a request to a peer, as in etcd.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The delay between two rounds of requests.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The information that a joining member has learned from the cluster.
#[derive(Debug, PartialEq, Eq)]
pub struct JoinInfo {
    /// The IDs of this member and of the cluster.
    pub owner: LogOwner,
    /// The members of the cluster, including this one.
    pub members: Vec<Member>,
    /// The incarnations (data directory IDs) by which the peers know this member.
    pub known: Vec<Incarnation>,
}

impl JoinInfo {
    /// Checks that no peer knows this member by another incarnation.
    ///
    /// # Errors
    /// A peer does, so this member has lost its data.
    pub(super) fn check_incarnation(
        &self,
        identity: Identity,
        config: &Config,
    ) -> Result<(), Refusal> {
        check_incarnation(self.owner, &self.known, identity, config)
    }
}

fn check_incarnation(
    owner: LogOwner,
    known: &[Incarnation],
    identity: Identity,
    config: &Config,
) -> Result<(), Refusal> {
    if planted!(AcceptWiped) {
        return Ok(());
    }
    if known.iter().all(|known| *known == identity.incarnation) {
        return Ok(());
    }
    Err(refusals::already_bootstrapped(owner, &config.name, &config.data_dir))
}

/// A join in progress.
#[derive(Debug)]
pub(super) struct ClusterJoin {
    locator: MemberLocator,
    data_dir: String,
    /// The peer URLs of the members that this round queries, by name or ID. A call has its URL.
    poll: PeerPoll<String, Vec<Url>, String>,
    /// The responses still to be compared with the list, each with the peer's name.
    responses: VecDeque<(String, ClusterInfo)>,
    round: JoinRound,
    /// The IDs of this member, once a response has listed it as a voter.
    voter: Option<LogOwner>,
    /// The IDs that this member publishes to its peers.
    announced: Option<LogOwner>,
    /// The incarnations by which the peers know this member.
    known_incarnations: Vec<Incarnation>,
    step: JoinStep,
}

#[derive(Debug)]
enum JoinStep {
    Querying,
    /// Resolves host names, to compare the response of `peer` with the list.
    Resolving {
        peer: String,
        running: ClusterInfo,
        lookups: HostLookups,
    },
    CheckingVersion(JoinInfo, VersionCheck),
}

impl ClusterJoin {
    /// Starts querying the peers on `list`, on which this member is called `name`.
    ///
    /// # Errors
    /// The list is invalid, or does not match this member.
    pub(super) fn begin(
        config: &Config,
        list: InitialCluster,
        name: &str,
        fx: &mut Effects<'_>,
    ) -> Result<Self, Refusal> {
        // The token does not matter here: the cluster has assigned the IDs already.
        list.check(name, "")?;
        let locator = MemberLocator::Listed { list, name: name.into() };
        if locator.peers().is_empty() {
            return Err(no_usable_response(&[], &locator));
        }
        Ok(Self::start(locator, config, fx))
    }

    /// Starts querying the peers of a running cluster in which this member has found itself.
    pub(super) fn begin_found(config: &Config, joined: JoinInfo, fx: &mut Effects<'_>) -> Self {
        let JoinInfo { owner, members, known } = joined;
        let locator = MemberLocator::Found { owner, name: config.name.clone(), members };
        Self {
            known_incarnations: known,
            announced: Some(owner),
            ..Self::start(locator, config, fx)
        }
    }

    /// The member ID and cluster ID, if already known. This member publishes them while it joins,
    /// because another joining member may be waiting to hear that this one has no data.
    pub(super) fn local_ids(&self) -> Option<LogOwner> {
        if planted!(HideIdWhileJoining) {
            return None;
        }
        self.announced
    }

    /// Whether this member is a voter that waits between two rounds, and has not announced itself.
    pub(super) fn must_announce(&self) -> bool {
        if planted!(JoinWithoutListening) {
            return false;
        }
        self.poll.next_round().is_some() && self.voter.is_some() && self.announced.is_none()
    }

    /// Publishes the IDs from now on. The ports must be bound, and the identity written.
    ///
    /// # Errors
    /// A peer knows this member by another incarnation, so it has lost its data.
    pub(super) fn announce(&mut self, identity: Identity, config: &Config) -> Result<(), Refusal> {
        if let Some(owner) = self.voter {
            check_incarnation(owner, &self.known_incarnations, identity, config)?;
        }
        self.announced = self.voter;
        Ok(())
    }

    /// The cluster version, if this join is a migration from etcd. Known once all checks pass.
    pub(super) fn migration_version(&self) -> Option<Version> {
        let JoinStep::CheckingVersion(_, versions) = &self.step else { return None };
        versions.migration_version()
    }

    fn start(locator: MemberLocator, config: &Config, fx: &mut Effects<'_>) -> Self {
        let mut join = Self {
            poll: PeerPoll::new(RETRY_INTERVAL, []),
            locator,
            data_dir: config.data_dir.clone(),
            responses: VecDeque::new(),
            round: JoinRound::default(),
            voter: None,
            announced: None,
            known_incarnations: Vec::new(),
            step: JoinStep::Querying,
        };
        join.query_peers(fx);
        join
    }

    fn query_peers(&mut self, fx: &mut Effects<'_>) {
        self.round.begin_round();
        // The last round has no call in flight, and its responses may have listed more members.
        self.poll = PeerPoll::new(RETRY_INTERVAL, self.locator.peers());
        let query = if planted!(JoinUnconfirmed) { "" } else { CONFIRM_QUERY };
        let mut ask = |url: &Url| {
            let url = format!("{url}/members");
            (fx.http(Call::get(format!("{url}?{query}"), TlsRole::Peer, TIMEOUT)), url)
        };
        self.poll.ask_all(|_, urls| Vec::from_iter(urls.iter().map(&mut ask)));
    }

    /// Handles the result of an HTTP call. Returns the join information once all checks pass.
    ///
    /// # Errors
    /// This member cannot join.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<JoinInfo>, Refusal> {
        if let Some((peer, url)) = self.poll.finish(call) {
            match result.and_then(|response| MembersResponse::parse(&response)) {
                Ok(MembersResponse::Running(mut running)) if planted!(CountResponseForUrl) => {
                    let is_queried =
                        |member: &&Member| member.peer_urls == self.poll.peers()[&peer];
                    running.responder = running.members.iter().find(is_queried).map(|m| m.id);
                    self.responses.push_back((peer, running));
                }
                Ok(MembersResponse::Running(running)) => self.responses.push_back((peer, running)),
                Ok(MembersResponse::Empty { member, cluster }) => {
                    self.round.record_empty(&peer, member, cluster);
                }
                Err(cause) => self.round.record_failure(&peer, &url, &cause),
            }
            self.advance(now, fx)?;
        } else if let JoinStep::CheckingVersion(joined, versions) = &mut self.step
            && versions.handle_response(now, call, result)? == VersionStatus::Compatible
        {
            return Ok(Some(JoinInfo {
                owner: joined.owner,
                members: core::mem::take(&mut joined.members),
                known: core::mem::take(&mut joined.known),
            }));
        }
        Ok(None)
    }

    /// Compares the next response with the list, or ends the round.
    fn advance(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Refusal> {
        if !matches!(self.step, JoinStep::Querying) {
            return Ok(());
        }
        if let Some((peer, running)) = self.responses.pop_front() {
            let lookups = HostLookups::begin(self.locator.hosts_to_compare(&running.members), fx);
            self.step = JoinStep::Resolving { peer, running, lookups };
            return self.compare(now, fx);
        }
        if !self.poll.is_waiting() {
            match self.round.outcome() {
                RoundResult::Wait => self.poll.schedule_round(now),
                RoundResult::Refuse(refusal) => return Err(refusal),
                RoundResult::AllFailed(causes) => {
                    return Err(no_usable_response(&causes, &self.locator));
                }
            }
        }
        Ok(())
    }

    /// Handles the result of a DNS lookup.
    ///
    /// # Errors
    /// This member cannot join.
    pub(super) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        if let JoinStep::Resolving { lookups, .. } = &mut self.step {
            lookups.handle_dns(call, answer);
        }
        self.compare(now, fx)
    }

    /// Compares the current response with the list, once all host names are resolved.
    fn compare(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Refusal> {
        match core::mem::replace(&mut self.step, JoinStep::Querying) {
            JoinStep::Resolving { peer, running, lookups } if lookups.is_done() => {
                let local = match self.locator.find_in(&running, &lookups.resolved) {
                    Ok(local) => local,
                    Err(refusal) => {
                        self.round.record_mismatch(refusal);
                        return self.advance(now, fx);
                    }
                };
                let owner = LogOwner { member: local.id, cluster: running.cluster };
                if !local.client_urls.is_empty() {
                    let name = self.locator.name();
                    return Err(refusals::already_bootstrapped(owner, name, &self.data_dir));
                }
                self.locator.learn_members(&running.members);
                self.known_incarnations.extend(running.incarnation_of(local.id));
                if !local.learner {
                    self.voter = Some(owner);
                }
                if !self.round.record_match(&peer, local, &running) {
                    return self.advance(now, fx);
                }
                let peers = running.members.iter().filter(|member| member.id != owner.member);
                let mut versions = VersionCheck::new(peers, now);
                versions.poll(now, fx);
                let known = core::mem::take(&mut self.known_incarnations);
                let joined = JoinInfo { owner, members: running.members, known };
                self.step = JoinStep::CheckingVersion(joined, versions);
            }
            step => self.step = step,
        }
        Ok(())
    }

    /// Sends the requests that are due.
    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        match &mut self.step {
            JoinStep::CheckingVersion(_, versions) => versions.poll(now, fx),
            JoinStep::Querying => {
                if self.poll.take_due_round(now) {
                    if let Some(missing) = self.round.report(now) {
                        fx.log(Note::WaitingToJoin { missing });
                    }
                    self.query_peers(fx);
                }
            }
            JoinStep::Resolving { .. } => {}
        }
    }

    /// When to call `wake` next.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        match &self.step {
            JoinStep::CheckingVersion(_, versions) => versions.deadline(),
            JoinStep::Querying => self.poll.next_round(),
            JoinStep::Resolving { .. } => None,
        }
    }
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
    let refusal = errors.iter().fold(refusal, Refusal::hint);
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

    /// Otherwise two voters that join concurrently would wait for each other.
    #[test]
    fn found_member_publishes_its_id_while_joining() {
        let mut ops = DiskOps::default();
        let mut calls = 0;
        let mut out = Vec::new();
        let mut fx = Effects::new(&mut ops, &mut calls, &mut out);
        let config = Config::validate(Settings::new(), [0; 32]).unwrap();
        let owner = LogOwner { member: MemberId(7), cluster: ClusterId(8) };
        let joined = JoinInfo { owner, members: Vec::new(), known: Vec::new() };
        assert_eq!(ClusterJoin::begin_found(&config, joined, &mut fx).local_ids(), Some(owner));
    }
}
