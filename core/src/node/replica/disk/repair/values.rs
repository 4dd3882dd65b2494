//! Replaces damaged values in memory by the copies of peers.
//!
//! A scan finds the values, one peer is asked for them, and the next scan shows what is left. So a
//! value that is compacted meanwhile needs no copy.

use alloc::collections::BTreeSet;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::CallId;
use crate::base::owner::Owner;
use crate::base::repair::RepairEvent;
use crate::base::retry::Retry;
use crate::base::thresholds::Threshold;
use crate::base::time::Instant;
use crate::interface::Effects;
use crate::node::repair_calls::{REPORT_INTERVAL, RETRY_INTERVAL, RecordFetch};
use crate::node::replica::context::Context;
use crate::node::replica::disk::snapshots::Snapshots;
use crate::state::cluster::identity::Incarnation;
use crate::state::v3::keyspace::copies::{DamagedValues, RecordQuery};
use crate::state::v3::keyspace::segment::SegmentId;
use crate::storage::checkpoint::{StoredFile, TaskKind};

/// A scan that finds no copy is followed by a pause of at least this many times its duration.
const PAUSE_FACTOR: u32 = 20;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ValueRepair {
    /// The segments of the scan in flight, and its start.
    scan: Option<(BTreeSet<SegmentId>, Instant)>,
    fetch: Option<RecordFetch>,
    /// Whether a task is putting a fetched page in place.
    pub(crate) is_restoring: bool,
    /// What the last scan found, and how many peers in a row have changed nothing about that.
    missing: Vec<RecordQuery>,
    failures: usize,
    /// The pause after a round in which no peer had a copy.
    retry: Retry,
    report_at: Instant,
}

impl ValueRepair {
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.retry.deadline()
    }

    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        snapshots: &Snapshots,
        incarnation: Incarnation,
        fx: &mut Effects<'_>,
    ) {
        self.retry.take_due(cx.now);
        if self.scan.is_some() || self.is_restoring {
            return;
        }
        if let Some(fetch) = &mut self.fetch
            && fx.with_owner(Owner::ValueRepair, |fx| fetch.advance(cx.owner, incarnation, fx))
        {
            return;
        }
        let damage = &mut cx.damage;
        let is_wanted = damage.needs_scan || !self.missing.is_empty();
        // A segment that only the older snapshot lists has no values on the heap. Its removal takes a
        // new entry, which a follower that waits for this repair may have to commit.
        let is_unsaved = |(id, is_whole): &(SegmentId, bool)| {
            *is_whole && snapshots.newest_uses(&StoredFile::Segment(*id))
        };
        let unsaved = || damage.segments().into_iter().filter(is_unsaved).count();
        if is_wanted
            && !self.retry.is_scheduled()
            && !cx.config.thresholds.is_reached(Threshold::UnsavedSegments, unsaved())
        {
            damage.needs_scan = false;
            let (keys, suspects) = (cx.state.keys.image(), damage.suspects.clone());
            fx.compute_for(
                Owner::ValueRepair,
                TaskKind::FindDamagedValues { keys, suspects: suspects.clone() },
            );
            self.scan = Some((suspects, cx.now));
        }
    }

    pub(crate) fn handle_scanned(
        &mut self,
        cx: &mut Context,
        found: DamagedValues,
        fx: &mut Effects<'_>,
    ) {
        let Some((scanned, since)) = self.scan.take() else { return };
        cx.damage.suspects.retain(|id| !scanned.contains(id) || found.segments.contains(id));
        self.failures = if self.missing == found.queries { self.failures + 1 } else { 0 };
        self.missing = found.queries;
        if self.missing.is_empty() {
            return;
        }
        // A round asks each peer once, and then pauses. Meanwhile, it tries the disk again.
        let others = cx.members().iter().filter(|it| it.id != cx.owner.member);
        let mut peers =
            Vec::from_iter(others.filter_map(|it| Some((cx.current_url(it.id)?, it.id))));
        // The leader is known to be reachable, so it is asked first.
        peers.sort_by_key(|(_, id)| Some(*id) != cx.raft.leader());
        let step = self.failures % (peers.len() + 1);
        plant!(AskForValuesOnce, let step = self.failures);
        if let Some((url, _)) = peers.get(step) {
            self.fetch = Some(RecordFetch::new(url.to_string(), self.missing.clone()));
            return;
        }
        let round = self.failures / (peers.len() + 1);
        if let Some(&id) = found.segments.iter().nth(round % found.segments.len().max(1)) {
            fx.compute_for(
                Owner::ValueRepair,
                TaskKind::RereadValues { keys: cx.state.keys.image(), id },
            );
            self.is_restoring = true;
        }
        let pause = cx.now.since(since) * PAUSE_FACTOR;
        self.retry.schedule_at(cx.now + pause.clamp(RETRY_INTERVAL, REPORT_INTERVAL));
        if cx.now >= self.report_at {
            self.report_at = cx.now + REPORT_INTERVAL;
            fx.log_repair(RepairEvent::NoIntactCopy { keys: found.keys });
        }
    }

    pub(crate) fn handle_response(
        &mut self,
        cx: &Context,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        if let Some(page) = self.fetch.as_mut().and_then(|it| it.handle_response(call, result, fx))
        {
            fx.compute_for(
                Owner::ValueRepair,
                TaskKind::RestoreValues { keys: cx.state.keys.image(), page },
            );
            self.is_restoring = true;
        }
    }
}
