//! Where to look for each planted bug. Drawing a seed's options is free, but its run takes a second.

use quorate_core::planted::Bug::{self, *};

use crate::options::{Firewall, Options, Outage};
use crate::worlds::WorldKind;

/// The world whose runs must find a bug.
pub const fn world_of(bug: Bug) -> WorldKind {
    match bug {
        FormWithMajority
        | IgnoreOtherList
        | SkipUnresolvable
        | FormBeforeLast
        | RegisterTwice
        | KeepExpiredToken
        | NeverFailOver
        | FollowRetiredAddress
        | FollowHeirOfAddress
        | ServeBesideListedCluster
        | YieldToEmptyCluster
        | StayWithUnhealthyMember
        | ForceWithoutPromotion
        | StartBesideOriginal
        | ForgetSeenCluster
        | NeverMarkDown => WorldKind::Bootstrap,
        _ if needs_scaling(bug) => WorldKind::Bootstrap,
        LogSessionsAmongEtcd | CheckpointAmongEtcd | ApplyOwnRules | KeepShortTtl
        | FinishUnasked | ReportLatestVersion | SendEmptyDatabase | OmitLeaseHeader
        | ConvertWithoutLock | ReuseReadContext => WorldKind::Migration,
        // Only the driver calls this code, or it shows only in planned operations.
        SkipEventAfterChunk | TrustPeerBytes | ReadyBeforePromotion | DropRemovedAtOnce => {
            WorldKind::Shell
        }
        _ => WorldKind::Lockstep,
    }
}

