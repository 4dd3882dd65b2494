//! The `explained_exit` oracle: a process exits only for a reason that the simulator injected, and
//! its message names the remedy.

use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::disk::{DiskErrorKind, OpResult};
use quorate_core::base::dns::{DnsError, DnsResult};
use quorate_core::base::error::Refusal;
use quorate_core::base::failure::FailureKind;
use quorate_core::base::note::Note;
use quorate_core::base::repair::RepairEvent;
use quorate_core::interface::{Exit, FailureCause, Input, PanicCause, StopCause};

use super::{DataLoss, HostState, HostStates};
use crate::environment::disk::{FileSystem, IO_ERROR, NO_FILES, NO_SPACE, NOT_A_DIRECTORY};
use crate::options::Options;
use crate::oracles::configurations::ConfigHistory;
use crate::report::Subject;
use crate::report::branches::Branch;
use crate::report::stats::Stats;
use crate::report::{Kind, Violation};
use crate::scenario::plan::{Crash, WrongList};

/// The refusals that deleted or truncated files can cause.
const LOST_FILES: [FailureKind; 9] = [
    FailureKind::DamagedIdentity,
    FailureKind::MissingIdentity,
    FailureKind::DamagedLogHeader,
    FailureKind::DamagedLog,
    FailureKind::MissingLog,
    FailureKind::MissingLogSegment,
    FailureKind::MissingLogEnd,
    FailureKind::MissingSnapshot,
    FailureKind::InconsistentLog,
];

/// The faults that a process has encountered and that can explain its exit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExitReasons {
    /// Whether an operation found no space or no file descriptor. After the boot decision, this
    /// explains an exit only until the end of the next loop iteration.
    lacks_space_or_fds: bool,
    /// Whether the node knows of a failed operation.
    must_halt: bool,
    /// Whether the node knows that a task has a bug.
    has_bug: bool,
    /// Whether the process has not yet decided how to start.
    booting: bool,
    /// The error in the `-initial-cluster` list that the process started with.
    wrong_list: Option<WrongList>,
    pub(crate) lookups: Lookups,
    /// The directory as the process found it, if it may be corrupt.
    dir_state: Option<DirState>,
}

/// The worst of the DNS lookups of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lookups {
    Correct,
    Failed,
    /// A result had wrong records, or denied a name that exists.
    Misleading,
}

/// The state of a possibly corrupt directory before a process used it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DirState {
    /// The digest of its content.
    digest: u64,
    /// How many reads have returned wrong data so far.
    misreads: u64,
    /// Whether the process has announced a repair or reset of its log, which the `repair` oracle judges.
    was_rewritten: bool,
}

/// A process that has exited without being killed.
#[derive(Debug)]
pub(crate) struct ProcessExit<'a> {
    pub(crate) host: usize,
    pub(crate) exit: &'a Exit,
    /// Whether an operator asked it to stop.
    pub(crate) stop_requested: bool,
    /// The data directory that it left.
    pub(crate) files: &'a FileSystem,
}

/// What happens to a host after its process has exited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExitAction {
    /// Whether the process exited because its member was removed.
    pub(crate) removed: bool,
    /// Whether the supervisor starts it again.
    pub(crate) restart: bool,
}

/// Why a start was refused.
#[derive(Clone, Copy, Debug)]
enum RefusalCause {
    /// The data directory was wiped, and the cluster knows that the member had data.
    Wiped,
    /// The member was not added, or not under its URL, or no member confirmed the addition.
    Join,
    /// The process is an impostor: its member runs on another host.
    Impostor,
    /// The `-initial-cluster` list was wrong.
    WrongList,
    /// A DNS lookup failed or returned wrong records.
    Dns,
    /// The data is damaged.
    Corruption,
    /// The data belongs to another host.
    Swapped,
}

impl RefusalCause {
    /// Whether this cause can lead to a kind of refusal.
    const fn explains(self, kind: Branch) -> bool {
        use RefusalCause::{Corruption, Dns, Impostor, Join, Swapped, Wiped, WrongList};
        match kind {
            Branch::RefuseWiped | Branch::RefuseReplaced | Branch::RefuseRemoved => {
                matches!(self, Wiped | Impostor | Swapped | Join)
            }
            Branch::RefuseSecondCluster | Branch::RefuseSwapped => {
                matches!(self, Wiped | Impostor | Swapped)
            }
            Branch::RefuseInvalidList | Branch::RefuseOtherCluster => {
                matches!(self, WrongList | Dns | Join)
            }
            Branch::RefuseUnreachableCluster
            | Branch::RefuseEnrollment
            | Branch::RefuseOtherMembers
            | Branch::RefuseIncompatible => matches!(self, Join),
            // A pod counts as wiped once it begins to set its files aside, which a crash can interrupt.
            Branch::RefuseLostFiles | Branch::RefuseWithoutSnapshot => {
                matches!(self, Corruption | Wiped)
            }
            Branch::RefuseDamagedIdentity
            | Branch::RefuseDamagedLogHeader
            | Branch::RefuseDamagedLog
            | Branch::RefuseMixedFiles
            | Branch::RefuseLaterFormat
            | Branch::RefuseOther => matches!(self, Corruption),
            _ => false,
        }
    }
}

