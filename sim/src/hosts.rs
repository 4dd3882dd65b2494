//! What operators and faults do to the hosts of a run, in both worlds: which data is lost, which
//! list a process starts with, which member belongs on which host.
//!
//! A world runs the processes and carries out the faults. The code here decides, once for both
//! worlds, which faults are possible and whether a process had a reason to end.

mod data;
mod exit;
mod faults;
pub(crate) mod liveness;
mod membership;
mod quorum;

use std::ops::{Index, IndexMut};

use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::base::url::Url;
use quorate_core::interface::Exit;

use crate::disk::FileSystem;
use crate::members::{FirstStart, initial_id};
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::configurations::ConfigHistory;
use crate::plan::{AddUrl, WrongList};
use crate::stats::Stats;

pub(crate) use exit::{ExitReasons, ProcessExit};
pub(crate) use faults::{FaultEvent, Hosts, Injector, PendingCrash, WorldParts};
pub(crate) use membership::ChangeResult;

use membership::ChangeRequest;

/// The pause of a supervisor before it restarts a process that has ended by itself.
pub(crate) const RESTART_DELAY_US: u64 = 1_000_000;

/// The longest time from an election to a crash that waited for it. A member needs about this long
/// to make a vote durable and to send it.
pub(crate) const ELECTION_WINDOW_US: u64 = 30_000;

/// How often the supervisor starts a process that ends for a lasting reason.
const MAX_RESTARTS: u32 = 3;

/// What a host has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataLoss {
    /// A part of its data was damaged.
    Corrupted,
    /// All of its data was deleted.
    Wiped,
}

/// How a member was added to the cluster.
#[derive(Clone, Debug)]
struct JoinInfo {
    /// The URL under which it was added.
    url: Url,
    /// The URL at which it can be reached.
    real_url: Url,
    /// How the two URLs differ.
    url_kind: AddUrl,
    /// Whether the member finds out by itself that the cluster exists.
    auto: bool,
}

/// What the simulator knows of a host from outside.
#[derive(Debug)]
pub(crate) struct HostState {
    /// The member that belongs here: by the correct list, or by the log once it was added.
    assigned: Option<MemberId>,
    /// How that member was added; `None` for one of the first members.
    join: Option<JoinInfo>,
    /// The host whose member this duplicate impersonates. Duplicates run only where no member
    /// belongs.
    twin_of: Option<usize>,
    /// The member that the last process on this host said it was.
    pub(crate) member: Option<MemberId>,
    /// What it has lost, if that keeps it from ever starting again.
    lost: Option<DataLoss>,
    /// What is wrong with the list of members that it starts with.
    wrong_list: Option<WrongList>,
    /// Whether it ever started with the correct list.
    had_correct_list: bool,
    /// Whether it ever took part in the cluster.
    formed: bool,
    /// Whether it ever reported that it is ready. By then, the log has its name.
    published: bool,
    /// An earlier copy of its data.
    backup: Option<FileSystem>,
    /// Whether its member is behind: it may have lost promises, and does not count for a quorum.
    data_lost: bool,
    /// Whether its member reported that it is no longer behind. The next start shows whether that
    /// is durable.
    recovered: bool,
    /// Whether an operator asked for its removal.
    removal_requested: bool,
    /// How often it ended for a lasting reason.
    permanent_exits: u32,
}

/// All hosts of a run, and what was done to them.
#[derive(Debug)]
pub(crate) struct HostStates {
    all: Vec<HostState>,
    operations: Vec<ChangeRequest>,
    /// Two hosts that have each other's directory.
    swapped: Option<(usize, usize)>,
    /// Whether members are added as learners.
    manual_learners: bool,
}

impl Index<usize> for HostStates {
    type Output = HostState;

    fn index(&self, host: usize) -> &HostState {
        &self.all[host]
    }
}

impl IndexMut<usize> for HostStates {
    fn index_mut(&mut self, host: usize) -> &mut HostState {
        &mut self.all[host]
    }
}

impl HostState {
    /// A host without a member.
    const fn vacant() -> Self {
        Self {
            assigned: None,
            join: None,
            twin_of: None,
            member: None,
            lost: None,
            wrong_list: None,
            had_correct_list: false,
            formed: false,
            published: false,
            backup: None,
            data_lost: false,
            recovered: false,
            removal_requested: false,
            permanent_exits: 0,
        }
    }

    /// Whether nothing runs here: no member and no duplicate.
    pub(crate) const fn is_vacant(&self) -> bool {
        self.assigned.is_none() && self.join.is_none() && self.twin_of.is_none()
    }

    /// Whether its member is one of the first.
    const fn is_initial(&self) -> bool {
        self.assigned.is_some() && self.join.is_none()
    }

    /// Whether its member, if it has one, is at the URL that the others know.
    fn has_correct_url(&self) -> bool {
        self.join.as_ref().is_none_or(|join| join.url_kind == AddUrl::Home)
    }

