//! Keeps the store within its limits: admits writes, manages the `NOSPACE` alarm, and compacts.
//!
//! A member raises the alarm if it refuses a write for lack of space, or if writes through other
//! members take it beyond its quota. Then all members refuse requests that grow the store. The
//! member disarms the alarm once there has been room for a few seconds. If it is down or was removed,
//! the leader does so.

mod compactor;
mod quota;
mod repacker;

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::DiskOps;
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::owner::Owner;
use crate::base::thresholds::Threshold;
use crate::base::time::{Duration, Instant};
use crate::config::Config;
use crate::interface::{Effects, Output, Task};
use crate::node::replica::context::Context;
use crate::proto::log::Proposal;
use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use crate::state::v2::store::Command;
use crate::state::v3::keyspace::DroppedRecord;
use compactor::Compactor;
use quota::{LimitKind, Quota, QuotaUsage};
use repacker::Repacker;

/// How often a member checks whether it can disarm an alarm.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long there must be room before an alarm is disarmed. etcd's procedure is to compact, defragment
/// and disarm, and scripts check that the last step reports the alarm.
const DISARM_DELAY: Duration = Duration::from_secs(3);

/// How long compacted history stays readable, so that slightly lagging watches miss nothing.
const SWEEP_DELAY: Duration = Duration::from_secs(1);

/// The additional changes that the sweep frees for each put: the put itself, a deletion of its key,
/// and one to catch up. So no rate of writes outruns the sweep.
const SWEEPS_PER_PUT: usize = 3;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Space {
    quota: Quota,
    pub(crate) compactor: Compactor,
    /// When to start freeing compacted history, and before which revision.
    sweep: Option<(Instant, i64)>,
    /// The puts that were applied before the last turn of the sweep.
    earlier_puts: u64,
    repacker: Repacker,
    /// Whether the repacker has taken a step in this wake, and so needs the next one.
    is_repacking: bool,
    /// While an alarm is active, when to check next whether it can be disarmed.
    check_at: Option<Instant>,
    /// While an alarm is active, since when every check has found room.
    room_since: Option<Instant>,
    /// The v3 revision at the last check.
    checked_revision: i64,
    /// The alarm is not raised again before this time, because its entry may be on its way.
    raise_at: Instant,
    /// Whether a task is searching for the largest prefixes.
    is_scanning: bool,
    /// The quota, if it is higher than the default because the store already was.
    pub(crate) extended_quota: Option<u64>,
    /// Whether the member has caught up since its start, which makes its quota final.
    is_quota_final: bool,
}

impl Space {
    pub(crate) fn new(config: &Config, now: Instant, ops: &mut DiskOps) -> Self {
        Self {
            quota: Quota::new(config.storage.quota),
            compactor: Compactor::new(config.v3.history, now, ops),
            sweep: None,
            earlier_puts: 0,
            repacker: Repacker::default(),
            is_repacking: false,
            check_at: None,
            room_since: None,
            checked_revision: 0,
            raise_at: now,
            is_scanning: false,
            extended_quota: None,
            is_quota_final: false,
        }
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let sweep = self.sweep.filter(|_| cx.background_apply.is_none());
        let repack = self.is_repacking.then_some(cx.now);
        self.check_at.into_iter().chain(sweep.map(|(at, _)| at)).chain(repack).min()
    }

    pub(crate) fn schedule_sweep(&mut self, cx: &Context, revision: i64) {
        self.sweep.get_or_insert_with(|| (sweep_time(cx), revision));
    }

    /// Frees one batch of compacted history, and passes each record to `on_drop`. `puts` counts all
    /// that this process has applied.
    pub(crate) fn sweep(
        &mut self,
        cx: &mut Context,
        puts: u64,
        mut on_drop: impl FnMut(DroppedRecord),
    ) {
        if cx.background_apply.is_some() {
            return;
        }
        let new_puts = (puts - core::mem::replace(&mut self.earlier_puts, puts)) as usize;
        let keys = cx.state.keys.as_image();
        let compacted = keys.compacted();
        // A smaller deletion frees no file, so its values stay for the `prev_kv` of lagging watches.
        let should_purge = keys.purgeable_bytes() > cx.thresholds().segment_bytes();
        if should_purge {
            // The compaction may have come with a snapshot.
            self.schedule_sweep(cx, compacted);
        }
        let Some((_, revision)) = self.sweep.filter(|(at, _)| cx.now >= *at) else { return };
        // The last view still holds the records, and reports their size.
        cx.view_dirty = true;
        let batch = cx.thresholds().get(Threshold::SweepRecords) + SWEEPS_PER_PUT * new_puts;
        let keys = &mut cx.state.keys;
        let has_more = keys.sweep_before(revision, batch, &mut on_drop)
            || should_purge && revision == compacted && keys.purge_deleted(batch, on_drop);
        if !cx.thresholds().mark_if(Threshold::SweepRecords, has_more) {
            // A later compaction waits for its own delay.
            self.sweep = (revision < compacted).then(|| (sweep_time(cx), compacted));
        }
    }

