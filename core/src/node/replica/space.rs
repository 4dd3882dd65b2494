//! What a member does when the store comes near a limit, and when it has room again.
//!
//! A member that refuses a write for lack of space raises the alarm `NOSPACE`, after which all members
//! refuse what makes the store larger. Once there is room, it ends the alarm. If it cannot, because it
//! is down or was removed, the leader does.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Replica;
use super::quota::Usage;
use crate::base::id::MemberId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::interface::{Effects, Output, Task};
use crate::proto::log::Proposal;
use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};

/// How often a member looks whether an alarm can end.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What a member knows of its space besides the quota.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SpaceMonitor {
    /// While an alarm holds, when to look next whether it can end.
    check_at: Option<Instant>,
    /// Whether the largest prefixes are being found.
    is_scanning: bool,
    /// The revision of the last compaction, and the bytes that only the next one frees. They do not
    /// count: otherwise a store whose keys were all deleted could stay full.
    unreadable: (i64, u64),
    /// The part of those bytes that stays on the heap, and the bytes of that revision's deletions.
    lingering: (u64, u64),
}

impl SpaceMonitor {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.check_at
    }
}

impl Replica {
    /// About how many bytes the keys of both APIs take, as far as the quota counts them.
    pub(super) fn quota_bytes(&self) -> u64 {
        let (store, keys) = (self.state.store.as_image(), self.state.keys.as_image());
        let v3 = keys.bytes().saturating_sub(self.space.unreadable.1) + keys.lease_bytes();
        store.bytes().saturating_add(v3)
    }

    /// Reports a store that becomes full, and ends alarms.
    pub(super) fn check_space(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let keys = self.state.keys.as_image();
        if self.space.unreadable.0 != keys.compacted() {
            self.space.unreadable = (keys.compacted(), keys.unreadable_bytes());
            self.space.lingering = keys.lingering_index_bytes();
        }
        let (unreadable, deletions) = self.space.lingering;
        let index = keys.index_bytes().saturating_sub(unreadable) + keys.lease_bytes();
        let heap = self.state.store.as_image().bytes().saturating_add(index);
        let heap = heap.saturating_add(self.snapshots.unsaved_bytes());
        self.quota.observe_heap(heap, deletions, self.config.first_start.memory());
        let bytes = self.quota_bytes();
        let should_report = self.quota.should_report(now, bytes);
        self.quota.take_note(bytes).into_iter().for_each(|note| fx.note(note));
        if should_report && !core::mem::replace(&mut self.space.is_scanning, true) {
            let (keys, store) = (self.state.keys.image(), self.state.store.image());
            let call = fx.next_call();
            fx.out.push(Output::Compute { call, task: Task::FindLargest { keys, store } });
        }
        self.clear_alarms(now, bytes);
    }

    /// Reports which prefixes take the most space.
    pub(super) fn report_largest(&mut self, largest: Vec<(String, u64)>, fx: &mut Effects<'_>) {
        self.space.is_scanning = false;
        if let Some(Usage { bytes, limit }) = self.quota.fullest(self.quota_bytes()) {
            fx.note(Note::StoreFilling { bytes, limit, largest });
        }
    }

    /// Raises the alarm, if it was not one large write that did not fit.
    pub(super) fn raise_nospace(&mut self) {
        if !self.quota.has_room(self.quota_bytes()) && !self.state.alarms.has(AlarmType::Nospace) {
            self.propose_alarm(AlarmAction::Activate, self.owner.member.0);
        }
    }

    fn clear_alarms(&mut self, now: Instant, bytes: u64) {
        let mut raised = self.state.alarms.automatic(AlarmType::Nospace).peekable();
        if raised.peek().is_none() {
            self.space.check_at = None;
            return;
        }
        if self.space.check_at.is_some_and(|at| now < at) {
            return;
        }
        self.space.check_at = Some(now + CHECK_INTERVAL);
        if !self.quota.has_room(bytes) {
            return;
        }
        let is_active =
            |member| self.raft.follower_status(member).is_some_and(|followed| followed.heard);
        let can_clear = |member: &u64| {
            let member = MemberId(*member);
            let is_gone = !self.state.cluster.members.contains_key(&member);
            member == self.owner.member || self.raft.leads() && (is_gone || !is_active(member))
        };
        let cleared: Vec<u64> = raised.filter(can_clear).collect();
        for member in cleared {
            self.propose_alarm(AlarmAction::Deactivate, member);
        }
    }

    fn propose_alarm(&mut self, action: AlarmAction, member_id: u64) {
        let (action, alarm) = (action.into(), AlarmType::Nospace.into());
        self.propose_v3(Proposal::Alarm(AlarmRequest { action, member_id, alarm }));
    }
}
