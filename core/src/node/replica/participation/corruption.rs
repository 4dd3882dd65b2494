//! Corruption checks: members compare digests of their state, and a member that differs from a
//! majority goes out of service.
//!
//! A check runs through the log, so all members hash the same state and see the same digests:
//!
//! ```text
//!   leader:       Begin ───────────────────────────────────────────▶ log
//!   each member:    └─ applies it ─▶ hashes its state ─▶ Report ───▶ log
//!   each member:                       applies the reports ─▶ verdicts
//! ```
//!
//! Only a reported digest counts. A member that is down, lags, has checks turned off or runs an
//! earlier release reports none, and is neither accused nor part of a majority.
//!
//! A migrating cluster has no such entries. Its members compare etcd's hash instead ([`comparison`]).

mod comparison;
mod hashing;
mod origin;
mod promotion;
mod quarantine;
mod schedule;
mod verdicts;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::corruption::{CheckEvent, CorruptionStatus, StateParts, Verdict};
use crate::base::disk::OpResult;
use crate::base::id::{CallId, MemberId};
use crate::base::note::Note;
use crate::base::time::{Instant, Now, WallTime};
use crate::interface::Effects;
use crate::node::replica::context::{Context, Start};
use crate::state::entry::check::CheckEntry;
use crate::storage::checkpoint::HashProgress;
use comparison::{ComparisonOutcome, HashComparison, Inputs};
use hashing::Hashing;
use origin::StateOrigin;
use promotion::SelfPromotion;
use quarantine::Quarantine;
pub(crate) use schedule::CheckSchedule;
use verdicts::Verdicts;

/// This member's part in corruption checks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CorruptionDetector {
    is_enabled: bool,
    pub(crate) schedule: CheckSchedule,
    hashing: Hashing,
    verdicts: Verdicts,
    pub(crate) origin: StateOrigin,
    pub(crate) comparison: HashComparison,
    promotion: SelfPromotion,
    quarantine: Quarantine,
    status: Arc<CorruptionStatus>,
}

impl CorruptionDetector {
    pub(crate) fn new(cx: &Context, start: Start, now: Instant) -> Self {
        let checks = cx.config.corruption_checks;
        let is_enabled = checks.is_enabled();
        Self {
            is_enabled,
            schedule: CheckSchedule::new(checks, now),
            hashing: Hashing::default(),
            verdicts: Verdicts::default(),
            origin: if start == Start::First {
                StateOrigin::Independent
            } else {
                StateOrigin::Unread
            },
            comparison: HashComparison::new(checks.interval),
            promotion: SelfPromotion::new(&cx.config),
            // Without checks, nothing could end a quarantine. So turning them off overrides it.
            quarantine: Quarantine::new(is_enabled && start == Start::Restart),
            status: Arc::default(),
        }
    }

    /// Whether this member knows if an earlier process went out of service.
    pub(crate) const fn is_loaded(&self) -> bool {
        self.quarantine.is_loaded()
    }

    fn is_out_of_service(&self) -> bool {
        self.quarantine.cause().is_some()
    }

    /// Whether the status says that this member is out of service.
    pub(crate) fn is_reported_out_of_service(&self) -> bool {
        self.status.out_of_service.is_some()
    }

    /// Whether this member must not lead or serve, because its state differs from the majority's.
    ///
    /// A quarantine that was just read from the disk counts at once. The only voter is exempt: the
    /// next [judgement](Self::judge) ends its quarantine, so it need not give up its leadership.
    pub(crate) fn has_diverged(&self, cx: &Context) -> bool {
        self.is_reported_out_of_service() || self.is_out_of_service() && !cx.is_only_voter()
    }

    /// The members other than `local` whose state differs from that of a majority.
    pub(crate) fn outvoted_peers(&self, local: MemberId) -> BTreeSet<MemberId> {
        let mismatches = self.status.mismatches.iter();
        mismatches.filter(|(id, it)| *id != local && it.is_outvoted()).map(|(id, _)| *id).collect()
    }

    /// Whether the next start would know that too.
    pub(crate) fn is_durably_out_of_service(&self) -> bool {
        self.is_out_of_service() && self.quarantine.is_durable()
    }

    /// The status, for the view.
    pub(crate) fn status(&self) -> Arc<CorruptionStatus> {
        self.status.clone()
    }

    /// Whether serialization loses nothing.
    pub(crate) const fn is_copyable(&self) -> bool {
        !self.hashing.has_queued()
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let timers = [
            self.next_check(cx),
            self.hashing.deadline(cx),
            self.quarantine.deadline(),
            if self.may_compare(cx) { self.comparison.deadline() } else { None },
            self.promotion.deadline(),
        ];
        timers.into_iter().flatten().min()
    }

