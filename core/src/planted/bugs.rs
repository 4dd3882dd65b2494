//! The catalogue of planted bugs, and the process-wide setting that enables one of them.

use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

macro_rules! bugs {
    (
        $($(#[doc = $doc:literal])+ $name:ident,)+
        @regressions
        $($(#[doc = $regression_doc:literal])+ $regression:ident,)+
    ) => {
        /// A planted bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $doc])+ $name,)+
            $($(#[doc = $regression_doc])+ $regression,)+
        }

        impl Bug {
            /// The bugs that random runs must find.
            pub const SEARCHED: &[Self] = &[$(Self::$name),+];

            /// The bugs that the scripts in `sim/regressions/` must find. Most undo the fix of a real bug.
            pub const REGRESSIONS: &[Self] = &[$(Self::$regression),+];

            const NAMES: &[&str] = &[$(stringify!($name),)+ $(stringify!($regression),)+];

            /// Describes the bug in one sentence.
            pub const fn what(self) -> &'static str {
                match self {
                    $(Self::$name => concat!($($doc),+).trim_ascii(),)+
                    $(Self::$regression => concat!($($regression_doc),+).trim_ascii(),)+
                }
            }
        }
    };
}

bugs! {
    /// A majority of the listed members forms the cluster without hearing from the others.
    FormWithMajority,
    /// A member that lists only itself forms its cluster without listening for an earlier one.
    FormAloneAtOnce,
    /// A founder keeps serving after a member of an earlier cluster with its ID has reached it.
    IgnoreEarlierCluster,
    /// `-force-new-cluster` does not ask whether the peers have a quorum (as in etcd).
    ForceUnasked,
    /// A `-force-new-cluster` that was left in place removes the peers again (as in etcd).
    ForceAtEveryStart,
    /// A member that starts late accepts one peer's claim that the cluster has formed.
    LateByOne,
    /// Members with different lists form a cluster.
    IgnoreOtherList,
    /// An SRV target without an address is left out of the member list (as in etcd).
    SkipUnresolvable,
    /// A cluster is formed when all but one of its members have registered.
    FormBeforeLast,
    /// A member whose registration got no response registers again under another ID.
    RegisterTwice,
    /// A member does not log in to the discovery service again when its auth token has expired.
    KeepExpiredToken,
    /// A member retries only the first endpoint of the discovery service.
    NeverFailOver,
    /// An interrupted first start generates a new incarnation the next time.
    DrawAgain,
    /// A leader whose disk hangs stays leader.
    LeadWithStalledDisk,
    /// A leader with a slow disk resigns, although the other disks are as slow.
    ResignAmongSlowDisks,
    /// A lease expires while its renewal waits for the leader's disk.
    ExpireWhileRenewing,
    /// A voter is removed although too many of the others are down.
    RemoveWithoutQuorum,
    /// A read index request is retried with the same context, which misleads an etcd leader.
    ReuseReadContext,
    /// A member whose data directory was wiped takes part again (as in etcd).
    AcceptWiped,
    /// A member whose log files were all deleted treats its directory as empty.
    StartEmptyWithoutLog,
    /// A member starts although its newest log file was deleted or truncated.
    IgnoreLostLogEnd,
    /// A running member does not check whether its data directory still exists.
    IgnoreLostDirectory,
    /// A member whose disk hangs reports that it is healthy.
    HealthyWhileStalled,
    /// A member with a full disk is healthy whenever it retries the allocation.
    HealthyWhileRetrying,
    /// A member that has lost acknowledged data votes and acknowledges again.
    CountBehind,
    /// A joining member trusts the member list of a peer that may lag (as in etcd).
    JoinUnconfirmed,
    /// A member accepts a peer's messages before it has durably recorded the peer's incarnation.
    MeetBeforeSync,
    /// A member runs on the data directory of another member (as in etcd).
    AcceptSwapped,
    /// A new member votes at once (as in etcd).
    AddAsVoter,
    /// A learner becomes a voter before it has caught up.
    PromoteAtOnce,
    /// A leader commits an entry of an older term by counting replicas (Raft paper, figure 8).
    CommitOlderTerm,
    /// A third of the voters counts as a majority.
    ThirdIsMajority,
    /// Acknowledgements from exactly half of the voters are enough to commit an entry.
    HalfCommits,
    /// A leader counts its own copy of an entry toward the quorum before it is durable.
    CountUnsynced,
    /// A new leader appends no empty entry (Raft thesis, 6.4).
    SkipNoOp,
    /// Heartbeats carry a commit index beyond what the follower is known to hold.
    HeartbeatBeyondMatch,
    /// A follower commits beyond the end of its log: etcd's panic `tocommit(N) is out of range`.
    CommitOutOfRange,
    /// A vote is forgotten at a restart.
    ForgetVote,
    /// The term is forgotten at a restart.
    ForgetTerm,
    /// A vote of an older term stays in force.
    KeepVote,
    /// A leader that learns of a later term adopts it, and stays leader.
    LeadInLaterTerm,
    /// A vote is sent before it is durable.
    VoteBeforeSync,
    /// Voters compare the last terms of logs, but not their lengths.
    CompareTermsOnly,
    /// A member campaigns again in a term in which it voted for itself.
    CampaignAgain,
    /// Responses to a pre-vote count as votes.
    CountPreVotes,
    /// Entries are acknowledged before they are durable.
    AckBeforeSync,
    /// A late or repeated append truncates the entries after it.
    TruncateOnOldAppend,
    /// A lost append is never sent again.
    NeverSendAgain,
    /// A follower grants votes although it hears from its leader.
    VoteDespiteLeader,
    /// The election timer can expire after half of the election timeout.
    CampaignEarly,
    /// A rejection of an append does not say where the logs may match.
    RejectWithoutHint,
    /// A leader has one append more in flight than the limit allows.
    ExceedInflight,
    /// A leader steps down as soon as one voter is silent.
    RequireAllVoters,
    /// A leader tells the target of a transfer to campaign before it has the whole log.
    TransferBeforeCatchUp,
    /// Heartbeats carry the context of a read index request, which a retry uses again.
    EchoRequestContext,
    /// A member responds to clients before it publishes the view with their writes.
    RespondBeforeView,
    /// A second configuration change is accepted before the first is applied.
    TwoChangesAtOnce,
    /// A removed member still counts toward the quorum.
    CountTheRemoved,
    /// A learner votes and counts toward the quorum.
    CountLearners,
    /// The leader applies a removal when it appends the entry, followers once it is committed.
    CountAtAppend,
    /// A follower reads a configuration change as a normal entry.
    LoseEntryKind,
    /// A request is proposed twice under the same ID (Raft thesis, 6.3).
    ProposeTwice,
    /// Request IDs start over at each start of a member.
    ReuseRequestIds,
    /// Two successive in-order creates get the same name.
    InsertUnderOneName,
    /// A leader serves quorum reads without a quorum (etcd 0.4, found by Jepsen in 2014).
    ReadWithoutQuorum,
    /// A restarted member serves local reads before it has caught up.
    ReadTooEarly,
    /// An entry is applied again after a restart: the index of the snapshot is too low.
    ApplyTwice,
    /// An entry is never applied after a restart: the index of the snapshot is too high (as in etcd
    /// 3.5.0 to 3.5.2, issue 13766).
    SkipApply,
    /// The entries after a snapshot are lost at a restart.
    LoseTailBehindSnapshot,
    /// A start that applies old entries while it reads them hides their membership changes from Raft.
    ForgetReplayedMembers,
    /// A snapshot that ends exactly where the log begins is refused.
    RefuseSnapshotAtBase,
    /// A snapshot file is renamed before its content is durable.
    RenameBeforeSync,
    /// The directory entry of a new log segment is not made durable.
    NameNotSynced,
    /// Full log segments are removed, with or without a snapshot.
    RemoveFullSegments,
    /// A record that a power loss has torn is accepted.
    AcceptTornRecord,
    /// An overwritten log entry is back after a restart.
    KeepOverwritten,
    /// A failed sync is treated as a success (PostgreSQL until 2018).
    IgnoreFailedSync,
    /// Followers expire keys by their own clocks.
    ExpireByOwnClock,
    /// A leader expires keys a little early.
    ExpireAhead,
    /// A member retries on a full disk without a delay.
    RetryWithoutPause,
    /// A log that found no space to preallocate its next (spare) segment never tries again.
    NeverRetrySpare,
    /// After a failed sync and a restart, the end of the log is trusted as it is read (fsyncgate).
    TrustCache,
    /// A write without a TTL keeps the old TTL.
    KeepOldExpiry,
    /// A leader that has lost its quorum does not step down.
    LeadWithoutQuorum,
    /// A learner becomes a voter before it has published its attributes.
    PromoteUnstarted,
    /// A member that was added as a learner is promoted without a client's request.
    PromoteUnasked,
    /// The leader approves no promotion that a follower has forwarded.
    RefuseForwardedPromotion,
    /// A change of a peer's history is written only along with a new peer.
    SkipLazyWrite,
    /// `-force-new-cluster` does not commit the removals that it appends.
    ForceWithoutCommit,
    /// A cluster imported from etcd 3.5 keeps that version, and joining members refuse it.
    KeepImportedVersion,
    /// A new cluster enables the v3 API only once its leader has heard from every member.
    V3WaitsForAll,
    /// A follower without space for the leader's entries still forwards writes, which time out.
    ForwardWhileFull,
    /// A member becomes ready when it applies an earlier publication of its attributes, instead of
    /// the latest one.
    CountOldPublication,
    /// Followers do not emit the `Committed` log event, which the simulator's oracles rely on.
    SilentCommit,
    /// A delete leaves the key in place.
    DeleteKeepsKey,
    /// A refresh loses the value.
    RefreshLosesValue,
    /// A comparison with `prevIndex` always holds.
    IgnorePrevIndex,
    /// A compare-and-swap does not change the key's modified index.
    SwapKeepsIndex,
    /// A snapshot loses the created index of keys.
    LoseCreatedIndex,
    /// After a snapshot, TTL refreshes are reported to watchers as changes.
    LoseRefreshMark,
    /// A watch that begins in the past misses its first event.
    MissFirstEvent,
    /// A watch that starts before the retained history silently skips the discarded events.
    SkipCleared,
    /// A watcher gets events from before the index that it asked for.
    EventBeforeAsked,
    /// The log is kept only for the newest snapshot, and not for the one before it.
    KeepLogForNewest,
    /// A snapshot has the member's current term, not that of its last entry.
    SnapshotOfOwnTerm,
    /// A snapshot has the membership from when it is written, not from when it was taken.
    SnapshotOfLaterMembers,
    /// A failed sync of a directory is treated as a success.
    IgnoreFailedDirSync,
    /// Unacknowledged appends count as in flight forever.
    KeepInflight,
    /// A member that installs a snapshot does not notify its watchers (as in etcd).
    SilentSnapshot,
    /// A nested v3 transaction evaluates its comparisons after the earlier operations' writes.
    CompareAfterWrites,
    /// A v3 range applies its limit before it sorts the keys.
    LimitBeforeSort,
    /// A v3 watch that the client has canceled keeps its place in the stream, and gets events.
    KeepCanceledWatch,
    /// A v2 directory listing includes hidden keys.
    ListHiddenKeys,
    /// A v3 delete does not get a revision of its own.
    DeleteWithoutRevision,
    /// The sweep after a compaction drops the newest record of a key.
    SweepNewest,
    /// A v3 watch that starts in the past misses its first revision.
    WatchFromNext,
    /// A v3 watch repeats the last revision when the next one arrives.
    WatchLastAgain,
    /// Revoking a lease leaves one of its keys behind.
    RevokeLeavesKey,
    /// A snapshot loses the leases, and only their keys are left.
    LoseLeases,
    /// Followers expire leases by their own clocks, unaware of renewals.
    EndLeasesAnywhere,
    /// A new leader expires all existing leases immediately.
    EndLeasesAtElection,
    /// A renewal is acknowledged, but has no effect.
    IgnoreRenewal,
    /// Leases never expire.
    NeverEndLeases,
    /// A renewal bypasses the log, although the log records a shorter remaining TTL.
    RenewInMemory,
    /// A leader serves lease requests before a quorum has confirmed its leadership, and before it
    /// has applied all committed entries.
    AnswerForLeasesAlone,
    /// A lease is checkpointed only at half of its TTL, so a new leader does not know how much time
    /// has passed since.
    CheckpointAtHalfTtl,
    /// A renewal is refused as soon as its member knows no leader.
    RefuseRenewalInElection,
    /// A forwarded renewal keeps waiting for a leader that was replaced (as in etcd).
    RenewAtFormerLeader,
    /// The response to a batch of renewals reports those that have failed as expired.
    ReportFailedRenewalAsExpired,
    /// `TimeToLive` lists the keys that its member has applied so far.
    StaleLeaseKeys,
    /// A stream reports progress below the revision of an event that it has sent.
    ProgressGoesBack,
    /// The first event of a watch has a `prev_kv` that is compacted.
    CompactedPrevKv,
    /// A lock or campaign response has the revision at which the client began to wait.
    LockRevisionOfEntry,
    /// An abandoned lock request deletes the key that a later request relies on (as in etcd).
    AbandonSharedLock,
    /// A client can proclaim a value after it has resigned.
    ProclaimAfterResigning,
    /// A snapshot loses the auth revision of each user's last password change.
    LosePasswordRevision,
    /// A range counts as permitted if its first key is.
    IgnoreGapInPermissions,
    /// A session stays valid after its user's password has changed.
    KeepSessionOfOldPassword,
    /// A member compares the timestamp of a session with its own wall clock.
    ExpireSessionsByWallClock,
    /// The alarm `NOSPACE` also refuses deletions.
    RefuseDeletionWhenFull,
    /// Periodic compaction discards the history up to the current revision.
    CompactToLatestSample,
    /// A leader raises the cluster version to its own, although a peer reports a lower one.
    IgnorePeerVersions,
    /// A leader serves linearizable v3 reads without a quorum.
    ReadAtOldLeader,
    /// A compacted tombstone is missing from the checkpoint's list of dropped records, so it stays
    /// in its checkpoint segment.
    KeepSweptDeletion,
    /// Records that compaction removes while a storage checkpoint is written never enter the list
    /// of dropped records.
    ForgetRecordsDroppedMeanwhile,
    /// A rewritten checkpoint segment still has the records that were dropped, which are no longer
    /// listed.
    RewriteKeepsDropped,
    /// A checkpoint segment is renamed into place before it is synced.
    NameUnsyncedSegment,
    /// A storage checkpoint is committed before the directory of its segments is synced.
    LeaveSegmentNamesUnsynced,
    /// A checkpoint segment is treated as written although the disk was full.
    IgnoreFullDiskInSegment,
    /// Rewritten segments are removed before the checkpoint that replaces them is committed.
    RemoveSegmentsBeforeMark,
    /// The segments of the checkpoint before the newest are removed.
    RemoveFallbackSegments,
    /// A checkpoint segment is used although its checksum is wrong.
    UseDamagedSegment,
    /// A follower keeps a segment that arrived corrupt, and resumes with it.
    ResumeWithDamagedSegment,
    /// A leader does not verify a file that a follower reports as corrupt.
    OfferDamagedFileAgain,
    /// A start uses a rebuilt segment that lacks some of its records.
    RebuildWithoutAllRecords,
    /// A member that has discarded its damaged log does not record the loss.
    VoteAfterReset,
    /// A start takes any bad batch after the durable offset for a torn write.
    TakeDamageForCrash,
    /// A start ignores the marker that says how far the log is durable.
    IgnoreDurableMarker,
    /// A member that has cut the damaged end of its log does not record the loss.
    VoteWithLostEnd,
    /// A member with a gap in its log asks its peers for neither entries nor states.
    FetchNoEntries,
    /// The scrubber ignores a missing or shortened file.
    IgnoreMissingFile,
    /// A follower keeps fetching a checkpoint from a leader that was replaced.
    FetchFromFormerLeader,
    /// A restarted member serves `MemberList` and `Status` before it has loaded its data.
    ServeBeforeLoading,
    /// A restore ignores `-bump-revision`, so revisions go back.
    IgnoreRevisionBump,
    /// A forced start raises no revision (as in etcd).
    ForceWithoutRaise,
    /// A leader that was elected by members with lost data raises no revision.
    ReuseRevisionsAfterLoss,
    /// The peer port trusts every caller, although auth is on (as in etcd).
    IgnorePeerSecret,
    /// The peer secret is enforced before all members have it.
    EnforceSecretEarly,
    /// A member that can check a loan of the peer secret takes a wrong one.
    BorrowAnySecret,
    /// The peer secret is sent to a caller that has only claimed to be a new member.
    SendSecretToAnyone,
    /// A member installs a snapshot from etcd and drops its v3 data.
    DropEtcdV3Data,
    /// A corruption check hashes the state after a batch of entries, not at the check's entry.
    HashLaterState,
    /// The digest of a corruption check omits leases and users.
    HashOnlyKeys,
    /// A member goes out of service although no majority has equal digests.
    OutvoteWithoutMajority,
    /// A member that is out of service serves again after a restart.
    ForgetQuarantine,
    /// A migrating member renews logins by an entry that etcd does not know.
    LogSessionsAmongEtcd,
    /// A leader writes lease checkpoints while the cluster is migrating.
    CheckpointAmongEtcd,
    /// A migrating member applies entries by Quorate's rules, not by etcd's.
    ApplyOwnRules,
    /// A migrating member keeps a lease's TTL that etcd raises.
    KeepShortTtl,
    /// A migration finishes by itself once all members run Quorate.
    FinishUnasked,
    /// A migrating member reports etcd 3.6 in a cluster of 3.5.
    ReportLatestVersion,
    /// A leader sends etcd a snapshot whose database has no keys.
    SendEmptyDatabase,
    /// A leader's response to a forwarded TTL query has no header.
    OmitLeaseHeader,
    /// A member that has discarded its log forgets its peers if it restarts before it is restored.
    ForgetResetAtRestart,
    /// A running member asks each peer for a damaged value only once.
    AskForValuesOnce,
    /// The roster is written once after each start, and not when the members change.
    KeepOutdatedRoster,
    /// A segment is rebuilt from its own index, although that index is damaged.
    TrustDamagedIndex,
    /// A renewal overtakes the task that is revoking its lease.
    RenewDuringRevocation,
    /// A member adopts the result of a task that began before it installed a snapshot.
    AdoptAfterSnapshot,
    /// A large watch response loses the event that does not fit into a chunk.
    SkipEventAfterChunk,
    /// A leader lets a process with `-auto-join` replace a member that it still hears from.
    ReplaceRunningMember,
    /// A leader admits a new member by `-auto-join` although a founder has never started.
    GrowBeforeFounders,
    /// A process with `-auto-join` takes any member list in response to its request as admission.
    JoinAfterRefusal,
    /// The subdirectories of the files that were set aside before are not emptied.
    KeepNestedSetAside,
    /// With auth on, any certificate of a CA that also signs clients is enough for `-auto-join`.
    AdmitClientCertificate,
    /// With the default token, `-auto-join` enters the first cluster whose leader responds.
    JoinAnyCluster,
    /// With the default token, `-auto-join` recognizes its founders by their addresses alone.
    IgnoreFounderNames,
    /// A sole founder forms its cluster while members with another cluster ID dial it.
    IgnoreForeignCall,
    /// A restarted founder takes any other cluster with its ID for the earlier one.
    YieldAfterRestart,
    /// A copy of a directory takes part under a new name and new URLs.
    StartClone,
    /// An entry that is left to a task is passed to continuous backups before it is applied.
    JournalDeferredEntry,
    /// A file of changes expires if it begins before the oldest base, although it ends after it.
    ExpireChangesAcrossBase,
    /// A restore to a revision stops at the first state with that revision, not at the last.
    RestoreFirstOfRevision,
    /// The status finds no quorum if its own client cannot reach one.
    TrustOwnReach,
    /// Members on older copies wait for ever, although all voters have shown their logs.
    WaitDespiteAllLogs,
    /// Members on older copies elect one of themselves, although a peer has a newer log.
    IgnoreNewerLog,
    /// A learner is promoted although no member reaches it at its peer URL.
    PromoteUnreachable,
    /// A voter is removed although the remaining ones are not linked.
    RemoveDespiteLinks,
    /// A new leader lets a member be replaced before that has had time to respond.
    ReplaceBeforeListening,
    /// A takeover reads etcd's database without its lock.
    ConvertWithoutLock,
    /// Any 403 counts as a removal, even that of a proxy.
    TrustAnyRefusal,
    /// A call to a peer times out after a second, whatever the election timeout is.
    AssumeLan,
    /// A request that the previous leader has not appended times out.
    DropAtHandover,
    /// A write goes to the next leader although its client has given up.
    RepeatAbandonedWrite,
    /// Members do not verify the checksums of their requests and streams.
    TrustPeerBytes,
    /// A cluster that has removed all its founders no longer dials them.
    ForgetFounders,
    /// A stopping member exits before it has finished its calls.
    ExitWithoutDrain,
    /// An added member reports that it is ready while it is still a learner.
    ReadyBeforePromotion,
    /// A leader stops replicating to a removed member before that has finished its calls.
    DropRemovedAtOnce,

    /// A member uses only the first URL of each peer.
    UseFirstUrl,
    /// A proxy follows any cluster that responds at an address from its flags.
    FollowRetiredAddress,
    /// During an outage, a proxy follows any cluster that responds at the address of a member.
    FollowHeirOfAddress,
    /// A member that has never had a peer serves although another cluster runs at a listed URL.
    ServeBesideListedCluster,
    /// A listed cluster without keys stops such a member, although that has keys.
    YieldToEmptyCluster,
    /// A proxy stays with a member that serves its list, but no request.
    StayWithUnhealthyMember,
    /// A write that must wait for a checkpoint is never proposed, and times out.
    DropDelayedWrite,
    /// A member campaigns although committed changes of the members are not applied.
    CampaignBeforeChanges,
    /// A forced start leaves a learner a learner, so the cluster has no voter.
    ForceWithoutPromotion,
    /// A clone starts although its peer URL leads to the running original.
    StartBesideOriginal,
    /// A founder that was refused forgets that it has seen a cluster.
    ForgetSeenCluster,
    /// A proxy never marks a failed endpoint as down.
    NeverMarkDown,
    /// Under backpressure, a deletion overtakes a waiting put.
    DeleteBeforePut,
    /// A process with a new name becomes one more voter beside a silent one.
    GrowBesideSilentVoter,
    /// A successor is admitted without waiting for the silence to last.
    SucceedAtOnce,
    /// A process succeeds a silent voter that its own list names.
    SucceedListedVoter,
    /// The leader removes a silent member before its successor has caught up.
    RemoveBeforeCatchUp,
    /// The leader promotes a successor without removing its predecessor.
    PromoteBesidePredecessor,
    /// The leader removes a member that has responded since its successor was added.
    ReplaceReturnedMember,
    /// A successor that never catches up blocks the next one.
    AwaitStuckSuccessor,
    /// A process whose place another has taken joins as a further member, whatever its list says.
    GrowAfterDisplacement,
    /// A process that has waited for the place of a voter joins beside that once it returns.
    GrowBesideReturnedVoter,
    /// A leader counts the time for which it was paused as the silence of its peers.
    CountPauseAsSilence,
    /// A member asks for the peer URL in its flags, although that has not changed.
    PublishUnchangedFlag,
    /// The leader publishes a new peer URL at which it has not reached the member.
    PublishUnreachedUrl,
    /// The leader publishes a new peer URL, although the member responds at the listed one.
    MoveReachedMember,
    /// A member that has moved, and that no peer reaches, passes its health check.
    HealthyOutOfReach,
    @regressions
    /// After each quorum check, a leader regards all followers as silent until they respond again.
    ForgetFollowersAtCheck,
    /// A leader never hands over to a higher priority.
    IgnorePriorities,
    /// A damaged member with `-auto-join` waits for a place forever, and never reads its files again.
    LatchDamage,
    /// A process with `-auto-join` forms a cluster, although a member with data responds at its URL.
    FormBesideOriginal,
    /// A founder that gets a place after a long wait trusts the identity file that it wrote before.
    JoinWithOldIdentityFile,
    /// Entries that do not fit into the log's segment do not make the log prepare the next one.
    NeverMakeRoom,
    /// A first start waits forever if the disk has no space for the first log segment.
    AwaitSpaceForFirstLog,
    /// A log without any record is treated as that of a member.
    KeepBlankLog,
    /// A member ignores the leader's time in a snapshot.
    IgnoreSnapshotClock,
    /// A time in the log counts from when it is applied, and never sets a running clock back.
    IgnoreArrivalTime,
    /// A new TTL runs on a follower's wall clock, not on the last time in the log.
    NeverResumeClock,
    /// A joining member counts a response for the member that is listed at the queried URL.
    CountResponseForUrl,
    /// A member does not report its ID while it joins.
    HideIdWhileJoining,
    /// A voter that starts with `existing` binds its ports only once all its peers have accepted it.
    JoinWithoutListening,
    /// A member that has found itself in a cluster never queries the members that are added later.
    KeepFoundPeers,
    /// A joining voter waits for the confirmation of peers that have no data.
    AwaitEmptyPeers,
    /// A leader stays in mixed mode until each member has connected to it.
    IgnoreRecordedPeers,
    /// A member that was proposed as a voter becomes one, although all members run Quorate.
    AddVoterAfterNonce,
    /// A member proposes a change before it is ready, and a proposed voter becomes one.
    ProposeChangeUnready,
    /// A late starter ignores the responses of peers that an unlisted member has contacted.
    IgnoreContactedPeers,
    /// Entries that reveal a swapped directory are noticed only in the next loop iteration.
    NoticeSwapLate,
    /// A member publishes a view while it refuses its data directory.
    PublishWhileRefusing,
    /// A joined member forgets the member list if it restarts before its first append.
    ForgetJoinedMembers,
    /// No timer retries the write of the identity after it has found the disk full.
    NoIdentityTimer,
    /// Entries of an earlier term count as those that the member acknowledged in the current one.
    CountOldTail,
    /// A leader ignores the rejections of a recovering member that has lost data again.
    IgnoreSecondLoss,
    /// A single stale rejection from a recovering member makes the leader start over.
    TrustStaleRejection,
    /// A leader treats a follower's silence as the loss of its entries.
    ResendOnSilence,
    /// A failed sync of a snapshot is retried, as if the disk were full.
    RetrySnapshotSync,
    /// A recovered member treats an unknown boot from before its recovery as another data loss.
    DistrustEarlierBoots,
    /// A leader verifies a snapshot file that it has not read yet.
    VerifyUnreadSnapshot,
    /// A removed member keeps running if it restarts from a snapshot that has its removal.
    IgnoreRemovalInSnapshot,
    /// A member does not record the incarnations of the peers with which it forms the cluster.
    ForgetFoundingPeers,
    /// A member with a full disk does not lend its reserve to a checkpoint.
    KeepCheckpointReserve,
    /// A leader fills the logs of the full followers that it needs for a quorum.
    IgnoreFullFollowers,
    /// A leader without space for the checkpoint that a follower needs stays leader.
    LeadWithoutCheckpoint,
    /// The leader drops the writes of a follower until its report of a full disk has expired.
    KeepOutdatedFullReport,
    /// The status names no forced start while a voter that the quorum needs runs without its files.
    AwaitLostDirectory,
    /// The status says that a cluster works, although its leader commits nothing.
    HideStalledCommits,
}

/// 0 for none, else one more than the position of the bug in [`Bug`].
static CHOSEN: AtomicUsize = AtomicUsize::new(0);

static HAS_ASSERTIONS: AtomicBool = AtomicBool::new(true);

/// Turns the core's debug assertions on or off, for the whole process. They are on at first.
pub fn enable_assertions(is_enabled: bool) {
    HAS_ASSERTIONS.store(is_enabled, Ordering::SeqCst);
}

/// Whether the core checks its debug assertions.
pub fn has_assertions() -> bool {
    HAS_ASSERTIONS.load(Ordering::Relaxed)
}

/// Enables one bug, or none, for the whole process.
pub fn choose(bug: Option<Bug>) {
    CHOSEN.store(bug.map_or(0, |bug| bug as usize + 1), Ordering::SeqCst);
}

/// Whether this bug is enabled.
///
/// # Panics
/// Never. The assertion message embeds all bug names in the binary, where a test looks for them.
pub fn is(bug: Bug) -> bool {
    let chosen = CHOSEN.load(Ordering::Relaxed);
    assert!(chosen <= Bug::NAMES.len(), "the planted bugs are {:?}", Bug::NAMES);
    chosen == bug as usize + 1
}
