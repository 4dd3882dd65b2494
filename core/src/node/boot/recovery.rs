//! Loads a restarting member, and repairs the damage that prevents that.
//!
//! ```text
//!   load ──fails──▶ take inventory ──▶ fetch the damaged records and entries ──▶ load
//!                                        └─▶ no use: the peers have it all ─▶ reset ─▶ load
//! ```
//!
//! The directory changes only once a repair is certain, and no step discards the last copy of an entry.
//! Meanwhile the member serves its intact records and entries, so damaged members repair each other.

mod inventory;
mod peers;
mod reset;
mod rewrite;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::members_response::ConfirmedBy;
use super::moved::{MoveCheck, is_in_place};
use super::original::OriginalCheck;
use super::repair_calls::{QuorumPoll, REPORT_INTERVAL, peer_urls};
use super::restore::{LoadResult, MemberLoader, RebuiltSegments};
use super::{list_dir, optional_file, read_file, refusals};
use crate::base::disk::{DiskErrorKind, OpOutput, OpResult, Ticket};
use crate::base::failure::{Failure, Text};
use crate::base::http::CallResponse;
use crate::base::id::{CallId, LogOwner};
use crate::base::member::Member;
use crate::base::repair::{OfferedEntries, RepairEvent, StoredRecords};
use crate::base::time::{Duration, Instant};
use crate::config::{Config, RuntimeFlags};
use crate::internal::Effects;
use crate::peer::records::STATE_SEGMENT_BYTES;
use crate::state::cluster::identity::Identity;
use crate::state::cluster::json;
use crate::state::v3::keyspace::segment::rebuild::SegmentRebuilder;
use crate::storage::checkpoint::{self, Completion};
use crate::storage::disk_state::{DIVERGED, OUT_OF_SERVICE, ROOT, WAL, find_file};
use crate::storage::roster::{self, Roster};
use inventory::Inventory;
use peers::PeerRepair;
use reset::LogReset;
use rewrite::LogRewrite;

/// How long a member waits without progress once all its peers have responded.
const GIVE_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// After this long without progress, a member that waits reads its files again. Reads may fail
/// only for a while.
const RELOAD_INTERVAL: Duration = Duration::from_secs(30);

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
    /// Whether the identity was restored from the roster. That counts as a reset.
    pub(super) has_lost_identity: bool,
    /// The owner of the files in a dry run, which hides the roster so that no peer is asked.
    pub(super) known_owner: Option<LogOwner>,
    /// The roster of a forced start, if it lists members that a repair has cut from the log.
    pub(super) forced_roster: Option<Roster>,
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
    /// False once the state of a peer could not be loaded.
    may_adopt: bool,
    has_rewritten: bool,
    /// Whether that rewrite has failed on a full disk. It is tried again after the next reload.
    lacks_space: bool,
    /// Whether the copies for a repair would not have fit into the memory.
    lacks_memory: bool,
    entries: Option<Arc<OfferedEntries>>,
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
    Rewriting(Box<LogRewrite>),
}

