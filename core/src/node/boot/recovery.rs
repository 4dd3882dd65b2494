//! Loads a restarting member, and repairs the damage that prevents that.
//!
//! ```text
//!   load ──fails──▶ take inventory ──▶ rebuild the damaged segments from peers ──▶ load
//!                                        └─▶ no use: wait for a quorum ─▶ reset ─▶ load
//! ```
//!
//! Rebuilt segments stay in memory until the member runs, so only a reset changes the directory.
//! Meanwhile the member serves its intact records, so damaged members repair each other.

mod inventory;
mod peers;
mod reset;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::moved::{MoveCheck, is_in_place};
use super::original::OriginalCheck;
use super::repair_calls::{QuorumPoll, REPORT_INTERVAL};
use super::restore::{LoadResult, MemberLoader, RebuiltSegments};
use super::{list_dir, optional_file, read_file};
use crate::base::disk::{OpOutput, Ticket};
use crate::base::failure::{Failure, Text};
use crate::base::http::CallResponse;
use crate::base::id::{CallId, LogId, LogOwner};
use crate::base::member::Member;
use crate::base::repair::{RepairEvent, StoredRecords};
use crate::base::time::{Duration, Instant};
use crate::config::{Config, RuntimeFlags};
use crate::internal::Effects;
use crate::state::cluster::identity::Identity;
use crate::state::cluster::json;
use crate::state::v3::keyspace::segment::rebuild::SegmentRebuilder;
use crate::storage::checkpoint::{self, Completion};
use crate::storage::disk_state::{DIVERGED, OUT_OF_SERVICE, ROOT, find_file};
use crate::storage::roster::{self, Roster};
use inventory::Inventory;
use peers::PeerRepair;
use reset::LogReset;

/// How long a member waits without progress once all its peers have responded.
const GIVE_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a diverged member waits for a quorum of the others. They may need its vote.
const DIVERGED_TIMEOUT: Duration = Duration::from_secs(3);

/// Rebuilt segments may take the memory divided by this. Beyond that, a snapshot is the repair.
const MEMORY_DIVISOR: u64 = 4;

/// The first reset keeps the newest intact snapshot. The second keeps nothing.
const MAX_RESETS: u64 = 2;

#[derive(Debug)]
pub(super) struct Recovery {
    config: Arc<Config>,
    pub(super) identity: Identity,
    is_marked_migrating: bool,
    /// `-initial-advertise-peer-urls` at the first start of the directory, if that is known.
    pub(super) first_urls: Option<String>,
    /// Whether a forced start has passed the checks of an ordinary one, and so may continue as that.
    pub(super) may_drop_force: bool,
    /// `None` if no peer can repair this member.
    roster: Option<Roster>,
    is_out_of_service: bool,
    /// Whether the state differs from the majority's for the first time.
    has_diverged: bool,
    step: RecoveryStep,
    /// Why the last load has failed.
    cause: Failure,
    /// Whether another load may succeed. Even the first failure may have been a transient misread.
    may_load: bool,
    /// The entries at which the log can continue the state of a peer.
    entry_ids: Vec<LogId>,
    rebuilt: RebuiltSegments,
    records: Option<Arc<StoredRecords>>,
    resets: u64,
}

#[derive(Debug)]
enum RecoveryStep {
    Reading { root: Ticket, roster: Ticket },
    CheckingMove(Box<MoveCheck>),
    CheckingOriginal { check: Box<OriginalCheck>, is_forced: bool },
    Loading(Box<MemberLoader>),
    TakingInventory(Box<Inventory>),
    Waiting(Box<PeerRepair>),
    Resetting(Box<LogReset>),
}

impl Recovery {
    pub(super) fn begin(
        config: &Arc<Config>,
        identity: Identity,
        is_marked_migrating: bool,
        fx: &mut Effects<'_>,
    ) -> Self {
        let root = list_dir(ROOT, fx.ops).0;
        Self {
            config: config.clone(),
            identity,
            is_marked_migrating,
            first_urls: None,
            may_drop_force: false,
            roster: None,
            is_out_of_service: false,
            has_diverged: false,
            step: RecoveryStep::Reading { root, roster: read_file(roster::PATH.into(), fx.ops) },
            cause: Failure::new(
                Text::from("its state differs from the majority's, and is kept in ")
                    .then_file(DIVERGED),
            ),
            may_load: true,
            entry_ids: Vec::new(),
            rebuilt: RebuiltSegments::default(),
            records: None,
            resets: 0,
        }
    }

