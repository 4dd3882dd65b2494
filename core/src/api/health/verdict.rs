//! The health verdict: the problems of one member. Probes, status, metrics and the log derive from it.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::clock::ClockOffset;
use crate::api::lockouts::Lockout;
use crate::base::corruption;
use crate::base::fitness::Impairment;
use crate::base::id::MemberId;
use crate::base::links::LinkState;
use crate::base::peer_secret::SecretObstacle;
use crate::base::phase::Phase;
use crate::base::status::PendingMove;
use crate::base::time::WallTime;
use crate::interface::View;
use crate::interface::condition::CertificateSummary;
use crate::proto::health::ServingStatus;
use crate::proto::maintenance::AlarmType;
use crate::state::cluster::learner::needs_manual_promotion;

/// A certificate that expires within this many days is a problem, once most of its lifetime is over.
pub(crate) const EXPIRY_WARNING_DAYS: i64 = 7;

macro_rules! problems {
    ($($(#[$doc:meta])+ $problem:ident = $name:literal, $description:literal, $remedy:expr;)+) => {
        /// A reason why a member cannot serve, or needs an operator.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum HealthProblem {
            $($(#[$doc])+ $problem,)+
        }

        impl HealthProblem {
            /// All problems. Causes come before their symptoms.
            pub const ALL: &[Self] = &[$(Self::$problem),+];

            /// The name in metrics and JSON.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$problem => $name,)+ }
            }

            /// The problem and its consequence, worded to follow the member's name in a sentence.
            pub const fn description(self) -> &'static str {
                match self { $(Self::$problem => $description,)+ }
            }

            /// What the operator should do.
            pub const fn remedy(self) -> &'static str {
                match self { $(Self::$problem => $remedy,)+ }
            }
        }
    };
}

problems! {
    /// The member's state differs from that of the majority.
    OutOfService = "out_of_service", "is out of service", corruption::REMEDY;
    /// The data directory, or a file that a restart needs, was deleted.
    DirectoryLost = "directory_lost",
        "has lost its data directory, or a file in it, and takes no part in the cluster",
        "before you stop it, save its data with quorate backup -local. Once the other members have a \
         quorum, restart it with 'join -replace -endpoints URL' before all its usual flags. That \
         backup lacks any later writes, so restore it only if no other member has newer data";
    /// A write of the log takes longer than an election timeout.
    DiskStalled = "disk_stalled",
        "has a stalled disk: its fsync latency exceeds the election timeout, or the process was \
         paused",
        "check the device and the kernel log, or move the WAL to a faster disk (-wal-dir). The \
         member resumes once the disk responds";
    /// The log cannot grow, for lack of space or of file descriptors.
    DiskFull = "disk_full",
        "has a full disk or no file descriptors, and refuses writes",
        "free space on its disk, or raise LimitNOFILE= if it lacks file descriptors";
    /// The alarm `CORRUPT` is active.
    AlarmCorrupt = "alarm_corrupt",
        "has raised the CORRUPT alarm",
        "replace the members with damaged data; then run quorate alarm disarm";
    /// The alarm `NOSPACE` is active.
    AlarmNospace = "alarm_nospace",
        "has a full store, and refuses writes",
        "delete keys and compact the history, or raise -quota-backend-bytes on all members";
    /// The flags have moved the member to peer URLs that the cluster does not list, and no peer reaches it.
    PeerUrlUnlisted = "peer_url_unlisted",
        "has moved to a peer URL that the cluster does not list, and no peer reaches it",
        "run quorate member update with its new peer URL, before you move another member";
    /// The member knows no leader, or has not heard from it for two election timeouts.
    NoLeader = "no_leader",
        "has no leader, so its writes and linearizable reads fail",
        "check its log, its peer URLs (quorate member list), and firewalls between the members";
    /// The member has not caught up since its start, or awaits its promotion after a plain addition.
    Starting = "starting",
        "is still starting, and serves no clients yet",
        "wait until it has caught up. Its log says what it waits for";
    /// The member has lost acknowledged data, and the leader has not restored it yet.
    DataLost = "data_lost",
        "has lost acknowledged data, and does not vote",
        "the leader restores it automatically. Find out what has changed its data directory";
    /// The wall clock differs from that of a peer.
    ClockSkew = "clock_skew",
        "has clock skew against a peer",
        "synchronize the clocks with NTP. Clock skew makes JWTs and certificates expire early or \
         late";
    /// A certificate has expired, or expires within a week and a fifth of its lifetime.
    CertificateExpiring = "certificate_expiring",
        "has a certificate that expires soon",
        "replace the file; the member reloads it automatically";
    /// A file is missing or damaged, and not repaired yet.
    DamagedFiles = "damaged_files",
        "has damaged files, and is repairing them",
        "check its disk. Its log names the files, and any keys without an intact copy; see \
         docs/operate/repair.md";
}