    /// Records what the member reported.
    pub(crate) const fn on_note(&mut self, note: &Note) {
        match note {
            Note::BootDecided { member, .. } => {
                self.member = Some(*member);
                self.data_lost &= !self.recovered;
                self.recovered = false;
            }
            Note::Behind { .. } => (self.data_lost, self.recovered) = (true, false),
            Note::BroughtBack => self.recovered = true,
            Note::Applied { .. } | Note::SnapshotInstalled { .. } => self.formed = true,
            Note::Ready => self.published = true,
            _ => {}
        }
    }

    /// Whether the committed log has removed the member that belongs here.
    fn was_removed(&self, configs: &ConfigHistory) -> bool {
        self.assigned.is_some_and(|member| configs.was_removed(member))
    }

    /// Whether the supervisor restarts a process that has ended by itself. It gives up after a few
    /// attempts if the member has lost its data, was removed or was added under another URL, or if
    /// the process is a duplicate: such a process ends in the same way each time.
    fn should_restart(&mut self, removed: bool) -> bool {
        let permanent = self.lost.is_some() || !self.has_correct_url() || self.twin_of.is_some();
        self.permanent_exits += u32::from(removed || permanent);
        self.permanent_exits < MAX_RESTARTS
    }

    /// Whether a process ends because its member was removed.
    fn is_removal_exit(&self, exit: &Exit, configs: &ConfigHistory) -> bool {
        // If the member never took part, it finds that no list has it, and is refused.
        self.member.or(self.assigned).is_some_and(|member| configs.was_removed(member))
            && match exit {
                Exit::Stopped { lines } => !lines.is_empty(),
                Exit::Refused(_) => true,
                Exit::Fault(_) => false,
            }
    }
}

impl HostStates {
    /// The hosts of a run. The first ones have a member each.
    pub(crate) fn new(options: &Options) -> Self {
        let first = |host| {
            let is_initial = host < options.members as usize;
            let assigned = is_initial.then(|| initial_id(options, host));
            HostState { assigned, ..HostState::vacant() }
        };
        let all = (0..options.hosts()).map(first).collect();
        let manual_learners = options.manual_learners > 0;
        Self { all, operations: Vec::new(), swapped: None, manual_learners }
    }

    /// How many hosts there are.
    pub(crate) const fn count(&self) -> usize {
        self.all.len()
    }

    /// The first host from this one on that is not vacant; the given one if all are.
    pub(crate) fn next_occupied(&self, host: usize) -> usize {
        let mut from_here = (host..self.count()).chain(0..host);
        from_here.find(|host| !self[*host].is_vacant()).unwrap_or(host)
    }

    /// Records that a process starts on a host. Returns the host whose member it runs as, and how
    /// it starts without data.
    pub(crate) fn on_start(
        &mut self,
        host: usize,
        configs: &ConfigHistory,
        stats: &mut Stats,
    ) -> (usize, FirstStart) {
        // The process must identify itself again, because its directory may be a different one.
        self[host].member = None;
        if let Some(of) = self[host].twin_of {
            stats.twins += 1;
            return (of, FirstStart::Bootstrap);
        }
        let first = self.first_start(host, configs);
        let wrong_list = matches!(first, FirstStart::WrongList(_));
        self[host].had_correct_list |= !wrong_list;
        stats.wrong_lists += u64::from(wrong_list);
        (host, first)
    }

    /// Whether a host has the directory of another host.
    fn is_swapped(&self, host: usize) -> bool {
        self.swapped.is_some_and(|(a, b)| a == host || b == host)
    }

    /// The healthy hosts whose members are still learners, and wait for no operator.
    pub(crate) fn learners(&self, healthy: &[usize], configs: &ConfigHistory) -> Vec<usize> {
        let is_learner = |host: &&usize| {
            let learners = configs.latest().map(|config| &config.learners);
            let member = self[**host].assigned;
            learners.zip(member).is_some_and(|(learners, member)| learners.contains(&member))
        };
        let is_manual = self.manual_learners;
        healthy.iter().filter(is_learner).filter(|_| !is_manual).copied().collect()
    }

    fn others(&self, host: usize) -> impl Iterator<Item = &HostState> {
        self.all
            .iter()
            .enumerate()
            .filter(move |(other, _)| *other != host)
            .map(|(_, host_state)| host_state)
    }

    /// Checks, when a leader appears, that no member has only ever had a wrong list: members whose
    /// lists differ must not form a cluster.
    ///
    /// # Errors
    /// A member has a different list.
    pub(crate) fn check_same_list(&self, leader: usize) -> Result<(), Violation> {
        let differs = |host_state: &HostState| {
            host_state.wrong_list.is_some() && !host_state.had_correct_list
        };
        match self.all.iter().position(differs) {
            None => Ok(()),
            Some(host) => {
                let detail = format!("a cluster has formed, but n{host} has another list");
                Err(Violation::safety("forms_together", leader, detail))
            }
        }
    }
}
