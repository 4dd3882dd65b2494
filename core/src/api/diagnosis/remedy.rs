//! The remedy for a cluster that serves no writes, as a value from which its text is derived.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::report::MemberReport;
use crate::base::http::call_error::CallErrorKind;

/// Empty founders would form a second cluster while a later member with the data is down.
pub(super) const START_EARLIER_MEMBERS: &str =
    "If the cluster has run before, start all its members";

/// A member that a remedy names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedMember {
    /// The member ID, in hex.
    pub id: String,
    /// The name in the text.
    pub label: String,
}

impl NamedMember {
    pub(super) fn of(member: &MemberReport) -> Self {
        Self { id: member.id.clone(), label: member.label().into() }
    }
}

/// The best member for a forced start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// The member to force.
    pub member: NamedMember,
    /// Whether it runs with `-force-new-cluster`, so that the flag would have no effect.
    pub has_force_flag: bool,
    /// The members that have newer writes in memory, which their disks have not stored yet.
    pub unsynced: Vec<NamedMember>,
    /// The members that cannot be forced, but may have newer writes.
    pub may_be_newer: Vec<NamedMember>,
    /// Whether the list of the members may be outdated: only learners have responded, or it lacks an
    /// endpoint that is down. The voters that were added since may have all the data.
    pub may_omit_voters: bool,
}

impl fmt::Display for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A member that kept running would serve stale reads until it learns of its removal.
        let force = "stop all members, and start";
        let label = &match &self.member.label {
            label if self.has_force_flag => {
                format!("{label} once without the flag that it still has, and then again")
            }
            label => label.clone(),
        };
        if !self.unsynced.is_empty() {
            return write!(
                f,
                "first repair the disk of {}, and do not stop the process: its newest writes are \
                 only in memory. Then run quorate status again. If you stop it, those writes are \
                 lost, and the status names the member for a forced start",
                labels(&self.unsynced)
            );
        }
        if self.may_be_newer.is_empty() {
            return write!(
                f,
                "{force} {label} with -force-new-cluster: no member that responds reports newer \
                 data. Then move the data directory of each other member aside, and add that \
                 member with quorate join"
            );
        }
        write!(
            f,
            "first look for newer data on {}: with quorate backup -local before you stop a member \
             that serves it, or with quorate salvage on damaged files. If you find some, restore it. \
             Otherwise {force} {label} with -force-new-cluster",
            labels(&self.may_be_newer)
        )
    }
}

/// Why a leader commits nothing, although a quorum responds to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitObstacle {
    /// This leader has damaged values, so it sends no snapshot.
    DamagedLeader(NamedMember),
    /// The transfer of a snapshot fails.
    FailingTransfer,
    /// These followers store none of the new entries, for no reported cause.
    Followers(Vec<NamedMember>),
}

impl fmt::Display for CommitObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("start each member that is down and has its data")?;
        match self {
            // The only intact index of a damaged segment may be in the leader's memory.
            Self::DamagedLeader(leader) => write!(
                f,
                ", because it may have an intact copy. If this error stays, do not stop {} yet: it \
                 may serve keys that its files have lost. Save those, and then salvage its data, as \
                 docs/runbooks/damaged-files.md describes",
                leader.label
            ),
            Self::FailingTransfer => {
                f.write_str(", or fix the cause of the failed transfer, which is named below")
            }
            Self::Followers(followers) => write!(
                f,
                ". Check the log of {}, and that the leader reaches the peer URLs in quorate member \
                 list. A peer URL that was changed must work until that list has the new one",
                labels(followers)
            ),
        }
    }
}

