//! Loads a restarting member, and repairs the damage that prevents that.
//!
//! ```text
//!   load ──fails──▶ take inventory ──▶ facts ──▶ decide ──▶ load | rewrite | reset | give up
//!                                        ▲          │
//!                                        └─ fetch ◀─┘
//! ```
//!
//! [`decision`] has the rules. Meanwhile the member serves its intact records and entries, so damaged
//! members repair each other.

mod decision;
mod inventory;
mod peers;
mod reset;
mod rewrite;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use super::restore::{LoadResult, LoadedMember, MemberLoader, RebuiltSegments};
use super::stored_member::{StateDivergence, StoredMember};
use crate::base::disk::{DiskErrorKind, OpResult};
use crate::base::failure::{Failure, Text};
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogId, LogOwner};
use crate::base::member::Member;
use crate::base::repair::{EntryCopies, OfferedEntries, RepairEvent, StoredRecords};
use crate::base::time::Instant;
use crate::config::Config;
use crate::interface::Effects;
use crate::node::boot::refusals;
use crate::node::repair_calls::{QuorumPoll, REPORT_INTERVAL, peer_urls};
use crate::peer::records::STATE_SEGMENT_BYTES;
use crate::state::cluster::json;
use crate::storage::checkpoint::{self, Completion};
use crate::storage::disk_state::{DIVERGED, WAL};
use crate::storage::roster::Roster;
use decision::{
    DeadEnd, Evidence, LogCondition, Peers, RecoveryDecision, RecoveryFacts, SnapshotCondition,
};
use inventory::Inventory;
use peers::PeerRepair;
use reset::LogReset;
use rewrite::LogRewrite;

/// The first reset keeps the newest intact snapshot. The second keeps nothing.
const MAX_RESETS: u64 = 2;

#[derive(Debug)]
pub(crate) struct Recovery {
    config: Arc<Config>,
    pub(crate) stored: StoredMember,
    step: RecoveryStep,
    /// Why the last load has failed.
    cause: Failure,
    /// Whether another load may succeed. Even the first failure may have been a transient misread.
    may_load: bool,
    /// False once the state of a peer could not be loaded.
    may_adopt: bool,
    /// Whether the copies for a repair would not have fit into the memory.
    lacks_memory: bool,
    rewrite: RewriteAttempt,
    resets: u64,
    rebuilt: RebuiltSegments,
    entries: Option<Arc<OfferedEntries>>,
    records: Option<Arc<StoredRecords>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RewriteAttempt {
    None,
    Made,
    /// It has failed on a full disk, and is made again once the repair starts over.
    LackedSpace,
}

#[derive(Debug)]
enum RecoveryStep {
    /// Between two steps.
    None,
    Loading(Box<MemberLoader>),
    TakingInventory(Box<Inventory>),
    Deciding(Box<PeerRepair>),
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
    pub(crate) fn begin(
        config: &Arc<Config>,
        stored: StoredMember,
        fx: &mut Effects<'_>,
    ) -> Box<Self> {
        let diverged = Text::from("its state differs from the majority's, and is kept in ");
        let mut recovery = Box::new(Self {
            config: config.clone(),
            stored,
            step: RecoveryStep::None,
            cause: Failure::new(diverged.then_file(DIVERGED)),
            may_load: true,
            may_adopt: true,
            lacks_memory: false,
            rewrite: RewriteAttempt::None,
            resets: 0,
            rebuilt: RebuiltSegments::default(),
            entries: None,
            records: None,
        });
        if recovery.has_diverged() {
            recovery.take_inventory(None, None, fx);
        } else {
            recovery.load(fx);
        }
        recovery
    }

    /// The records that this member serves to its peers.
    pub(crate) fn records(&self) -> Option<Arc<StoredRecords>> {
        self.records.clone()
    }

    /// The log entries that it serves.
    pub(crate) fn entries(&self) -> Option<Arc<OfferedEntries>> {
        self.entries.clone()
    }

    /// The IDs under which it serves them.
    pub(crate) fn local_ids(&self) -> Option<LogOwner> {
        self.records.as_ref().and_then(|_| self.roster()).map(|roster| roster.owner)
    }

    /// The members to which it serves them.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.records.as_ref().and_then(|_| self.roster()).map(Roster::members).unwrap_or_default()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let RecoveryStep::Deciding(repair) = &self.step else { return None };
        repair.poll.as_ref()?.deadline()
    }

