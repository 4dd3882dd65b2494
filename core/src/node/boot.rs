//! The boot sequence: from the flags and the data directory to a running member or a proxy.
//!
//! ```text
//!   probe ─▶ decide ─▶ get member list ─▶ listen ─▶ lock ─▶ probe and decide again ─▶ identity
//!                                                                                          │
//!                     ┌──────────── restart ◀──────────────────────────────────────────────┤
//!                     ▼                                                                    ▼ form
//!        read WAL and snapshots                                  query the peers ─▶ initial WAL
//!                     └──────────────────▶ BootOutcome ◀───────────────────────────────────┘
//! ```
//!
//! Nothing is created or changed before the member list is valid and the ports are bound, so a
//! wrong flag leaves no trace. Until then, a member that uses a discovery service only queries it.
//! The member registers after its identity is written. The registrations then form the member list.
//! A directory of etcd is read first, and taken over after the lock. The member then restarts from it.

mod auto_join;
mod discovering;
pub(crate) mod dry_run;
mod enroll;
mod first_log;
mod force;
pub mod forming;
mod join;
mod list_check;
pub(crate) mod lost_files;
mod lost_identity;
pub(crate) mod members_response;
mod moved;
mod new_cluster;
mod original;
mod outcome;
pub(crate) mod peer_poll;
mod probe;
mod recovery;
pub(crate) mod refusals;
pub(crate) mod repair_calls;
mod restore;
mod set_aside;
pub(crate) mod srv;
mod stage;
mod steps;
pub mod table;
mod takeover;
#[cfg(test)]
mod tests;
pub(crate) mod versions;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::disk::{
    DirEntry, DiskError, DiskErrorKind, DiskOps, Op, OpOutput, OpResult, Ticket,
};
use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::http::CallResponse;
use crate::base::http::call_error::CallError;
use crate::base::id::{CallId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::repair::{OfferedEntries, StoredRecords};
use crate::base::time::Instant;
use crate::base::url::Url;
use crate::config::{Config, MemberSource, RejoinCause};
use crate::interface::ListenError;
use crate::internal::{Effects, NodeTaskResult, Notice, Output};
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::cluster::version::Version;
use crate::storage::checkpoint::{Completion, StoredFile};
use crate::storage::origin::{self, MemberFlags, Origin, OriginKind};
use auto_join::PlaceSearch;
use discovering::DiscoveryDecision;
use first_log::InitialWal;
use force::ForceNewCluster;
use forming::FormDecision;
use lost_identity::IdentityRepair;
pub(crate) use outcome::{BootOutcome, BootRepairs, BootResult, RestoredSnapshot};
use probe::{DirProbe, ProbeResult};
use recovery::Recovery;
use restore::{LoadResult, LoadedMember};
use srv::SrvRefresh;
use stage::{BootPath, BootStage};
use table::BootPlan;
use takeover::{Preflight, SourceProgress};

/// The state machine of a booting node. If a handler returns a [`Failure`], the node exits.
#[derive(Debug)]
pub(crate) struct Boot {
    config: Arc<Config>,
    seed: [u8; 32],
    stage: BootStage,
    /// Whether the ports are bound and the data directory is locked.
    is_bound_and_locked: bool,
    identity: Option<Identity>,
    /// Set if the member list comes from DNS.
    srv_refresh: Option<Box<SrvRefresh>>,
    /// Set with `-auto-join`, and for a removed member.
    search: Option<Box<PlaceSearch>>,
    /// Why the files in the data directory are useless, until they are set aside.
    rejoin: Option<RejoinCause>,
    /// Empty WAL segments left by an earlier start. They are removed only once this start writes
    /// something, because a refused start must change nothing.
    blank_segments: Vec<Arc<str>>,
    /// See [`BootOutcome::join_version`].
    join_version: Option<Version>,
    /// See [`BootOutcome::is_marked_migrating`].
    is_marked_migrating: bool,
    /// The origin file that a restart has read.
    origin: Option<Origin>,
    is_origin_damaged: bool,
    has_lost_identity: bool,
    result: Option<BootResult>,
}

impl Boot {
    /// Creates the state machine. `seed` is used for retry jitter.
    pub(crate) const fn new(config: Arc<Config>, seed: [u8; 32]) -> Self {
        Self {
            config,
            seed,
            stage: BootStage::Idle,
            is_bound_and_locked: false,
            identity: None,
            srv_refresh: None,
            search: None,
            rejoin: None,
            blank_segments: Vec::new(),
            join_version: None,
            is_marked_migrating: false,
            origin: None,
            is_origin_damaged: false,
            has_lost_identity: false,
            result: None,
        }
    }

    /// Returns the result of the boot sequence, once it has finished.
    pub(crate) fn take_result(&mut self) -> Option<BootResult> {
        if let Some(BootResult::Member(booted)) = &mut self.result {
            booted.is_marked_migrating = self.is_marked_migrating;
            if let Some(origin) = self.origin.take() {
                booted.origin = origin;
            }
            if self.is_origin_damaged {
                booted.repairs.damaged.push(StoredFile::Small(origin::PATH.into()));
            }
        }
        self.result.take()
    }

    /// Does the work that is due at `now`.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) -> Result<(), Failure> {
        let has_found_cluster = self.has_found_cluster();
        let may_be_duplicate = self.may_be_duplicate();
        if self.stage.allows_search()
            && let Some(search) = &mut self.search
        {
            search.wake(now, fx);
            if has_found_cluster || matches!(self.stage, BootStage::AwaitingPlace) {
                fx.log_all(search.report(now));
            }
        }
        match &mut self.stage {
            BootStage::Idle => self.begin(now, fx)?,
            // A list of one gets no response that could trigger the decision.
            BootStage::Forming(cluster, forming)
                if cluster.list.len() == 1
                    && !may_be_duplicate
                    && forming.decision(now) == FormDecision::Form =>
            {
                if let Some(identity) = self.identity {
                    let initial_wal = InitialWal::begin(&self.config, cluster, identity, fx.ops);
                    self.stage = BootStage::CreatingLog(Box::new(initial_wal));
                }
            }
            BootStage::Forcing(forcing) => forcing.wake(now, fx)?,
            BootStage::Loading(recovery) => recovery.wake(now, fx)?,
            BootStage::Forming(cluster, forming) => {
                if let Some(srv_refresh) = &mut self.srv_refresh {
                    srv_refresh.wake(now, &cluster.list, &forming.differences(), fx)?;
                }
                for (call, request) in forming.due_requests(now, || fx.next_call()) {
                    fx.out.push(Output::Http { call, request });
                }
                match forming.report(now) {
                    // The search reports why this member waits for that cluster.
                    _ if has_found_cluster && !forming.has_foreign_callers() => {}
                    Some(Note::WaitingToForm { missing }) if forming.is_blocked_by_unlisted() => {
                        fx.out.push(Output::Notice(Notice::FormingBlocked { missing }));
                    }
                    report => fx.log_all(report),
                }
            }
            BootStage::RequestingMemberAdd(enroll) => enroll.wake(now, fx),
            BootStage::Joining(join) if join.must_announce() => {
                if let BootStage::Joining(join) =
                    core::mem::replace(&mut self.stage, BootStage::Finished)
                {
                    self.advance(now, BootPath::Announce(join), fx)?;
                }
            }
            BootStage::Joining(join) => join.wake(now, fx),
            BootStage::Discovering(discovering) => discovering.wake(now, fx),
            BootStage::SearchingSrv(srv, _) => srv.wake(now, fx),
            _ => {}
        }
        Ok(())
    }

    /// When to call [`Boot::wake`] next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let srv_refresh = match (&self.stage, &self.srv_refresh) {
            (BootStage::Forming(..), Some(srv_refresh)) => srv_refresh.deadline(),
            _ => None,
        };
        let search = match &self.search {
            Some(search) if self.stage.allows_search() => search.deadline(),
            _ => None,
        };
        let stage = match &self.stage {
            // The time of its decision may have passed. The search wakes it often enough.
            BootStage::Forming(new, _) if new.list.len() == 1 && self.may_be_duplicate() => None,
            stage => stage.deadline(),
        };
        stage.into_iter().chain(srv_refresh).chain(search).min()
    }

    fn may_be_duplicate(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.may_be_duplicate())
    }

    fn has_found_cluster(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.has_found_cluster())
    }

    /// Whether this member was removed, and has not found a new place.
    pub(crate) fn is_removed(&self) -> bool {
        self.rejoin == Some(RejoinCause::Removed)
    }

    /// The member ID and cluster ID, once this member publishes them to its peers.
    pub(crate) fn local_ids(&self) -> Option<LogOwner> {
        self.stage.local_ids()
    }

    /// The incarnation (the random ID of the data directory), once it is durable.
    pub(crate) fn incarnation(&self) -> Option<Incarnation> {
        self.identity.map(|identity| identity.incarnation)
    }

    /// The members of the cluster that is being formed or joined.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.stage.members()
    }

    pub(super) fn config(&self) -> &Config {
        &self.config
    }

    /// The records that this member serves while it waits for a repair.
    pub(crate) fn stored_records(&self) -> Option<Arc<StoredRecords>> {
        match &self.stage {
            BootStage::Loading(recovery) => recovery.records(),
            _ => None,
        }
    }

    /// The log entries that it serves meanwhile.
    pub(crate) fn offered_entries(&self) -> Option<Arc<OfferedEntries>> {
        match &self.stage {
            BootStage::Loading(recovery) => recovery.entries(),
            _ => None,
        }
    }

    /// The IDs of this member, while it is about to remove its peers.
    pub(crate) fn forcing(&self) -> Option<LogOwner> {
        match &self.stage {
            BootStage::Forcing(forcing) => Some(forcing.loaded.owner),
            _ => None,
        }
    }

    /// Records that a member has dialled this process, which has another cluster ID or none.
    pub(crate) fn record_foreign_call(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        if let (BootStage::AwaitingPlace, Some(search)) = (&self.stage, &mut self.search) {
            search.add_caller(now, urls);
        }
        if let BootStage::Forming(_, forming) = &mut self.stage
            && forming.record_foreign_call(now, from, urls)
            && let Some(search) = &mut self.search
        {
            search.add_caller(now, urls);
        }
    }

    /// Records that a member with the same cluster ID has contacted this member.
    pub(crate) fn record_contact(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        if let BootStage::Forming(_, forming) = &mut self.stage {
            let known = forming.unlisted().len();
            forming.record_contact_at(now, from, urls.to_vec());
            let is_new_contact = forming.unlisted().len() > known;
            if is_new_contact && let Some(search) = &mut self.search {
                search.add_contact(now, urls);
            }
        }
    }

    /// The members that contacted this member during formation, but are not in its initial cluster.
    pub(crate) fn unlisted_contacts(&self) -> BTreeSet<MemberId> {
        match &self.stage {
            BootStage::Forming(_, forming) => forming.unlisted().clone(),
            _ => BTreeSet::new(),
        }
    }

    /// Whether this member knows of a cluster: it is joining one, or writing its initial WAL, which
    /// may already be durable.
    pub(crate) const fn has_cluster(&self) -> bool {
        matches!(self.stage, BootStage::WritingJoinedMembers(..) | BootStage::CreatingLog(_))
    }

    /// Whether this member is waiting for its peers to form a new cluster, which has no users yet.
    pub(crate) const fn is_forming(&self) -> bool {
        matches!(self.stage, BootStage::Forming(..) | BootStage::Discovering(_))
    }

    /// Handles the result of a disk operation.
    pub(crate) fn handle_disk(
        &mut self,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::CreatingLog(mut initial_wal) => {
                if let Some(wal) = initial_wal.handle_disk(&self.config, &done, fx.ops)? {
                    fx.log(if initial_wal.joined { Note::Joined } else { Note::Formed });
                    let booted = initial_wal.into_booted(wal, self.join_version, fx.ops);
                    self.result = Some(BootResult::Member(Box::new(booted)));
                } else {
                    self.stage = BootStage::CreatingLog(initial_wal);
                }
            }
            BootStage::Loading(loader) => {
                self.advance_loader(now, loader, Completion::Disk(&done), fx)?;
            }
            BootStage::Forcing(mut forcing) => {
                if forcing.handle_disk(&self.config, &done, fx.ops)?
                    && let Some(identity) = self.identity
                {
                    self.log_restart(&forcing.loaded, fx);
                    fx.log(Note::Forced { removed: forcing.rewrite.removed.clone() });
                    self.result = Some(BootResult::Member(Box::new(forcing.into_booted(identity))));
                } else {
                    self.stage = BootStage::Forcing(forcing);
                }
            }
            BootStage::ReadingIdentity(ticket, path) if ticket == done.ticket => {
                self.handle_identity(now, path, done.result, fx)?;
            }
            BootStage::RepairingIdentity(mut repair) => {
                match repair.handle_disk(&self.config, done, fx)? {
                    Some((identity, is_marked_migrating)) => {
                        self.has_lost_identity = repair.is_lost;
                        (self.identity, self.is_marked_migrating) =
                            (Some(identity), is_marked_migrating);
                        self.advance(now, BootPath::Restart, fx)?;
                    }
                    None => self.stage = BootStage::RepairingIdentity(repair),
                }
            }
            BootStage::ReadingOldId(ticket) if ticket == done.ticket => {
                self.handle_old_id(now, done, fx)?;
            }
            BootStage::ReadingOrigin(ticket, identity) if ticket == done.ticket => {
                let origin = check_origin(&self.config, done.result)?;
                self.is_origin_damaged = origin.is_none();
                let origin = self.origin.insert(origin.unwrap_or_default());
                let mut loader =
                    Recovery::begin(&self.config, identity, self.is_marked_migrating, fx);
                loader.has_lost_identity = self.has_lost_identity;
                loader.first_urls = origin.first_flags.as_ref().map(|it| it.peer_urls.clone());
                self.stage = BootStage::Loading(Box::new(loader));
            }
            BootStage::Discovering(discovering) => {
                let discovering = discovering.handle_disk(&self.config, now, done, fx)?;
                self.stage = BootStage::Discovering(discovering);
            }
            BootStage::SettingAside(mut files) => {
                self.stage = match files.handle_disk(&self.config, done, fx.ops)? {
                    true => BootStage::Probing(DirProbe::begin(&self.config, fx.ops)),
                    false => BootStage::SettingAside(files),
                };
            }
            BootStage::ReadingEtcd(reader) => {
                match reader.handle_disk(&self.config, done, fx.ops)? {
                    SourceProgress::Reading(reader) => self.stage = BootStage::ReadingEtcd(reader),
                    SourceProgress::Declined(disk) => {
                        self.decide(now, ProbeResult::Dir(disk), fx)?;
                    }
                    SourceProgress::Done(plan) => {
                        let preflight = Preflight::begin(&self.config, plan, fx);
                        self.advance_preflight(now, preflight, fx)?;
                    }
                }
            }
            BootStage::TakingOver(takeover) => {
                match takeover.handle_disk(&self.config, &done, fx.ops)? {
                    Some(takeover) => self.stage = BootStage::TakingOver(takeover),
                    None => self.advance(now, BootPath::Restart, fx)?,
                }
            }
            BootStage::Probing(mut probe) => match probe.handle_disk(&self.config, done, fx.ops)? {
                None => self.stage = BootStage::Probing(probe),
                Some(found) => self.decide(now, found, fx)?,
            },
            BootStage::Reprobing(mut probe, path) => {
                match probe.handle_disk(&self.config, done, fx.ops)? {
                    None => self.stage = BootStage::Reprobing(probe, path),
                    Some(found) => self.decide_again(now, found, path, fx)?,
                }
            }
            stage => {
                done.result.map_err(|error| refusals::disk(&self.config.data_dir, &error))?;
                self.handle_write_done(now, stage, done.ticket, fx)?;
            }
        }
        Ok(())
    }

    /// Handles the result of a background task.
    pub(crate) fn handle_task_result(
        &mut self,
        now: Instant,
        call: CallId,
        result: &NodeTaskResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match (core::mem::replace(&mut self.stage, BootStage::Finished), result) {
            (BootStage::Loading(loader), NodeTaskResult::Storage(outcome)) => {
                self.advance_loader(now, loader, Completion::Work(call, &outcome.0), fx)?;
            }
            (stage, _) => self.stage = stage,
        }
        Ok(())
    }

    fn advance_loader(
        &mut self,
        now: Instant,
        mut loader: Box<Recovery>,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.identity = Some(loader.identity);
        match loader.handle(now, completion, self.should_force(), fx)? {
            None => self.stage = BootStage::Loading(loader),
            Some(LoadResult::Member(loaded)) if self.should_force() => {
                let mut forcing = ForceNewCluster::begin(
                    &self.config,
                    *loaded,
                    loader.forced_roster.as_ref(),
                    now,
                )?;
                let kind = self.origin.as_ref().map(|origin| &origin.kind);
                forcing.may_restart =
                    loader.may_drop_force && !matches!(kind, Some(OriginKind::Duplicate(_)));
                self.stage = BootStage::Forcing(Box::new(forcing));
            }
            Some(LoadResult::Member(loaded)) => self.finish_restart(*loaded, fx),
            Some(LoadResult::Blank(segments)) => self.start_over(now, segments, fx)?,
        }
        Ok(())
    }

    fn finish_restart(&mut self, loaded: LoadedMember, fx: &mut Effects<'_>) {
        if let Some(identity) = self.identity {
            self.log_restart(&loaded, fx);
            self.result = Some(BootResult::Member(Box::new(loaded.into_booted(identity))));
        }
    }

    /// Whether `-force-new-cluster` is set, and is not left over from an earlier forced start.
    fn should_force(&self) -> bool {
        let kind = self.origin.as_ref().map(|origin| &origin.kind);
        let is_left = kind == Some(&OriginKind::Forced { is_flag_left: true });
        self.config.force_new_cluster && (!is_left || planted!(ForceAtEveryStart))
    }

    /// Handles the success of a disk operation that returns no data.
    fn handle_write_done(
        &mut self,
        now: Instant,
        stage: BootStage,
        ticket: Ticket,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.stage = match stage {
            BootStage::Locking(lock, path) if lock == ticket => {
                self.is_bound_and_locked = true;
                if self.rejoin.is_some() {
                    // The probe would only find the useless files again.
                    return self.advance(now, path, fx);
                }
                BootStage::Reprobing(DirProbe::begin(&self.config, fx.ops), path)
            }
            BootStage::WritingIdentity(mut file, identity, path) => {
                if file.done(ticket, fx.ops) {
                    self.identity = Some(identity);
                    return self.advance(now, path, fx);
                }
                BootStage::WritingIdentity(file, identity, path)
            }
            BootStage::WritingJoinedMembers(mut file, identity, joined) => {
                if file.done(ticket, fx.ops) {
                    let initial_wal =
                        InitialWal::begin_join(&self.config, joined, identity, fx.ops);
                    BootStage::CreatingLog(Box::new(initial_wal))
                } else {
                    BootStage::WritingJoinedMembers(file, identity, joined)
                }
            }
            BootStage::WritingPeerIncarnations(mut file, cluster) => match self.identity {
                // Once its log exists, the member with the lowest ID campaigns without waiting for
                // an election timeout. Its peers have usually finished forming before it does, so
                // they are ready to vote. If there already is a leader, the pre-vote does not
                // disrupt it.
                Some(identity) if file.done(ticket, fx.ops) => {
                    let initial_wal = InitialWal::begin(&self.config, &cluster, identity, fx.ops);
                    BootStage::CreatingLog(Box::new(initial_wal))
                }
                _ => BootStage::WritingPeerIncarnations(file, cluster),
            },
            stage => stage,
        };
        Ok(())
    }

    /// Decides again, now that the lock keeps other processes out of the directory.
    fn decide_again(
        &mut self,
        now: Instant,
        found: ProbeResult,
        path: BootPath,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let is_unchanged = match (&found, &path) {
            (ProbeResult::Etcd(source), BootPath::TakeOver(plan)) => *source == plan.source,
            (ProbeResult::Etcd(_), _) => false,
            // Consult the boot decision table again. `BootPlan::First` means a first start.
            (ProbeResult::Dir(disk), _) => match (table::decide(disk, &self.config)?, &path) {
                (
                    BootPlan::First(_),
                    BootPath::Form(_)
                    | BootPath::Join(_)
                    | BootPath::AwaitPlace
                    | BootPath::Announce(_)
                    | BootPath::Discover(_),
                )
                | (BootPlan::Proxy, BootPath::Proxy(_)) => true,
                (BootPlan::First(bootstrap), BootPath::Proxy(_)) => {
                    matches!(bootstrap.members, MemberSource::Discovery(_))
                }
                _ => false,
            },
        };
        if is_unchanged {
            return self.advance(now, path, fx);
        }
        // Another process used the directory between the two probes.
        self.decide(now, found, fx)
    }

    /// Handles the result of a DNS lookup.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match &mut self.stage {
            BootStage::CheckingList(check) => {
                check.lookups.handle_dns(call, answer);
                if let Some(cluster) = check.finish()? {
                    self.advance(now, BootPath::Form(cluster), fx)?;
                }
            }
            BootStage::Joining(join) => join.handle_dns(now, call, answer, fx)?,
            BootStage::SearchingSrv(srv, params) => {
                if let Some(listed) = srv.handle_dns(now, call, answer, fx)? {
                    let params = params.clone();
                    self.use_srv_list(now, listed, params, fx)?;
                } else if let (Some(search), Some((own, peers))) =
                    (&mut self.search, srv.take_partial_list())
                {
                    search.set_own_urls(now, &own);
                    search.set_founders(now, peers.chunks(1));
                }
            }
            BootStage::Forming(cluster, _) => {
                if let Some(refresh) = &mut self.srv_refresh
                    && let Some(listed) = refresh.handle_dns(now, call, answer, fx)
                    && listed.list != cluster.list
                {
                    let params = cluster.params.clone();
                    self.use_srv_list(now, listed, params, fx)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Handles the result of binding the ports.
    pub(crate) fn handle_listening(
        &mut self,
        result: Result<(), ListenError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::Listening(BootPath::Proxy(members)) if self.config.is_fixed_proxy() => {
                result.map_err(Refusal::from)?;
                self.result = Some(BootResult::Proxy(members));
            }
            BootStage::Listening(path) => {
                result.map_err(Refusal::from)?;
                let ticket = fx.ops.ticket();
                fx.ops.push(Op::Lock { ticket });
                self.stage = BootStage::Locking(ticket, path);
            }
            stage => self.stage = stage,
        }
        Ok(())
    }

    fn handle_identity(
        &mut self,
        now: Instant,
        path: BootPath,
        result: Result<OpOutput, DiskError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let mut stored = optional_file(&self.config, result)?;
        let is_restart = matches!(path, BootPath::Restart);
        let loss = match &stored {
            None => Some(refusals::no_identity(&self.config)),
            Some(file) => Identity::try_next(Some(file), &self.config.entropy)
                .err()
                .filter(Failure::is_damage),
        };
        if is_restart && let Some(cause) = loss {
            self.stage =
                BootStage::RepairingIdentity(Box::new(IdentityRepair::begin(cause, fx.ops)));
            return Ok(());
        }
        // An earlier attempt may have written the identity. The directory is still the same, so it
        // keeps its incarnation.
        if planted!(DrawAgain) && !is_restart {
            // Bug: regenerate the incarnation.
            stored = None;
        }
        let identity = Identity::try_next(stored.as_deref(), &self.config.entropy)?;
        if is_restart {
            // A refused start changes nothing, so the identity is written once the member runs.
            self.identity = Some(identity);
            self.is_marked_migrating = stored.as_deref().is_some_and(Identity::is_marked_migrating);
            return self.advance(now, path, fx);
        }
        self.remove_blank_segments(fx.ops);
        // A marker file tells later starts what created this data directory.
        if let Some(provenance) = self.config.first_start.provenance() {
            provenance.write_marker(fx.ops);
        }
        self.stage = BootStage::WritingIdentity(identity.write(fx.ops), identity, path);
        Ok(())
    }

    /// Handles the result of an HTTP call.
    pub(crate) fn handle_http(
        &mut self,
        now: Instant,
        call: CallId,
        outcome: Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        // Only a takeover depends on the kind of an error. The other stages print its message.
        let result = outcome.clone().map_err(|error| error.message);
        if let Some(search) = &mut self.search {
            search.are_founders_empty =
                matches!(&self.stage, BootStage::Forming(_, it) if it.are_listed_peers_empty());
            if !self.stage.allows_search() {
                search.discard_response(now, call);
            } else if let Some(found) = search.handle_response(now, call, &result, fx) {
                return self.finish_search(now, found, fx);
            }
        }
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::Forming(cluster, mut forming) => {
                let decision = forming.handle_response(now, call, result);
                self.stage = self.after_forming(now, cluster, forming, decision, fx)?;
            }
            BootStage::CheckingTakeover(mut preflight) => {
                preflight.handle_response(call, outcome);
                self.advance_preflight(now, preflight, fx)?;
            }
            BootStage::Forcing(mut forcing) => match forcing.handle_response(call, &result) {
                Ok(()) => self.stage = BootStage::Forcing(forcing),
                // The flag may be rolled out to all members. If this one stayed down, the next
                // would find no quorum, and remove the others.
                Err(Refusal { message: cause, .. }) if forcing.may_restart => {
                    let data_dir = self.config.data_dir.clone();
                    fx.out.push(Output::Notice(Notice::ForceDeclined { cause, data_dir }));
                    self.finish_restart(forcing.loaded, fx);
                }
                Err(refusal) => return Err(refusal.into()),
            },
            BootStage::Loading(mut recovery) => {
                recovery.handle_response(now, call, &result, fx)?;
                self.stage = BootStage::Loading(recovery);
            }
            BootStage::Joining(mut join) => match join.handle_response(now, call, result, fx)? {
                None => self.stage = BootStage::Joining(join),
                Some(joined) => {
                    self.join_version = join.migration_version();
                    self.advance(now, BootPath::Join(joined), fx)?;
                }
            },
            BootStage::RequestingMemberAdd(mut enroll) => {
                match enroll.handle_response(now, call, result, fx)? {
                    None => self.stage = BootStage::RequestingMemberAdd(enroll),
                    Some(list) => self.stage = self.join(list, &self.config.name, fx)?,
                }
            }
            BootStage::Discovering(mut discovery) => {
                match discovery.handle_response(&self.config, now, call, result, fx)? {
                    DiscoveryDecision::Wait => self.stage = BootStage::Discovering(discovery),
                    DiscoveryDecision::Register => {
                        self.advance(now, BootPath::Discover(discovery), fx)?;
                    }
                    DiscoveryDecision::Form(new) => self.advance(now, BootPath::Form(*new), fx)?,
                    DiscoveryDecision::Proxy(list) => {
                        self.advance(now, BootPath::Proxy(list), fx)?;
                    }
                }
            }
            stage => self.stage = stage,
        }
        Ok(())
    }
}