    /// Moves one batch of surviving keys, if a pass is due.
    ///
    /// A task that relocates or restores values changes only the records that it has started with, and
    /// would miss their copies. So nothing moves while such a task `changes_values`.
    pub(crate) fn repack(&mut self, cx: &mut Context, changes_values: bool) {
        let is_busy = changes_values || cx.background_apply.is_some();
        // In a sweep, the size falls gradually, and one pass at its end is enough.
        if self.sweep.is_none_or(|(at, _)| cx.now < at) {
            self.repacker.observe(cx);
        }
        self.is_repacking = self.repacker.is_active() && !is_busy;
        if self.is_repacking {
            self.repacker.advance(cx);
        }
    }

    /// Extends the default quota if the member starts with a larger store that takes writes. Such
    /// a store comes from an earlier release, from a backup, or from peers with larger disks.
    fn choose_quota(&mut self, cx: &Context) {
        if self.is_quota_final {
            return;
        }
        let quota = cx.config.storage.quota;
        let is_larger = Some(quota_bytes(cx)) > quota && !cx.state.alarms.has(AlarmType::Nospace);
        self.extended_quota = cx.config.extended_quota().filter(|_| is_larger);
        self.quota.set_limit(self.extended_quota.or(quota));
        self.is_quota_final = cx.ready && !cx.state.keys.as_image().needs_sweep();
    }

    /// Whether a v2 request fits within the limits.
    pub(crate) fn admits_v2(&mut self, cx: &Context, command: &Command) -> bool {
        self.choose_quota(cx);
        let store = cx.state.store.as_image();
        let v3_bytes = cx.state.keys.as_image().quota_bytes();
        // Anonymous writes must not take the space that authenticated v3 users need.
        let starves_v3 = cx.state.users.as_image().enabled()
            && cx.state.auth.allows_guest_write(&command.path)
            && !self.quota.leaves_room_for_v3(store, v3_bytes, command);
        !starves_v3 && self.quota.admits_v2(store, v3_bytes, command)
    }

    /// Whether a v3 write fits beside `pending_bytes`. Raises the alarm if the store is full.
    pub(crate) fn admits_v3(
        &mut self,
        cx: &mut Context,
        proposal: &Proposal,
        pending_bytes: u64,
    ) -> bool {
        self.choose_quota(cx);
        let bytes = quota_bytes(cx) + pending_bytes;
        let compacted = cx.state.keys.as_image().compacted();
        let fits = self.quota.admits_v3(bytes, proposal)
            && self.quota.admits_compaction_key(bytes, proposal, compacted);
        // A single large write that does not fit raises no alarm.
        if !fits
            && !self.quota.has_room(quota_bytes(cx))
            && !cx.state.alarms.has(AlarmType::Nospace)
        {
            propose_alarm(cx, AlarmAction::Activate, cx.owner.member.0);
        }
        fits
    }

    /// Brings the limits up to date with the state. `unsaved_bytes` of values await a checkpoint.
    pub(crate) fn observe(&mut self, cx: &Context, unsaved_bytes: u64) {
        self.choose_quota(cx);
        let keys = cx.state.keys.as_image();
        let heap = cx.state.store.as_image().bytes() + keys.memory_bytes() + unsaved_bytes;
        self.quota.observe_heap(heap, keys.compacted_tombstone_bytes(), cx.config.host.memory);
    }

    /// See [`Quota::nearer_limit`].
    pub(crate) fn nearer_limit(&self, cx: &Context) -> Option<u64> {
        self.quota.nearer_limit(quota_bytes(cx), cx.config.disk_capacity())
    }

