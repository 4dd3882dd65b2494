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

mod agreed;
mod discovering;
mod enroll;
mod first_log;
mod force;
pub mod forming;
mod join;
mod look;
mod progress;
pub(crate) mod refusals;
mod restore;
mod settle;
pub(crate) mod srv;
mod stage;
mod steps;
pub mod table;
pub(crate) mod versions;

#[doc(hidden)]
pub use crate::compat::boot::*;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::disk::{DiskError, DiskErrorKind, Done, Found, Op, Ticket};
use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::http::Answer;
use crate::base::id::{CallId, MemberId, Owner};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::time::Instant;
use crate::cluster::identity::{Identity, Incarnation};
use crate::config::{Config, Members};
use crate::interface::{Computed, Effects, ListenError, Output};
use crate::storage::checkpoint::Completion;
use crate::storage::disk_state::DiskState;
use first_log::FirstLog;
use force::Forcing;
use look::Look;
pub(crate) use progress::{Booted, Part, Progress, Restored};
use restore::{Loaded, Restore};
use srv::Renewal;
use stage::{Course, Stage};
use table::Plan;

/// A start under way.
#[derive(Debug)]
pub(crate) struct Boot {
    config: Arc<Config>,
    seed: [u8; 32],
    stage: Stage,
    /// Whether the ports are bound and the data directory is locked.
    bound: bool,
    identity: Option<Identity>,
    /// Set if the list comes from DNS.
    renewal: Option<Box<Renewal>>,
    /// Empty log segments of an earlier start. They are removed once this start writes something: a
    /// refused start changes nothing.
    blank: Vec<Arc<str>>,
}

impl Boot {
    /// A start that has not begun. `seed` feeds the jitter of its pauses.
    pub(crate) const fn new(config: Arc<Config>, seed: [u8; 32]) -> Self {
        Self {
            config,
            seed,
            stage: Stage::Idle,
            bound: false,
            identity: None,
            renewal: None,
            blank: Vec::new(),
        }
    }