/// Decodes the origin file, and refuses a directory whose cluster duplicates an earlier one.
/// Returns `None` if the file is damaged, so that it counts as missing.
fn check_origin(
    config: &Config,
    result: Result<OpOutput, DiskError>,
) -> Result<Option<Origin>, Failure> {
    let Some(file) = optional_file(config, result)? else { return Ok(Some(Origin::default())) };
    let origin = match Origin::decode(&file) {
        // Only this file knows whether the flag is left over. The data is intact, so this must not count
        // as damage: that would make `-auto-join` replace the member.
        Err(failure) if failure.is_damage() && config.force_new_cluster => {
            return Err(Failure::new(failure.message).hint("remove -force-new-cluster"));
        }
        Err(failure) if failure.is_damage() => return Ok(None),
        origin => origin?,
    };
    match &origin.kind {
        OriginKind::Duplicate(clusters) if !config.force_new_cluster => {
            Err(refusals::duplicate_cluster(clusters, config).into())
        }
        _ => Ok(Some(origin)),
    }
}

/// The flags that say which member this process is meant to be.
pub(super) fn member_flags(config: &Config) -> MemberFlags {
    let peer_urls = config.given_peer_urls().unwrap_or_default();
    MemberFlags { name: config.name.clone(), peer_urls: peer_urls.into() }
}

/// A directory listing: the ticket of the request, and the entries once they have arrived.
type Listing = (Ticket, Option<Vec<DirEntry>>);

fn list_dir(path: &str, ops: &mut DiskOps) -> Listing {
    let ticket = ops.ticket();
    ops.push(Op::List { path: path.into(), ticket });
    (ticket, None)
}

pub(super) fn read_file(path: Arc<str>, ops: &mut DiskOps) -> Ticket {
    let ticket = ops.ticket();
    ops.push(Op::Read { path, ticket });
    ticket
}

/// The content of a file that was read, or `None` if the file does not exist.
pub(super) fn optional_file(
    config: &Config,
    result: Result<OpOutput, DiskError>,
) -> Result<Option<Bytes>, Refusal> {
    match result {
        Ok(OpOutput::Bytes(file)) => Ok(Some(file)),
        Err(error) if error.kind != DiskErrorKind::NotFound => {
            Err(refusals::disk(&config.data_dir, &error))
        }
        _ => Ok(None),
    }
}

/// The name of a member, or its ID if it has never started and so has no name yet.
pub(super) fn name_or_id(member: &Member) -> String {
    if member.name.is_empty() { member.id.to_string() } else { member.name.clone() }
}