    /// Reports a filling store, and disarms alarms.
    pub(crate) fn check(&mut self, cx: &mut Context, unsaved_bytes: u64, fx: &mut Effects<'_>) {
        self.observe(cx, unsaved_bytes);
        let bytes = quota_bytes(cx);
        // The quota is not final before the member is ready, so a warning could be premature.
        let is_published = cx.ready || self.extended_quota.is_none();
        let should_report = is_published && self.quota.should_report(cx.now, bytes);
        fx.out.extend(self.quota.take_event(bytes));
        if should_report && !core::mem::replace(&mut self.is_scanning, true) {
            let task =
                Task::FindLargest { keys: cx.state.keys.image(), store: cx.state.store.image() };
            fx.run_for(Owner::Space, task);
        }
        self.raise_alarm_if_exceeded(cx, bytes);
        self.clear_alarms(cx, bytes);
    }

    /// Raises the alarm if an applied v3 write has exceeded this member's quota, as etcd does. The
    /// member that admitted the write may have a higher one.
    fn raise_alarm_if_exceeded(&mut self, cx: &mut Context, bytes: u64) {
        let keys = cx.state.keys.as_image();
        let previous = core::mem::replace(&mut self.checked_revision, keys.revision());
        if keys.revision() <= previous || !self.quota.is_exceeded(bytes) {
            return;
        }
        // A member that replays its log, or has yet to sweep, counts compacted history.
        let is_current = cx.ready && !keys.needs_sweep();
        // A learner on trial among etcd members must not stop the writes of the cluster.
        let is_on_trial = cx.is_migrating() && !cx.raft.conf().is_voter(cx.owner.member);
        if is_current
            && !is_on_trial
            && !cx.state.alarms.has(AlarmType::Nospace)
            && cx.now >= self.raise_at
        {
            self.raise_at = cx.now + CHECK_INTERVAL;
            propose_alarm(cx, AlarmAction::Activate, cx.owner.member.0);
        }
    }

    /// Reports which prefixes take the most space.
    pub(crate) fn report_largest(
        &mut self,
        cx: &Context,
        largest: Vec<(String, u64)>,
        fx: &mut Effects<'_>,
    ) {
        self.is_scanning = false;
        let Some((kind, QuotaUsage { bytes, limit })) = self.quota.fullest_limit(quota_bytes(cx))
        else {
            return;
        };
        fx.out.push(match kind {
            LimitKind::Quota => Output::Note(Note::StoreFilling { bytes, limit, largest }),
            LimitKind::Memory => Output::Note(Note::MemoryFilling { bytes, limit, largest }),
        });
    }

    fn clear_alarms(&mut self, cx: &mut Context, bytes: u64) {
        let mut raised = cx.state.alarms.automatic(AlarmType::Nospace).peekable();
        if raised.peek().is_none() {
            self.check_at = None;
            self.room_since = None;
            return;
        }
        if self.check_at.is_some_and(|at| cx.now < at) {
            return;
        }
        self.check_at = Some(cx.now + CHECK_INTERVAL);
        self.room_since = self.quota.has_room(bytes).then(|| self.room_since.unwrap_or(cx.now));
        if self.room_since.is_none_or(|since| cx.now < since + DISARM_DELAY) {
            return;
        }
        let is_active = |member| cx.raft.follower_status(member).is_some_and(|status| status.heard);
        let can_clear = |member: &u64| {
            let member = MemberId(*member);
            let is_gone = !cx.state.cluster.members.contains_key(&member);
            member == cx.owner.member || cx.raft.leads() && (is_gone || !is_active(member))
        };
        let cleared: Vec<u64> = raised.filter(can_clear).collect();
        for member in cleared {
            propose_alarm(cx, AlarmAction::Deactivate, member);
        }
    }
}

/// When the history of a compaction that is applied now may be freed. A starting member has no watches,
/// and in one second it applies more history than a running member ever holds.
fn sweep_time(cx: &Context) -> Instant {
    if cx.ready { cx.now + SWEEP_DELAY } else { cx.now }
}

/// The approximate size of the keys of both APIs, as the quota counts it.
fn quota_bytes(cx: &Context) -> u64 {
    cx.state.store.as_image().bytes().saturating_add(cx.state.keys.as_image().quota_bytes())
}

fn propose_alarm(cx: &mut Context, action: AlarmAction, member_id: u64) {
    let alarm = AlarmType::Nospace.into();
    cx.propose(Proposal::Alarm(AlarmRequest { action: action.into(), member_id, alarm }));
}
