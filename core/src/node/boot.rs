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
mod inputs;
mod join;
mod list_check;
pub(crate) mod lost_files;
mod lost_identity;
pub(crate) mod members_response;
mod moved;
mod new_cluster;
mod original;
mod outcome;
pub(crate) mod peer_activity;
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

use crate::base::disk::{DirEntry, DiskError, DiskErrorKind, DiskOps, Op, OpOutput, Ticket};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::base::id::{LogOwner, MemberId};
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::repair::{OfferedEntries, StoredRecords};
use crate::base::time::Instant;
use crate::base::url::Url;
use crate::config::{Config, RejoinCause};
use crate::internal::{Effects, Notice, Output};
use crate::state::cluster::identity::{Identity, Incarnation};
use crate::state::cluster::version::Version;
use crate::storage::checkpoint::StoredFile;
use crate::storage::origin::{self, MemberFlags, Origin};
use auto_join::PlaceSearch;
use first_log::InitialWal;
use forming::FormDecision;
pub(crate) use outcome::{BootOutcome, BootRepairs, BootResult, RestoredSnapshot};
use srv::SrvRefresh;
use stage::{BootPath, BootStage};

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
        let may_form = self.may_form();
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
                    && may_form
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
                    _ if has_found_cluster && !forming.is_blocked_by_any_caller() => {}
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
            BootStage::Forming(new, _) if new.list.len() == 1 && !self.may_form() => None,
            stage => stage.deadline(),
        };
        stage.into_iter().chain(srv_refresh).chain(search).min()
    }

    /// Whether the search, if there is one, has found no sign of a member with data.
    fn may_form(&self) -> bool {
        self.search.as_ref().is_none_or(|it| !it.has_found_cluster() && !it.may_be_duplicate())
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
        if let BootStage::Forming(_, forming) = &mut self.stage {
            let may_share_token = self.search.as_ref().is_some_and(|it| !it.is_stranger(urls));
            forming.record_foreign_call(now, from, urls, may_share_token);
        }
        self.ask_caller(now, from, urls);
    }

    /// Records that a member with the same cluster ID has contacted this member.
    pub(crate) fn record_contact(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        if let BootStage::Forming(_, forming) = &mut self.stage {
            forming.record_contact_at(now, from, urls.to_vec());
            if forming.unlisted().contains(&from) {
                self.ask_caller(now, from, urls);
            }
        }
    }

    fn ask_caller(&mut self, now: Instant, from: MemberId, urls: &[Url]) {
        if let (BootStage::AwaitingPlace | BootStage::Forming(..), Some(search)) =
            (&self.stage, &mut self.search)
        {
            search.add_caller(now, from, urls);
        }
    }

    /// The members outside the initial cluster whose contacts keep this member from forming.
    pub(crate) fn unlisted_contacts(&self) -> BTreeSet<MemberId> {
        match &self.stage {
            BootStage::Forming(_, forming) => {
                let with_data = self.search.iter().flat_map(|search| search.callers_with_data());
                forming.obstacles().into_iter().chain(with_data).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// Whether such a contact may still be on its way.
    pub(crate) const fn is_listening(&self) -> bool {
        matches!(&self.stage, BootStage::Forming(_, forming) if forming.is_listening())
    }

    /// Whether this member knows of a cluster: it is joining one, or writing its initial WAL, which
    /// may already be durable.
    pub(crate) const fn has_cluster(&self) -> bool {
        matches!(self.stage, BootStage::WritingJoinedMembers(..) | BootStage::CreatingLog(_))
    }

    /// Whether all founders are there, so that only a listening time delays the new cluster.
    pub(crate) fn is_about_to_form(&self) -> bool {
        matches!(&self.stage, BootStage::Forming(_, forming) if forming.are_founders_ready())
            && self.awaits_founders()
    }

    /// Whether this member waits for the other founders, and has seen no sign of an existing cluster.
    pub(crate) fn awaits_founders(&self) -> bool {
        !self.has_found_cluster()
            && match &self.stage {
                BootStage::Forming(_, forming) => {
                    !forming.is_late() && !forming.is_blocked_by_unlisted()
                }
                BootStage::Discovering(_) | BootStage::SearchingSrv(..) => true,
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
