//! Infers the branches that a process takes from its inputs and outputs.

use quorate_core::base::disk::{Op, Ticket};
use quorate_core::base::error::Refusal;
use quorate_core::base::note::Note;
use quorate_core::internal::{Exit, FailureKind, Input, Notice, Output, StopCause};
use quorate_core::peer::join::JOIN_PATH;
use quorate_core::peer::members::{STATE_FORMED, STATE_HEADER};
use quorate_core::storage::disk_state::{IDENTITY, REGISTRATION, WAL};

use super::{Branch, BranchCounts};
use crate::environment::disk::{IO_ERROR, NO_FILES, NO_SPACE};
use crate::environment::machine::Machine;

/// The errors that the simulated disk injects, and the branch of a refusal that quotes one.
const INJECTED_ERRORS: &[(&str, Branch)] = &[
    (NO_SPACE, Branch::RefuseFullDisk),
    (NO_FILES, Branch::RefuseWithoutFiles),
    (IO_ERROR, Branch::RefuseFailedDisk),
];

/// Words in the cause of a data loss, and its branch. The first match counts.
const LOSSES: &[(&str, Branch)] = &[
    ("start number", Branch::LoseBoot),
    ("has recorded that", Branch::LoseAcknowledgement),
    ("reports that", Branch::LoseCommittedEntries),
    ("it stopped before", Branch::ResumeRecovery),
];

fn find(table: &[(&str, Branch)], text: &str) -> Option<Branch> {
    table.iter().find(|(words, _)| text.contains(words)).map(|(_, branch)| *branch)
}

impl Branch {
    /// The branch of a refusal.
    pub(crate) fn of_refusal(refusal: &Refusal, kind: FailureKind) -> Self {
        match kind {
            FailureKind::AlreadyBootstrapped => Self::RefuseWiped,
            FailureKind::ReplacedDirectory => Self::RefuseReplaced,
            FailureKind::SwappedDirectory => Self::RefuseSwapped,
            FailureKind::NoLongerMember => Self::RefuseRemoved,
            FailureKind::OtherMembers => Self::RefuseOtherMembers,
            FailureKind::OtherCluster => Self::RefuseOtherCluster,
            FailureKind::SecondCluster => Self::RefuseSecondCluster,
            FailureKind::NoCluster => Self::RefuseUnreachableCluster,
            FailureKind::InvalidList => Self::RefuseInvalidList,
            FailureKind::Discovery => Self::RefuseDiscovery,
            FailureKind::SrvTimeout => Self::RefuseAfterSrvTimeout,
            FailureKind::Enrollment => Self::RefuseEnrollment,
            FailureKind::UnsupportedClusterVersion | FailureKind::IncompatiblePeers => {
                Self::RefuseIncompatible
            }
            FailureKind::ForceRefused => Self::RefuseForce,
            FailureKind::DamagedIdentity => Self::RefuseDamagedIdentity,
            FailureKind::DamagedLogHeader => Self::RefuseDamagedLogHeader,
            FailureKind::DamagedLog => Self::RefuseDamagedLog,
            FailureKind::MissingIdentity
            | FailureKind::MissingLog
            | FailureKind::MissingLogSegment
            | FailureKind::MissingLogEnd => Self::RefuseLostFiles,
            FailureKind::MissingSnapshot => Self::RefuseWithoutSnapshot,
            FailureKind::InconsistentLog => Self::RefuseMixedFiles,
            FailureKind::LaterFormat => Self::RefuseLaterFormat,
            FailureKind::EtcdDirectory
            | FailureKind::NoEtcdData
            | FailureKind::EtcdRunning
            | FailureKind::EtcdAlarm
            | FailureKind::PeerNotReady => Self::RefuseOther,
            FailureKind::Other => {
                find(INJECTED_ERRORS, &refusal.message).unwrap_or(Self::RefuseOther)
            }
        }
    }
}

