//! What operators and faults do to the hosts of a run, in both worlds: which data is lost, which
//! list a process starts with, which member belongs on which host.
//!
//! A world runs the processes and carries out the faults. The code here decides, once for both
//! worlds, which faults are possible and whether a process had a reason to end.

pub(crate) mod calm;
mod data;
mod ending;
mod faults;
mod membership;
mod quorum;

use std::ops::{Index, IndexMut};

use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::base::url::Url;
use quorate_core::interface::Exit;

use crate::disk::FileSystem;
use crate::members::{FirstStart, listed_as};
use crate::options::Options;
use crate::oracle::Violation;
use crate::oracle::configurations::Configurations;
use crate::plan::{At, WrongList};
use crate::stats::Stats;

pub(crate) use ending::{Ended, Reasons};
pub(crate) use faults::{Doom, Faults, Hosts, Later, Parts};
pub(crate) use membership::Told;

use membership::Operation;

/// The pause of a supervisor before it restarts a process that has ended by itself.
pub(crate) const RESTART_US: u64 = 1_000_000;

/// The longest time from an election to a crash that waited for it. A member needs about this long
/// to make a vote durable and to send it.
pub(crate) const AFTER_ELECTION_US: u64 = 30_000;

/// How often the supervisor starts a process that ends for a lasting reason.
const ATTEMPTS: u32 = 3;

/// What a host has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// A part of its data was damaged.
    Rot,
    /// All of its data was deleted.
    Wiped,
}

/// How a member was added to the cluster.
#[derive(Clone, Debug)]
struct Join {
    /// The URL under which it was added.
    url: Url,
    /// The URL at which it can be reached.
    home: Url,
    /// How the two URLs differ.
    at: At,
    /// Whether the member finds out by itself that the cluster exists.
    auto: bool,
}

/// What the simulator knows of a host from outside.
#[derive(Debug)]
pub(crate) struct HostState {
    /// The member that belongs here: by the correct list, or by the log once it was added.
    belongs: Option<MemberId>,
    /// How that member was added; `None` for one of the first members.
    joins: Option<Join>,
    /// The host whose member this duplicate impersonates. Duplicates run only where no member
    /// belongs.
    twin_of: Option<usize>,
    /// The member that the last process on this host said it was.
    pub(crate) member: Option<MemberId>,
    /// What it has lost, if that keeps it from ever starting again.
    lost: Option<Loss>,
    /// What is wrong with the list of members that it starts with.
    wrong_list: Option<WrongList>,
    /// Whether it ever started with the correct list.
    listed: bool,
    /// Whether it ever took part in the cluster.
    formed: bool,
    /// Whether it ever reported that it is ready. By then, the log has its name.
    published: bool,
    /// An earlier copy of its data.
    copy: Option<FileSystem>,
    /// Whether its member is behind: it may have lost promises, and does not count for a quorum.
    behind: bool,
    /// Whether its member reported that it is no longer behind. The next start shows whether that
    /// is durable.
    brought_back: bool,
    /// Whether an operator asked for its removal.
    asked_to_leave: bool,
    /// How often it ended for a lasting reason.
    hopeless: u32,
}

/// All hosts of a run, and what was done to them.
#[derive(Debug)]
pub(crate) struct HostStates {
    all: Vec<HostState>,
    operations: Vec<Operation>,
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
            belongs: None,
            joins: None,
            twin_of: None,
            member: None,
            lost: None,
            wrong_list: None,
            listed: false,
            formed: false,
            published: false,
            copy: None,
            behind: false,
            brought_back: false,
            asked_to_leave: false,
            hopeless: 0,
        }
    }

    /// Whether nothing runs here: no member and no duplicate.
    pub(crate) const fn is_vacant(&self) -> bool {
        self.belongs.is_none() && self.joins.is_none() && self.twin_of.is_none()
    }

    /// Whether its member is one of the first.
    const fn is_first(&self) -> bool {
        self.belongs.is_some() && self.joins.is_none()
    }

    /// Whether its member, if it has one, is at the URL that the others know.
    fn is_at_home(&self) -> bool {
        self.joins.as_ref().is_none_or(|join| join.at == At::Home)
    }

    /// Records what the member reported.
    pub(crate) const fn noted(&mut self, note: &Note) {
        match note {
            Note::BootDecided { member, .. } => {
                self.member = Some(*member);
                self.behind &= !self.brought_back;
                self.brought_back = false;
            }
            Note::Behind { .. } => (self.behind, self.brought_back) = (true, false),
            Note::BroughtBack => self.brought_back = true,
            Note::Applied { .. } | Note::SnapshotInstalled { .. } => self.formed = true,
            Note::Ready => self.published = true,
            _ => {}
        }
    }

    /// Whether the committed log has removed the member that belongs here.
    fn was_removed(&self, known: &Configurations) -> bool {
        self.belongs.is_some_and(|member| known.was_removed(member))
    }

    /// Whether the supervisor restarts a process that has ended by itself. It gives up after a few
    /// attempts if the member has lost its data, was removed or was added under another URL, or if
    /// the process is a duplicate: such a process ends in the same way each time.
    fn is_worth_a_start(&mut self, leaves: bool) -> bool {
        let never = self.lost.is_some() || !self.is_at_home() || self.twin_of.is_some();
        self.hopeless += u32::from(leaves || never);
        self.hopeless < ATTEMPTS
    }

    /// Whether a process ends because its member was removed.
    fn leaves(&self, exit: &Exit, known: &Configurations) -> bool {
        // If the member never took part, it finds that no list has it, and is refused.
        self.member.or(self.belongs).is_some_and(|member| known.was_removed(member))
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
            let is_first = host < options.members as usize;
            let belongs = is_first.then(|| listed_as(options, host));
            HostState { belongs, ..HostState::vacant() }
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
    pub(crate) fn inhabited(&self, host: usize) -> usize {
        let mut from_here = (host..self.count()).chain(0..host);
        from_here.find(|host| !self[*host].is_vacant()).unwrap_or(host)
    }

    /// Records that a process starts on a host. Returns the host whose member it runs as, and how
    /// it starts without data.
    pub(crate) fn starts(
        &mut self,
        host: usize,
        known: &Configurations,
        stats: &mut Stats,
    ) -> (usize, FirstStart) {
        // The process must identify itself again, because its directory may be a different one.
        self[host].member = None;
        if let Some(of) = self[host].twin_of {
            stats.twins += 1;
            return (of, FirstStart::Forms);
        }
        let first = self.first_start(host, known);
        let misled = matches!(first, FirstStart::Misled(_));
        self[host].listed |= !misled;
        stats.wrong_lists += u64::from(misled);
        (host, first)
    }

    /// Whether a host has the directory of another host.
    fn is_swapped(&self, host: usize) -> bool {
        self.swapped.is_some_and(|(a, b)| a == host || b == host)
    }

    /// The healthy hosts whose members are still learners, and wait for no operator.
    pub(crate) fn learners(&self, healthy: &[usize], known: &Configurations) -> Vec<usize> {
        let is_learner = |host: &&usize| {
            let learners = known.latest().map(|now| &now.learners);
            let member = self[**host].belongs;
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
    pub(crate) fn formed_together(&self, leader: usize) -> Result<(), Violation> {
        let differs =
            |host_state: &HostState| host_state.wrong_list.is_some() && !host_state.listed;
        match self.all.iter().position(differs) {
            None => Ok(()),
            Some(host) => {
                let detail = format!("a cluster has formed, but n{host} has another list");
                Err(Violation::safety("forms_together", leader, detail))
            }
        }
    }
}
