//! The one verdict on a member: its phase, whether it may lead, vote and serve, and why not.
//!
//! The parts of a replica report facts, which are the [causes](Impairment). The table in
//! [`Impairment::restrictions`] says what follows from each. Raft, the view and the health probes
//! all read the result.

use serde::{Deserialize, Serialize};

use super::phase::Phase;

/// A fact that restricts a member, or that its clients must know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impairment {
    /// The data directory, or a file that a restart needs, was deleted.
    DirectoryLost,
    /// The member has lost acknowledged data, and the leader has not restored it yet.
    DataLost,
    /// The member has restarted, and its peers may still report that it has lost data.
    DataUnverified,
    /// The member's state differs from that of the majority.
    OutOfService,
    /// The member has not yet applied everything that clients may have read from it, the
    /// entries that enable auth for `-root-password-file`, or a pending raise of the revisions.
    CatchingUp,
    /// Not even one more entry fits into the log.
    LogExhausted,
    /// The log has just had no room for entries.
    NoRoomForEntries,
    /// A checkpoint that a follower waits for has just found no room, or needs a damaged value.
    NoCheckpoint,
    /// The leader's disk has completed nothing for far longer than a quorum needs for a write.
    DiskHung,
    /// A write of the log has taken an election timeout, and no later one was faster.
    DiskStalled,
    /// The next log file, a checkpoint, or the leader's entries or snapshot have found no room.
    DiskFull,
    /// The member follows a leader that has been silent for two election timeouts.
    LeaderSilent,
    /// A file is missing or damaged, and not repaired yet.
    DamagedFiles,
    /// The flags have moved the member to peer URLs that the cluster does not list, and no peer reaches it.
    OutOfReach,
    /// The member was added as a voter, and is a learner until the leader promotes it.
    AwaitingPromotion,
    /// The start has stopped making progress.
    StartStalled,
    /// The starting member is alone, or its peers have shown that they do not serve either.
    NoPeerServes,
    /// The member waits for peers that have not been started. The peers have shown that, or an
    /// operator has declared the cluster new.
    ClusterNotStarted,
    /// The member was asked to stop, or was removed.
    Stopping,
    /// The stopping member accepts no more connections from clients.
    PortClosing,
}

/// What an impaired member may not do, or must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Restriction {
    /// It takes no part in Raft any more: it neither leads nor votes, and its peers see it as down.
    Detached,
    /// It neither leads nor votes, and its acknowledgements do not count.
    NoVote,
    /// It does not campaign. As the leader it tries one transfer, and then steps down in any case.
    Ineligible,
    /// It does not campaign, and appends nothing.
    NoAppend,
    /// As the leader it steps down, but only if the other voters are a quorum with working disks.
    Resign,
    /// As the leader it tries a transfer, and stays the leader if that fails.
    HandOver,
    /// It serves no data from its view.
    NoService,
}

impl Impairment {
    /// If several causes have a restriction, the first one in this list is named.
    const ALL: [Self; 20] = [
        Self::DirectoryLost,
        Self::DataLost,
        Self::DataUnverified,
        Self::OutOfService,
        Self::CatchingUp,
        Self::LogExhausted,
        Self::NoRoomForEntries,
        Self::NoCheckpoint,
        Self::DiskHung,
        Self::DiskStalled,
        Self::DiskFull,
        Self::LeaderSilent,
        Self::DamagedFiles,
        Self::OutOfReach,
        Self::AwaitingPromotion,
        Self::StartStalled,
        Self::NoPeerServes,
        Self::ClusterNotStarted,
        Self::Stopping,
        Self::PortClosing,
    ];

    /// The rules. A member that could harm the data is stopped at any cost. A member that is only
    /// slow or full gives way to a better one, but never leaves the cluster without a leader.
    const fn restrictions(self) -> &'static [Restriction] {
        use Restriction::{Detached, HandOver, Ineligible, NoAppend, NoService, NoVote, Resign};
        match self {
            // No restart would find a vote or an acknowledgement, so it may give none. Its memory
            // may be the last copy of the data, so it still serves its last view for a backup.
            Self::DirectoryLost => &[Detached],
            // It may have forgotten a vote or an entry, so a quorum that counts it could elect two
            // leaders, or lose a committed write.
            Self::DataLost | Self::DataUnverified => &[NoVote],
            // A leader would spread the wrong state in its snapshots. The log is intact, so the
            // member still votes, and the others keep their quorum.
            Self::OutOfService => &[Ineligible, NoService],
            // A client could read older data than it has read before.
            Self::CatchingUp => &[NoService],
            // A leader must first append an entry, so winning an election would block the cluster.
            Self::LogExhausted => &[NoAppend],
            // Another member may have room. If none has, this leader must stay to serve reads and
            // deletions. The parts report a refused request and a failed checkpoint only once for
            // each shortage, and an exhausted log cannot be elected. So leadership does not circle
            // among full disks.
            Self::NoRoomForEntries | Self::NoCheckpoint => &[HandOver],
            // Heartbeats do not wait for the disk, so the followers would never depose this leader.
            // If their disks are as slow, an election would gain nothing, so it stays.
            Self::DiskHung => &[Resign],
            // These fail the health probes or raise an alert, so that clients try another member.
            // The stricter causes above decide when leadership must move too.
            Self::DiskStalled
            | Self::DiskFull
            | Self::LeaderSilent
            | Self::DamagedFiles
            | Self::OutOfReach => &[],
            // These only decide the phase, and how long calls wait in it.
            Self::AwaitingPromotion
            | Self::StartStalled
            | Self::NoPeerServes
            | Self::ClusterNotStarted
            | Self::Stopping
            | Self::PortClosing => &[],
        }
    }
}