impl RecoveryStep {
    fn rewrite(&self) -> Option<&LogRewrite> {
        match self {
            Self::Rewriting(rewrite) => Some(rewrite),
            Self::Resetting(reset) => reset.rewrite.as_ref(),
            _ => None,
        }
    }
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
            has_lost_identity: false,
            known_owner: None,
            roster: None,
            is_out_of_service: false,
            has_diverged: false,
            step: RecoveryStep::Reading { root, roster: read_file(roster::PATH.into(), fx.ops) },
            cause: Failure::new(
                Text::from("its state differs from the majority's, and is kept in ")
                    .then_file(DIVERGED),
            ),
            may_load: true,
            may_adopt: true,
            has_rewritten: false,
            lacks_space: false,
            forced_roster: None,
            lacks_memory: false,
            entries: None,
            rebuilt: RebuiltSegments::default(),
            records: None,
            resets: 0,
        }
    }

    /// The records that this member serves to its peers.
    pub(super) fn records(&self) -> Option<Arc<StoredRecords>> {
        self.records.clone()
    }

    /// The log entries that it serves.
    pub(super) fn entries(&self) -> Option<Arc<OfferedEntries>> {
        self.entries.clone()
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

    /// Starts the repair over, with the segments that it has rebuilt for its own snapshot.
    fn reload(&mut self, fx: &mut Effects<'_>) {
        if self.rebuilt.adopted.is_some() {
            self.rebuilt = RebuiltSegments::default();
        }
        self.has_rewritten &= !core::mem::take(&mut self.lacks_space);
        self.load(fx);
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
        if let Completion::Disk(OpResult { result: Err(error), .. }) = completion
            && error.kind == DiskErrorKind::NoSpace
            && self.step.rewrite().is_some_and(|rewrite| rewrite.abort(fx.ops))
        {
            // A reset frees the old log first, so the peers may still help.
            self.cause = refusals::disk(&self.config.data_dir, error).into();
            self.lacks_space = true;
            let owner = self.usable_roster().map(|roster| roster.owner);
            self.step = RecoveryStep::TakingInventory(Inventory::begin(None, owner, fx));
            return Ok(None);
        }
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
                let stored = file.as_deref().and_then(Roster::decode);
                let stored = stored
                    .map(|it| Roster { is_reset: it.is_reset || self.has_lost_identity, ..it });
                // What is left of the log may lack the other members, and this one would then serve alone.
                if self.identity.behind && file.is_some() && stored.is_none() && !is_forced {
                    return Err(roster::FILE.damage());
                }
                // A forced start declares the peers lost, so it must not wait for their repair.
                if is_forced {
                    self.forced_roster =
                        stored.clone().filter(|it| it.is_reset && self.identity.behind);
                } else {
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
                    loaded.repairs.resets = self.resets + u64::from(self.has_rewritten);
                    // A removed member is not restored.
                    let has_member = |roster: &&Roster| {
                        roster.members().iter().any(|it| it.id == roster.owner.member)
                    };
                    if let Some(roster) = self.roster.as_ref().filter(has_member)
                        && roster.is_reset
                        && (self.resets > 0 || !planted!(ForgetResetAtRestart))
                        && self.identity.behind
                    {
                        loaded.join_members = roster.members();
                        loaded.repairs.is_restoring = true;
                        loaded.repairs.roster_index = roster.members_index;
                        loaded.repairs.unsaved_roster =
                            self.has_lost_identity.then(|| roster.clone());
                    } else if let Some(roster) = self.roster.as_ref().filter(has_member)
                        && loaded.log.last().index == 0
                        && loaded.join_members.is_empty()
                        && !planted!(ForgetResetAtRestart)
                    {
                        // A log that began empty has lost all later writes, and looks torn.
                        loaded.join_members = roster.members();
                    }
                    return Ok(Some(LoadResult::Member(loaded)));
                }
                Err(cause) if cause.is_damage() && self.resets < MAX_RESETS => {
                    let own =
                        if self.rebuilt.adopted.is_none() { self.rebuilt.snapshot } else { None };
                    let incomplete = loader.incomplete.or(own);
                    self.may_adopt &= self.rebuilt.adopted.is_none();
                    let owner =
                        self.usable_roster().map(|roster| roster.owner).or(self.known_owner);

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
            (RecoveryStep::Rewriting(rewrite), Completion::Disk(done)) => {
                done.result
                    .as_ref()
                    .map_err(|error| refusals::disk(&self.config.data_dir, error))?;
                if rewrite.advance(Some(done.ticket), fx.ops) {
                    self.load(fx);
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
        let copies = core::mem::take(&mut inventory.entries);
        let last = inventory.log.as_ref().map(|log| log.last).unwrap_or_default();
        let offer =
            |it: &Roster| Arc::new(OfferedEntries { nonce: it.nonce.to_string(), last, copies });
        self.entries = roster.filter(|_| may_serve).map(offer);
        self.records = may_serve.then(|| Arc::new(inventory.records.clone()));
        let repair = PeerRepair::new(now, self.config.peer_slack(), inventory, poll);
        self.step = RecoveryStep::Waiting(Box::new(repair));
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
            if now.since(repair.progress_at) >= DIVERGED_TIMEOUT + self.config.peer_slack() {
                self.load(fx);
                return Ok(());
            }
            let Some(poll) = &mut repair.poll else { return Err(self.cause.clone()) };
            poll.advance(now, fx);
            return Ok(());
        }

        let sender = self.roster.as_ref().map(|roster| (roster.owner, self.identity));
        // A state has passed this test before its adoption.
        if self.rebuilt.adopted.is_some()
            || fits(&self.config, rebuilt_bytes(&self.config, &repair.inventory, &self.rebuilt))
        {
            self.may_load |= repair.rebuild(now, &mut self.rebuilt, sender, fx);
        } else {
            self.lacks_memory = true;
        }
        if repair.inventory.damaged.is_empty() {
            // The first failure may have been a misread, so one more load is allowed. After that, the
            // same files would fail in the same way, so only a rebuilt segment or an adopted state
            // allows another. A state gets only one attempt, so a damaged log is rewritten first.
            let has_damaged_log =
                repair.inventory.log.as_ref().is_some_and(|log| !log.damaged.is_empty());
            if core::mem::take(&mut self.may_load)
                && !(has_damaged_log && self.rebuilt.adopted.is_some())
            {
                self.load(fx);
                return Ok(());
            }
            if self.rewrite_log(fx).is_some() {
                return Ok(());
            }
        }
        self.await_peers(now, fx)
    }

    /// Replaces a damaged log, if it is complete again up to its last intact entry.
    fn rewrite_log(&mut self, fx: &mut Effects<'_>) -> Option<()> {
        let has_other_voter = self.usable_roster().is_some_and(|roster| {
            roster.members().iter().any(|it| it.id != roster.owner.member && !it.learner)
        });
        let RecoveryStep::Waiting(repair) = &mut self.step else { return None };
        let log = repair.inventory.log.as_ref()?;
        // Without any snapshot, the loader may have skipped intact files that it needs.
        let may_help = !self.has_rewritten && (!log.damaged.is_empty() || repair.base.index == 0);
        // Only another voter can restore a lost end. Without one, the operator must accept the loss.
        if !may_help || log.has_lost_end && !has_other_voter {
            return None;
        }
        let file = log.encode(repair.base, repair.inventory.snapshot, self.config.wal_entropy())?;
        let mut rewrite = LogRewrite::new(file, &repair.inventory.listings[WAL]);
        self.has_rewritten = true;
        if log.has_lost_end && !planted!(VoteWithLostEnd) {
            self.reset(Inventory::default(), Some(rewrite), fx);
            return Some(());
        }
        for path in log.damaged.iter().map(|path| self.config.layout().path(path)) {
            fx.log_repair(RepairEvent::Damaged { path: path.clone() });
            fx.log_repair(RepairEvent::Repaired { path });
        }
        rewrite.advance(None, fx.ops);
        self.step = RecoveryStep::Rewriting(Box::new(rewrite));
        Some(())
    }

    /// Records that this member has lost data, and then discards its log, except for `rewrite`.
    fn reset(&mut self, inventory: Inventory, rewrite: Option<LogRewrite>, fx: &mut Effects<'_>) {
        let roster = self.roster.as_mut().expect("only a member with peers is reset");
        roster.is_reset = true;
        self.identity.behind = !planted!(VoteAfterReset);
        fx.log_repair(RepairEvent::Reset {
            cause: self.config.layout().render(&self.cause.message),
        });
        let identity = (self.identity, self.is_marked_migrating);
        let mut reset =
            LogReset::begin(inventory, roster.clone(), identity, self.has_diverged, fx.ops);
        reset.rewrite = rewrite;
        self.step = RecoveryStep::Resetting(Box::new(reset));
    }

    /// Keeps asking the peers, which alone can help now. Giving up changes nothing on disk.
    fn await_peers(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        let RecoveryStep::Waiting(repair) = &mut self.step else { return Ok(()) };
        repair.fetch_entries(
            now,
            self.roster.as_ref().map(|roster| (roster.owner, self.identity)),
            fx,
        );
        let missing_entry = repair.missing_entry();
        let has_lost_end = missing_entry.is_none()
            && repair.inventory.damaged.is_empty()
            && !self.has_rewritten
            && repair.inventory.log.as_ref().is_some_and(|log| log.has_lost_end);
        let keys =
            repair.rebuilder.as_ref().map(SegmentRebuilder::damaged_keys).unwrap_or_default();
        let Some(poll) = &mut repair.poll else {
            let mut cause = self.cause.clone();
            if has_lost_end && self.config.force_new_cluster {
                cause = cause.first_hint("if it has had peers, start it without -force-new-cluster first, so that it repairs its log");
            }
            let hint =
                format!("it has no peer to ask for the damaged value of {}", keys.join(", "));
            return Err(if keys.is_empty() { cause } else { cause.first_hint(hint) });
        };
        // If the log is gone, only a quorum without this member can restore it. If the others are too few
        // for one, it can never come.
        let is_hopeless =
            repair.inventory.log.is_none() && !self.roster.as_ref().is_some_and(has_other_quorum);
        // A peer that has never responded may still bring the records, or complete the quorum. So
        // the member waits for it without a limit, and the timeout counts only once all are heard.
        let has_timed_out = poll.have_all_responded()
            && now.since(repair.progress_at) >= GIVE_UP_TIMEOUT + self.config.peer_slack();
        if is_hopeless || has_timed_out {
            let no_quorum = "the other members have no quorum, so they cannot repair it";
            return Err(self.cause.clone().first_hint(match missing_entry {
                _ if self.lacks_memory => {
                    "a repair without a quorum would need more than a quarter of the \
                                           memory: start this member once with more"
                        .into()
                }
                _ if has_lost_end => "no other voter can restore the end of its log; if a \
                                      learner has it, 'quorate status' names that"
                    .into(),
                _ if has_timed_out && !keys.is_empty() => {
                    format!("no member has an intact value of {}", keys.join(", "))
                }
                Some(index) => format!("{no_quorum}, and none has an intact copy of entry {index}"),
                None => no_quorum.into(),
            }));
        }
        if now.since(repair.progress_at) >= RELOAD_INTERVAL + self.config.peer_slack() {
            self.reload(fx);
            return Ok(());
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
            && self.may_adopt
            && self.rebuilt.adopted.as_ref().is_none_or(|it| it.last.index < state.last.index)
        {
            let segments = checkpoint::listed_segments(&state.data).len();
            if !fits(&self.config, (segments * STATE_SEGMENT_BYTES) as u64) {
                self.lacks_memory = true;
                return Ok(());
            }
            repair.adopt(now, peer, &state);
            self.may_load = true;
            self.rebuilt = RebuiltSegments {
                snapshot: Some(state.last),
                adopted: Some(state),
                ..Default::default()
            };
        }
        let Some(roster) = &mut self.roster else { return Ok(()) };
        let listed = repair.poll.as_ref().and_then(|poll| poll.voter_log(result));
        let has_other_peers = listed
            .is_some_and(|(info, log)| update_roster(roster, &info.members, log.members_index));
        let Some(info) = repair.handle_response(now, call, result, fx) else {
            // It would wait for ever for a member that has been removed.
            if has_other_peers && !self.has_diverged {
                self.reload(fx);
            }
            return Ok(());
        };
        let local = roster.owner.member;
        let is_removed = !info.members.iter().any(|member| member.id == local);
        let is_replaced =
            info.incarnation_of(local).is_some_and(|it| it != self.identity.incarnation);
        // No leader would fill the new log of such a member, so a reset would only destroy its data.
        if is_removed || is_replaced {
            let hint = "the cluster has removed or replaced this member, so it does not repair it";
            // Without a quorum, the list may be outdated.
            return if self.has_diverged || info.confirmed_by != ConfirmedBy::Quorum {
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
        if info.confirmed_by == ConfirmedBy::Quorum {
            roster.members = json::encode_members(&info.members);
        }
        self.resets += 1;
        self.reset(inventory, None, fx);
        Ok(())
    }
}

/// Adopts the list of a peer, if that is later and has this member. Returns whether the peers differ.
fn update_roster(roster: &mut Roster, members: &[Member], members_index: u64) -> bool {
    let (local, known) = (roster.owner.member, roster.members());
    let name = |list: &[Member]| list.iter().find(|it| it.id == local).map(|it| it.name.clone());
    if members_index <= roster.members_index || name(members) != name(&known) {
        return false;
    }
    (roster.members, roster.members_index) = (json::encode_members(members), members_index);
    !peer_urls(members, local).eq(peer_urls(&known, local))
}

/// Whether the memory can hold this many bytes of rebuilt segments.
fn fits(config: &Config, bytes: u64) -> bool {
    bytes <= RuntimeFlags::of(config).memory.unwrap_or(u64::MAX) / MEMORY_DIVISOR
}

/// The size of the segments that are rebuilt, and about that of those which are still damaged.
fn rebuilt_bytes(config: &Config, inventory: &Inventory, rebuilt: &RebuiltSegments) -> u64 {
    let files = inventory.damaged.iter().map(|id| inventory.records.segments.get(&id.0));
    let damaged =
        files.map(|file| file.map_or(0, |it| it.len() as u64).max(config.bounds.segment_bytes()));
    damaged.chain(rebuilt.segments.values().map(|it| it.bytes.len() as u64)).sum()
}

/// Whether the other members are enough for a quorum. A learner may have been promoted since.
fn has_other_quorum(roster: &Roster) -> bool {
    let members = roster.members();
    members.len() > 2 || members.iter().any(|it| it.id == roster.owner.member && it.learner)
}
