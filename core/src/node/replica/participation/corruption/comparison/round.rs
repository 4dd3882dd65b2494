//! One comparison: this member's `hash_kv` at one revision, and those of its peers.
//!
//! etcd commits no write to its database while it computes a hash. So the peers are asked one after
//! the other, and only until one matches.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, ClusterId, MemberId};
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::interface::{Effects, Task};
use crate::peer::hash::HashRequest;
use crate::state::v3::keyspace::KeyspaceImage;

/// How often, and how soon, a peer is asked again that has not applied the revision yet.
const MAX_RETRIES: u32 = 10;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A request times out after this, plus the time to read the keys at [`MIN_BYTES_PER_SECOND`].
const BASE_TIMEOUT: Duration = Duration::from_secs(10);
const MIN_BYTES_PER_SECOND: u64 = 16 << 20;

/// The members to compare with, in the order in which they are asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct References {
    pub(super) members: VecDeque<(MemberId, Url)>,
    /// Whether they are the voters that run etcd. Otherwise there are none of those.
    pub(super) are_etcd: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Round {
    cluster: ClusterId,
    pub(super) revision: i64,
    compacted: i64,
    /// Whether a difference at this revision means that the keys differ.
    pub(super) is_reliable: bool,
    since: Instant,
    /// The time since then in which this member has waited, but no peer has hashed for it.
    idle: Duration,
    /// The time to read the keys at [`MIN_BYTES_PER_SECOND`].
    read_time: Duration,
    /// This member's hash, or the task that computes it.
    local: Result<u32, CallId>,
    /// The first member is being asked, if `request` is set.
    pub(super) references: References,
    request: Option<HashCall>,
    retries: u32,
    pub(super) hashes: BTreeMap<MemberId, u32>,
    /// Why the other members that were asked gave no hash.
    pub(super) failures: Vec<(MemberId, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum HashCall {
    Sent { call: CallId, at: Instant },
    RetryAt(Instant),
}

impl Round {
    /// Starts to hash `keys`, outside the event loop.
    pub(super) fn begin(
        now: Instant,
        cluster: ClusterId,
        keys: &KeyspaceImage,
        references: References,
        fx: &mut Effects<'_>,
    ) -> Self {
        let revision = keys.revision();
        let call = fx.run_for(Owner::Comparison, Task::HashKeys { keys: keys.clone(), revision });
        Self {
            cluster,
            revision,
            compacted: keys.compacted(),
            is_reliable: keys.has_reliable_hash(revision),
            since: now,
            idle: Duration::ZERO,
            read_time: Duration::from_secs(keys.bytes() / MIN_BYTES_PER_SECOND),
            local: Err(call),
            references,
            request: None,
            retries: 0,
            hashes: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    const fn hash_request(&self) -> HashRequest {
        let Self { cluster, revision, compacted, .. } = *self;
        HashRequest { cluster, revision, compacted, accepts_unconfirmed: !self.references.are_etcd }
    }

    fn timeout(&self) -> Duration {
        BASE_TIMEOUT + self.read_time
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        match self.request {
            Some(HashCall::RetryAt(at)) => Some(at),
            _ => None,
        }
    }

    pub(super) fn awaits_task(&self, call: CallId) -> bool {
        self.local == Err(call)
    }

    pub(super) fn handle_local_hash(&mut self, call: CallId, hash: u32) {
        if self.awaits_task(call) {
            self.local = Ok(hash);
        }
    }

    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, CallError>,
    ) {
        let sent_at = match self.request {
            Some(HashCall::Sent { call: sent, at }) if sent == call => at,
            _ => return,
        };
        self.request = None;
        // The request may have been lost. If it has arrived, the size of the keys limits its cost.
        if result.is_err() {
            self.idle += now.since(sent_at).saturating_sub(self.read_time);
        }
        let hash = self.hash_request().parse(result);
        if hash.as_ref().is_err_and(|no_hash| no_hash.is_transient) && self.retries < MAX_RETRIES {
            self.retries += 1;
            self.idle += RETRY_DELAY;
            self.request = Some(HashCall::RetryAt(now + RETRY_DELAY));
            return;
        }
        self.retries = 0;
        match (self.references.members.pop_front(), hash) {
            (Some((member, _)), Ok(hash)) => self.hashes.extend([(member, hash)]),
            (Some((member, _)), Err(no_hash)) => self.failures.push((member, no_hash.cause)),
            (None, _) => {}
        }
    }

    /// The longest time that one peer may have spent on this round.
    pub(super) fn hashing_time(&self, now: Instant) -> Duration {
        now.since(self.since).saturating_sub(self.idle).min(self.timeout())
    }

    /// Asks the next member, if that is needed. Returns this member's hash once the round is over.
    /// `compacted` is the revision to which this member is compacted by now.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        compacted: i64,
        fx: &mut Effects<'_>,
    ) -> Option<u32> {
        // The remaining members would delay their writes for a hash that is no longer comparable.
        if compacted != self.compacted && !matches!(self.request, Some(HashCall::Sent { .. })) {
            self.request = None;
            let skipped = self.references.members.drain(..);
            self.failures.extend(skipped.map(|(id, _)| (id, "the revision was compacted".into())));
        }
        // The first request does not wait for the local hash, so that a compaction rarely intervenes.
        let may_suffice = |hash: &u32| self.local.is_err() || self.local == Ok(*hash);
        // After a difference among Quorate members, only a majority decides.
        let is_settled = match self.references.are_etcd {
            true => self.hashes.values().any(may_suffice),
            false => !self.hashes.is_empty() && self.hashes.values().all(may_suffice),
        };
        let next = if is_settled { None } else { self.references.members.front() };
        let Some((_, url)) = next else { return self.local.ok() };
        if self.request.is_none() || self.deadline().is_some_and(|at| at <= now) {
            let call =
                fx.http_for(Owner::Comparison, self.hash_request().call(url, self.timeout()));
            self.request = Some(HashCall::Sent { call, at: now });
        }
        None
    }
}
