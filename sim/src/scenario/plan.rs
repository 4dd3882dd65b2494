//! The fault plan of a run: all faults of its safety phase, and the members that stay healthy
//! afterwards. The plan is complete before the run begins. A fault happens at its time, or waits
//! for an event from then on.
//!
//! A world executes the plan and adds no faults. Only the fate of individual messages and disk
//! operations is drawn during the run. So a plan can be printed, rendered as a timeline, stored in
//! a file, and shrunk entry by entry. For that, a plan stays valid whatever is removed from it: an
//! entry that cannot apply does nothing, for example if its host is already down or does not exist.

mod bootstrap;
mod careless;
mod damage;
mod display;
mod draw;
mod lost_files;
mod orchestrator;
mod themes;
mod triggered;

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
pub use triggered::{Effect, EventKinds, TriggeredFault};

use crate::environment::disk::Rot;
use crate::environment::disk::damage::Damage;
use crate::environment::disk::loss::FileLoss;
use crate::environment::dns::DnsFault;
pub use crate::environment::members::{WrongFlag, WrongList};
use crate::environment::{certificates, discovery};

/// All faults of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// How the liveness phase begins.
    #[serde(rename = "calm")]
    pub liveness: LivenessPlan,
    /// The faults, by time.
    pub faults: Vec<TimedFault>,
}

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedFault {
    /// Microseconds after the start of the run.
    pub at_us: u64,
    /// The fault.
    #[serde(flatten)]
    pub fault: Fault,
}