    /// Handles the entry that was just applied.
    pub(crate) fn handle_entry(&mut self, cx: &Context, entry: CheckEntry) {
        if !self.is_enabled {
            return;
        }
        match entry {
            CheckEntry::Begin => {
                self.schedule.record_check(cx.now, lags(cx));
                // Until it is ready, a member applies the entries of checks that are long over.
                if cx.ready {
                    self.hashing.enqueue(cx);
                }
            }
            CheckEntry::Report { member, index, digest, is_copy } => {
                if member == cx.owner.member {
                    self.hashing.confirm_report(index);
                }
                self.verdicts.record(member, index, digest, is_copy);
            }
        }
    }

    pub(crate) fn handle_hashed(
        &mut self,
        cx: &Context,
        call: CallId,
        progress: HashProgress,
        fx: &mut Effects<'_>,
    ) {
        if let Some((index, duration)) = self.hashing.handle_step(cx.now, call, progress, fx) {
            self.schedule.record_cost(cx.now, duration);
            log(CheckEvent::Hashed { index, duration }, fx);
        }
    }

    /// Leaves the current check to the other members, because a value is damaged.
    pub(crate) const fn abandon_hash(&mut self) {
        self.hashing.abandon();
    }

    /// Handles a result of the read or a write of the quarantine file.
    pub(crate) fn handle_quarantine_file(
        &mut self,
        cx: &mut Context,
        done: &OpResult,
        fx: &mut Effects<'_>,
    ) {
        self.quarantine.handle_disk(cx, done, fx.ops);
    }

    /// Evaluates the hashes that have arrived. Returns whether the status was renewed.
    pub(crate) fn judge(&mut self, cx: &mut Context, now: Now, fx: &mut Effects<'_>) -> bool {
        let has_compared = self.compare_hashes(cx, now, fx);
        let has_matched = self.may_compare(cx) && self.status.confirmed_revision.is_some();
        self.promotion.advance(cx, has_matched, fx);
        if !self.is_enabled {
            return has_compared;
        }
        self.origin.load(fx.ops);
        let mut matched_at = self.status.matched_at;
        // Until this member is ready, its membership may be too old to count a majority. So the
        // reports wait.
        let changed = if cx.ready && self.is_loaded() {
            self.verdicts.update(&cx.state.cluster, &cx.raft.conf().voters)
        } else {
            None
        };
        if let Some(changed) = &changed {
            log_peers(cx, changed, fx);
            let confirmed = self.verdicts.last_confirmed(cx.owner.member, &cx.raft.conf().voters);
            if let Some(index) = confirmed.filter(|index| self.hashing.is_recent(*index)) {
                self.origin.confirm(index, fx.ops);
            }
            if self.judge_self(cx, changed, fx) {
                matched_at = Some(now.wall);
            }
        }
        // An operator has removed all other voters, and so has chosen this member's data.
        if self.is_out_of_service() && cx.is_only_voter() {
            self.quarantine.end();
            log(CheckEvent::BackInService { reason: "it is the only voter" }, fx);
        }
        let has_changed =
            changed.is_some() || self.quarantine.cause() != self.status.out_of_service.as_deref();
        if has_changed {
            self.update_status(cx, matched_at, fx);
        }
        has_compared || has_changed
    }

    /// Updates the quarantine file, and does this member's work for the next check.
    pub(crate) fn advance(&mut self, cx: &mut Context, fx: &mut Effects<'_>) {
        if !self.is_enabled {
            return;
        }
        self.quarantine.sync_file(cx.now, fx.ops);
        self.hashing.advance(cx, self.origin.may_be_copy(), fx);
        if self.next_check(cx).is_some_and(|due| due <= cx.now) {
            let is_proposed = cx.propose(CheckEntry::Begin.to_command()).is_some();
            self.schedule.retry_at(cx.now + hashing::retry_delay(cx, is_proposed));
        }
    }

    fn may_compare(&self, cx: &Context) -> bool {
        cx.state.is_migrating() && cx.ready && self.is_loaded() && !cx.raft.is_installing()
    }