impl DirState {
    /// The state of a directory, if damage may lead to a refused start.
    fn of(files: &FileSystem) -> Option<Self> {
        let suspect = files.was_damaged() || files.will_misread();
        suspect.then(|| Self {
            digest: files.digest(),
            misreads: files.misreads(),
            was_rewritten: false,
        })
    }
}

impl ExitReasons {
    /// The reasons of a process that starts on this host, with this directory.
    pub(crate) fn new(host_state: &HostState, files: &FileSystem) -> Self {
        Self {
            lacks_space_or_fds: false,
            must_halt: false,
            has_bug: false,
            booting: true,
            wrong_list: host_state.wrong_list,
            lookups: Lookups::Correct,
            dir_state: DirState::of(files),
        }
    }

    /// Records that a fault corrupted the directory. That matters only before the boot decision.
    pub(crate) fn on_corruption(&mut self, files: &FileSystem) {
        if self.booting {
            // Earlier misreads are still a reason to refuse.
            let before = self.dir_state;
            let dir_state = DirState::of(files);
            self.dir_state = dir_state.map(|dir_state| DirState {
                digest: dir_state.digest,
                ..before.unwrap_or(dir_state)
            });
        }
    }

    /// Records a DNS lookup; `wrong` says whether the result differed from the zone.
    pub(crate) fn on_lookup(&mut self, result: &DnsResult, wrong: bool) {
        self.lookups = self.lookups.max(match result {
            _ if !wrong => Lookups::Correct,
            Err(DnsError::Failed(_)) => Lookups::Failed,
            _ => Lookups::Misleading,
        });
    }

    /// Records a log event of the process.
    pub(crate) const fn on_note(&mut self, note: &Note) {
        if let Note::CorruptionCheck(CheckEvent::Repair(event)) = note
            && matches!(event, RepairEvent::Reset { .. } | RepairEvent::Repaired { .. })
            && let Some(dir_state) = &mut self.dir_state
        {
            dir_state.was_rewritten = true;
        }
        if matches!(note, Note::BootDecided { .. }) {
            self.booting = false;
            self.dir_state = None;
            self.lacks_space_or_fds = false;
        }
    }

    /// Records that the process survived a loop iteration. A running member tolerates a full disk.
    pub(crate) const fn on_loop_iteration(&mut self) {
        self.lacks_space_or_fds &= self.booting;
    }

    /// Records the result of an operation that the node receives.
    pub(crate) fn on_disk_result(&mut self, done: &OpResult) {
        if let Err(e) = &done.result {
            self.lacks_space_or_fds |= e.kind.is_resource_exhausted();
            self.must_halt |= e.kind == DiskErrorKind::TwoLayouts
                || e.kind == DiskErrorKind::Other && e.message != NOT_A_DIRECTORY;
        }
    }

    /// Records an input that the node receives.
    pub(crate) const fn on_input(&mut self, input: &Input) {
        if let Input::TaskFailed { cause, .. } = input {
            self.has_bug |= matches!(cause, PanicCause::Bug(_));
        }
    }

    /// Whether the refusal names a disk error that the process has encountered.
    ///
    /// These texts are the simulator's own. The operator needs the error of the operating system, so
    /// the message must quote it, which no kind can show.
    pub(crate) fn explains(&self, refusal: &Refusal) -> bool {
        let mentions = |cause: &str| refusal.message.contains(cause);
        self.lacks_space_or_fds && (mentions(NO_SPACE) || mentions(NO_FILES))
            || self.must_halt && mentions(IO_ERROR)
    }

    /// Whether the process must exit in its next loop iteration.
    pub(crate) const fn must_halt(&self) -> bool {
        self.must_halt || self.has_bug
    }

    /// How the process terminates when it halts: a failed sync may also cost the machine its power.
    pub(crate) const fn crash_kind(&self, options: &Options) -> Crash {
        if self.must_halt && options.sync_error_kills == 0 { Crash::Power } else { Crash::Kill }
    }

    /// Whether the process has a wrong list of members.
    pub(crate) const fn has_wrong_list(&self) -> bool {
        self.wrong_list.is_some()
    }

