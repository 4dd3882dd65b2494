//! Verifies the files that a start would read, so that damage is found while other copies exist.
//!
//! Frequent listings find missing and shortened files. Rare passes read every file from the device.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::disk::{DiskErrorKind, OpOutput, OpResult, Ticket};
use crate::base::id::CallId;
use crate::base::owner::Owner;
use crate::base::time::{Duration, Instant};
use crate::interface::Effects;
use crate::node::replica::context::{Context, TIMER_SLACK};
use crate::storage::checkpoint::{SEGMENT_DIR, StoredFile, TaskKind};
use crate::storage::disk_state::{SNAP, WAL};

const LISTING_INTERVAL: Duration = Duration::from_secs(10);

/// The time between two passes if corruption checks are turned off.
const DEFAULT_PASS_INTERVAL: Duration = Duration::from_secs(3600);

/// The pause after a file is this many times as long as its verification: 2 % of the time is work.
const PAUSE_FACTOR: u32 = 50;

/// A stalled disk or a paused process must not end the scrubbing.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// Files, each with the length that it must have at least.
type Files = BTreeMap<StoredFile, u64>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Scrubber {
    /// When the next listing and the next pass are due. `None` before the first wake.
    due: Option<(Instant, Instant)>,
    /// The listings in flight, and what they must show. Disk operations run in order.
    listings: BTreeMap<Ticket, String>,
    expected: Files,
    /// The length of each snapshot file at the last listing. Only its content shows if it is whole.
    snapshots: Files,
    /// The files that are left to verify.
    queue: BTreeSet<StoredFile>,
    verifying: Option<(CallId, StoredFile, Instant)>,
    paused_until: Instant,
    suspects_log: bool,
    /// The damaged files. They count only if they are still needed.
    found: Vec<StoredFile>,
}

impl Scrubber {
    /// When the next file is verified, or the next pass begins. A listing needs no timer, because
    /// it is the second step of a directory check.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        plant!(NoIdentityTimer, return self.next_file_at());
        if self.queue.is_empty() {
            return self.due.map(|(_, pass_at)| pass_at + TIMER_SLACK);
        }
        self.next_file_at()
    }

    fn next_file_at(&self) -> Option<Instant> {
        (self.verifying.is_none() && !self.queue.is_empty()).then_some(self.paused_until)
    }

    /// Starts the work that is due. A listing follows a check of the whole directory, whose loss
    /// is no case for a repair.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        needed: impl Fn() -> Files,
        is_checking_directory: bool,
        fx: &mut Effects<'_>,
    ) {
        let now = cx.now;
        if !self.found.is_empty() {
            let needed = needed();
            let found = self.found.drain(..).filter(|file| needed.contains_key(file));
            found.for_each(|file| cx.damage.report(file));
        }
        // A repair may write the file again under the same name, before this verdict arrives.
        self.verifying.take_if(|(_, file, _)| cx.damage.files.contains(file));
        let interval = cx.config.corruption_checks.interval.unwrap_or(DEFAULT_PASS_INTERVAL);
        let (listing_at, pass_at) = self.due.get_or_insert_with(|| {
            // The start has verified the files, so the first pass can wait. Its offset depends on
            // the ID, so that members which start together do not all read their disks at once.
            let offset = interval / 2048 * (1024 + (cx.owner.member.0 % 1024) as u32);
            (now + interval.min(LISTING_INTERVAL), now + offset)
        });
        if now >= *listing_at && is_checking_directory && self.listings.is_empty() {
            *listing_at = now + interval.min(LISTING_INTERVAL);
            self.expected = needed();
            self.snapshots.retain(|file, _| self.expected.contains_key(file));
            for dir in [WAL, SNAP, SEGMENT_DIR] {
                let ticket = fx.ops.list_for(Owner::Scrubber, dir);
                self.listings.insert(ticket, format!("{dir}/"));
            }
        }
        if now >= *pass_at && self.queue.is_empty() {
            *pass_at = now + interval;
            self.queue = needed().into_keys().collect();
        }
        if core::mem::take(&mut self.suspects_log) {
            self.queue.extend(needed().into_keys().filter(|it| matches!(it, StoredFile::Log(_))));
            self.paused_until = now;
        }
        if self.next_file_at().is_some_and(|due| now >= due) {
            let needed = needed();
            self.queue.retain(|it| needed.contains_key(it) && !cx.damage.files.contains(it));
            if let Some(file) = self.queue.pop_first() {
                let task = TaskKind::Scrub { durable: needed[&file], file: file.clone() };
                self.verifying = Some((fx.compute_for(Owner::Scrubber, task), file, now));
            }
        }
    }

    pub(crate) fn handle_verified(&mut self, now: Instant, call: CallId, is_damaged: bool) {
        if let Some((_, file, since)) = self.verifying.take_if(|(pending, ..)| *pending == call) {
            self.paused_until = now + (now.since(since) * PAUSE_FACTOR).min(MAX_PAUSE);
            self.found.extend(is_damaged.then_some(file));
        }
    }

    /// Verifies the log soon if a listing has failed, as it does after a change to the latest writes.
    pub(crate) fn observe_listing(&mut self, done: &OpResult) {
        self.suspects_log |= done.result.as_ref().is_err_and(|it| it.kind == DiskErrorKind::Other);
    }

    /// Compares a listing with the files that it must show.
    pub(crate) fn handle_listing(&mut self, cx: &Context, done: &OpResult) {
        self.observe_listing(done);
        let Some(dir) = self.listings.remove(&done.ticket) else { return };
        let Ok(OpOutput::Entries(entries)) = &done.result else { return };
        let lengths: BTreeMap<&str, u64> = entries.iter().map(|it| (&*it.name, it.len)).collect();
        for (file, min_len) in &self.expected {
            match file.path().strip_prefix(&dir).map(|name| lengths.get(name)) {
                Some(Some(len)) if len >= min_len => {
                    let has_changed = matches!(file, StoredFile::Snapshot(_))
                        && self.snapshots.insert(file.clone(), *len) != Some(*len);
                    self.queue.extend(has_changed.then(|| file.clone()));
                }
                Some(_) if !cx.damage.files.contains(file) => {
                    plant!(IgnoreMissingFile, continue);
                    self.found.push(file.clone());
                }
                _ => {}
            }
        }
    }
}
