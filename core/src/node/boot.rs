//! The boot sequence: from the flags and the data directory to a running member or a proxy.
//!
//! ```text
//!   directory ─┬─▶ table ─▶ sources ─▶ listen, lock, identity ─▶ survey ─▶ decision ─▶ steps
//!       flags ─┘                                                   ▲          │
//!                                                                  └── wait ◀─┘
//! ```
//!
//! | module | question |
//! |---|---|
//! | `directory` | What is on the disk, and how is it loaded or repaired? |
//! | [`table`] | Is this a restart, a first start or a proxy? |
//! | `sources` | Where does the member list of a first start come from? |
//! | `survey` | What have the peers shown? |
//! | `decision` | Restart, force, form, join, wait or refuse? **Start reading here.** |
//! | `steps` | Which writes carry that out? |
//!
//! `stage`, `inputs`, `transitions` and `deciding` are the state machine that connects them.
//!
//! Nothing is created or changed before the member list is valid and the ports are bound, so a
//! wrong flag leaves no trace. Until then, a member that uses a discovery service only queries it.
//! The member registers after its identity is written. The registrations then form the member list.
//! The first file holds the bootstrap flags, so that a later start can do without them.
//! A directory of etcd is read first, and taken over after the lock. The member then restarts from it.

mod deciding;
pub mod decision;
pub(crate) mod directory;
mod inputs;
mod outcome;
pub(crate) mod refusals;
mod secret;
pub(crate) mod sources;
mod stage;
mod steps;
mod survey;
pub mod table;
#[cfg(test)]
mod tests;
mod transitions;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::decision::WaitCause;
use crate::base::disk::{DirEntry, DiskError, DiskErrorKind, DiskOps, Op, OpOutput, Ticket};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::repair::{OfferedEntries, StoredRecords};
use crate::base::time::Instant;
use crate::base::url::Url;
use crate::config::{Config, RejoinCause};
use crate::interface::Effects;
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::cluster::version::Version;
use crate::storage::checkpoint::StoredFile;
use crate::storage::origin::{self, ClusterOrigin, MemberFlags};
use directory::earlier_start::FlagRecord;
pub(crate) use outcome::{BootOutcome, BootRepairs, BootResult, RestoredSnapshot, RestoredState};
pub(crate) use secret::BootSecret;
use sources::srv::{FounderLookup, SrvRefresh};
use stage::BootStage;
pub(crate) use survey::BootWait;
pub(crate) use survey::lone::{LoneMember, listed_peer_urls};
use survey::{BootSurvey, Role};

/// The state machine of a booting node. If a handler returns a [`Failure`], the node exits.
#[derive(Debug)]
pub(crate) struct BootSequence {
    config: Arc<Config>,
    seed: [u8; 32],
    stage: BootStage,
    /// Whether the ports are bound and the data directory is locked.
    is_bound_and_locked: bool,
    flag_record: FlagRecord,
    identity: Option<Identity>,
    /// Set if the member list comes from DNS.
    srv_refresh: Option<Box<SrvRefresh>>,
    /// Keeps the SRV records current while a leader lets this process wait for a place.
    srv_lookup: Option<Box<FounderLookup>>,
    /// Set from the first question to a peer until the decision. It keeps its calls across stages.
    survey: Option<Box<BootSurvey>>,
    /// Why the files in the data directory are useless, until they are set aside.
    rejoin: Option<RejoinCause>,
    /// Empty WAL segments left by an earlier start. They are removed only once this start writes
    /// something, because a refused start must change nothing.
    blank_segments: Vec<Arc<str>>,
    /// Whether a proxy has used the directory. Its file stays until the member has a log, so that an
    /// interrupted join cannot leave an empty directory, on which other flags would form a cluster.
    has_proxy_file: bool,
    /// See [`BootOutcome::join_version`].
    join_version: Option<Version>,
    /// See [`BootOutcome::is_marked_migrating`].
    is_marked_migrating: bool,
    pub(crate) secret: BootSecret,
    /// The origin file that a restart has read.
    origin: Option<ClusterOrigin>,
    is_origin_damaged: bool,
    has_lost_identity: bool,
    /// See [`BootOutcome::stray_flags`].
    stray_flags: Option<String>,
    result: Option<BootResult>,
}