    /// The fault that explains this kind of refusal, if the host has had one.
    fn cause(
        &self,
        refusal: &Refusal,
        kind: FailureKind,
        host_state: &HostState,
        is_swapped: bool,
        files: &FileSystem,
    ) -> Option<RefusalCause> {
        // A member whose whole log is zeroed continues its first start.
        let is_wiped = host_state.permanent_loss == Some(DataLoss::Wiped)
            || host_state.data_lost && files.has_no_writes();
        let is_impostor = host_state.impersonates.is_some();
        // A member with data reads no bootstrap flag.
        let may_be_empty = !host_state.formed || is_wiped || is_impostor || is_swapped;
        let misread = self.dir_state.is_some_and(|dir_state| files.misreads() > dir_state.misreads);
        let damaged = (files.was_damaged() || misread) && files.may_refuse_start();
        // A process that refuses damaged data leaves it unchanged. A first start may have written some.
        let untouched = self.dir_state.is_some_and(|dir_state| files.digest() == dir_state.digest);
        // A start reads its files again after it has rewritten its log, and gives up if the disk misreads one.
        let is_misread_again = misread && self.dir_state.is_some_and(|it| it.was_rewritten);
        let may_resolve = may_be_empty || host_state.nodes.is_waiting();
        // A log that has lost its first write looks like that of an unfinished first start.
        let may_read_list = may_be_empty || files.was_damaged();
        let faults = [
            (RefusalCause::Swapped, is_swapped),
            (RefusalCause::Wiped, is_wiped),
            (RefusalCause::Impostor, is_impostor),
            (RefusalCause::Join, host_state.join.is_some() && may_be_empty),
            (RefusalCause::WrongList, self.has_wrong_list() && may_read_list),
            (RefusalCause::Dns, self.lookups != Lookups::Correct && may_resolve),
            (RefusalCause::Corruption, damaged && (untouched || is_misread_again)),
            (
                RefusalCause::Corruption,
                may_be_empty && (files.was_damaged() || files.misreads() > 0),
            ),
        ];
        let kind = Branch::of_refusal(refusal, kind);
        faults
            .into_iter()
            .find_map(|(cause, applies)| (applies && cause.explains(kind)).then_some(cause))
    }
}

impl HostStates {
    /// Checks that an exit is explained, and decides what happens to the host.
    ///
    /// # Errors
    /// The process had no reason for this exit.
    pub(crate) fn on_exit(
        &mut self,
        process: &ProcessExit<'_>,
        reasons: &ExitReasons,
        configs: &ConfigHistory,
        stats: &mut Stats,
    ) -> Result<ExitAction, Violation> {
        let ProcessExit { host, exit, stop_requested, files } = *process;
        let is_swapped = self.is_swapped(host);
        let host_state = &mut self.all[host];
        let wrong_dir = is_swapped && matches!(exit, Exit::Refused(..));
        let removed = !wrong_dir && host_state.is_removal_exit(exit, configs);
        stats.removed += u64::from(removed);
        stats.stopped += u64::from(stop_requested && exit.code() == 0);
        // The operator follows the hint, and removes the flag.
        let is_force_refused = matches!(exit, Exit::Refused(_, it) if it.kind == FailureKind::ForceRefused)
            && std::mem::take(&mut host_state.has_force_flag);
        let explained = match exit {
            _ if removed => true,
            _ if is_force_refused => {
                stats.forces_refused += 1;
                true
            }
            Exit::Stopped(StopCause::NotReadmitted) => host_state.nodes.is_waiting(),
            Exit::Stopped(_) => stop_requested,
            Exit::Refused(refusal, _) | Exit::Fault(refusal) if reasons.explains(refusal) => {
                let lacks_fds = reasons.booting && refusal.message.contains(NO_FILES);
                stats.files_refused += u64::from(lacks_fds);
                true
            }
            Exit::Refused(refusal, it)
                if files.can_undo_loss() && LOST_FILES.contains(&it.kind) =>
            {
                stats.lost_files_refused += 1;
                !refusal.hints.is_empty()
            }
            // An interrupted reset leaves no log. Only a quorum can continue it, and no forced start.
            Exit::Refused(refusal, FailureCause { kind, .. })
                if host_state.data_lost
                    && (files.may_refuse_start() || files.lacks_last_log())
                    && *kind == FailureKind::MissingLog =>
            {
                std::mem::take(&mut host_state.has_force_flag)
                    || refusal.hints.iter().any(|hint| hint.contains("have no quorum"))
                    || reasons.cause(refusal, *kind, host_state, is_swapped, files).is_some()
            }
            // All members run the same release, so a version mismatch explains nothing.
            Exit::Refused(_, it) if it.kind == FailureKind::UnsupportedClusterVersion => false,
            Exit::Refused(refusal, FailureCause { kind: FailureKind::SwappedDirectory, .. })
                if host_state.may_be_misnamed =>
            {
                refusal.hints.iter().any(|hint| hint.contains("start it with -name"))
            }
            Exit::Refused(refusal, FailureCause { kind, .. }) => {
                let cause = reasons.cause(refusal, *kind, host_state, is_swapped, files);
                count_refusal(cause, stats);
                // No peer repairs a forced start, so the operator removes the flag.
                host_state.has_force_flag &= !matches!(cause, Some(RefusalCause::Corruption));
                // A reset that fails before its first write leaves the damaged log as it was. Only a
                // quorum can repeat it, and no forced start, so the operator removes the flag.
                let is_explained = cause.is_some()
                    || host_state.data_lost
                        && files.may_refuse_start()
                        && *kind == FailureKind::MissingLogEnd
                        && std::mem::take(&mut host_state.has_force_flag);
                is_explained && !refusal.message.is_empty() && !refusal.hints.is_empty()
            }
            // Damage explains no such exit, because a running member repairs it.
            Exit::Fault(_) => reasons.has_bug,
        };
        if explained {
            // The operator starts a stopped member again, even if the supervisor has given up.
            let restart = host_state.should_restart(removed) || stop_requested && !removed;
            return Ok(ExitAction { removed, restart });
        }
        let detail = format!("{exit:?}");
        let file = Subject::file_in(&detail);
        let violation = Violation::safety("explained_exit", host, detail);
        Err(Violation { kind: Kind::Crash, ..violation }.about(file))
    }
}