    /// The records that this member serves to its peers.
    pub(super) fn records(&self) -> Option<Arc<StoredRecords>> {
        self.records.clone()
    }

    /// The IDs under which it serves them.
    pub(super) fn local_ids(&self) -> Option<LogOwner> {
        self.records.as_ref().and(self.roster.as_ref()).map(|roster| roster.owner)
    }

    /// The members to which it serves them.
    pub(super) fn members(&self) -> Vec<Member> {
        self.records.as_ref().and(self.roster.as_ref()).map(Roster::members).unwrap_or_default()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match &self.step {
            RecoveryStep::CheckingMove(check) => check.deadline(),
            RecoveryStep::Waiting(repair) => repair.poll.as_ref()?.deadline(),
            _ => None,
        }
    }

    fn open_files(&mut self, fx: &mut Effects<'_>) {
        if self.has_diverged && self.usable_roster().is_some() {
            self.step = RecoveryStep::TakingInventory(Inventory::begin(None, None, fx));
        } else {
            self.load(fx);
        }
    }

    fn load(&mut self, fx: &mut Effects<'_>) {
        let mut loader = MemberLoader::begin(&self.config, fx.ops);
        loader.rebuilt = self.rebuilt.clone();
        self.has_diverged = false;
        self.step = RecoveryStep::Loading(Box::new(loader));
    }

    /// Handles the result of a disk operation or a background task. `is_forced` says whether the
    /// start has a new `-force-new-cluster`.
    ///
    /// # Errors
    /// A file cannot be used, and no repair can change that.
    pub(super) fn handle(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        is_forced: bool,
        fx: &mut Effects<'_>,
    ) -> Result<Option<LoadResult>, Failure> {
        match (&mut self.step, completion) {
            (RecoveryStep::Reading { root, .. }, Completion::Disk(done))
                if *root == done.ticket =>
            {
                if let Ok(OpOutput::Entries(root)) = &done.result {
                    self.is_out_of_service = find_file(root, OUT_OF_SERVICE).is_some()
                        && RuntimeFlags::of(&self.config).corruption_checks.is_enabled();
                    self.has_diverged =
                        self.is_out_of_service && find_file(root, DIVERGED).is_none();
                }
            }
            (RecoveryStep::Reading { roster, .. }, Completion::Disk(done))
                if *roster == done.ticket =>
            {
                let file = optional_file(&self.config, done.result.clone())?;
                let stored = file.and_then(|file| Roster::decode(&file));
                // A forced start declares the peers lost, so it must not wait for their repair.
                if !is_forced {
                    self.roster.clone_from(&stored);
                }
                // The flag may be outdated since a move. Unchanged, it is no sign of a clone.
                let has_new_urls = self.config.given_peer_urls() != self.first_urls.as_deref();
                let roster = self.roster.as_ref().filter(|_| has_new_urls);
                if let Some(check) = roster.and_then(|it| MoveCheck::begin(&self.config, it, now)) {
                    self.step = RecoveryStep::CheckingMove(Box::new(check));
                } else if let Some(stored) = stored
                    && let Some(check) = OriginalCheck::begin(&self.config, &stored, fx)
                {
                    let needs_peers = stored.is_reset && self.identity.behind || self.has_diverged;
                    self.may_drop_force =
                        !needs_peers && is_in_place(&self.config, &stored, has_new_urls);
                    self.step =
                        RecoveryStep::CheckingOriginal { check: Box::new(check), is_forced };
                } else {
                    self.open_files(fx);
                }
            }
            (RecoveryStep::Loading(loader), _) => match loader.handle(completion, fx) {
                Ok(Some(LoadResult::Member(mut loaded))) => {
                    loaded.repairs.resets = self.resets;
                    if let Some(roster) = &self.roster
                        && roster.is_reset
                        && (self.resets > 0 || !planted!(ForgetResetAtRestart))
                        && self.identity.behind
                    {
                        loaded.join_members = roster.members();
                        loaded.repairs.is_restoring = true;
                    }
                    return Ok(Some(LoadResult::Member(loaded)));
                }
                Err(cause) if cause.is_damage() && self.resets < MAX_RESETS => {
                    let own =
                        if self.rebuilt.adopted.is_none() { self.rebuilt.snapshot } else { None };
                    let incomplete = loader.incomplete.or(own);
                    self.entry_ids = core::mem::take(&mut loader.entry_ids);
                    // A state that could not be loaded is not adopted again.
                    if self.rebuilt.adopted.is_some() {
                        self.entry_ids.clear();
                    }
                    let owner = self.usable_roster().map(|roster| roster.owner);
                    if incomplete.is_none() && owner.is_none() {
                        return Err(cause);
                    }
                    self.cause = cause;
                    self.step =
                        RecoveryStep::TakingInventory(Inventory::begin(incomplete, owner, fx));
                }
                other => return other,
            },
            (RecoveryStep::TakingInventory(inventory), _) => {
                let is_complete = inventory.handle(&self.config, completion, fx)?;
                if is_complete {
                    let inventory = core::mem::take(&mut **inventory);
                    self.begin_wait(now, inventory);
                }
            }
            (RecoveryStep::Resetting(reset), Completion::Disk(done)) => {
                let is_durable = reset.handle(&self.config, done, fx.ops)?;
                if is_durable {
                    self.load(fx);
                }
            }
            _ => {}
        }
        Ok(None)
    }

