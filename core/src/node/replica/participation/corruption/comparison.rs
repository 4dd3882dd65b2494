//! Compares this member's `hash_kv` with those of its peers while the cluster is migrating.
//!
//! etcd cannot apply the entries of Quorate's own check, so each member asks its peers over HTTP. The
//! voters that run etcd are the reference. If there are none, a majority of the voters is.

mod round;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::corruption::{CheckEvent, HashMatch};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::migration::Implementation;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant, Now};
use crate::base::url_choice::UrlChoice;
use crate::interface::Effects;
use crate::state::cluster::Cluster;
use crate::state::v3::keyspace::KeyspaceImage;
use round::{References, Round};

/// The pause after a comparison is this many times its hashing time, within the limits below and
/// `-corrupt-check-time`. So a second of hashing is followed by five minutes without.
const PAUSE_FACTOR: u32 = 300;
const MIN_PAUSE: Duration = Duration::from_secs(60);

/// Whatever the flags say, and also without a result, the pause is at least this many times the
/// hashing time. etcd continues to hash after a request has timed out, so requests must not pile up.
const MIN_PAUSE_FACTOR: u32 = 4;

/// The pause after a comparison without a result. It doubles up to [`MIN_PAUSE`].
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);

/// A learner's limit for that pause while its promotion waits for a match.
const MAX_LEARNER_RETRY_DELAY: Duration = Duration::from_secs(4);

/// After this many comparisons without a result, the log says why.
const SILENT_FAILURES: u32 = 4;

/// What a comparison needs to know about its member.
pub(super) struct Inputs<'a> {
    pub(super) now: Now,
    pub(super) owner: LogOwner,
    pub(super) cluster: &'a Cluster,
    pub(super) keys: &'a KeyspaceImage,
    pub(super) applied: u64,
    pub(super) leader: Option<MemberId>,
    pub(super) urls: &'a UrlChoice,
    pub(super) implementation: &'a dyn Fn(MemberId) -> Implementation,
}

