//! Judges how processes end: whether one had a reason to end by itself, and whether its message
//! names the remedy.

use quorate_core::base::disk::{DiskErrorKind, Done};
use quorate_core::base::error::Refusal;
use quorate_core::base::note::Note;
use quorate_core::interface::Exit;

use super::{HostState, HostStates, Loss};
use crate::disk::{FAILED, FileSystem, NO_FILES, NO_SPACE};
use crate::oracle::configurations::Configurations;
use crate::oracle::{Kind, Violation};
use crate::plan::WrongList;
use crate::stats::Stats;

/// What a process has met that can explain its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reasons {
    /// Whether an operation found no space or no file descriptor. Once the process has decided how
    /// to start, this explains an end only until its next turn.
    lacks_space: bool,
    /// Whether the node knows of a failed operation.
    must_halt: bool,
    /// Whether the process has not yet decided how to start.
    booting: bool,
    /// What is wrong with the list of members that it started with.
    wrong_list: Option<WrongList>,
    /// Whether its resolver gave a wrong answer, or none.
    misinformed: bool,
    /// The directory as the process found it, if that may be damaged.
    found: Option<Directory>,
}

/// A directory that may be damaged, before a process used it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Directory {
    /// The digest of its content.
    digest: u64,
    /// How many reads have returned wrong data so far.
    misreads: u64,
}

/// A process that has ended by itself.
#[derive(Debug)]
pub(crate) struct Ended<'a> {
    pub(crate) host: usize,
    pub(crate) exit: &'a Exit,
    /// Whether an operator asked it to stop.
    pub(crate) asked: bool,
    /// The data that it has left behind.
    pub(crate) files: &'a FileSystem,
}

/// What happens to a host after its process has ended by itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fate {
    /// Whether the process ended because its member was removed.
    pub(crate) leaves: bool,
    /// Whether the supervisor starts it again.
    pub(crate) again: bool,
}

/// Why a start was refused.
#[derive(Clone, Copy, Debug)]
enum Cause {
    /// The data was lost, and the cluster knows that there was some.
    Wiped,
    /// The member was not added, or not under its URL, or no member confirmed it.
    Join,
    /// The process is a duplicate: its member runs on another host.
    Twin,
    /// The list of members was wrong.
    List,
    /// The resolver gave a wrong answer, or none.
    Names,
    /// The data is damaged.
    Damage,
    /// The data belongs to another host.
    Swapped,
}

impl HostState {
    /// The state of the directory, if damage may lead to a refused start.
    fn suspect(&self, files: &FileSystem) -> Option<Directory> {
        let suspect = self.lost == Some(Loss::Rot) || files.will_misread();
        suspect.then(|| Directory { digest: files.digest(), misreads: files.misreads() })
    }
}

impl Reasons {
    /// The reasons of a process that starts on this host, with this directory.
    pub(crate) fn new(host_state: &HostState, files: &FileSystem) -> Self {
        let found = host_state.suspect(files);
        let wrong_list = host_state.wrong_list;
        let (lacks_space, must_halt, booting, misinformed) = (false, false, true, false);
        Self { lacks_space, must_halt, booting, wrong_list, misinformed, found }
    }

    /// Records a change behind the back of the process. It matters only until the process has
    /// decided how to start.
    pub(crate) fn damaged(&mut self, host_state: &HostState, files: &FileSystem) {
        if self.booting {
            // Earlier misreads are still a reason to refuse.
            let before = self.found.map(|before| before.misreads);
            let found = host_state.suspect(files);
            self.found = found
                .map(|found| Directory { misreads: before.unwrap_or(found.misreads), ..found });
        }
    }

    /// Records a DNS lookup; `wrong` says whether the answer was false.
    pub(crate) const fn looked_up(&mut self, wrong: bool) {
        self.misinformed |= wrong;
    }

    /// Records what the process reported.
    pub(crate) const fn noted(&mut self, note: &Note) {
        if matches!(note, Note::BootDecided { .. }) {
            self.booting = false;
            self.found = None;
            self.lacks_space = false;
        }
    }

    /// Records that the process has had a turn and goes on. A running member tolerates a full disk.
    pub(crate) const fn goes_on(&mut self) {
        self.lacks_space &= self.booting;
    }

    /// Records the result of an operation that the node receives.
    pub(crate) fn told(&mut self, done: &Done) {
        if let Err(e) = &done.result {
            self.lacks_space |= e.kind.is_lack();
            self.must_halt |= e.kind == DiskErrorKind::Other;
        }
    }

    /// Whether the process ends because of a failed operation, and says so.
    fn explain(&self, refusal: &Refusal) -> bool {
        let names = |cause: &str| refusal.message.contains(cause);
        self.lacks_space && (names(NO_SPACE) || names(NO_FILES)) || self.must_halt && names(FAILED)
    }

    /// Whether the process must end at its next turn.
    pub(crate) const fn must_halt(&self) -> bool {
        self.must_halt
    }

    /// Whether the process has a wrong list of members.
    pub(crate) const fn has_wrong_list(&self) -> bool {
        self.wrong_list.is_some()
    }

    /// Why a start on this host may have been refused.
    fn cause(&self, host_state: &HostState, files: &FileSystem) -> Option<Cause> {
        if host_state.lost == Some(Loss::Wiped) {
            return Some(Cause::Wiped);
        }
        if host_state.twin_of.is_some() {
            return Some(Cause::Twin);
        }
        if host_state.joins.is_some() && !host_state.formed {
            return Some(Cause::Join);
        }
        // A member that has taken part no longer reads the list.
        if self.has_wrong_list() && !host_state.formed {
            return Some(Cause::List);
        }
        if self.misinformed && !host_state.formed {
            return Some(Cause::Names);
        }
        let misled = self.found.is_some_and(|found| files.misreads() > found.misreads);
        let damaged = host_state.lost == Some(Loss::Rot) || misled;
        let damaged = damaged && files.may_be_refused();
        // A process that refuses damaged data leaves it unchanged.
        let untouched = self.found.is_some_and(|found| files.digest() == found.digest);
        (damaged && untouched).then_some(Cause::Damage)
    }
}

