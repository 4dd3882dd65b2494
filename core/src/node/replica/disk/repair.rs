//! Repairs the files of a running member.
//!
//! The memory has everything that the files have, except for the values that are mapped from them.
//! So a repair fetches the damaged values from peers. Then the member writes snapshots and starts a
//! new log file, until it needs no damaged file.

mod entry_offer;
pub(crate) mod restart;
pub(crate) mod roster;
mod scrubber;
mod values;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::Op;
use crate::base::repair::RepairEvent;
use crate::base::time::Instant;
use crate::interface::Effects;
use crate::node::replica::Replica;
use crate::storage::checkpoint::StoredFile;
use crate::storage::disk_state::{IDENTITY, PEERS, SNAP};
use crate::storage::{self, origin};
use entry_offer::EntryOffer;
use restart::RestartCheck;
use roster::RosterFile;
use scrubber::Scrubber;
use values::ValueRepair;

/// The election timeouts between two transfers by a blocked leader. Its successor may be blocked too.
const HANDOVER_TIMEOUTS: u32 = 10;

const SMALL_FILES: [&str; 4] = [IDENTITY, PEERS, origin::PATH, storage::roster::PATH];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Repair {
    pub(crate) scrubber: Scrubber,
    pub(crate) values: ValueRepair,
    pub(crate) roster: RosterFile,
    pub(crate) restart: RestartCheck,

    pub(crate) entry_offer: EntryOffer,
    /// The damaged files that the log has named.
    logged: BTreeSet<StoredFile>,
    /// When a leader that a damaged value blocks may try its next transfer.
    handover_at: Instant,
}

impl Replica {
    /// Looks for damage, and advances its repair.
    pub(crate) fn repair_files(&mut self, fx: &mut Effects<'_>) {
        let Self { cx, log, snapshots, repair, .. } = self;
        repair.entry_offer.advance(cx, self.log_comparison.has_seen_repair(), fx.ops);
        repair.roster.advance(
            cx,
            self.data_loss.incarnation(),
            self.data_loss.is_marked_migrating,
            self.secret.status.required,
            fx.ops,
        );
        let is_needed =
            self.corruption.is_durably_out_of_service() || repair.restart.blocking_value.is_some();
        repair.restart.advance(cx, is_needed && !self.lifecycle.stop.is_stopping(), fx);
        // A follower cannot confirm that restart while it waits for a snapshot with the damaged value.
        if repair.restart.blocking_value.is_some()
            && cx.raft.wants_snapshot()
            && cx.now >= repair.handover_at
        {
            repair.handover_at = cx.now + cx.config.election_timeout * HANDOVER_TIMEOUTS;
            snapshots.request_handover();
        }
        // A new member that has never had its files has lost its directory, which is no damage.
        if self.directory.has_seen_files() {
            let needed = || {
                let small = SMALL_FILES.map(|path| (StoredFile::Small(path.into()), 0));
                let logs = log.wal().durable_files().map(|(it, end)| (StoredFile::Log(it), end));
                BTreeMap::from_iter(small.into_iter().chain(logs).chain(snapshots.needed_files()))
            };
            repair.scrubber.advance(cx, needed, !self.directory.is_idle(), fx);
        }
        repair.values.advance(cx, snapshots, self.data_loss.incarnation(), fx);
        if !cx.damage.files.is_empty() || !repair.logged.is_empty() {
            self.replace_damaged_files(fx);
        }
    }

    fn replace_damaged_files(&mut self, fx: &mut Effects<'_>) {
        let Self { cx, log, snapshots, repair, .. } = self;
        for file in Vec::from_iter(cx.damage.files.iter().cloned()) {
            if repair.logged.insert(file.clone()) {
                fx.log_repair(RepairEvent::Damaged { path: cx.config.layout().path(&file.path()) });
                // The whole directory may be gone.
                fx.ops.push(Op::MakeDir { path: SNAP.into() });
            }
            let is_needed = match &file {
                StoredFile::Small(path) => {
                    match path.as_str() {
                        IDENTITY => self.data_loss.rewrite(),
                        PEERS => self.peers.rewrite(),
                        origin::PATH => self.origin.rewrite(),
                        _ => repair.roster.file.mark_dirty(),
                    }
                    false
                }
                StoredFile::Log(path) => log.retire_file(path, fx.ops),
                StoredFile::Snapshot(id) => snapshots.retire_snapshot(*id, fx.ops),
                StoredFile::Segment(id) => {
                    cx.damage.suspects.contains(id) || snapshots.lists_segment(*id)
                }
            };
            if !is_needed {
                cx.damage.files.remove(&file);
            }
        }
        for file in repair.logged.extract_if(.., |file| !cx.damage.files.contains(file)) {
            cx.activity.repairs += 1;
            fx.log_repair(RepairEvent::Repaired { path: cx.config.layout().path(&file.path()) });
        }
    }
}