/// What one process has done so far.
#[derive(Debug, Default)]
pub(crate) struct BootObserver {
    /// Whether the process has its log, or runs as a proxy.
    has_booted: bool,
    /// How often the process has chosen its IDs for a first start.
    decisions: u32,
    /// A pending read, and the branch that follows if the file exists.
    read: Option<(Ticket, Branch)>,
    has_identity: bool,
    log_segments: u32,
    has_read_checkpoint: bool,
    has_called_peers: bool,
    has_met_formed_peer: bool,
    has_checked_versions: bool,
    is_after_lookup: bool,
    /// Whether the process has bound its ports after it called its peers.
    listens_as_joiner: bool,
    is_learner: bool,
}

impl BootObserver {
    pub(crate) fn on_input(&mut self, input: &Input, counts: &mut BranchCounts) {
        if self.has_booted {
            return;
        }
        self.is_after_lookup = matches!(input, Input::Dns { .. });
        match input {
            Input::Disk(done) => match self.read.take_if(|(ticket, _)| *ticket == done.ticket) {
                _ if done.result.is_err() => {}
                // A restart reads that file too, so only the boot decision counts it.
                Some((_, Branch::ReuseIdentity)) => self.has_identity = true,
                Some((_, branch)) => counts.count(branch),
                None => {}
            },
            Input::Http { result: Ok(response), .. } => {
                self.has_met_formed_peer |= response.header(STATE_HEADER) == Some(STATE_FORMED);
            }
            _ => {}
        }
    }

    /// Observes the outputs for one input. `machine` has produced them.
    pub(crate) fn on_outputs(
        &mut self,
        machine: &impl Machine,
        outputs: &[Output],
        counts: &mut BranchCounts,
    ) {
        let was_booting = !self.has_booted;
        for output in outputs {
            match output {
                Output::Note(note) => self.on_note(machine, note, counts),
                Output::Notice(notice @ Notice::FoundersMissing { .. }) => {
                    self.on_note(machine, &notice.clone().into(), counts);
                }
                Output::Notice(Notice::FormingBlocked { .. }) => {
                    counts.count(Branch::WaitForUnlistedMember);
                }
                Output::Notice(Notice::ForceDeclined { .. }) => {
                    counts.count(Branch::IgnoreForceFlag);
                }
                Output::Halt(Exit::Refused(refusal, cause)) => {
                    counts.count(Branch::of_refusal(refusal, cause.kind));
                }
                _ if was_booting => self.on_boot_output(output, counts),
                _ => {}
            }
        }
    }

    fn on_boot_output(&mut self, output: &Output, counts: &mut BranchCounts) {
        match output {
            Output::Disk(Op::Read { path, ticket }) => match &**path {
                IDENTITY => self.read = Some((*ticket, Branch::ReuseIdentity)),
                REGISTRATION => self.read = Some((*ticket, Branch::ResumeRegistration)),
                path => {
                    self.log_segments += u32::from(path.ends_with(".wal"));
                    self.has_read_checkpoint |= path.ends_with(".seg");
                }
            },
            Output::Disk(Op::Remove { path }) if path.ends_with(".tmp") && self.has_booted => {
                counts.count(if path.starts_with(WAL) {
                    Branch::RemoveTemporaryLogFile
                } else {
                    Branch::RemoveTemporarySnapshotFile
                });
            }
            Output::Http { request, .. } if request.url.contains("/members") => {
                if std::mem::take(&mut self.listens_as_joiner) {
                    counts.count(Branch::AnnounceJoin);
                }
                self.has_called_peers = true;
            }
            Output::Http { request, .. } if request.url.ends_with("/version") => {
                self.has_checked_versions = true;
            }
            // An admission takes the place of that check.
            Output::Http { request, .. } if request.url.contains(JOIN_PATH) => {
                self.has_checked_versions = true;
            }
            Output::Listen { .. } => self.listens_as_joiner = self.has_called_peers,
            Output::Publish(view) => {
                let local = view.member.and_then(|id| view.cluster.members.get(&id));
                self.is_learner = local.is_some_and(|member| member.learner);
            }
            Output::Route(_) => self.has_booted = true,
            Output::Halt(Exit::Stopped(StopCause::Requested)) => {
                counts.count(Branch::StopWhileBooting);
            }
            _ => {}
        }
    }