    /// A forced start declares the peers lost, so it must not wait for their repair.
    fn roster(&self) -> Option<&Roster> {
        if self.stored.is_forced { None } else { self.stored.roster.as_ref() }
    }

    /// The roster, unless the flags suggest that the directory or the log is another member's.
    fn usable_roster(&self) -> Option<&Roster> {
        self.roster().filter(|roster| {
            let is_local =
                |it: &Member| it.id == roster.owner.member && it.name == self.config.name;
            roster.wal_dir == self.config.storage.wal_dir && roster.members().iter().any(is_local)
        })
    }

    /// Whether the member waits for a reset because of its divergence, and not because a load has failed.
    fn has_diverged(&self) -> bool {
        self.stored.divergence == StateDivergence::First && self.usable_roster().is_some()
    }

    fn load(&mut self, fx: &mut Effects<'_>) {
        let mut loader = MemberLoader::begin(&self.config, fx.ops);
        loader.rebuilt = self.rebuilt.clone();
        if self.has_diverged() {
            self.stored.divergence = StateDivergence::Lasting;
        }
        self.step = RecoveryStep::Loading(Box::new(loader));
        // The state needs the memory of the copies. The peers still learn how far the log reaches.
        if let Some(offer) = &mut self.entries {
            Arc::make_mut(offer).copies = EntryCopies::default();
        }
    }

    fn take_inventory(
        &mut self,
        snapshot: Option<LogId>,
        owner: Option<LogOwner>,
        fx: &mut Effects<'_>,
    ) {
        let has_peers = self.usable_roster().is_some();
        self.step = RecoveryStep::TakingInventory(Inventory::begin(snapshot, owner, has_peers, fx));
    }

    /// Starts the repair over, with the segments that it has rebuilt for its own snapshot.
    fn start_over(&mut self, fx: &mut Effects<'_>) {
        if self.rebuilt.adopted.is_some() {
            self.rebuilt = RebuiltSegments::default();
        }
        if self.rewrite == RewriteAttempt::LackedSpace {
            self.rewrite = RewriteAttempt::None;
        }
        self.load(fx);
    }

