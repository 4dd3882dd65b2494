//! How a start is decided and carried out, up to a member that takes part.
//!
//! ```text
//!   look ─▶ decide ─▶ settle the list ─▶ listen ─▶ lock ─▶ look again ─▶ decide again ─▶ identity
//!                                                                                          │
//!                     ┌──────────── restart ◀──────────────────────────────────────────────┤
//!                     ▼                                                                    ▼ form
//!        read log and snapshots                                     ask the others ─▶ first log
//!                     └──────────────────▶ Booted ◀────────────────────────────────────────┘
//! ```
//!
//! Nothing is created or changed before the member list is valid and the ports are bound, so a
//! wrong flag leaves no trace. With a discovery service, the member only queries the service until
//! then. It registers after its identity is written, and that settles the list.

mod discovering;
mod enroll;
mod first_log;
mod force;
pub mod forming;
mod join;
mod list_check;
mod new_cluster;
mod probe;
mod progress;
pub(crate) mod refusals;
mod restore;
pub(crate) mod srv;
mod stage;
mod steps;
pub mod table;
pub(crate) mod versions;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::disk::{DiskError, DiskErrorKind, Op, OpOutput, OpResult, Ticket};
use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::id::{CallId, LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::config::{Config, MemberSource};
use crate::interface::{Effects, ListenError, Output, TaskResult};
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::storage::checkpoint::Completion;
use crate::storage::disk_state::DiskState;
use first_log::FirstLog;
use force::ForceNewCluster;
use probe::DirProbe;
pub(crate) use progress::{BootOutcome, BootProgress, RestoredSnapshot, StageResult};
use restore::{LoadResult, MemberLoader};
use srv::SrvRefresh;
use stage::{BootPath, BootStage};
use table::BootPlan;

/// A start under way.
#[derive(Debug)]
pub(crate) struct Boot {
    config: Arc<Config>,
    seed: [u8; 32],
    stage: BootStage,
    /// Whether the ports are bound and the data directory is locked.
    bound: bool,
    identity: Option<Identity>,
    /// Set if the list comes from DNS.
    srv_refresh: Option<Box<SrvRefresh>>,
    /// Empty log segments of an earlier start. They are removed once this start writes something: a
    /// refused start changes nothing.
    blank_segments: Vec<Arc<str>>,
}

impl Boot {
    /// A start that has not begun. `seed` feeds the jitter of its pauses.
    pub(crate) const fn new(config: Arc<Config>, seed: [u8; 32]) -> Self {
        Self {
            config,
            seed,
            stage: BootStage::Idle,
            bound: false,
            identity: None,
            srv_refresh: None,
            blank_segments: Vec::new(),
        }
    }

    /// Time has passed.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) -> BootProgress {
        match &mut self.stage {
            BootStage::Idle => {
                self.stage = BootStage::Probing(DirProbe::begin(&self.config, fx.ops))
            }
            BootStage::Forming(cluster, forming) => {
                if let Some(srv_refresh) = &mut self.srv_refresh {
                    let refreshed =
                        srv_refresh.wake(now, cluster.list(), &forming.differences(), fx);
                    if let Err(refusal) = refreshed {
                        return refusal.into();
                    }
                }
                let calls = forming.ask(now, || fx.next_call());
                fx.out.extend(
                    calls.into_iter().map(|(call, request)| Output::Http { call, request }),
                );
                if let Some(waiting) = forming.report(now) {
                    fx.note(waiting);
                }
            }
            BootStage::Joining(join) => join.wake(now, fx),
            BootStage::Discovering(discovering) => discovering.wake(now, fx),
            BootStage::SearchingSrv(srv, _) => srv.wake(now, fx),
            _ => {}
        }
        BootProgress::Pending
    }

    /// When to call [`Boot::wake`] next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let srv_refresh = match (&self.stage, &self.srv_refresh) {
            (BootStage::Forming(..), Some(srv_refresh)) => srv_refresh.deadline(),
            _ => None,
        };
        self.stage.deadline().into_iter().chain(srv_refresh).min()
    }

    /// The IDs of this member and its cluster, once it tells them to others.
    pub(crate) fn owner(&self) -> Option<LogOwner> {
        self.stage.owner()
    }

    /// The incarnation, once it is durable.
    pub(crate) fn incarnation(&self) -> Option<Incarnation> {
        self.identity.map(|identity| identity.incarnation)
    }

    /// The members of the cluster that is being formed or joined.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.stage.members()
    }

    /// A member of the same cluster has contacted this one.
    pub(crate) fn record_contact(&mut self, from: MemberId) {
        if let BootStage::Forming(_, forming) = &mut self.stage {
            forming.record_contact(from);
        }
    }

    /// The members that have contacted this one before it forms, and are not on its list.
    pub(crate) fn unlisted(&self) -> BTreeSet<MemberId> {
        match &self.stage {
            BootStage::Forming(_, forming) => forming.unlisted().clone(),
            _ => BTreeSet::new(),
        }
    }

    /// Whether this member knows of a cluster: it joins one, or writes the first log of one, which
    /// may be durable by now.
    pub(crate) const fn has_cluster(&self) -> bool {
        matches!(self.stage, BootStage::WritingMembers(..) | BootStage::CreatingLog(_))
    }

    /// Whether this member waits for others to form a new cluster, which has no users yet.
    pub(crate) const fn is_founding(&self) -> bool {
        matches!(self.stage, BootStage::Forming(..) | BootStage::Discovering(_))
    }

    /// A disk operation has ended.
    pub(crate) fn handle_disk(
        &mut self,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> BootProgress {
        self.try_handle_disk(now, done, fx).unwrap_or_else(BootProgress::Refused)
    }

    fn try_handle_disk(
        &mut self,
        now: Instant,
        done: OpResult,
        fx: &mut Effects<'_>,
    ) -> Result<BootProgress, Refusal> {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::CreatingLog(mut first) => {
                if first.handle_disk(&self.config, &done, fx.ops)? {
                    fx.note(if first.is_joining() { Note::Joined } else { Note::Formed });
                    return Ok(BootProgress::Done(Box::new(first.into_booted(fx.ops))));
                }
                self.stage = BootStage::CreatingLog(first);
            }
            BootStage::Restoring(restore) => {
                return self.advance_restore(now, restore, Completion::Disk(&done), fx);
            }
            BootStage::Forcing(mut forcing) => {
                if forcing.handle_disk(&self.config, &done, fx.ops)?
                    && let Some(identity) = self.identity
                {
                    return Ok(BootProgress::Done(Box::new(forcing.into_booted(identity))));
                }
                self.stage = BootStage::Forcing(forcing);
            }
            BootStage::ReadingIdentity(ticket, path) if ticket == done.ticket => {
                self.handle_identity(now, path, done.result, fx)?;
            }
            BootStage::Discovering(discovering) => {
                let outcome = discovering.handle_disk(&self.config, now, done, fx)?;
                self.after_discovery(now, outcome, fx)?;
            }
            BootStage::Probing(mut probe) => match probe.handle_disk(&self.config, done, fx.ops)? {
                None => self.stage = BootStage::Probing(probe),
                Some(disk) => self.decide(now, &disk, fx)?,
            },
            BootStage::Reprobing(mut probe, path) => {
                match probe.handle_disk(&self.config, done, fx.ops)? {
                    None => self.stage = BootStage::Reprobing(probe, path),
                    Some(disk) => self.decide_again(now, &disk, path, fx)?,
                }
            }
            stage => {
                done.result.map_err(|error| self.disk_refusal(&error))?;
                self.handle_write_done(now, stage, done.ticket, fx)?;
            }
        }
        Ok(self.to_progress(Ok(())))
    }

    /// A computation has ended.
    pub(crate) fn handle_task_result(
        &mut self,
        now: Instant,
        call: CallId,
        result: &TaskResult,
        fx: &mut Effects<'_>,
    ) -> BootProgress {
        match (core::mem::replace(&mut self.stage, BootStage::Finished), result) {
            (BootStage::Restoring(restore), TaskResult::Checkpoint(outcome)) => self
                .advance_restore(now, restore, Completion::Work(call, &outcome.0), fx)
                .unwrap_or_else(BootProgress::Refused),
            (stage, _) => {
                self.stage = stage;
                BootProgress::Pending
            }
        }
    }

    /// Continues to read the member from its disk.
    fn advance_restore(
        &mut self,
        now: Instant,
        mut restore: Box<MemberLoader>,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<BootProgress, Refusal> {
        match restore.handle(completion, fx)? {
            None => self.stage = BootStage::Restoring(restore),
            Some(LoadResult::Member(loaded)) if self.config.force_new_cluster => {
                self.log_restart(&loaded, fx);
                let forcing = ForceNewCluster::begin(&self.config, *loaded, fx.ops)?;
                fx.note(Note::Forced { removed: forcing.removed().to_vec() });
                self.stage = BootStage::Forcing(Box::new(forcing));
            }
            Some(LoadResult::Member(loaded)) => return Ok(self.finish_restore(*loaded, fx)),
            Some(LoadResult::Blank(segments)) => self.start_over(now, segments, fx)?,
        }
        Ok(self.to_progress(Ok(())))
    }

    /// The progress after a step, or the refusal that the step returned.
    fn to_progress(&mut self, step: Result<(), Refusal>) -> BootProgress {
        match (step, &mut self.stage) {
            (Err(refusal), _) => BootProgress::Refused(refusal),
            (Ok(()), BootStage::Proxying(members)) => BootProgress::Proxy(core::mem::take(members)),
            (Ok(()), _) => BootProgress::Pending,
        }
    }

    /// A disk operation that returns no data has succeeded.
    fn handle_write_done(
        &mut self,
        now: Instant,
        stage: BootStage,
        ticket: Ticket,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        self.stage = match stage {
            BootStage::Locking(lock, path) if lock == ticket => {
                self.bound = true;
                BootStage::Reprobing(DirProbe::begin(&self.config, fx.ops), path)
            }
            BootStage::WritingIdentity(mut file, identity, path) => {
                if file.done(ticket, fx.ops) {
                    self.identity = Some(identity);
                    return self.advance(now, path, fx);
                }
                BootStage::WritingIdentity(file, identity, path)
            }
            BootStage::WritingMembers(mut file, identity, joined) => {
                if file.done(ticket, fx.ops) {
                    let first = FirstLog::begin_join(&self.config, joined, identity, fx.ops);
                    BootStage::CreatingLog(Box::new(first))
                } else {
                    BootStage::WritingMembers(file, identity, joined)
                }
            }
            BootStage::WritingPeers(mut file, cluster) => match self.identity {
                // The member with the lowest ID may campaign at once. It is hardly ever the first
                // to hear from all others, so they can vote by then. If there is a leader already,
                // the pre-vote disturbs nobody.
                Some(identity) if file.done(ticket, fx.ops) => {
                    let first = FirstLog::begin(&self.config, &cluster, identity, true, fx.ops);
                    BootStage::CreatingLog(Box::new(first))
                }
                _ => BootStage::WritingPeers(file, cluster),
            },
            stage => stage,
        };
        Ok(())
    }

    /// Decides again, now that the lock keeps other processes out of the directory.
    fn decide_again(
        &mut self,
        now: Instant,
        disk: &DiskState,
        path: BootPath,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let is_unchanged = match (table::decide(disk, &self.config)?, &path) {
            (BootPlan::First(_), BootPath::Form(_) | BootPath::Join(_) | BootPath::Discover(_))
            | (BootPlan::Proxy, BootPath::Proxy(_)) => true,
            (BootPlan::First(first), BootPath::Proxy(_)) => {
                matches!(first.members, MemberSource::Discovery(_))
            }
            _ => false,
        };
        if is_unchanged {
            return self.advance(now, path, fx);
        }
        // Another process has used the directory in between.
        self.decide(now, disk, fx)
    }

    /// A DNS lookup has ended.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) -> BootProgress {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::CheckingList(check) => check
                .handle_dns(call, answer)
                .and_then(|checked| self.after_list_check(now, checked, fx))
                .map_or_else(BootProgress::Refused, BootProgress::from),
            BootStage::Joining(join) => join
                .handle_dns(now, call, answer, fx)
                .and_then(|step| self.after_join(now, step, fx))
                .map_or_else(BootProgress::Refused, BootProgress::from),
            BootStage::SearchingSrv(srv, params) => srv
                .handle_dns(now, call, answer, fx)
                .and_then(|search| self.after_srv_search(now, search, params, fx))
                .map_or_else(BootProgress::Refused, BootProgress::from),
            BootStage::Forming(cluster, forming) => {
                let srv_refresh = self.srv_refresh.as_mut();
                match srv_refresh
                    .and_then(|srv_refresh| srv_refresh.handle_dns(now, call, answer, fx))
                {
                    Some(listed) if listed.list != *cluster.list() => self
                        .after_srv_search(
                            now,
                            StageResult::Done(listed),
                            cluster.params().clone(),
                            fx,
                        )
                        .map_or_else(BootProgress::Refused, BootProgress::from),
                    _ => {
                        self.stage = BootStage::Forming(cluster, forming);
                        BootProgress::Pending
                    }
                }
            }
            stage => {
                self.stage = stage;
                BootProgress::Pending
            }
        }
    }

    /// The ports are bound, or could not be.
    pub(crate) fn handle_listening(
        &mut self,
        result: Result<(), ListenError>,
        fx: &mut Effects<'_>,
    ) -> BootProgress {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::Listening(path) => {
                if let Err(error) = result {
                    return Refusal::from(error).into();
                }
                let ticket = fx.ops.ticket();
                fx.ops.push(Op::Lock { ticket });
                self.stage = BootStage::Locking(ticket, path);
            }
            stage => self.stage = stage,
        }
        BootProgress::Pending
    }

    fn handle_identity(
        &mut self,
        now: Instant,
        path: BootPath,
        result: Result<OpOutput, DiskError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let stored = match result {
            Ok(OpOutput::Bytes(file)) => Some(file),
            Err(error) if error.kind != DiskErrorKind::NotFound => {
                return Err(self.disk_refusal(&error));
            }
            _ => None,
        };
        let is_restart = matches!(path, BootPath::Restart);
        if is_restart && stored.is_none() {
            return Err(refusals::no_identity(&self.config));
        }
        // An earlier attempt may have written the identity. The directory is still the same, so it
        // keeps its incarnation.
        let stored = stored.filter(|_| is_restart || !planted!(DrawAgain));
        let identity = Identity::next(stored.as_deref(), &self.config.entropy)?;
        if is_restart {
            // A refused start changes nothing, so the identity is written once the member runs.
            self.identity = Some(identity);
            return self.advance(now, path, fx);
        }
        self.remove_blank_segments(fx.ops);
        if let Some(provenance) = self.config.first_start.provenance() {
            provenance.record(fx.ops);
        }
        self.stage = BootStage::WritingIdentity(identity.write(fx.ops), identity, path);
        Ok(())
    }

    /// An HTTP call has ended.
    pub(crate) fn handle_http(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> BootProgress {
        match core::mem::replace(&mut self.stage, BootStage::Finished) {
            BootStage::Forming(cluster, mut forming) => {
                let verdict = forming.answered(now, call, result);
                self.after_forming(now, cluster, forming, verdict, fx)
                    .map_or_else(BootProgress::Refused, BootProgress::from)
            }
            BootStage::Joining(join) => join
                .handle_response(now, call, result, fx)
                .and_then(|step| self.after_join(now, step, fx))
                .map_or_else(BootProgress::Refused, BootProgress::from),
            BootStage::Enrolling(enroll) => {
                let enrolled = enroll.handle_response(call, result, fx);
                let step = enrolled.and_then(|enrolled| self.after_enroll(now, enrolled, fx));
                self.to_progress(step)
            }
            BootStage::Discovering(discovering) => {
                let outcome = discovering.handle_response(&self.config, now, call, result, fx);
                let step = outcome.and_then(|outcome| self.after_discovery(now, outcome, fx));
                self.to_progress(step)
            }
            stage => {
                self.stage = stage;
                BootProgress::Pending
            }
        }
    }

    fn disk_refusal(&self, error: &DiskError) -> Refusal {
        refusals::disk(&self.config.data_dir, error)
    }
}