impl BootSequence {
    /// Creates the state machine. `seed` is used for retry jitter.
    pub(crate) fn new(config: Arc<Config>, seed: [u8; 32]) -> Self {
        Self {
            config,
            seed,
            stage: BootStage::Idle,
            is_bound_and_locked: false,
            flag_record: FlagRecord::Final,
            identity: None,
            srv_refresh: None,
            srv_lookup: None,
            survey: None,
            rejoin: None,
            blank_segments: Vec::new(),
            has_proxy_file: false,
            join_version: None,
            is_marked_migrating: false,
            secret: BootSecret::default(),
            origin: None,
            is_origin_damaged: false,
            has_lost_identity: false,
            stray_flags: None,
            result: None,
        }
    }

    /// Returns the result of the boot sequence, once it has finished.
    pub(crate) fn take_result(&mut self) -> Option<BootResult> {
        if let Some(BootResult::Member(booted)) = &mut self.result {
            booted.is_marked_migrating = self.is_marked_migrating;
            booted.secret = self.secret;
            booted.stray_flags = self.stray_flags.take();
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
        self.run_survey(now, fx)?;
        self.follow_srv_records(now, fx);
        match &mut self.stage {
            BootStage::Idle => {
                self.begin(now, fx)?;
                self.run_survey(now, fx)?;
            }
            BootStage::Loading(recovery) => recovery.wake(now, fx)?,
            BootStage::Forming(cluster, _) => {
                if let (Some(refresh), Some(survey)) = (&mut self.srv_refresh, &self.survey) {
                    refresh.wake(now, &cluster.list, &survey.differences(), fx)?;
                }
            }
            BootStage::RequestingMemberAdd(enroll) => enroll.wake(now, fx),
            BootStage::CheckingVersion(versions, _)
            | BootStage::CheckingEtcdVersion(versions, _) => versions.poll(now, fx),
            BootStage::Discovering(discovering) => discovering.wake(now, fx),
            BootStage::SearchingSrv(srv, _) => srv.wake(now, fx),
            _ => {}
        }
        Ok(())
    }

    /// The record of a dead member may be deleted only after its successor has started. The survey's
    /// ticks are the timer.
    fn follow_srv_records(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let survey = self.survey.as_ref().filter(|it| it.lasting_wait().is_some());
        let Some(applicant) = survey.and_then(|it| it.applicant()).filter(|it| it.has_seen_data())
        else {
            return;
        };
        match (&mut self.stage, &mut self.srv_lookup) {
            (BootStage::SearchingSrv(srv, _), _) if self.rejoin.is_none() => srv.extend(now),
            (BootStage::SearchingSrv(..), _) | (_, None) => {}
            (_, Some(lookup)) => lookup.advance(now, applicant.urls(), fx),
        }
    }

    /// When to call [`BootSequence::wake`] next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let srv_refresh = match (&self.stage, &self.srv_refresh) {
            (BootStage::Forming(..), Some(srv_refresh)) => srv_refresh.deadline(),
            _ => None,
        };
        let survey = self.survey.as_ref().filter(|_| self.may_decide());
        [self.stage.deadline(), srv_refresh, survey.and_then(|it| it.deadline())]
            .into_iter()
            .flatten()
            .min()
    }

    const fn may_decide(&self) -> bool {
        self.stage.awaits_decision() && !self.flag_record.is_updating()
    }

    /// Why this process has not started yet, once that has lasted.
    pub(crate) fn wait(&self) -> Option<&BootWait> {
        self.survey.as_ref()?.lasting_wait()
    }

    /// Whether the current wait ends without a change at any peer.
    pub(crate) fn is_wait_bounded(&self) -> bool {
        let cause = self.survey.as_ref().and_then(|survey| survey.wait_cause());
        matches!(cause, Some(WaitCause::FirstResponses | WaitCause::Listening))
    }

    /// Whether this member was removed, and has not found a new place.
    pub(crate) fn is_removed(&self) -> bool {
        self.rejoin == Some(RejoinCause::Removed)
    }

    /// The member ID and cluster ID, once this member publishes them to its peers.
    pub(crate) fn local_ids(&self) -> Option<LogOwner> {
        match (&self.stage, self.survey.as_ref().map(|survey| &survey.role)) {
            (BootStage::Joining, Some(Role::Joiner(joiner))) => joiner.announced_ids(),
            (_, Some(Role::Alone(lone))) => Some(lone.owner()),
            (BootStage::CheckingVersion(_, joined), _) => self.identity.map(|_| joined.owner),
            (stage, _) => stage.local_ids(),
        }
    }

    /// The incarnation (the random ID of the data directory), once it is durable.
    pub(crate) fn incarnation(&self) -> Option<Incarnation> {
        self.identity.map(|identity| identity.incarnation)
    }

    /// The members of the cluster that is being formed or joined.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.lone_member().map_or_else(|| self.stage.members(), |lone| [lone.local.clone()].into())
    }

    /// This member, while it asks the others on its list because it has never had a peer.
    pub(crate) fn lone_member(&self) -> Option<&LoneMember> {
        if let Role::Alone(lone) = &self.survey.as_ref()?.role { Some(lone) } else { None }
    }

    /// The configuration, with any bootstrap flags that the directory has supplied.
    pub(super) const fn config(&self) -> &Arc<Config> {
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
            BootStage::AboutToForce(force) | BootStage::Forcing(force, _) => {
                Some(force.loaded.owner)
            }
            _ => None,
        }
    }

    /// Records that a member has dialled this process, which has another cluster ID or none.
    pub(crate) fn record_foreign_call(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        if let Some(survey) = &mut self.survey {
            survey.record_dial(now, from, urls);
        }
    }

    /// Records that a member with the same cluster ID has contacted this member.
    pub(crate) fn record_contact(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        if let Some(survey) = &mut self.survey {
            survey.record_contact(now, from, urls);
        }
    }

    /// The members outside the initial cluster whose contacts keep this member from forming.
    pub(crate) fn unlisted_contacts(&self) -> BTreeSet<MemberId> {
        self.survey.as_ref().map(|survey| survey.blocking_callers()).unwrap_or_default()
    }

    /// Whether such a contact may still be on its way.
    pub(crate) fn is_listening(&self) -> bool {
        self.survey.as_ref().is_some_and(|survey| survey.is_listening())
    }

    /// Whether this member knows of a cluster: it is joining one, is the only member of one, or is
    /// writing its initial WAL, which may already be durable.
    pub(crate) const fn has_cluster(&self) -> bool {
        matches!(
            self.stage,
            BootStage::WritingJoinedMembers(..)
                | BootStage::RestartingAlone(_)
                | BootStage::CreatingLog(_)
        )
    }

    /// Whether all founders are there, so that only a listening time delays the new cluster.
    pub(crate) fn is_about_to_form(&self) -> bool {
        self.survey.as_ref().and_then(|survey| survey.wait_cause()) == Some(WaitCause::Listening)
    }

    /// Whether the discovery service has said that some founders have yet to register.
    pub(crate) fn awaits_registrations(&self) -> bool {
        matches!(&self.stage, BootStage::Discovering(discovery) if discovery.awaits_registrations())
    }

    /// Whether this member waits for the other founders, and has seen no sign of an existing cluster.
    pub(crate) fn awaits_founders(&self) -> bool {
        let survey = self.survey.as_deref();
        match &self.stage {
            BootStage::Forming(..) => matches!(
                survey.and_then(BootSurvey::wait_cause),
                Some(WaitCause::FoundersMissing | WaitCause::Listening)
            ),
            BootStage::Discovering(_) | BootStage::SearchingSrv(..) => {
                survey.and_then(BootSurvey::applicant).is_none_or(|it| !it.has_seen_data())
            }
            _ => false,
        }
    }

    /// Whether this member is waiting for its peers to form a new cluster, which has no users yet.
    pub(crate) const fn is_forming(&self) -> bool {
        matches!(self.stage, BootStage::Forming(..) | BootStage::Discovering(_))
    }
}

/// The flags that say which member this process is meant to be.
pub(super) fn member_flags(config: &Config) -> MemberFlags {
    let peer_urls = config.given_peer_urls().unwrap_or_default();
    MemberFlags { name: config.name.clone(), peer_urls: peer_urls.into() }
}

/// The peer URLs in the flags, unless they are those of the directory's `first` start. The flag may be
/// outdated since a move, so only a change is a sign of another machine.
pub(super) fn changed_peer_urls(config: &Config, first: Option<&MemberFlags>) -> Option<Vec<Url>> {
    let given =
        config.given_peer_urls().filter(|urls| first.is_none_or(|it| it.peer_urls != *urls))?;
    Url::parse_list(given).ok()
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
