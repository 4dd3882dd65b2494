//! Tells the leader which followers have a full disk.
//!
//! A follower cannot skip entries. So the leader must stop the growth of the store while a quorum
//! still has room in its logs for a deletion and a compaction.
//!
//! The report is a forwarded proposal without data, which leaders of earlier releases drop. etcd
//! would log it, so only a pure cluster has reports.

use alloc::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::base::id::MemberId;
use crate::base::time::Instant;
use crate::node::replica::context::Context;
use crate::raft::EntryKind;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct FullPeers {
    /// When the report of each follower expires.
    reports: BTreeMap<MemberId, Instant>,
    /// The term of this member's last report, and when the next is due.
    sent: Option<(u64, Instant)>,
}

impl FullPeers {
    /// Expires old reports, and sends this member's. The leader's heartbeats serve as the timer.
    pub(super) fn advance(&mut self, cx: &mut Context, is_full: bool) {
        self.reports.retain(|_, expiry| cx.now < *expiry);
        self.sent.take_if(|(term, due)| *term != cx.raft.term() || cx.now >= *due);
        let follows = cx.raft.leader().is_some() && !cx.raft.leads();
        if is_full && follows && self.sent.is_none() && cx.mode().is_pure() {
            self.sent = Some((cx.raft.term(), cx.now + cx.config.election_timeout / 2));
            cx.propose_entry(EntryKind::Normal, Bytes::new());
        }
    }

    pub(super) fn record(&mut self, cx: &Context, follower: MemberId) {
        plant!(IgnoreFullFollowers, return);
        self.reports.insert(follower, cx.now + cx.config.election_timeout * 2);
    }

    pub(super) fn withdraw_if(&mut self, follower: MemberId, has_room: impl FnOnce() -> bool) {
        if self.reports.contains_key(&follower) && has_room() {
            plant!(KeepOutdatedFullReport, return);
            self.reports.remove(&follower);
        }
    }

    /// Whether this member leads, and needs a full voter to commit. `is_full` is its own state.
    pub(super) fn are_needed(&self, cx: &Context, is_full: bool) -> bool {
        let own = cx.owner.member;
        let is_full =
            |id: &MemberId| if *id == own { is_full } else { self.reports.contains_key(id) };
        let is_up = |id| id == own || cx.raft.follower_status(id).is_some_and(|it| it.heard);
        let voters = &cx.raft.conf().voters;
        cx.raft.leads()
            && voters.iter().any(is_full)
            && voters.iter().filter(|id| !is_full(id) && is_up(**id)).count() <= voters.len() / 2
    }
}