/// The impairments of a member at one moment. The default is a member that may do everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fitness(u32);

impl Fitness {
    /// The causes that a view shows. The others come and go within a wake, or the view has its
    /// own field for them, so a change of those is not worth a new view.
    const VISIBLE: Self = Self(0)
        .with(Impairment::DirectoryLost, true)
        .with(Impairment::DataLost, true)
        .with(Impairment::OutOfService, true)
        .with(Impairment::DiskStalled, true)
        .with(Impairment::DiskFull, true)
        .with(Impairment::LeaderSilent, true)
        .with(Impairment::DamagedFiles, true)
        .with(Impairment::OutOfReach, true)
        .with(Impairment::AwaitingPromotion, true)
        .with(Impairment::StartStalled, true)
        .with(Impairment::NoPeerServes, true)
        .with(Impairment::ClusterNotStarted, true)
        .with(Impairment::Stopping, true)
        .with(Impairment::PortClosing, true);

    /// Adds a cause, if it is present.
    pub(crate) const fn with(self, cause: Impairment, is_present: bool) -> Self {
        if is_present { Self(self.0 | (1 << cause as u32)) } else { self }
    }

    pub(crate) const fn has(self, cause: Impairment) -> bool {
        self.0 & (1 << cause as u32) != 0
    }

    /// Why the member is under this restriction. `None` if it is not.
    pub(crate) fn cause_of(self, restriction: Restriction) -> Option<Impairment> {
        let mut causes = Impairment::ALL.into_iter();
        causes.find(|cause| self.has(*cause) && cause.restrictions().contains(&restriction))
    }

    /// Whether the member is under this restriction.
    pub(crate) fn imposes(self, restriction: Restriction) -> bool {
        self != Self::default() && self.cause_of(restriction).is_some()
    }

    /// Whether the member has lost data, so that it counts in no quorum until the others restore it.
    pub(crate) const fn has_lost_vote(self) -> bool {
        self.has(Impairment::DataLost) || self.has(Impairment::DirectoryLost)
    }

    /// The member's phase. A member that awaits its promotion has caught up, but is still starting:
    /// a rollout that took it for a voter could stop one member too many.
    pub(crate) const fn phase(self) -> Phase {
        if self.has(Impairment::Stopping) {
            Phase::Draining { is_listening: !self.has(Impairment::PortClosing) }
        } else if self.has(Impairment::CatchingUp) || self.has(Impairment::AwaitingPromotion) {
            Phase::Starting {
                is_stalled: self.has(Impairment::StartStalled),
                others_may_serve: !self.has(Impairment::NoPeerServes),
                awaits_other_starts: self.has(Impairment::ClusterNotStarted),
            }
        } else {
            Phase::Serving
        }
    }

    /// The part of the verdict that a view shows.
    pub(crate) const fn visible(self) -> Self {
        Self(self.0 & Self::VISIBLE.0)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::Impairment::*;
    use super::*;

    fn of(causes: &[Impairment]) -> Fitness {
        causes.iter().fold(Fitness::default(), |fitness, cause| fitness.with(*cause, true))
    }

    fn causes_of(restriction: Restriction) -> Vec<Impairment> {
        Impairment::ALL.into_iter().filter(|it| of(&[*it]).imposes(restriction)).collect()
    }

    #[test]
    fn only_a_danger_to_the_data_ends_leadership_without_a_successor() {
        assert_eq!(causes_of(Restriction::Detached), [DirectoryLost]);
        assert_eq!(causes_of(Restriction::NoVote), [DataLost, DataUnverified]);
        assert_eq!(causes_of(Restriction::Ineligible), [OutOfService]);
    }

    #[test]
    fn sick_disk_moves_leadership_but_ends_no_service() {
        assert_eq!(causes_of(Restriction::NoAppend), [LogExhausted]);
        assert_eq!(causes_of(Restriction::HandOver), [NoRoomForEntries, NoCheckpoint]);
        assert_eq!(causes_of(Restriction::Resign), [DiskHung]);
        assert_eq!(causes_of(Restriction::NoService), [OutOfService, CatchingUp]);
    }

    #[test]
    fn verdict_names_the_gravest_cause() {
        let fitness = of(&[CatchingUp, DiskFull, OutOfService]).with(DataLost, false);
        assert_eq!(fitness.cause_of(Restriction::NoService), Some(OutOfService));
        assert_eq!(fitness.cause_of(Restriction::NoVote), None);
    }

    #[test]
    fn passing_causes_do_not_change_the_view() {
        let fitness = of(&[DiskStalled, DiskHung, NoRoomForEntries, DataUnverified]);
        assert_eq!(fitness.visible(), of(&[DiskStalled]));
    }
}