/// Whether a run has the features that a bug needs. Bugs that most runs find need no entry.
pub(super) fn suits(bug: Bug, it: &Options) -> bool {
    let has_segments = it.log_bytes > 0 && it.writes_v3();
    let has_sick_disks =
        it.lasting_faults > 0 && it.operations + it.divergence + it.v3_tenants == 0;
    match bug {
        // Only a run without faults gives a member a second name.
        MoveReachedMember => it.scaling > 1 && it.safety_ms == 0,
        _ if needs_scaling(bug) => it.scaling > 0,
        SkipUnresolvable => it.srv > 0,
        RegisterTwice => it.discovery > 0 && it.http_fail_ppm > 0,
        KeepExpiredToken | NeverFailOver => it.discovery_v3 > 0,
        FormAloneAtOnce | IgnoreEarlierCluster | ForceAtEveryStart => it.grows > 0,
        V3WaitsForAll => it.first_death_ms > 0,
        KeepImportedVersion => it.imported > 0,
        IgnorePeerVersions => it.old_release_ms > 0,
        PromoteUnasked | RefuseForwardedPromotion => it.manual_learners > 0,
        PromoteUnreachable => Firewall::of(it) == Some(Firewall::BeforeJoiner),
        RemoveDespiteLinks => Firewall::of(it) == Some(Firewall::BetweenVoters),
        ReplaceRunningMember
        | ReplaceBeforeListening
        | GrowBeforeFounders
        | JoinAfterRefusal
        | KeepNestedSetAside => it.auto_joins(),
        JoinAnyCluster => it.auto_joins() && it.neighbours > 0,
        IgnoreFounderNames => it.default_token > 0 && it.neighbours > 0,
        ReadyBeforePromotion | DropRemovedAtOnce => it.routines > 0,
        IgnorePeerSecret | EnforceSecretEarly | BorrowAnySecret | SendSecretToAnyone => {
            it.v3_users > 0
        }
        WaitDespiteAllLogs | IgnoreNewerLog | ReuseRevisionsAfterLoss => {
            Outage::of(it) == Some(Outage::Rollback)
        }
        LeadWithStalledDisk | ResignAmongSlowDisks | ExpireWhileRenewing => has_sick_disks,
        HealthyWhileRetrying | RetryWithoutPause | NeverRetrySpare => it.full_mean_ms > 0,
        ForwardWhileFull => it.full_mean_ms > 0 && it.value_bytes >= 1000,
        IgnoreFailedDirSync => it.dir_sync_error_ppm >= 3000,
        StartEmptyWithoutLog | IgnoreLostLogEnd | IgnoreLostDirectory => it.file_losses > 0,
        IgnoreFullDiskInSegment => has_segments && it.full_mean_ms > 0,
        ForgetRecordsDroppedMeanwhile
        | RemoveSegmentsBeforeMark
        | ResumeWithDamagedSegment
        | OfferDamagedFileAgain
        | FetchFromFormerLeader => has_segments,
        RebuildWithoutAllRecords | AskForValuesOnce | TrustDamagedIndex => {
            has_segments && it.damaged_files > 0
        }
        VoteAfterReset | VoteWithLostEnd | TakeDamageForCrash | IgnoreDurableMarker
        | IgnoreMissingFile | ForgetResetAtRestart => it.damaged_files > 0,
        // A quorum would restore the member instead, so the logs of all members need damage.
        FetchNoEntries => it.members == 3 && it.damaged_files > 2 && !has_segments,
        HashOnlyKeys => it.divergence > 2,
        OutvoteWithoutMajority | ForgetQuarantine => it.divergence > 0,
        RenewDuringRevocation | AdoptAfterSnapshot => it.slow_apply_ms > 0,
        SkipCleared | EventBeforeAsked | MissFirstEvent | SilentSnapshot => it.watchers > 0,
        CompactedPrevKv | KeepCanceledWatch => it.v3_streams > 0,
        AbandonSharedLock => it.v3_lockers > 0,
        ProclaimAfterResigning => it.v3_candidates > 0,
        AssumeLan => it.round_trip_ms >= 400,
        TrustPeerBytes => it.changed_ppm > 0 && it.tls == 0,
        AcceptSwapped => it.swap_mean_ms > 0,
        IgnoreFailedSync | TrustCache => it.sync_error_ppm > 0,
        StartClone | IgnoreForeignCall | YieldAfterRestart | AdmitClientCertificate => {
            it.neighbours > 0
        }
        RemoveWithoutQuorum | TwoChangesAtOnce | JoinUnconfirmed | SnapshotOfLaterMembers => {
            it.change_mean_ms > 0 || it.auto_joins()
        }
        CountPreVotes | VoteDespiteLeader | CompareTermsOnly | KeepOverwritten => it.members > 1,
        ForgetReplayedMembers => it.catch_up_bytes > 0 && it.kill_mean_ms > 0,
        UseFirstUrl => it.dead_url > 0,
        FollowRetiredAddress => it.reused_address == 1,
        FollowHeirOfAddress => it.reused_address == 2,
        ServeBesideListedCluster | YieldToEmptyCluster => it.lone_members > 0,
        StayWithUnhealthyMember | NeverMarkDown => it.proxy > 0 && it.service_fault > 0,
        DropDelayedWrite => it.may_wait_for_checkpoints() && it.service_fault > 0,
        DeleteBeforePut => it.has_pipelines(),
        ForceWithoutPromotion => it.untidy_recoveries > 0 && it.first_routine == 6,
        ForgetSeenCluster => it.untidy_recoveries > 0 && it.discovery + it.srv == 0,
        CampaignBeforeChanges => it.change_mean_ms > 0,
        ForceUnasked | ForceWithoutRaise => it.forced_starts > 0,
        SkipLazyWrite => it.operations > 0,
        HashLaterState => it.corrupt_check_ms > 0,
        CompactToLatestSample => it.compaction_ms > 0,
        ExpireChangesAcrossBase => it.backup_keep_ms > 0,
        JournalDeferredEntry => it.backup_feed_bytes > 0 && it.writes_v3(),
        KeepSweptDeletion | RewriteKeepsDropped | RemoveFallbackSegments | UseDamagedSegment => {
            has_segments
        }
        ExpireSessionsByWallClock
        | IgnoreGapInPermissions
        | KeepSessionOfOldPassword
        | LosePasswordRevision => it.v3_users > 0,
        RefuseDeletionWhenFull => it.quota_bytes > 0,
        CheckpointAtHalfTtl
        | RenewAtFormerLeader
        | RenewInMemory
        | ReportFailedRenewalAsExpired
        | StaleLeaseKeys => it.v3_leases > 0,
        ListHiddenKeys => it.v2_wide > 0,
        SkipEventAfterChunk => it.low_thresholds > 0 && it.writes_v3(),
        ConvertWithoutLock => it.takeovers > 0 && it.careless_takeovers > 0,
        _ => true,
    }
}

const fn needs_scaling(bug: Bug) -> bool {
    matches!(
        bug,
        GrowBesideSilentVoter
            | SucceedAtOnce
            | SucceedListedVoter
            | RemoveBeforeCatchUp
            | PromoteBesidePredecessor
            | ReplaceReturnedMember
            | AwaitStuckSuccessor
            | GrowAfterDisplacement
            | GrowBesideReturnedVoter
            | CountPauseAsSilence
            | PublishUnchangedFlag
            | PublishUnreachedUrl
            | MoveReachedMember
            | HealthyOutOfReach
    )
}