impl HostStates {
    /// Judges the end of a process that ended by itself, and decides what happens to the host.
    ///
    /// # Errors
    /// The process had no reason to end like that.
    pub(crate) fn ended(
        &mut self,
        ended: &Ended<'_>,
        reasons: &Reasons,
        known: &Configurations,
        stats: &mut Stats,
    ) -> Result<Fate, Violation> {
        let Ended { host, exit, asked, files } = *ended;
        let swapped = self.is_swapped(host).then_some(Cause::Swapped);
        let host_state = &mut self.all[host];
        let mistaken = swapped.is_some() && matches!(exit, Exit::Refused(_));
        let leaves = !mistaken && host_state.leaves(exit, known);
        stats.removed += u64::from(leaves);
        stats.stopped += u64::from(asked && exit.code() == 0);
        let explained = match exit {
            _ if leaves => true,
            Exit::Stopped { .. } => asked,
            Exit::Refused(refusal) | Exit::Fault(refusal) if reasons.explain(refusal) => {
                let lacks_files = reasons.booting && refusal.message.contains(NO_FILES);
                stats.files_refused += u64::from(lacks_files);
                true
            }
            // All members are of one release.
            Exit::Refused(refusal)
                if refusal.hints.iter().any(|hint| hint.contains(" reports 3.")) =>
            {
                false
            }
            Exit::Refused(refusal) => {
                let cause = swapped.or_else(|| reasons.cause(host_state, files));
                count(cause, stats);
                cause.is_some() && !refusal.message.is_empty() && !refusal.hints.is_empty()
            }
            Exit::Fault(refusal) => {
                let is_damaged = host_state.lost == Some(Loss::Rot) || files.misreads() > 0;
                let names_it = refusal.message.ends_with("is missing or damaged");
                stats.damage_exits += u64::from(is_damaged && names_it);
                is_damaged && names_it
            }
        };
        if explained {
            return Ok(Fate { leaves, again: host_state.is_worth_a_start(leaves) });
        }
        let (oracle, detail) = ("explained_exit", format!("{exit:?}"));
        Err(Violation { kind: Kind::Crash, oracle, node: Some(host), index: None, detail })
    }
}

const fn count(cause: Option<Cause>, stats: &mut Stats) {
    match cause {
        Some(Cause::Wiped) => stats.wiped_refused += 1,
        Some(Cause::Twin) => stats.twins_refused += 1,
        Some(Cause::Join) => stats.joins_refused += 1,
        Some(Cause::List) => stats.lists_refused += 1,
        Some(Cause::Names) => stats.names_refused += 1,
        Some(Cause::Damage) => stats.damage_refused += 1,
        Some(Cause::Swapped) => stats.swapped_refused += 1,
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::disk::{DiskError, Ticket};
    use quorate_core::base::id::{ClusterId, MemberId};

    use super::*;
    use crate::options::Options;

    /// Whether these reasons explain a fault.
    fn is_explained(reasons: &Reasons, cause: &str) -> bool {
        let mut host_states = HostStates::new(&Options { members: 1, ..Options::default() });
        let exit = Exit::Fault(Refusal::new(format!("the disk: {cause}")).hint("look at it"));
        let files = FileSystem::default();
        let ended = Ended { host: 0, exit: &exit, asked: false, files: &files };
        let known = Configurations::default();
        host_states.ended(&ended, reasons, &known, &mut Stats::default()).is_ok()
    }

    fn failed(kind: DiskErrorKind) -> Done {
        let error = DiskError { kind, message: "no".to_owned() };
        Done { ticket: Ticket(1), result: Err(error) }
    }

    #[test]
    fn a_failure_explains_only_an_end_that_names_it() {
        let mut reasons = Reasons::new(&HostState::vacant(), &FileSystem::default());
        reasons.told(&failed(DiskErrorKind::NoFiles));
        assert!(is_explained(&reasons, NO_FILES));
        assert!(!is_explained(&reasons, FAILED));
        reasons.told(&failed(DiskErrorKind::Other));
        assert!(is_explained(&reasons, FAILED));
        assert!(!is_explained(&reasons, "the list differs"));
    }

    #[test]
    fn a_full_disk_explains_an_end_that_comes_at_once() {
        let is_explained = |reasons: &Reasons| is_explained(reasons, NO_SPACE);
        let mut reasons = Reasons::new(&HostState::vacant(), &FileSystem::default());
        assert!(!is_explained(&reasons));
        reasons.told(&failed(DiskErrorKind::NoSpace));
        reasons.goes_on();
        assert!(is_explained(&reasons), "it has not decided yet who it is");
        let (member, cluster) = (MemberId(1), ClusterId(1));
        reasons.noted(&Note::BootDecided { member, cluster, restart: false });
        assert!(!is_explained(&reasons));
        reasons.told(&failed(DiskErrorKind::NoSpace));
        assert!(is_explained(&reasons));
        reasons.goes_on();
        assert!(!is_explained(&reasons), "it had its turn");
        reasons.told(&failed(DiskErrorKind::Other));
        reasons.goes_on();
        assert!(reasons.explain(&Refusal::new(FAILED)), "a sync has failed");
    }
}
