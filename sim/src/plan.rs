//! The plan of a run: all faults of its safety phase, and the members that stay healthy after it.
//! The plan is complete before the run begins.
//!
//! A world carries out the plan and adds no faults. Only the fate of single messages and disk
//! operations is drawn during the run. So a plan can be printed, drawn as a timeline, kept in a
//! file, and reduced entry by entry to what matters. For that, a plan stays valid whatever is
//! removed from it: an entry that cannot apply does nothing, for example because its host is
//! already down or does not exist.

mod display;
mod draw;

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::disk::rot::Rot;
use crate::external::{certificates, discovery, dns::DnsFault};

/// All faults of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// How the liveness phase begins.
    pub calm: LivenessPlan,
    /// The faults, by time.
    pub faults: Vec<TimedFault>,
}

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedFault {
    /// Microseconds after the start of the run.
    pub at_us: u64,
    /// What happens.
    #[serde(flatten)]
    pub fault: Fault,
}

/// One fault, with all that was drawn for it. Hosts are numbers from 0; times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Fault {
    /// The hosts of one side cannot reach the others, nor the others them.
    Partition {
        /// One of the two sides.
        side: Vec<usize>,
        /// Until it heals.
        length_us: u64,
    },
    /// Single directions of links are cut.
    OneWay {
        /// Sender and receiver of each.
        directions: Vec<(usize, usize)>,
        /// Until they heal.
        length_us: u64,
    },
    /// A host cannot reach the others, nor the others it.
    Isolate {
        /// The host.
        host: usize,
        /// Until it heals.
        length_us: u64,
    },
    /// A process ends unexpectedly.
    Crash {
        /// The host.
        host: usize,
        /// What ends it.
        by: Crash,
        /// At which moment.
        moment: Moment,
        /// Until it starts again.
        down_us: u64,
    },
    /// All processes end at once.
    CrashAll {
        /// What ends them.
        by: Crash,
        /// Until they start again, for each host.
        down_us: Vec<u64>,
    },
    /// A process is asked to stop.
    Stop {
        /// The host.
        host: usize,
        /// From its end until it starts again.
        down_us: u64,
    },
    /// A process gets no CPU time.
    Pause {
        /// The host.
        host: usize,
        /// Until it goes on.
        length_us: u64,
    },
    /// A wall clock jumps.
    Jump {
        /// The host.
        host: usize,
        /// How far, in milliseconds.
        by_ms: i64,
    },
    /// Changes of the membership are requested, all at once. If there are several, each goes to
    /// another member. These are no faults, but they come at any time too.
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
    /// A process can open no more files and connections. Its successor on the host can, unless the
    /// whole system has run out of descriptors.
    NoFiles {
        /// The host.
        host: usize,
        /// Until it can again.
        length_us: u64,
    },
    /// A disk permanently damages what it holds. This happens to a minority of the hosts at most.
    Rot {
        /// The host.
        host: usize,
        /// What and where.
        rot: Rot,
    },
    /// A disk once reads something else than what it holds.
    Misread {
        /// The host.
        host: usize,
        /// What and where.
        rot: Rot,
    },
    /// A host starts with a wrong member list, until it is corrected.
    WrongList {
        /// The host.
        host: usize,
        /// What is wrong.
        list: WrongList,
        /// Until the process starts with the wrong list.
        down_us: u64,
        /// Until the list is corrected.
        length_us: u64,
    },
    /// The resolver of a host gives wrong answers, or none.
    Names {
        /// The host.
        host: usize,
        /// What is wrong.
        trouble: DnsFault,
        /// Until that ends.
        length_us: u64,
    },
    /// The certificate of a host is invalid. This has no effect on clusters without TLS.
    Certificate {
        /// The host.
        host: usize,
        /// What is wrong.
        trouble: certificates::CertFault,
        /// Until that ends.
        length_us: u64,
    },
    /// The discovery service misbehaves.
    Service {
        /// What is wrong.
        trouble: discovery::DiscoveryFault,
        /// Until that ends.
        length_us: u64,
    },
    /// A member loses all its data while it is down. This happens only after all members have
    /// formed their cluster, and to a minority of the hosts at most.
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
    /// A process that impersonates another host's member starts on a host without a member. It has
    /// that member's name and list, and an empty directory.
    Twin {
        /// The host without a member.
        host: usize,
        /// The host whose member it impersonates.
        of: usize,
        /// Until it is ended.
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

/// How a list of members is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WrongList {
    /// It has another token.
    Token,
    /// It lacks this member.
    Lacks(usize),
    /// It has another URL for this member.
    Url(usize),
}