    fn on_note(&mut self, machine: &impl Machine, note: &Note, counts: &mut BranchCounts) {
        let mentions = |missing: &[(String, String)], words| {
            missing.iter().any(|(_, cause)| cause.contains(words))
        };
        let branch = match note {
            Note::BootDecided { restart: true, .. } => return self.on_restart(machine, counts),
            Note::BootDecided { .. } => return self.on_first_start(counts),
            Note::Formed if self.has_met_formed_peer => Branch::FormLate,
            Note::Formed if self.has_called_peers => Branch::FormTogether,
            Note::Formed => Branch::FormAlone,
            Note::Joined => {
                let is_found = self.decisions > 1;
                counts.count(if is_found { Branch::JoinFound } else { Branch::JoinListed });
                if self.is_learner { Branch::JoinAsLearner } else { Branch::JoinAsVoter }
            }
            Note::WaitingToForm { missing } if mentions(missing, "differs") => {
                Branch::WaitForEqualLists
            }
            Note::WaitingToForm { .. } => Branch::WaitToForm,
            Note::WaitingToComeLate { .. } => Branch::WaitAsLateMember,
            Note::WaitingToJoin { .. } => Branch::WaitToJoin,
            Note::WaitingForRecords { .. } => Branch::WaitForRecords,
            Note::Discovered { missing: 1.., .. } => Branch::WaitForRegistrations,
            Note::DiscoveryFailed { .. } => Branch::RetryDiscovery,
            Note::DiscoveryFull => Branch::FallBackToProxy,
            Note::ProxyAgain { .. } => Branch::RestartProxy,
            Note::FlagIgnored { flag: "force-new-cluster", .. } => Branch::IgnoreForceFlag,
            Note::Forced { .. } => Branch::ForceNewCluster,
            Note::TakingOver { .. } => Branch::TakeOver,
            Note::TornTail { .. } => Branch::TruncateTornTail,
            Note::SnapshotSkipped { .. } if machine.base().index == 0 => Branch::FallBackToLog,
            Note::SnapshotSkipped { .. } => Branch::FallBackToOlderSnapshot,
            Note::SegmentDamaged { .. } => Branch::SkipDamagedSegment,
            Note::PeerUrlsDiffer(_) | Note::ListDiffers { .. } | Note::AloneDespiteList { .. } => {
                Branch::ReportStaleFlags
            }
            Note::Behind { cause } => match find(LOSSES, cause) {
                Some(branch) => branch,
                None => return,
            },
            Note::BroughtBack => Branch::Recover,
            _ => return,
        };
        self.has_booted |= matches!(note, Note::Formed | Note::Joined);
        counts.count(branch);
    }

    fn on_first_start(&mut self, counts: &mut BranchCounts) {
        self.decisions += 1;
        let branch = match self.decisions {
            1 if self.log_segments > 0 => Branch::DiscardBlankLog,
            1 if self.has_identity => Branch::ReuseIdentity,
            2.. if self.is_after_lookup => Branch::ReplaceSrvList,
            // A join has a version check before its decision; the earlier list has none.
            2.. if !self.has_checked_versions => Branch::FormFromEarlierSrvList,
            _ => return,
        };
        counts.count(branch);
    }

    fn on_restart(&mut self, machine: &impl Machine, counts: &mut BranchCounts) {
        self.has_booted = true;
        // A member that refuses its directory at once has no log to inspect.
        if !machine.has_log() {
            return;
        }
        let (base, last) = (machine.base().index, machine.last().index);
        counts.count(match (base, last) {
            (0, 0) => Branch::RestartBeforeFirstEntry,
            (0, _) => Branch::RestartFromLog,
            _ if self.has_read_checkpoint => Branch::RestartFromCheckpoint,
            _ => Branch::RestartFromSnapshot,
        });
        if base > 0 && base == last {
            counts.count(Branch::RestartWithoutTail);
        }
        if self.log_segments > 1 {
            counts.count(Branch::ReadSeveralLogSegments);
        }
    }
}