/// What an operator must do for a cluster that commits no writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuorumRemedy {
    /// No member responds: start them all.
    StartAll,
    /// The processes that respond have no cluster yet. Each names its own cause and remedy.
    StartAwaited,
    /// No process that responds has a cluster: start these founders, and any later members.
    StartFounders(Vec<NamedMember>),
    /// Too few voters can vote.
    RestoreVoters {
        /// The voters to start.
        missing: Vec<NamedMember>,
        /// The voters that run, but cannot vote.
        unable: Vec<NamedMember>,
        /// The member that can continue alone, if those do not return. `None` while a member still
        /// has a leader, because the cluster may then work.
        survivor: Option<Survivor>,
    },
    /// Enough voters run, but they elect no leader: start these others, and check the network.
    Reconnect(Vec<NamedMember>),
    /// All voters run, but some cannot write their logs.
    RepairDisks,
    /// These members have committed different entries, and neither side has a quorum.
    ChooseLog([NamedMember; 2]),
    /// A quorum follows the leader, but too few of its members store the entries.
    UnblockCommits(CommitObstacle),
}

impl fmt::Display for QuorumRemedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StartAll => f.write_str(
                "start the members, or list their client URLs with --endpoints. If they run, check \
                 the network and DNS. If all have lost their data, restore a backup instead: they \
                 would form an empty cluster",
            ),
            Self::StartAwaited => Ok(()),
            Self::StartFounders(missing) => {
                write!(f, "start {} if down. {START_EARLIER_MEMBERS}", labels(missing))
            }
            Self::RestoreVoters { missing, unable, survivor } => {
                match (missing.is_empty(), unable.is_empty()) {
                    (false, true) => write!(f, "start {}", labels(missing)),
                    (true, _) => write!(f, "check the log of {}", labels(unable)),
                    (false, false) => write!(
                        f,
                        "start {}, and check the log of {}",
                        labels(missing),
                        labels(unable)
                    ),
                }?;
                let Some(survivor) = survivor else { return Ok(()) };
                if survivor.may_omit_voters {
                    f.write_str(
                        ". Also start each member that is not listed here, because the members that \
                         respond may have an outdated list. Then run quorate status again, with \
                         their client URLs in --endpoints too",
                    )?;
                }
                write!(f, ". If no majority can return with its data, {survivor}")
            }
            Self::Reconnect(missing) => {
                if !missing.is_empty() {
                    write!(f, "start {}. If no leader is elected then, ", labels(missing))?;
                }
                f.write_str(
                    "the members cannot reach each other: their logs name the cause. Check their \
                     peer URLs (quorate member list), and firewalls between them",
                )
            }
            Self::ChooseLog([one, other]) => write!(
                f,
                "stop all members, and copy their data directories. Then start either {} or {} with \
                 -force-new-cluster, which discards the writes that only the other has. Then move \
                 the data directory of each other member aside, and add that member with quorate join",
                one.label, other.label
            ),
            Self::UnblockCommits(obstacle) => obstacle.fmt(f),
            Self::RepairDisks => {
                f.write_str("follow the remedy for each disk or data directory below")
            }
        }
    }
}

pub(super) const USE_CLIENT_PORT: &str =
    "set --endpoints to the members' client URLs, which have port 2379 by default";

/// The remedy for an endpoint at which a server runs, but cannot be queried.
pub(super) const fn endpoint_remedy(kind: CallErrorKind) -> Option<&'static str> {
    match kind {
        CallErrorKind::Certificate => Some(
            "the server is running, but TLS fails. Renew any expired certificate. Name the \
             cluster's CA with --cacert, and a client certificate with --cert and --key",
        ),
        CallErrorKind::WrongScheme => Some(
            "the server is running, but the URL has the wrong scheme. Use https:// and --cacert \
             for a port with TLS, and http:// for one without",
        ),
        CallErrorKind::WrongPort => Some(USE_CLIENT_PORT),
        CallErrorKind::GrpcOnly => {
            Some("the status needs HTTP: set --endpoints to the member's -listen-client-http-urls")
        }
        CallErrorKind::Refused | CallErrorKind::TimedOut | CallErrorKind::Other => None,
    }
}

/// The names of these members, as a list in a sentence.
pub(super) fn labels(members: &[NamedMember]) -> String {
    Vec::from_iter(members.iter().map(|member| member.label.as_str())).join(" and ")
}