    /// Advances the comparison of a migrating cluster, and acts on its outcome. It runs even with
    /// checks turned off, because a promotion waits for it, but then ends no service. Returns whether
    /// the status was renewed.
    fn compare_hashes(&mut self, cx: &mut Context, now: Now, fx: &mut Effects<'_>) -> bool {
        let outcome = if self.may_compare(cx) {
            let inputs = Inputs {
                now,
                owner: cx.owner,
                cluster: &cx.state.cluster,
                keys: cx.state.keys.as_image(),
                applied: cx.raft.applied_index(),
                leader: cx.raft.leader(),
                urls: &cx.links.url_choice,
                implementation: &|peer| cx.implementation(peer),
            };
            self.comparison.advance(&inputs, fx)
        } else {
            let has_finished = !cx.state.is_migrating() && self.comparison.finish();
            (self.comparison.restart() || has_finished).then_some(ComparisonOutcome::Undecided)
        };
        let mut matched_at = self.status.matched_at;
        match outcome {
            None => return false,
            Some(ComparisonOutcome::Matched) => {
                matched_at = Some(now.wall);
                if self.is_out_of_service() {
                    self.quarantine.end();
                    log(CheckEvent::BackInService { reason: "its hash matches again" }, fx);
                }
            }
            Some(ComparisonOutcome::Diverged { revision, from_etcd })
                if self.is_enabled && !self.is_out_of_service() =>
            {
                let reference = if from_etcd { "etcd" } else { "the majority" };
                self.quarantine.begin(format!(
                    "its keys differ from those of {reference} at revision {revision}"
                ));
            }
            Some(_) => {}
        }
        self.update_status(cx, matched_at, fx);
        true
    }

    /// When this member begins the next check, if it is the one to do so.
    fn next_check(&self, cx: &Context) -> Option<Instant> {
        let cluster = &cx.state.cluster;
        let may_begin = cx.is_established_leader()
            && cx.ready
            && cx.mode().is_pure()
            && cluster.members.len() > 1
            && !self.hashing.is_busy();
        may_begin.then(|| self.schedule.due(lags(cx))).flatten()
    }

    /// Acts on a new verdict about this member. Returns whether its digest has matched.
    fn judge_self(
        &mut self,
        cx: &Context,
        changed: &BTreeMap<MemberId, Verdict>,
        fx: &mut Effects<'_>,
    ) -> bool {
        // A digest of an earlier process says nothing about the state that this one has loaded.
        let own = changed.get(&cx.owner.member).filter(|own| self.hashing.is_recent(own.index));
        let Some(&Verdict { index, parts, has_majority }) = own else { return false };
        match (parts.is_empty(), has_majority) {
            (false, true) => self.quarantine.begin(format!(
                "its {parts} differ from those of the majority at log index {index}"
            )),
            (true, true) if self.is_out_of_service() => {
                self.quarantine.end();
                log(CheckEvent::BackInService { reason: "it matches the majority again" }, fx);
            }
            _ => {}
        }
        let has_matched = parts.is_empty() && !self.is_out_of_service();
        if has_matched {
            log(CheckEvent::Matched { index }, fx);
        }
        has_matched
    }

    /// Renews the status, and logs how it has changed.
    fn update_status(
        &mut self,
        cx: &mut Context,
        matched_at: Option<WallTime>,
        fx: &mut Effects<'_>,
    ) {
        let parts = StateParts { keys: true, ..StateParts::default() };
        let differing = self.comparison.differing().iter();
        let differing =
            differing.map(|(&id, &index)| (id, Verdict { index, parts, has_majority: false }));
        let status = CorruptionStatus {
            out_of_service: self.quarantine.cause().map(Into::into),
            mismatches: self.verdicts.mismatches().chain(differing).collect(),
            matched_at,
            confirmed_revision: self.comparison.confirmed_revision(),
        };
        if let Some(cause) = &status.out_of_service
            && status.out_of_service != self.status.out_of_service
        {
            log(CheckEvent::OutOfService { cause: cause.clone() }, fx);
        }
        if self.status.has_mismatch() && !status.has_mismatch() {
            log(CheckEvent::Resolved, fx);
        }
        cx.view_dirty = true;
        self.status = Arc::new(status);
    }
}

/// Whether this member leads, and knows that a follower lacks the log up to an index.
fn lags(cx: &Context) -> impl Fn(MemberId, u64) -> bool {
    |member, index| {
        member != cx.owner.member
            && cx.raft.follower_status(member).is_some_and(|status| status.matched < index)
    }
}

/// Logs the peers that differ from the majority, and the members that differ without one.
fn log_peers(cx: &Context, changed: &BTreeMap<MemberId, Verdict>, fx: &mut Effects<'_>) {
    let mut members = Vec::new();
    let mut disputed = None;
    for (&member, &verdict) in changed.iter().filter(|(_, verdict)| !verdict.parts.is_empty()) {
        if !verdict.has_majority {
            members.push(member);
            disputed = Some(verdict);
        } else if member != cx.owner.member {
            log(CheckEvent::Outvoted { member, verdict }, fx);
        }
    }
    if let Some(verdict) = disputed {
        log(CheckEvent::Disputed { members, verdict }, fx);
    }
}

fn log(event: CheckEvent, fx: &mut Effects<'_>) {
    fx.log(Note::CorruptionCheck(event));
}
