//! Maps the decisions, notes and disk operations of a process to the branches that it takes.

use quorate_core::base::decision::{Decision, WaitCause};
use quorate_core::base::decision_event::{DataLossCause, DecisionEvent, ListSource};
use quorate_core::base::disk::{Op, Ticket};
use quorate_core::base::error::Refusal;
use quorate_core::base::failure::FailureKind;
use quorate_core::base::note::Note;
use quorate_core::interface::{Exit, Input, Output, StopCause};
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
                let quoted = INJECTED_ERRORS.iter().find(|(it, _)| refusal.message.contains(it));
                quoted.map_or(Self::RefuseOther, |(_, branch)| *branch)
            }
        }
    }
}

/// What one process has done so far.
#[derive(Debug, Default)]
pub(crate) struct BootObserver {
    /// Whether the process has its log, or runs as a proxy.
    has_booted: bool,
    /// Whether the process has chosen its IDs for a first start.
    has_ids: bool,
    /// A pending read, and the branch that follows if the file exists.
    read: Option<(Ticket, Branch)>,
    has_identity: bool,
    log_segments: u32,
    has_read_checkpoint: bool,
    /// The last decision of the start. It counts once the process has its log.
    decision: Option<Decision>,
    has_found_cluster: bool,
    is_alone: bool,
    is_learner: bool,
}

impl BootObserver {
    pub(crate) fn on_input(&mut self, input: &Input, counts: &mut BranchCounts) {
        let (Input::Disk(done), false) = (input, self.has_booted) else { return };
        match self.read.take_if(|(ticket, _)| *ticket == done.ticket) {
            _ if done.result.is_err() => {}
            // A restart reads that file too, so only the boot decision counts it.
            Some((_, Branch::ReuseIdentity)) => self.has_identity = true,
            Some((_, branch)) => counts.count(branch),
            None => {}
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
                Output::Note(Note::Decision(event)) => self.on_decision(*event, counts),
                Output::Note(Note::ForceDeclined { .. }) => {
                    counts.count(Branch::IgnoreForceFlag);
                }
                Output::Note(note) => self.on_note(machine, note, counts),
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
            Output::Publish(view) => {
                let local = view.member.and_then(|id| view.cluster.members.get(&id));
                self.is_learner = local.is_some_and(|member| member.learner);
                self.is_alone = view.cluster.members.len() == 1;
            }
            Output::Route(_) => self.has_booted = true,
            Output::Halt(Exit::Stopped(StopCause::Requested)) => {
                counts.count(Branch::StopWhileBooting);
            }
            _ => {}
        }
    }

    fn on_decision(&mut self, event: DecisionEvent, counts: &mut BranchCounts) {
        counts.count(match event {
            DecisionEvent::Start(decision) => {
                self.decision = Some(decision);
                return;
            }
            DecisionEvent::Wait { cause, is_founder, lists_differ } => match cause {
                WaitCause::FoundersMissing if lists_differ => Branch::WaitForEqualLists,
                WaitCause::FoundersMissing => Branch::WaitToForm,
                WaitCause::CallerMayHaveData => Branch::WaitForUnlistedMember,
                WaitCause::VotersMissing if is_founder => Branch::WaitAsLateMember,
                _ => Branch::WaitToJoin,
            },
            DecisionEvent::ReplaceList(source) => match source {
                ListSource::NewSrvRecords => Branch::ReplaceSrvList,
                ListSource::EarlierSrvRecords => Branch::FormFromEarlierSrvList,
                ListSource::RunningCluster => {
                    self.has_found_cluster = true;
                    return;
                }
            },
            DecisionEvent::SkipConfirmations => return,
            DecisionEvent::AnnounceJoin => Branch::AnnounceJoin,
            DecisionEvent::DataLost(cause) => match cause {
                DataLossCause::UnknownBoot => Branch::LoseBoot,
                DataLossCause::MissingAcknowledgement => Branch::LoseAcknowledgement,
                DataLossCause::MissingCommittedEntry => Branch::LoseCommittedEntries,
                DataLossCause::UnfinishedRecovery => Branch::ResumeRecovery,
                // Repairs have counters of their own.
                DataLossCause::Repair => return,
            },
        });
    }

    fn on_note(&mut self, machine: &impl Machine, note: &Note, counts: &mut BranchCounts) {
        let branch = match note {
            Note::BootDecided { restart: true, .. } => return self.on_restart(machine, counts),
            Note::BootDecided { .. } => return self.on_first_start(counts),
            Note::Formed if self.decision == Some(Decision::StartLate) => Branch::FormLate,
            Note::Formed if self.is_alone => Branch::FormAlone,
            Note::Formed => Branch::FormTogether,
            Note::Joined => {
                let is_found =
                    self.has_found_cluster || self.decision == Some(Decision::JoinAsAdmitted);
                counts.count(if is_found { Branch::JoinFound } else { Branch::JoinListed });
                if self.is_learner { Branch::JoinAsLearner } else { Branch::JoinAsVoter }
            }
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
            Note::BroughtBack => Branch::Recover,
            _ => return,
        };
        self.has_booted |= matches!(note, Note::Formed | Note::Joined);
        counts.count(branch);
    }

    fn on_first_start(&mut self, counts: &mut BranchCounts) {
        if std::mem::replace(&mut self.has_ids, true) {
            return;
        }
        if self.log_segments > 0 {
            counts.count(Branch::DiscardBlankLog);
        } else if self.has_identity {
            counts.count(Branch::ReuseIdentity);
        }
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