/// One fault with its parameters. Hosts are numbered from 0; times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Fault {
    /// The network splits into two sides that cannot reach each other.
    Partition {
        /// One of the two sides.
        side: Vec<usize>,
        /// Until it heals.
        length_us: u64,
    },
    /// Links are cut in one direction.
    OneWay {
        /// The sender and the receiver of each cut.
        directions: Vec<(usize, usize)>,
        /// Until they heal.
        length_us: u64,
    },
    /// A host is cut off from all others, in both directions.
    Isolate {
        /// The host.
        host: usize,
        /// Until it heals.
        length_us: u64,
    },
    /// A process crashes.
    Crash {
        /// The host.
        host: usize,
        /// The kind of crash.
        by: Crash,
        /// The moment of the crash.
        moment: Moment,
        /// Until it starts again.
        down_us: u64,
    },
    /// All processes crash at once.
    CrashAll {
        /// The kind of crash.
        by: Crash,
        /// Until they start again, for each host.
        down_us: Vec<u64>,
    },
    /// A process is asked to stop.
    Stop {
        /// The host.
        host: usize,
        /// From its exit until it starts again.
        down_us: u64,
    },
    /// A process gets no CPU time.
    Pause {
        /// The host.
        host: usize,
        /// Until it resumes.
        length_us: u64,
    },
    /// A wall clock jumps.
    Jump {
        /// The host.
        host: usize,
        /// How far, in milliseconds.
        by_ms: i64,
    },
    /// Membership changes are requested concurrently, each from a random member. They are not
    /// faults, but can also happen at any time.
    Change {
        /// The changes.
        changes: Vec<Change>,
    },
    /// A disk has no space left.
    Full {
        /// The host.
        host: usize,
        /// Until it has space again.
        length_us: u64,
    },
    /// A disk completes no operation for the running process.
    Stall {
        /// The host.
        host: usize,
        /// Until it continues.
        length_us: u64,
    },
    /// The next sync on a disk fails.
    FailSync {
        /// The host.
        host: usize,
    },
    /// A fault begins to wait for an event.
    Triggered(TriggeredFault),
    /// A process can open no more files and connections. Its successor on the host can, unless the
    /// whole system has run out of descriptors.
    NoFiles {
        /// The host.
        host: usize,
        /// Until descriptors are available again.
        length_us: u64,
    },
    /// Files or mapped values of a member are damaged, if the cluster can repair that.
    Damage {
        /// The host.
        host: usize,
        /// The damage.
        damage: Damage,
    },
    /// The next background task of a process panics, as if it had a bug.
    TaskBug {
        /// The host.
        host: usize,
    },
    /// Short for [`Self::Damage`] by [`Damage::Rot`].
    Rot {
        /// The host.
        host: usize,
        /// The corruption.
        rot: Rot,
    },
    /// One read returns wrong data from an intact disk.
    Misread {
        /// The host.
        host: usize,
        /// The corruption of the returned data.
        rot: Rot,
    },
    /// A host starts with a wrong `-initial-cluster` list, until the list is corrected.
    WrongList {
        /// The host.
        host: usize,
        /// The error in the list.
        list: WrongList,
        /// Until the process starts with the wrong list.
        down_us: u64,
        /// Until the list is corrected.
        length_us: u64,
    },
    /// The resolver of a host fails or returns wrong records.
    Names {
        /// The host.
        host: usize,
        /// The fault of the resolver.
        trouble: DnsFault,
        /// Until the fault is cleared.
        length_us: u64,
    },
    /// The certificate of a host is invalid. This has no effect on clusters without TLS.
    Certificate {
        /// The host.
        host: usize,
        /// The fault of the certificate.
        trouble: certificates::CertFault,
        /// Until the fault is cleared.
        length_us: u64,
    },
    /// The discovery service misbehaves.
    Service {
        /// The fault of the service.
        trouble: discovery::DiscoveryFault,
        /// Until the fault is cleared.
        length_us: u64,
    },
    /// A member loses all its data while it is down. This affects at most a minority of the hosts.
    Wipe {
        /// The host.
        host: usize,
        /// Until it starts again.
        down_us: u64,
    },
    /// The directories of two members are swapped while both are down, and later swapped back.
    Swap {
        /// Their hosts.
        hosts: (usize, usize),
        /// Until they start.
        down_us: u64,
        /// From then until the directories are swapped back.
        length_us: u64,
    },
    /// A member restarts with `-force-new-cluster`. The flag stays until a start with it fails.
    Force {
        /// The host.
        host: usize,
        /// Until it starts again.
        down_us: u64,
    },
    /// A process that impersonates another host's member starts on a host without a member. It has
    /// that member's name and initial cluster, and an empty directory.
    Twin {
        /// The host without a member.
        host: usize,
        /// The host whose member it impersonates.
        of: usize,
        /// Until the impostor is stopped.
        length_us: u64,
    },
    /// Like a twin, but with a wrong flag. Only in runs with `-auto-join`.
    Stranger {
        /// The host without a member.
        host: usize,
        /// The host whose peer URL it advertises.
        of: usize,
        /// The flag that differs.
        wrong: WrongFlag,
        /// Until the process is stopped.
        length_us: u64,
    },
    /// The orchestrator of a run with `-auto-join` changes the number of pods.
    Scale {
        /// The new number.
        replicas: usize,
        /// Whether a deleted pod leaves its volume to the next pod on its host.
        keeps_volumes: bool,
        /// Whether the orchestrator also requests the addition of each new pod.
        adds_members: bool,
    },
    /// A member is stopped, loses files, and is started again.
    LoseFiles {
        /// The host.
        host: usize,
        /// The files, and what happens to them.
        loss: FileLoss,
        /// Until they are put back, if the member has refused to start.
        length_us: u64,
    },
    /// The directory of a running member disappears.
    LoseDirectory {
        /// The host.
        host: usize,
        /// Until the member is restarted with its directory.
        length_us: u64,
    },
    /// The data of a host is copied, if its member takes part.
    Copy {
        /// The host.
        host: usize,
    },
    /// A host starts from the copy of its data, if there is one and the other members are a quorum.
    Restore {
        /// The host.
        host: usize,
        /// Until it starts.
        down_us: u64,
    },
}

/// A membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub enum Change {
    /// The member is removed, if a quorum remains without it and keeps its data.
    Remove {
        /// Its host.
        host: usize,
    },
    /// A host without a member, or whose member was removed, gets a new one. It is added to the
    /// cluster, and started with an empty directory.
    Add {
        /// The host.
        host: usize,
        /// The peer URL that it is added with.
        at: AddUrl,
        /// Whether the member must detect by itself that the cluster exists.
        auto: bool,
    },
    /// The member gets another peer URL, which leads to the same host.
    Move {
        /// Its host.
        host: usize,
        /// Whether the URL has the host's name instead of its address.
        by_name: bool,
    },
}