impl Inputs<'_> {
    fn is_learner(&self) -> bool {
        self.cluster.members.get(&self.owner.member).is_none_or(|local| local.learner)
    }
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ComparisonOutcome {
    /// The keys equal those of a reference.
    Matched,
    /// The keys have differed from the reference twice in a row, the second time at this revision.
    Diverged { revision: i64, from_etcd: bool },
    /// Nothing follows for this member, but the status may have changed.
    Undecided,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HashComparison {
    /// The longest pause. Without one, comparisons end with the first match.
    interval: Option<Duration>,
    /// When the next comparison begins. It waits for a reference.
    due: Option<Instant>,
    round: Option<Round>,
    /// The comparisons so far. Each begins with another member.
    rounds: usize,
    /// The comparisons since the last one with a result.
    failures: u32,
    /// Whether the last result was a difference from the reference.
    is_suspect: bool,
    last_match: Option<HashMatch>,
    /// Whether `last_match` is about the current state, rather than one that a snapshot has replaced.
    is_match_current: bool,
    /// The members whose last hash differed, and the applied index at which that was found.
    differing: BTreeMap<MemberId, u64>,
}

impl HashComparison {
    pub(super) fn new(interval: Option<Duration>) -> Self {
        Self { interval, due: Some(Instant::default()), ..Self::default() }
    }

    pub(crate) const fn last_match(&self) -> Option<HashMatch> {
        self.last_match
    }

    /// The revision up to which this member's keys are known to equal those of the others.
    pub(crate) fn confirmed_revision(&self) -> Option<i64> {
        let is_confirmed = self.is_match_current && self.differing.is_empty();
        self.last_match.filter(|_| is_confirmed).map(|matched| matched.revision)
    }

    pub(super) const fn differing(&self) -> &BTreeMap<MemberId, u64> {
        &self.differing
    }

    /// Starts over, because a snapshot replaces the state. Returns whether the status has changed.
    pub(super) fn restart(&mut self) -> bool {
        (self.round, self.due) = (None, Some(Instant::default()));
        core::mem::take(&mut self.is_match_current)
    }

    /// Forgets the differences, because the migration has finished. Returns whether there were any.
    pub(super) fn finish(&mut self) -> bool {
        self.round = None;
        !core::mem::take(&mut self.differing).is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.round.as_ref().map_or(self.due, Round::deadline)
    }

    pub(crate) fn handle_local_hash(&mut self, call: CallId, hash: u32) {
        if let Some(round) = &mut self.round {
            round.handle_local_hash(call, hash);
        }
    }

    /// Ends the round whose local hash has failed. The next one would meet the same damage, so it
    /// leaves time for a repair.
    pub(crate) fn handle_dropped_task(&mut self, now: Instant, call: CallId) {
        if self.round.take_if(|round| round.awaits_task(call)).is_some() {
            self.due = Some(now + MIN_PAUSE);
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        if let Some(round) = &mut self.round {
            round.handle_response(now, call, result);
        }
    }

    /// Does the work that is due. Returns the outcome of a comparison that has just ended.
    pub(super) fn advance(
        &mut self,
        inputs: &Inputs<'_>,
        fx: &mut Effects<'_>,
    ) -> Option<ComparisonOutcome> {
        let now = inputs.now.mono;
        if self.round.is_none() && self.due.is_some_and(|due| due <= now) {
            let references = self.references(inputs);
            if references.members.is_empty() {
                self.due = Some(now + Duration::from_secs(1));
                return self.finish().then_some(ComparisonOutcome::Undecided);
            }
            self.rounds = self.rounds.wrapping_add(1);
            let keys = inputs.keys;
            self.round = Some(Round::begin(now, inputs.owner.cluster, keys, references, fx));
        }
        let local = self.round.as_mut()?.advance(now, inputs.keys.compacted(), fx)?;
        let round = self.round.take()?;
        let outcome = self.judge(inputs, &round, local, fx);
        let awaits_promotion = inputs.is_learner() && !self.is_match_current;
        let pause = self.pause(outcome, round.hashing_time(now), awaits_promotion);
        self.due = pause.map(|pause| now + pause);
        Some(outcome)
    }

    fn references(&self, inputs: &Inputs<'_>) -> References {
        let Inputs { cluster, owner, implementation, .. } = *inputs;
        // A member without a name has never started.
        let peers =
            cluster.members.values().filter(|it| it.id != owner.member && !it.name.is_empty());
        let may_be_etcd_voter =
            |peer: &&Member| !peer.learner && implementation(peer.id) != Implementation::Quorate;
        // A learner can wait until it has met all voters.
        let are_etcd = (peers.clone().filter(may_be_etcd_voter))
            .any(|peer| inputs.is_learner() || implementation(peer.id) != Implementation::Unknown);
        let mut members: Vec<_> = peers
            .filter(|peer| !are_etcd || may_be_etcd_voter(peer))
            .filter_map(|peer| Some((peer.id, inputs.urls.current(&peer.peer_urls)?.clone())))
            .collect();
        let first = self.rounds.checked_rem(members.len()).unwrap_or(0);
        members.rotate_left(first);
        // Hashing delays a member's writes, which matters most at the leader.
        members
            .sort_by_key(|(id, _)| (!self.differing.contains_key(id), Some(*id) == inputs.leader));
        References { members: members.into(), are_etcd }
    }

    fn judge(
        &mut self,
        inputs: &Inputs<'_>,
        round: &Round,
        local: u32,
        fx: &mut Effects<'_>,
    ) -> ComparisonOutcome {
        let Round { revision, references: References { are_etcd, .. }, .. } = *round;
        let equal = round.hashes.iter().find(|(_, hash)| **hash == local).map(|(id, _)| *id);
        // Among Quorate members, an equal peer may have got its keys from this member.
        let majority = majority_hash(inputs.cluster, round).filter(|_| round.is_reliable);
        let equal = equal.filter(|_| are_etcd || majority.is_none_or(|hash| hash == local));
        let different =
            round.hashes.iter().filter(|(_, hash)| **hash != local && round.is_reliable);
        let different: Vec<MemberId> = different.map(|(id, _)| *id).collect();
        self.differing
            .retain(|id, _| Some(*id) != equal && inputs.cluster.members.contains_key(id));
        self.differing.extend(different.iter().map(|id| (*id, inputs.applied)));
        let mut log = |event| fx.log(Note::CorruptionCheck(event));
        if !different.is_empty() {
            log(CheckEvent::HashDiffers { revision, members: different.clone(), equal });
        }
        if let Some(member) = equal {
            let matched = HashMatch { at: inputs.now.wall, member, revision };
            log(CheckEvent::HashMatched { matched, is_first: !self.is_match_current });
            (self.last_match, self.is_match_current) = (Some(matched), true);
            (self.failures, self.is_suspect) = (0, false);
            return ComparisonOutcome::Matched;
        }
        if different.is_empty() || !are_etcd && majority.is_none() {
            self.failures = self.failures.saturating_add(1);
            if self.failures == SILENT_FAILURES && different.is_empty() {
                let unreliable = round.hashes.keys().map(|id| (*id, "there are no keys".into()));
                let causes = round.failures.iter().cloned().chain(unreliable).collect();
                log(CheckEvent::NotCompared { causes });
            }
            return ComparisonOutcome::Undecided;
        }
        self.failures = 0;
        // A second comparison rules out a fault in a single response.
        match core::mem::replace(&mut self.is_suspect, true) {
            true => ComparisonOutcome::Diverged { revision, from_etcd: are_etcd },
            false => ComparisonOutcome::Undecided,
        }
    }

    /// The pause after a comparison that has hashed for `duration`.
    fn pause(
        &self,
        outcome: ComparisonOutcome,
        duration: Duration,
        awaits_promotion: bool,
    ) -> Option<Duration> {
        let pause = match outcome {
            ComparisonOutcome::Undecided if self.failures == 0 => return Some(FIRST_RETRY_DELAY),
            ComparisonOutcome::Undecided => {
                let limit = if awaits_promotion { MAX_LEARNER_RETRY_DELAY } else { MIN_PAUSE };
                FIRST_RETRY_DELAY.saturating_mul(1 << self.failures.min(16)).min(limit)
            }
            _ => duration.saturating_mul(PAUSE_FACTOR).max(MIN_PAUSE).min(self.interval?),
        };
        Some(pause.max(duration.saturating_mul(MIN_PAUSE_FACTOR)))
    }
}

/// The hash that a majority of the voters has reported.
fn majority_hash(cluster: &Cluster, round: &Round) -> Option<u32> {
    let voters: BTreeSet<MemberId> =
        cluster.iter().filter(|it| !it.learner).map(|it| it.id).collect();
    let votes = || round.hashes.iter().filter(|(id, _)| voters.contains(id)).map(|(_, hash)| hash);
    votes().copied().find(|hash| votes().filter(|other| *other == hash).count() > voters.len() / 2)
}
