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
use crate::messages::log::Proposal;
use crate::messages::maintenance::{AlarmAction, AlarmRequest, AlarmType};

/// How often a member looks whether an alarm can end.
const LOOK: Duration = Duration::from_secs(1);

/// What a member knows of its space besides the quota.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Space {
    /// While an alarm holds, when to look next whether it can end.
    look_at: Option<Instant>,
    /// Whether the largest prefixes are being found.
    finds: bool,
    /// The revision of the last compaction, and the bytes that only the next one frees. They do not
    /// count: otherwise a store whose keys were all deleted could stay full.
    unreadable: (i64, u64),
    /// The part of those bytes that stays on the heap, and the bytes of that revision's deletions.
    lingering: (u64, u64),
}

impl Space {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.look_at
    }
}

impl Replica {
    /// About how many bytes the keys of both APIs take, as far as the quota counts them.
    pub(super) fn bytes(&self) -> u64 {
        let (store, keys) = (self.state.store.as_image(), self.state.keys.as_image());
        let v3 = keys.bytes().saturating_sub(self.space.unreadable.1) + keys.lease_bytes();
        store.bytes().saturating_add(v3)
    }

    /// Reports a store that becomes full, and ends alarms.
    pub(super) fn watch_space(&mut self, now: Instant, fx: &mut Effects<'_>) {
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
        let bytes = self.bytes();
        let is_news = self.quota.is_filling(now, bytes);
        self.quota.news(bytes).into_iter().for_each(|note| fx.note(note));
        if is_news && !core::mem::replace(&mut self.space.finds, true) {
            let (keys, store) = (self.state.keys.image(), self.state.store.image());
            let call = fx.call();
            fx.out.push(Output::Compute { call, task: Task::FindLargest { keys, store } });
        }
        self.end_alarms(now, bytes);
    }

    /// Reports which prefixes take the most space.
    pub(super) fn found_largest(&mut self, largest: Vec<(String, u64)>, fx: &mut Effects<'_>) {
        self.space.finds = false;
        if let Some(Usage { bytes, limit }) = self.quota.fullest(self.bytes()) {
            fx.note(Note::StoreFilling { bytes, limit, largest });
        }
    }

    /// Raises the alarm, if it was not one large write that did not fit.
    pub(super) fn lacks_space(&mut self) {
        if !self.quota.has_room(self.bytes()) && !self.state.alarms.has(AlarmType::Nospace) {
            self.change_alarm(AlarmAction::Activate, self.owner.member.0);
        }
    }

    fn end_alarms(&mut self, now: Instant, bytes: u64) {
        let mut raised = self.state.alarms.own(AlarmType::Nospace).peekable();
        if raised.peek().is_none() {
            self.space.look_at = None;
            return;
        }
        if self.space.look_at.is_some_and(|at| now < at) {
            return;
        }
        self.space.look_at = Some(now + LOOK);
        if !self.quota.has_room(bytes) {
            return;
        }
        let hears = |member| self.raft.followed(member).is_some_and(|followed| followed.heard);
        let ends = |member: &u64| {
            let member = MemberId(*member);
            let is_gone = !self.state.cluster.members.contains_key(&member);
            member == self.owner.member || self.raft.leads() && (is_gone || !hears(member))
        };
        let ended: Vec<u64> = raised.filter(ends).collect();
        for member in ended {
            self.change_alarm(AlarmAction::Deactivate, member);
        }
    }

    fn change_alarm(&mut self, action: AlarmAction, member_id: u64) {
        let (action, alarm) = (action.into(), AlarmType::Nospace.into());
        self.propose_v3(Proposal::Alarm(AlarmRequest { action, member_id, alarm }));
    }
}