impl HealthProblem {
    /// Whether the member cannot write its log.
    pub const fn is_disk_fault(self) -> bool {
        matches!(self, Self::DirectoryLost | Self::DiskStalled | Self::DiskFull)
    }

    /// Whether clients of the member get errors or timeouts, or would after the next step of a rollout.
    pub(crate) const fn blocks_clients(self) -> bool {
        !matches!(
            self,
            Self::DataLost | Self::ClockSkew | Self::CertificateExpiring | Self::DamagedFiles
        )
    }
}

/// The set of problems that a member has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
pub struct HealthVerdict(u32);

impl HealthVerdict {
    /// The problems that a view shows: all but those of clocks and certificates, which a
    /// [`HealthReport`] adds.
    pub fn of(view: &View) -> Self {
        let has = |cause| view.status.fitness.has(cause);
        let is_disk_stalled = has(Impairment::DiskStalled);
        plant!(HealthyWhileStalled, let is_disk_stalled = false);
        // A member that is still booting has no verdict on its files yet.
        let awaits_repair = view.stored_records().is_some();
        Self::default()
            .with(HealthProblem::OutOfService, has(Impairment::OutOfService))
            .with(HealthProblem::DirectoryLost, has(Impairment::DirectoryLost))
            .with(HealthProblem::DiskStalled, is_disk_stalled)
            .with(HealthProblem::DiskFull, has(Impairment::DiskFull))
            .with(HealthProblem::AlarmCorrupt, view.alarms.has(AlarmType::Corrupt))
            .with(HealthProblem::AlarmNospace, view.alarms.has(AlarmType::Nospace))
            .with(HealthProblem::PeerUrlUnlisted, has(Impairment::OutOfReach))
            .with(HealthProblem::NoLeader, view.leader.is_none() || has(Impairment::LeaderSilent))
            .with(HealthProblem::Starting, view.phase().is_starting())
            .with(HealthProblem::DataLost, has(Impairment::DataLost))
            .with(HealthProblem::DamagedFiles, has(Impairment::DamagedFiles) || awaits_repair)
    }

    pub(crate) const fn with(self, problem: HealthProblem, is_present: bool) -> Self {
        Self(self.0 | ((is_present as u32) << problem as u32))
    }

    /// Whether the member has this problem.
    pub const fn has(self, problem: HealthProblem) -> bool {
        self.0 & (1 << problem as u32) != 0
    }

    /// The member's problems, in the order of [`HealthProblem::ALL`].
    pub fn problems(self) -> impl Iterator<Item = HealthProblem> {
        HealthProblem::ALL.iter().copied().filter(move |problem| self.has(*problem))
    }

    /// Why the member cannot write its log, if it cannot.
    pub(crate) fn disk_fault(self) -> Option<HealthProblem> {
        self.problems().find(|problem| problem.is_disk_fault())
    }

    /// The status of gRPC's health service. Clients drop a server that fails it. So, as in etcd, an
    /// election or an alarm does not count: that would drop all members at once.
    pub fn serving_status(self) -> ServingStatus {
        if self.has(HealthProblem::OutOfService) || self.disk_fault().is_some() {
            ServingStatus::NotServing
        } else {
            ServingStatus::Serving
        }
    }
}

/// The status of gRPC's health service for a member. Some manifests use that as a liveness probe, so
/// a start fails it only once it has stalled beside a cluster that may be running.
pub fn serving_status(view: &View) -> ServingStatus {
    match view.phase() {
        Phase::Starting { is_stalled: true, awaits_other_starts: false, .. }
        | Phase::Draining { .. } => ServingStatus::NotServing,
        Phase::Starting { .. } | Phase::Serving => HealthVerdict::of(view).serving_status(),
    }
}