fn count_refusal(cause: Option<RefusalCause>, stats: &mut Stats) {
    match cause {
        Some(RefusalCause::Wiped) => stats.wiped_refused += 1,
        Some(RefusalCause::Impostor) => stats.twins_refused += 1,
        Some(RefusalCause::Join) => stats.joins_refused += 1,
        Some(RefusalCause::WrongList) => stats.lists_refused += 1,
        Some(RefusalCause::Dns) => stats.names_refused += 1,
        Some(RefusalCause::Corruption) => stats.damage_refused += 1,
        Some(RefusalCause::Swapped) => stats.swapped_refused += 1,
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::disk::{DiskError, Ticket};
    use quorate_core::base::id::{ClusterId, MemberId};

    use super::*;

    /// Whether these reasons explain a fault.
    fn is_explained(reasons: &ExitReasons, cause: &str) -> bool {
        let mut host_states = HostStates::new(&Options { members: 1, ..Options::default() });
        let exit = Exit::Fault(Refusal::new(format!("the disk: {cause}")).hint("look at it"));
        let files = FileSystem::default();
        let process = ProcessExit { host: 0, exit: &exit, stop_requested: false, files: &files };
        let configs = ConfigHistory::default();
        host_states.on_exit(&process, reasons, &configs, &mut Stats::default()).is_ok()
    }

    fn disk_error(kind: DiskErrorKind) -> OpResult {
        let error = DiskError { kind, message: "no".to_owned() };
        OpResult { ticket: Ticket(1), result: Err(error) }
    }

    #[test]
    fn disk_error_explains_only_an_exit_that_mentions_it() {
        let mut reasons = ExitReasons::new(&HostState::default(), &FileSystem::default());
        reasons.on_disk_result(&disk_error(DiskErrorKind::NoFiles));
        assert!(is_explained(&reasons, NO_FILES));
        assert!(!is_explained(&reasons, IO_ERROR));
        reasons.on_disk_result(&disk_error(DiskErrorKind::Other));
        assert!(is_explained(&reasons, IO_ERROR));
        assert!(!is_explained(&reasons, "the list differs"));
    }

    #[test]
    fn full_disk_explains_only_an_immediate_exit() {
        let is_explained = |reasons: &ExitReasons| is_explained(reasons, NO_SPACE);
        let mut reasons = ExitReasons::new(&HostState::default(), &FileSystem::default());
        assert!(!is_explained(&reasons));
        reasons.on_disk_result(&disk_error(DiskErrorKind::NoSpace));
        reasons.on_loop_iteration();
        assert!(is_explained(&reasons), "the process is still booting");
        let member = MemberId(1);
        let cluster = ClusterId(1);
        reasons.on_note(&Note::BootDecided { member, cluster, restart: false });
        assert!(!is_explained(&reasons));
        reasons.on_disk_result(&disk_error(DiskErrorKind::NoSpace));
        assert!(is_explained(&reasons));
        reasons.on_loop_iteration();
        assert!(!is_explained(&reasons), "the process survived a loop iteration");
        reasons.on_disk_result(&disk_error(DiskErrorKind::Other));
        reasons.on_loop_iteration();
        assert!(reasons.explains(&Refusal::new(IO_ERROR)), "a sync has failed");
    }
}