    /// Handles the result of a disk operation or a background task.
    ///
    /// # Errors
    /// A file cannot be used, and no repair can change that.
    pub(crate) fn handle(
        &mut self,
        now: Instant,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<LoadResult>, Failure> {
        if let Completion::Disk(OpResult { result: Err(error), .. }) = completion
            && error.kind == DiskErrorKind::NoSpace
            && self.step.rewrite().is_some_and(|rewrite| rewrite.abort(fx.ops))
        {
            // A reset frees the old log first, so the peers may still help.
            self.cause = refusals::disk(&self.config.data_dir, error).into();
            self.rewrite = RewriteAttempt::LackedSpace;
            let owner = self.usable_roster().map(|roster| roster.owner);
            self.take_inventory(None, owner, fx);
            return Ok(None);
        }
        match (&mut self.step, completion) {
            (RecoveryStep::Loading(loader), _) => match loader.handle(completion, fx) {
                Ok(Some(LoadResult::Member(mut loaded))) => {
                    self.describe_repairs(&mut loaded);
                    return Ok(Some(LoadResult::Member(loaded)));
                }
                Err(cause) if cause.is_damage() && self.resets < MAX_RESETS => {
                    let own =
                        if self.rebuilt.adopted.is_some() { None } else { self.rebuilt.snapshot };
                    let incomplete = loader.incomplete.or(own);
                    self.may_adopt &= self.rebuilt.adopted.is_none();
                    let owner = self.usable_roster().map(|it| it.owner).or(self.stored.known_owner);
                    self.cause = cause;
                    self.take_inventory(incomplete, owner, fx);
                }
                other => return other,
            },
            (RecoveryStep::TakingInventory(inventory), _) => {
                let is_complete = inventory.handle(&self.config, completion, fx)?;
                if is_complete {
                    let inventory = mem::take(&mut **inventory);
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

    /// Tells the running member what is left to repair, and from which peers.
    fn describe_repairs(&self, loaded: &mut LoadedMember) {
        loaded.repairs.resets = self.resets + u64::from(self.rewrite != RewriteAttempt::None);
        loaded.repairs.roster_nonce = self.usable_roster().map(|roster| roster.nonce);
        plant!(ForgetResetAtRestart if self.resets == 0, return);
        // A removed member is not restored.
        let has_member =
            |it: &&Roster| it.members().iter().any(|member| member.id == it.owner.member);
        let Some(roster) = self.roster().filter(has_member) else { return };
        if self.stored.roster_after_reset().is_some() {
            loaded.join_members = roster.members();
            loaded.repairs.is_restoring = true;
            loaded.repairs.roster_index = roster.members_index;
            loaded.repairs.unsaved_roster = self.stored.has_lost_identity.then(|| roster.clone());
        } else if loaded.log.last().index == 0 && loaded.join_members.is_empty() {
            // A log that began empty has lost all later writes, and looks torn.
            loaded.join_members = roster.members();
        }
    }

    fn begin_wait(&mut self, now: Instant, mut inventory: Inventory) {
        if self.rebuilt.snapshot != inventory.snapshot || self.rebuilt.adopted.is_some() {
            self.rebuilt = RebuiltSegments { snapshot: inventory.snapshot, ..Default::default() };
        }
        inventory.damaged.retain(|id| !self.rebuilt.segments.contains_key(id));
        self.lacks_memory |= inventory.lacks_memory;
        let roster = self.usable_roster();
        let poll = roster.map(|it| QuorumPoll::new(it.owner, it.nonce, &it.members(), now));
        let may_serve = poll.is_some() && self.stored.divergence == StateDivergence::None;
        let copies = mem::take(&mut inventory.entries);
        let last = inventory.last;
        let offer =
            |it: &Roster| Arc::new(OfferedEntries { nonce: it.nonce.to_string(), last, copies });
        self.entries = if may_serve { roster.map(offer) } else { None };
        self.records = may_serve.then(|| Arc::new(inventory.records.clone()));
        let repair = PeerRepair::new(now, self.config.peer_slack(), inventory, poll);
        self.step = RecoveryStep::Deciding(Box::new(repair));
    }

    /// Puts the fetched copies in place, decides, and takes the next step.
    ///
    /// # Errors
    /// The peers cannot repair this member.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        let mut repair = match mem::replace(&mut self.step, RecoveryStep::None) {
            RecoveryStep::Deciding(repair) => repair,
            step => {
                self.step = step;
                return Ok(());
            }
        };
        self.rebuild_segments(now, &mut repair, fx);
        let facts = self.facts(now, &repair);
        // Each of these counts for one decision.
        let (evidence, members) = mem::replace(&mut repair.evidence, (Evidence::None, Vec::new()));
        self.may_load &=
            !matches!(facts.state, SnapshotCondition::Untried | SnapshotCondition::Tried);

        match decision::decide(facts) {
            RecoveryDecision::Load => self.load(fx),
            RecoveryDecision::StartOver => self.start_over(fx),
            RecoveryDecision::Rewrite => {
                let mut rewrite = self.prepare_rewrite(&repair)?;
                let damaged = repair.inventory.log.iter().flat_map(|log| &log.damaged);
                for path in damaged.map(|path| self.config.layout().path(path)) {
                    fx.log_repair(RepairEvent::Damaged { path: path.clone() });
                    fx.log_repair(RepairEvent::Repaired { path });
                }
                rewrite.advance(None, fx.ops);
                self.step = RecoveryStep::Rewriting(Box::new(rewrite));
            }
            RecoveryDecision::RewriteAndMarkLoss => {
                let rewrite = self.prepare_rewrite(&repair)?;
                self.mark_loss(Inventory::default(), Some(rewrite), fx);
            }
            RecoveryDecision::Reset => self.reset(repair.inventory, evidence, &members, fx),
            RecoveryDecision::GiveUp(dead_end) => return Err(self.describe(dead_end, &repair)),
            decision @ (RecoveryDecision::Fetch | RecoveryDecision::Wait) => {
                if decision == RecoveryDecision::Fetch {
                    self.fetch(now, &mut repair, fx);
                }
                repair.poll.as_mut().expect("only a member with peers waits").advance(now, fx);
                self.step = RecoveryStep::Deciding(repair);
            }
        }
        Ok(())
    }

    fn rebuild_segments(&mut self, now: Instant, repair: &mut PeerRepair, fx: &mut Effects<'_>) {
        if self.has_diverged() {
            return;
        }
        let sender = self.roster().map(|roster| (roster.owner, self.stored.identity));
        // A state has passed this test before its adoption.
        if self.rebuilt.adopted.is_some()
            || fits(&self.config, rebuilt_bytes(&self.config, &repair.inventory, &self.rebuilt))
        {
            self.may_load |= repair.rebuild(now, &mut self.rebuilt, sender, fx);
        } else {
            self.lacks_memory = true;
        }
    }

    fn facts(&self, now: Instant, repair: &PeerRepair) -> RecoveryFacts {
        let Inventory { log, damaged, .. } = &repair.inventory;
        let is_log_damaged = log.as_ref().is_some_and(|log| !log.damaged.is_empty());
        let state = match damaged.is_empty() {
            _ if self.has_diverged() => SnapshotCondition::Diverged,
            false if repair.has_fetches_left() => SnapshotCondition::Fetching,
            false => SnapshotCondition::Incomplete,
            // The state of a peer gets only one attempt, so a damaged log is rewritten first.
            true if is_log_damaged && self.rebuilt.adopted.is_some() => SnapshotCondition::Tried,
            true if self.may_load => SnapshotCondition::Untried,
            true => SnapshotCondition::Tried,
        };
        // Without any snapshot, the loader may have skipped intact files that it needs.
        let may_help =
            self.rewrite == RewriteAttempt::None && (is_log_damaged || repair.base.index == 0);
        let log = match log {
            None => LogCondition::Gone,
            Some(_) if !may_help || repair.missing_entry().is_some() => LogCondition::Unrepairable,
            Some(log) if log.has_lost_end => LogCondition::EndLost,
            Some(_) => LogCondition::Complete,
        };
        let peers =
            self.roster().zip(repair.poll.as_ref()).map_or(Peers::None, |(roster, poll)| {
                Peers::Listed {
                    has_voter: roster
                        .members()
                        .iter()
                        .any(|it| it.id != roster.owner.member && !it.learner),
                    can_form_quorum: has_other_quorum(roster),
                    have_all_responded: poll.have_all_responded(),
                }
            });
        RecoveryFacts { state, log, peers, evidence: repair.evidence.0, stall: repair.stall(now) }
    }

    fn prepare_rewrite(&mut self, repair: &PeerRepair) -> Result<LogRewrite, Failure> {
        let Inventory { log, snapshot, listings, .. } = &repair.inventory;
        let file = log
            .as_ref()
            .and_then(|log| log.encode(repair.base, *snapshot, self.config.wal_entropy()));
        self.rewrite = RewriteAttempt::Made;
        Ok(LogRewrite::new(file.ok_or_else(|| self.cause.clone())?, &listings[WAL]))
    }

    /// Discards the log. `members` are those in the response that is the `evidence`.
    fn reset(
        &mut self,
        mut inventory: Inventory,
        evidence: Evidence,
        members: &[Member],
        fx: &mut Effects<'_>,
    ) {
        let keeps_snapshot = !self.has_diverged()
            && self.resets == 0
            && inventory.damaged.is_empty()
            && self.rebuilt.adopted.is_none();
        if !keeps_snapshot {
            self.rebuilt = RebuiltSegments::default();
            inventory.snapshot = None;
        }
        let roster = self.stored.roster.as_mut().expect("only a member with peers is reset");
        assert!(
            members.iter().any(|member| member.id == roster.owner.member),
            "a log is discarded only if a peer with its entries lists this member"
        );
        if evidence == Evidence::Quorum {
            roster.members = json::encode_members(members);
        }
        self.resets += 1;
        self.mark_loss(inventory, None, fx);
    }

    /// Records that this member has lost data, and then discards its log, except for `rewrite`.
    fn mark_loss(
        &mut self,
        inventory: Inventory,
        rewrite: Option<LogRewrite>,
        fx: &mut Effects<'_>,
    ) {
        let StoredMember { roster, identity, is_marked_migrating, divergence, .. } =
            &mut self.stored;
        let roster = roster.as_mut().expect("only a member with peers is reset");
        roster.is_reset = true;
        identity.behind = true;
        plant!(VoteAfterReset, identity.behind = false);
        fx.log_repair(RepairEvent::Reset {
            cause: self.config.layout().render(&self.cause.message),
        });
        let (identity, keeps_evidence) =
            ((*identity, *is_marked_migrating), *divergence == StateDivergence::First);
        let mut reset =
            LogReset::begin(inventory, roster.clone(), identity, keeps_evidence, fx.ops);
        reset.rewrite = rewrite;
        self.step = RecoveryStep::Resetting(Box::new(reset));
    }

    fn fetch(&self, now: Instant, repair: &mut PeerRepair, fx: &mut Effects<'_>) {
        repair.fetch_entries(now, self.roster().map(|it| (it.owner, self.stored.identity)), fx);
        if now >= repair.report_at {
            repair.report_at = now + REPORT_INTERVAL;
            let cause = self.config.layout().render(&self.cause.message);
            fx.log_repair(RepairEvent::Waiting { cause });
            let keys = repair.damaged_keys();
            // Before a fetch has failed, a peer may well have these keys.
            if repair.failures > 0 && !keys.is_empty() {
                fx.log_repair(RepairEvent::NoIntactCopy { keys });
            }
        }
    }

    fn describe(&self, dead_end: DeadEnd, repair: &PeerRepair) -> Failure {
        let (cause, keys) = (self.cause.clone(), repair.damaged_keys().join(", "));
        let has_lost_end = repair.missing_entry().is_none()
            && repair.inventory.damaged.is_empty()
            && self.rewrite == RewriteAttempt::None
            && repair.inventory.log.as_ref().is_some_and(|log| log.has_lost_end);
        let no_quorum = "the other members have no quorum, so they cannot repair it";
        match (dead_end, repair.missing_entry()) {
            (DeadEnd::Replaced, _) => {
                cause.last_hint("the cluster has removed or replaced this member, so it does not repair it")
            }
            (DeadEnd::NoPeers, _) if has_lost_end && self.config.role.force_new_cluster => cause.first_hint(
                "if it has had peers, start it without -force-new-cluster first, so that it repairs \
                 its log",
            ),
            (DeadEnd::NoPeers, _) if keys.is_empty() && !self.lacks_memory => cause,
            (DeadEnd::NoPeers, _) if !keys.is_empty() => cause.first_hint(format!("it has no peer to ask for the damaged value of {keys}")),
            _ if self.lacks_memory => cause.first_hint(
                "a repair without a quorum would need more than a quarter of the memory: start this \
                 member once with more",
            ),
            _ if has_lost_end => cause.first_hint(
                "no other voter can restore the end of its log; if a learner has it, 'quorate \
                 status' names that",
            ),
            (DeadEnd::NoCopies, _) if !keys.is_empty() => cause.first_hint(format!("no member has an intact value of {keys}")),
            (_, Some(index)) => cause.first_hint(format!("{no_quorum}, and none has an intact copy of entry {index}")),
            (_, None) => cause.first_hint(no_quorum),
        }
    }

    /// Records the result of an HTTP call for the next decision.
    pub(crate) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        let RecoveryStep::Deciding(repair) = &mut self.step else { return };
        if let Some((peer, state)) = repair.take_state(call, result)
            && self.may_adopt
            && self.rebuilt.adopted.as_ref().is_none_or(|it| it.last.index < state.last.index)
        {
            let segments = checkpoint::listed_segments(&state.data).len();
            if !fits(&self.config, (segments * STATE_SEGMENT_BYTES) as u64) {
                self.lacks_memory = true;
                return;
            }
            repair.adopt(now, peer, &state);
            self.may_load = true;
            self.rebuilt = RebuiltSegments {
                snapshot: Some(state.last),
                adopted: Some(state),
                ..Default::default()
            };
        }
        let Some(roster) = &mut self.stored.roster else { return };
        let Some(info) = repair.handle_response(now, call, result, fx) else { return };
        let local = roster.owner.member;
        repair.weigh(&info, local, self.stored.identity.incarnation);
        let has_other_peers = peers::voter_log(&info, local)
            .is_some_and(|log| update_roster(roster, &info.members, log.members_index));
        // It would wait for ever for a member that has been removed.
        if has_other_peers && repair.evidence.0 < Evidence::Quorum && !self.has_diverged() {
            self.start_over(fx);
        }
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

/// Whether the memory can hold this many bytes of rebuilt segments. If not, a snapshot is the repair.
fn fits(config: &Config, bytes: u64) -> bool {
    bytes <= config.host.repair_bytes()
}

/// The size of the segments that are rebuilt, and about that of those which are still damaged.
fn rebuilt_bytes(config: &Config, inventory: &Inventory, rebuilt: &RebuiltSegments) -> u64 {
    let files = inventory.damaged.iter().map(|id| inventory.records.segments.get(&id.0));
    let damaged = files
        .map(|file| file.map_or(0, |it| it.len() as u64).max(config.thresholds.segment_bytes()));
    damaged.chain(rebuilt.segments.values().map(|it| it.bytes.len() as u64)).sum()
}

/// Whether the other members are enough for a quorum. A learner may have been promoted since.
fn has_other_quorum(roster: &Roster) -> bool {
    let members = roster.members();
    members.len() > 2 || members.iter().any(|it| it.id == roster.owner.member && it.learner)
}