/// Ignores the names that only a later release knows.
impl From<Vec<String>> for HealthVerdict {
    fn from(names: Vec<String>) -> Self {
        HealthProblem::ALL.iter().fold(Self::default(), |verdict, problem| {
            verdict.with(*problem, names.iter().any(|name| name == problem.name()))
        })
    }
}

impl From<HealthVerdict> for Vec<String> {
    fn from(verdict: HealthVerdict) -> Self {
        verdict.problems().map(|problem| problem.name().into()).collect()
    }
}

/// A member's whole verdict, as it serves it in the variable `quorate.health` of `/debug/vars`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct HealthReport {
    /// The problems.
    pub problems: HealthVerdict,
    /// The clock of each reachable peer, by its ID.
    pub clock_offsets_ms: BTreeMap<String, ClockOffset>,
    /// The damaged files that the member has replaced since its start.
    pub repairs: u64,
    /// `-leader-priority`; `None` until the member runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_priority: Option<u64>,
    /// The last round trip to each reachable peer, by its ID, in microseconds. The driver adds them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub round_trips_us: BTreeMap<String, u64>,
    /// The clients that were refused recently. The driver adds them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lockouts: Vec<Lockout>,
    /// The flags that should be the same on all members, with their effective values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) shared_settings: BTreeMap<String, String>,
    /// The streams to and from each peer, by its ID, unless they have just changed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) links: BTreeMap<String, LinkState>,
    /// Why the member currently refuses peers; `None` until it runs, and in earlier releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refusals: Option<Vec<String>>,
    /// The IDs of the peers that have another data directory on record for this member.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) rejected_by: Vec<String>,
    /// `-election-timeout`; 0 if it is unknown.
    pub(crate) election_timeout_ms: u64,
    /// Whether the member was added as a learner and serves clients, so that it is meant to stay one.
    pub(crate) is_serving_learner: bool,
    /// If the member has formed alone, and never had a peer: how its flags describe a larger cluster.
    /// This is no [`HealthProblem`], because the member serves, and its probes must keep passing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stray_flags: Option<String>,
    /// The peer URLs to which the member's flags have changed, unless the cluster lists them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pending_move: Option<PendingMove>,
    /// Why this leader cannot raise the revisions, and the remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) raise_wait: Option<String>,
    /// What keeps the peer secret from closing the peer ports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) secret_obstacle: Option<SecretObstacle>,
}

impl HealthReport {
    /// Adds the driver's measurements to the verdict on a view. Former peers are ignored.
    pub fn new(
        view: &View,
        clocks: &BTreeMap<MemberId, ClockOffset>,
        certificates: &[CertificateSummary],
        now: WallTime,
    ) -> Self {
        let clocks = clocks.iter().filter(|(peer, _)| view.cluster.members.contains_key(peer));
        let mut certificates = certificates.iter().flat_map(CertificateSummary::chain);
        let problems = HealthVerdict::of(view)
            .with(HealthProblem::ClockSkew, clocks.clone().any(|(_, offset)| offset.is_skewed()))
            .with(
                HealthProblem::CertificateExpiring,
                certificates.any(|it| it.expires_within(EXPIRY_WARNING_DAYS, now)),
            );
        let clock_offsets_ms = clocks.map(|(peer, offset)| (peer.to_string(), *offset)).collect();
        let links = view.links().into_iter().flat_map(|links| &links.settled);
        let links = links.map(|(peer, state)| (peer.to_string(), *state)).collect();
        let rejected_by = view.status.rejected_by.iter();
        Self {
            problems,
            clock_offsets_ms,
            repairs: view.status.activity.repairs,
            leader_priority: view.status.leader_priority,
            round_trips_us: BTreeMap::new(),
            lockouts: Vec::new(),
            shared_settings: (*view.status.shared_settings).clone(),
            links,
            rejected_by: rejected_by.map(MemberId::to_string).collect(),
            refusals: view.status.refusals.clone(),
            stray_flags: view.status.stray_flags.clone(),
            pending_move: view.status.pending_move.clone(),
            secret_obstacle: view.status.peer_secret.obstacle.clone(),
            raise_wait: view.status.raise_wait.clone(),
            election_timeout_ms: view.status.election_timeout_ms,
            is_serving_learner: view.status.learner_serves
                && view.member.is_some_and(|id| needs_manual_promotion(&view.store, id)),
        }
    }
}