    /// Time has passed.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) -> Progress {
        match &mut self.stage {
            Stage::Idle => self.stage = Stage::Looking(Look::begin(&self.config, fx.script)),
            Stage::Forming(agreed, forming) => {
                if let Some(renewal) = &mut self.renewal {
                    let renewed = renewal.wake(now, agreed.list(), &forming.differences(), fx);
                    if let Err(refusal) = renewed {
                        return refusal.into();
                    }
                }
                let due = forming.ask(now, || fx.call());
                fx.out
                    .extend(due.into_iter().map(|(call, request)| Output::Http { call, request }));
                if let Some(waiting) = forming.report(now) {
                    fx.note(waiting);
                }
            }
            Stage::Joining(join) => join.wake(now, fx),
            Stage::Discovering(discovering) => discovering.wake(now, fx),
            Stage::Searching(srv, _) => srv.wake(now, fx),
            _ => {}
        }
        Progress::Pending
    }

    /// When to call [`Boot::wake`] next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let renewal = match (&self.stage, &self.renewal) {
            (Stage::Forming(..), Some(renewal)) => renewal.deadline(),
            _ => None,
        };
        self.stage.deadline().into_iter().chain(renewal).min()
    }

    /// The IDs of this member and its cluster, once it tells them to others.
    pub(crate) fn owner(&self) -> Option<Owner> {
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
    pub(crate) fn spoken_to(&mut self, by: MemberId) {
        if let Stage::Forming(_, forming) = &mut self.stage {
            forming.spoken_to(by);
        }
    }

    /// The members that have contacted this one before it forms, and are not on its list.
    pub(crate) fn unlisted(&self) -> BTreeSet<MemberId> {
        match &self.stage {
            Stage::Forming(_, forming) => forming.unlisted().clone(),
            _ => BTreeSet::new(),
        }
    }

    /// Whether this member knows of a cluster: it joins one, or writes the first log of one, which
    /// may be durable by now.
    pub(crate) const fn has_cluster(&self) -> bool {
        matches!(self.stage, Stage::WritingTold(..) | Stage::Creating(_))
    }

    /// Whether this member waits for others to form a new cluster, which has no users yet.
    pub(crate) const fn founds(&self) -> bool {
        matches!(self.stage, Stage::Forming(..) | Stage::Discovering(_))
    }

    /// A disk operation has ended.
    pub(crate) fn disk(&mut self, now: Instant, done: Done, fx: &mut Effects<'_>) -> Progress {
        self.take_disk(now, done, fx).unwrap_or_else(Progress::Refused)
    }

    fn take_disk(
        &mut self,
        now: Instant,
        done: Done,
        fx: &mut Effects<'_>,
    ) -> Result<Progress, Refusal> {
        match core::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Creating(mut first) => {
                if first.disk(&self.config, &done, fx.script)? {
                    fx.note(if first.joined() { Note::Joined } else { Note::Formed });
                    return Ok(Progress::Done(Box::new(first.booted(fx.script))));
                }
                self.stage = Stage::Creating(first);
            }
            Stage::Restoring(restore) => {
                return self.restore(now, restore, Completion::Disk(&done), fx);
            }
            Stage::Forcing(mut forcing) => {
                if forcing.disk(&self.config, &done, fx.script)?
                    && let Some(identity) = self.identity
                {
                    return Ok(Progress::Done(Box::new(forcing.booted(identity))));
                }
                self.stage = Stage::Forcing(forcing);
            }
            Stage::ReadingIdentity(ticket, course) if ticket == done.ticket => {
                self.identity_read(now, course, done.result, fx)?;
            }
            Stage::Discovering(discovering) => {
                let outcome = discovering.disk(&self.config, now, done, fx)?;
                self.discovered(now, outcome, fx)?;
            }
            Stage::Looking(mut look) => match look.take(&self.config, done, fx.script)? {
                None => self.stage = Stage::Looking(look),
                Some(disk) => self.decide(now, &disk, fx)?,
            },
            Stage::LookingAgain(mut look, course) => {
                match look.take(&self.config, done, fx.script)? {
                    None => self.stage = Stage::LookingAgain(look, course),
                    Some(disk) => self.decide_again(now, &disk, course, fx)?,
                }
            }
            stage => {
                done.result.map_err(|error| self.disk_refusal(&error))?;
                self.carried_out(now, stage, done.ticket, fx)?;
            }
        }
        Ok(self.progress(Ok(())))
    }

    /// A computation has ended.
    pub(crate) fn computed(
        &mut self,
        now: Instant,
        call: CallId,
        result: &Computed,
        fx: &mut Effects<'_>,
    ) -> Progress {
        match (core::mem::replace(&mut self.stage, Stage::Over), result) {
            (Stage::Restoring(restore), Computed::Checkpoint(outcome)) => self
                .restore(now, restore, Completion::Work(call, &outcome.0), fx)
                .unwrap_or_else(Progress::Refused),
            (stage, _) => {
                self.stage = stage;
                Progress::Pending
            }
        }
    }

    /// Continues to read the member from its disk.
    fn restore(
        &mut self,
        now: Instant,
        mut restore: Box<Restore>,
        completion: Completion<'_>,
        fx: &mut Effects<'_>,
    ) -> Result<Progress, Refusal> {
        match restore.handle(completion, fx)? {
            None => self.stage = Stage::Restoring(restore),
            Some(Loaded::Member(ended)) if self.config.force_new_cluster => {
                self.told_restart(&ended, fx);
                let forcing = Forcing::begin(&self.config, *ended, fx.script)?;
                fx.note(Note::Forced { removed: forcing.removed().to_vec() });
                self.stage = Stage::Forcing(Box::new(forcing));
            }
            Some(Loaded::Member(ended)) => return Ok(self.restored(*ended, fx)),
            Some(Loaded::Blank(segments)) => self.start_over(now, segments, fx)?,
        }
        Ok(self.progress(Ok(())))
    }

    /// The progress after a step, or the refusal that the step returned.
    fn progress(&mut self, step: Result<(), Refusal>) -> Progress {
        match (step, &mut self.stage) {
            (Err(refusal), _) => Progress::Refused(refusal),
            (Ok(()), Stage::Proxying(members)) => Progress::Proxy(core::mem::take(members)),
            (Ok(()), _) => Progress::Pending,
        }
    }

    /// A disk operation that returns no data has succeeded.
    fn carried_out(
        &mut self,
        now: Instant,
        stage: Stage,
        ticket: Ticket,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        self.stage = match stage {
            Stage::Locking(lock, course) if lock == ticket => {
                self.bound = true;
                Stage::LookingAgain(Look::begin(&self.config, fx.script), course)
            }
            Stage::WritingIdentity(mut file, identity, course) => {
                if file.done(ticket, fx.script) {
                    self.identity = Some(identity);
                    return self.go_on(now, course, fx);
                }
                Stage::WritingIdentity(file, identity, course)
            }
            Stage::WritingTold(mut file, identity, joined) => {
                if file.done(ticket, fx.script) {
                    let first = FirstLog::joining(&self.config, joined, identity, fx.script);
                    Stage::Creating(Box::new(first))
                } else {
                    Stage::WritingTold(file, identity, joined)
                }
            }
            Stage::WritingMet(mut file, agreed) => match self.identity {
                // The member with the lowest ID may campaign at once. It is hardly ever the first
                // to hear from all others, so they can vote by then. If there is a leader already,
                // the pre-vote disturbs nobody.
                Some(identity) if file.done(ticket, fx.script) => {
                    let first = FirstLog::begin(&self.config, &agreed, identity, true, fx.script);
                    Stage::Creating(Box::new(first))
                }
                _ => Stage::WritingMet(file, agreed),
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
        course: Course,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let is_as_before = match (table::decide(disk, &self.config)?, &course) {
            (Plan::First(_), Course::Form(_) | Course::Join(_) | Course::Discover(_))
            | (Plan::Proxy, Course::Proxy(_)) => true,
            (Plan::First(first), Course::Proxy(_)) => {
                matches!(first.members, Members::Discovery(_))
            }
            _ => false,
        };
        if is_as_before {
            return self.go_on(now, course, fx);
        }
        // Another process has used the directory in between.
        self.decide(now, disk, fx)
    }

    /// A DNS lookup has ended.
    pub(crate) fn dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::Answer,
        fx: &mut Effects<'_>,
    ) -> Progress {
        match core::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Settling(settling) => settling
                .answered(call, answer)
                .and_then(|settled| self.settle(now, settled, fx))
                .map_or_else(Progress::Refused, Progress::from),
            Stage::Joining(join) => join
                .looked_up(now, call, answer, fx)
                .and_then(|standing| self.join(now, standing, fx))
                .map_or_else(Progress::Refused, Progress::from),
            Stage::Searching(srv, terms) => srv
                .looked_up(now, call, answer, fx)
                .and_then(|search| self.search(now, search, terms, fx))
                .map_or_else(Progress::Refused, Progress::from),
            Stage::Forming(agreed, forming) => {
                let renewal = self.renewal.as_mut();
                match renewal.and_then(|renewal| renewal.looked_up(now, call, answer, fx)) {
                    Some(listed) if listed.list != *agreed.list() => self
                        .search(now, Part::Done(listed), agreed.terms().clone(), fx)
                        .map_or_else(Progress::Refused, Progress::from),
                    _ => {
                        self.stage = Stage::Forming(agreed, forming);
                        Progress::Pending
                    }
                }
            }
            stage => {
                self.stage = stage;
                Progress::Pending
            }
        }
    }

    /// The ports are bound, or could not be.
    pub(crate) fn listening(
        &mut self,
        result: Result<(), ListenError>,
        fx: &mut Effects<'_>,
    ) -> Progress {
        match core::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Listening(course) => {
                if let Err(error) = result {
                    return Refusal::from(error).into();
                }
                let ticket = fx.script.ticket();
                fx.script.push(Op::Lock { ticket });
                self.stage = Stage::Locking(ticket, course);
            }
            stage => self.stage = stage,
        }
        Progress::Pending
    }

    fn identity_read(
        &mut self,
        now: Instant,
        course: Course,
        result: Result<Found, DiskError>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        let known = match result {
            Ok(Found::Bytes(file)) => Some(file),
            Err(error) if error.kind != DiskErrorKind::NotFound => {
                return Err(self.disk_refusal(&error));
            }
            _ => None,
        };
        let restarts = matches!(course, Course::Restart);
        if restarts && known.is_none() {
            return Err(refusals::no_identity(&self.config));
        }
        // An earlier attempt may have written the identity. The directory is still the same, so it
        // keeps its incarnation.
        let known = known.filter(|_| restarts || !planted!(DrawAgain));
        let identity = Identity::next(known.as_deref(), &self.config.entropy)?;
        if restarts {
            // A refused start changes nothing, so the identity is written once the member runs.
            self.identity = Some(identity);
            return self.go_on(now, course, fx);
        }
        self.remove_blank(fx.script);
        if let Some(provenance) = self.config.first_start.provenance() {
            provenance.record(fx.script);
        }
        self.stage = Stage::WritingIdentity(identity.write(fx.script), identity, course);
        Ok(())
    }

    /// An HTTP call has ended.
    pub(crate) fn http(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) -> Progress {
        match core::mem::replace(&mut self.stage, Stage::Over) {
            Stage::Forming(agreed, mut forming) => {
                let verdict = forming.answered(now, call, result);
                self.asked(now, agreed, forming, verdict, fx)
                    .map_or_else(Progress::Refused, Progress::from)
            }
            Stage::Joining(join) => join
                .answered(now, call, result, fx)
                .and_then(|standing| self.join(now, standing, fx))
                .map_or_else(Progress::Refused, Progress::from),
            Stage::Enrolling(enroll) => {
                let enrolled = enroll.answered(call, result, fx);
                let step = enrolled.and_then(|enrolled| self.enroll(now, enrolled, fx));
                self.progress(step)
            }
            Stage::Discovering(discovering) => {
                let outcome = discovering.answered(&self.config, now, call, result, fx);
                let step = outcome.and_then(|outcome| self.discovered(now, outcome, fx));
                self.progress(step)
            }
            stage => {
                self.stage = stage;
                Progress::Pending
            }
        }
    }

    fn disk_refusal(&self, error: &DiskError) -> Refusal {
        refusals::disk(&self.config.data_dir, error)
    }
}