/// A change of the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub enum Change {
    /// The member is removed, if the others can do without it: a quorum of them must remain and
    /// keep its data.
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
        /// Whether it has to find out by itself that the cluster exists.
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
    /// Its own.
    Home,
    /// Another member's.
    Elsewhere,
    /// One where no member is.
    Nowhere,
}

/// What ends a process unexpectedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Crash {
    /// A kill: what the process wrote stays.
    Kill,
    /// A loss of power: what the process did not sync may be gone.
    Power,
}

/// The moment of a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Moment {
    /// At once.
    Now,
    /// In the middle of the next sync that has something to lose.
    NextSync,
    /// In the middle of the next sync that the member makes as a leader.
    NextLeaderSync,
    /// Just after its next vote or election, when it has something to forget.
    NextElection,
}

impl Moment {
    /// Whether it comes with the next sync of a member; `is_leader` says whether the member leads.
    pub(crate) const fn is_at_sync(self, is_leader: bool) -> bool {
        matches!((self, is_leader), (Self::NextSync, _) | (Self::NextLeaderSync, true))
    }
}

/// The healthy members of the liveness phase, and what happens to the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LivenessPlan {
    /// Hosts in the order in which they are chosen as healthy.
    pub order: Vec<usize>,
    /// How many stay healthy; a quorum at least.
    pub healthy: usize,
    /// Hosts that are down if they are not chosen. The hosts in neither list keep running, but are
    /// cut off.
    pub down: Vec<usize>,
}

impl Fault {
    /// The host that it concerns, if it is only one.
    pub const fn host(&self) -> Option<usize> {
        match self {
            Self::Partition { .. }
            | Self::OneWay { .. }
            | Self::CrashAll { .. }
            | Self::Swap { .. }
            | Self::Service { .. }
            | Self::Change { .. } => None,
            Self::Isolate { host, .. }
            | Self::Crash { host, .. }
            | Self::Stop { host, .. }
            | Self::Pause { host, .. }
            | Self::Jump { host, .. }
            | Self::Full { host, .. }
            | Self::NoFiles { host, .. }
            | Self::Rot { host, .. }
            | Self::Misread { host, .. }
            | Self::WrongList { host, .. }
            | Self::Names { host, .. }
            | Self::Certificate { host, .. }
            | Self::Wipe { host, .. }
            | Self::Twin { host, .. }
            | Self::Copy { host }
            | Self::Restore { host, .. } => Some(*host),
        }
    }

    /// The directions of links that it cuts among `hosts` hosts.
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
    /// The hosts that stay healthy among the first `hosts`: at least a quorum, without those that
    /// are `lost`.
    pub fn quorum(&self, hosts: usize, lost: impl Fn(usize) -> bool) -> Vec<usize> {
        self.quorum_of(&(0..hosts).collect::<Vec<usize>>(), lost)
    }

    /// The hosts that stay healthy among these members.
    pub fn quorum_of(&self, members: &[usize], lost: impl Fn(usize) -> bool) -> Vec<usize> {
        let missing = members.iter().filter(|host| !self.order.contains(host));
        let order = self.order.iter().filter(|host| members.contains(host)).chain(missing);
        let mut order: Vec<usize> = order.copied().filter(|host| !lost(*host)).collect();
        order.truncate(self.healthy.max(members.len() / 2 + 1));
        order.sort_unstable();
        order
    }
}