    /// The roster, unless the flags suggest that the directory or the log is another member's.
    fn usable_roster(&self) -> Option<&Roster> {
        self.roster.as_ref().filter(|roster| {
            let is_local =
                |it: &Member| it.id == roster.owner.member && it.name == self.config.name;
            roster.wal_dir == self.config.storage.wal_dir && roster.members().iter().any(is_local)
        })
    }

    fn begin_wait(&mut self, now: Instant, mut inventory: Inventory) {
        if self.rebuilt.snapshot != inventory.snapshot || self.rebuilt.adopted.is_some() {
            self.rebuilt = RebuiltSegments { snapshot: inventory.snapshot, ..Default::default() };
        }
        inventory.damaged.retain(|id| !self.rebuilt.segments.contains_key(id));
        let roster = self.usable_roster();
        let poll = roster.map(|it| QuorumPoll::new(it.owner, it.nonce, &it.members(), now));
        let may_serve = poll.is_some() && !self.is_out_of_service;
        self.records = may_serve.then(|| Arc::new(inventory.records.clone()));
        self.step = RecoveryStep::Waiting(Box::new(PeerRepair::new(now, inventory, poll)));
    }

    /// Does the work that is due at `now`.
    ///
    /// # Errors
    /// The peers cannot repair this member.
    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        if let RecoveryStep::CheckingMove(check) = &mut self.step {
            check.wake(now, fx);
        }
        let RecoveryStep::Waiting(repair) = &mut self.step else { return Ok(()) };
        if self.has_diverged {
            // The files are intact, so there is nothing to rebuild, and the member never gives up.
            // It waits briefly for a quorum that lets it reset. If none responds, the others may
            // need its vote to get one, so it loads its files and runs out of service.
            if now.since(repair.progress_at) >= DIVERGED_TIMEOUT {
                self.load(fx);
                return Ok(());
            }
            let Some(poll) = &mut repair.poll else { return Err(self.cause.clone()) };
            poll.advance(now, fx);
            return Ok(());
        }

        let segments = repair.inventory.damaged.len() + self.rebuilt.segments.len();
        if fits(&self.config, segments) {
            let sender = self.roster.as_ref().map(|roster| (roster.owner, self.identity));
            self.may_load |= repair.rebuild(now, &mut self.rebuilt, sender, fx);
        }
        // The first failure may have been a misread, so one more load is allowed. After that, the
        // same files would fail in the same way, so only a rebuilt segment or an adopted state
        // allows another.
        if repair.inventory.damaged.is_empty() && self.may_load {
            self.may_load = false;
            self.load(fx);
            return Ok(());
        }

        // From here on, only the peers can help: with their records, or with a quorum that lets
        // this member discard its log. Giving up changes nothing on disk.
        let is_rebuilding = repair.rebuilder.is_some();
        let keys =
            repair.rebuilder.as_ref().map(SegmentRebuilder::damaged_keys).unwrap_or_default();
        let give_up_with_keys = || {
            let hint = format!("no member has an intact value of {}", keys.join(", "));
            self.cause.clone().first_hint(hint)
        };
        let Some(poll) = &mut repair.poll else {
            // No peer is known, so waiting cannot help.
            return Err(if keys.is_empty() { self.cause.clone() } else { give_up_with_keys() });
        };
        // If no segment is being rebuilt, only a reset is left, and that needs a quorum without
        // this member. If the others are too few for one, it can never come.
        let is_hopeless = !is_rebuilding && !self.roster.as_ref().is_some_and(has_other_quorum);
        // A peer that has never responded may still bring the records, or complete the quorum. So
        // the member waits for it without a limit, and the timeout counts only once all are heard.
        let has_timed_out =
            poll.have_all_responded() && now.since(repair.progress_at) >= GIVE_UP_TIMEOUT;
        if is_hopeless || has_timed_out {
            let hint = "the other members have no quorum, so they cannot repair it";
            return Err(if keys.is_empty() {
                self.cause.clone().first_hint(hint)
            } else {
                give_up_with_keys()
            });
        }