/// The peer URL that a new member is added with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddUrl {
    /// The correct URL.
    Home,
    /// The URL of another member.
    Elsewhere,
    /// A URL at which no member listens.
    Nowhere,
}

/// The kind of a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Crash {
    /// The process is killed: its writes survive.
    Kill,
    /// The machine loses power: unsynced writes may be lost.
    Power,
}

/// The moment of a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Moment {
    /// At once.
    Now,
    /// During the next sync, when there is data to lose.
    NextSync,
    /// During the next sync that the member makes as the leader.
    NextLeaderSync,
    /// Just after the member's next vote or election, when it has state to forget.
    NextElection,
}

impl Moment {
    /// Whether the crash comes with the next sync of a member that is the leader or not.
    pub(crate) const fn is_at_sync(self, is_leader: bool) -> bool {
        matches!((self, is_leader), (Self::NextSync, _) | (Self::NextLeaderSync, true))
    }
}

/// The healthy members of the liveness phase, and what happens to the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LivenessPlan {
    /// Hosts in the order in which they are chosen as healthy.
    pub order: Vec<usize>,
    /// How many hosts stay healthy; at least a quorum.
    pub healthy: usize,
    /// Hosts that are down if they are not chosen. The hosts in neither list keep running, but are
    /// cut off.
    pub down: Vec<usize>,
}

impl Fault {
    /// The host that the fault affects, if there is exactly one.
    pub const fn host(&self) -> Option<usize> {
        match self {
            Self::Partition { .. }
            | Self::OneWay { .. }
            | Self::CrashAll { .. }
            | Self::Swap { .. }
            | Self::Service { .. }
            | Self::Triggered(_)
            | Self::Scale { .. }
            | Self::Change { .. } => None,
            Self::Isolate { host, .. }
            | Self::Crash { host, .. }
            | Self::Stop { host, .. }
            | Self::Pause { host, .. }
            | Self::Jump { host, .. }
            | Self::Full { host, .. }
            | Self::Stall { host, .. }
            | Self::FailSync { host }
            | Self::NoFiles { host, .. }
            | Self::Damage { host, .. }
            | Self::TaskBug { host }
            | Self::Rot { host, .. }
            | Self::Misread { host, .. }
            | Self::WrongList { host, .. }
            | Self::Names { host, .. }
            | Self::Certificate { host, .. }
            | Self::Wipe { host, .. }
            | Self::Twin { host, .. }
            | Self::Stranger { host, .. }
            | Self::LoseFiles { host, .. }
            | Self::LoseDirectory { host, .. }
            | Self::Force { host, .. }
            | Self::Copy { host }
            | Self::Restore { host, .. } => Some(*host),
        }
    }

    /// The directed links that the fault cuts among `hosts` hosts.
    pub fn directions(&self, hosts: usize) -> Vec<(usize, usize)> {
        let all = (0..hosts).flat_map(|a| (0..hosts).map(move |b| (a, b))).filter(|(a, b)| a != b);
        match self {
            Self::Partition { side, .. } => {
                all.filter(|(a, b)| side.contains(a) != side.contains(b)).collect()
            }
            Self::OneWay { directions, .. } => all.filter(|d| directions.contains(d)).collect(),
            Self::Isolate { host, .. } => all.filter(|(a, b)| a == host || b == host).collect(),
            _ => Vec::new(),
        }
    }
}

impl LivenessPlan {
    /// The hosts that stay healthy among `members`: at least a quorum, without the `lost` ones.
    pub fn quorum_of(&self, members: &[usize], lost: impl Fn(usize) -> bool) -> Vec<usize> {
        let missing = members.iter().filter(|host| !self.order.contains(host));
        let order = self.order.iter().filter(|host| members.contains(host)).chain(missing);
        let mut order: Vec<usize> = order.copied().filter(|host| !lost(*host)).collect();
        order.truncate(self.healthy.max(members.len() / 2 + 1));
        order.sort_unstable();
        order
    }
}