        poll.advance(now, fx);
        if now >= repair.report_at {
            repair.report_at = now + REPORT_INTERVAL;
            let cause = self.config.layout().render(&self.cause.message);
            fx.log_repair(RepairEvent::Waiting { cause });
            // Before a fetch has failed, a peer may well have these keys.
            if repair.failures > 0 && !keys.is_empty() {
                fx.log_repair(RepairEvent::NoIntactCopy { keys });
            }
        }
        Ok(())
    }

    /// Handles the result of an HTTP call.
    ///
    /// # Errors
    /// The cluster no longer has this member, or knows it by another directory.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if let RecoveryStep::CheckingMove(check) = &mut self.step
            && check.handle_response(call, result)
        {
            self.load(fx);
        }
        if let RecoveryStep::CheckingOriginal { check, is_forced } = &mut self.step {
            match check.handle_response(&self.config, call, result) {
                Ok(false) => return Ok(()),
                Ok(true) => {}
                // A copy may be forced into a cluster of its own.
                Err(_) if *is_forced => self.may_drop_force = false,
                Err(refusal) => return Err(refusal.into()),
            }
            self.open_files(fx);
        }
        let RecoveryStep::Waiting(repair) = &mut self.step else { return Ok(()) };
        if let Some((peer, state)) = repair.take_state(call, result)
            && self.entry_ids.contains(&state.last)
            && self.rebuilt.adopted.as_ref().is_none_or(|it| it.last.index < state.last.index)
            && fits(&self.config, checkpoint::listed_segments(&state.data).len())
        {
            repair.adopt(now, peer, &state);
            self.may_load = true;
            self.rebuilt = RebuiltSegments {
                snapshot: Some(state.last),
                adopted: Some(state),
                ..Default::default()
            };
        }
        let (Some(info), Some(roster)) =
            (repair.handle_response(now, call, result, fx), &mut self.roster)
        else {
            return Ok(());
        };
        let local = roster.owner.member;
        let is_removed = !info.members.iter().any(|member| member.id == local);
        let is_replaced =
            info.incarnation_of(local).is_some_and(|it| it != self.identity.incarnation);
        // No leader would fill the new log of such a member, so a reset would only destroy its data.
        if is_removed || is_replaced {
            let hint = "the cluster has removed or replaced this member, so it does not repair it";
            return if self.has_diverged {
                Ok(())
            } else {
                Err(self.cause.clone().last_hint(hint))
            };
        }
        let mut inventory = core::mem::take(&mut repair.inventory);
        if self.has_diverged
            || self.resets > 0
            || !inventory.damaged.is_empty()
            || self.rebuilt.adopted.is_some()
        {
            self.rebuilt = RebuiltSegments::default();
            inventory.snapshot = None;
        }
        roster.members = json::encode_members(&info.members);
        roster.is_reset = true;
        self.identity.behind = !planted!(VoteAfterReset);
        self.resets += 1;
        fx.log_repair(RepairEvent::Reset {
            cause: self.config.layout().render(&self.cause.message),
        });
        let identity = (self.identity, self.is_marked_migrating);
        let reset = LogReset::begin(inventory, roster.clone(), identity, self.has_diverged, fx.ops);
        self.step = RecoveryStep::Resetting(Box::new(reset));
        Ok(())
    }
}

/// Whether the memory can hold this many rebuilt segments.
fn fits(config: &Config, segments: usize) -> bool {
    let memory = RuntimeFlags::of(config).memory.unwrap_or(u64::MAX);
    segments as u64 * config.bounds.segment_bytes() <= memory / MEMORY_DIVISOR
}

/// Whether the other members are enough for a quorum. A learner may have been promoted since.
fn has_other_quorum(roster: &Roster) -> bool {
    let members = roster.members();
    members.len() > 2 || members.iter().any(|it| it.id == roster.owner.member && it.learner)
}
