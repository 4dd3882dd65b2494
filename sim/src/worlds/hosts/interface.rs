//! What fault injection needs from a world.

use std::sync::Arc;

use quorate_core::base::damage::DamagedValue;
use quorate_core::interface::{MembersRequest, View};

use super::HostStates;
use crate::environment::certificates::Certificates;
use crate::environment::discovery;
use crate::environment::disk::FileSystem;
use crate::environment::dns::Dns;
use crate::environment::network::Network;
use crate::options::Options;
use crate::oracles::{Oracles, Violation};
use crate::report::record::Traced;
use crate::report::stats::Stats;
use crate::scenario::plan::{Crash, Fault, Moment, Plan};

/// A crash that is armed for a particular [`Moment`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingCrash {
    pub(crate) by: Crash,
    pub(crate) down_us: u64,
}

/// A scheduled event that starts or ends a fault.
#[derive(Clone, Debug)]
pub(crate) enum FaultEvent {
    /// Injects the fault with this index in the plan.
    Inject(usize),
    /// Injects a fault that an event has triggered.
    Fire(Box<Fault>),
    /// A network cut heals.
    Heal(u64),
    /// A disk has space again.
    FreeSpace(usize),
    /// The process of a host can open files again.
    FreeFds(usize),
    /// The `-initial-cluster` list of a host is corrected.
    FixList(usize),
    /// The resolver of a host works again.
    FixDns(usize),
    /// The certificate of a host is valid again.
    FixCertificate(usize),
    /// The membership change with this number is retried at another member.
    RetryChange(usize),
    /// The lost files or the lost directory of a host are put back.
    PutBack(usize),
    /// Swapped directories are swapped back.
    SwapBack,
    /// A backup job copies the volume of a host.
    SnapshotVolume(usize),
    /// A forced start has nearly finished asking its peers.
    CheckForce(usize),
    /// The operator interrupts a wiped founder.
    InterruptForming(usize),
    /// The impostor (a duplicate of another host's member) on a host is stopped.
    StopImpostor(usize),
    /// The orchestrator takes the next step of a scale-down.
    ScaleDown,
    /// The discovery service works again.
    FixDiscovery,
}

impl FaultEvent {
    /// Identifies the event in the digest of a run: a kind, and the host or fault concerned.
    pub(crate) const fn digest_key(&self) -> (u64, usize) {
        match *self {
            Self::Inject(fault) => (14, fault),
            Self::Fire(_) => (32, 0),
            Self::Heal(_) => (15, 0),
            Self::FreeSpace(host) => (19, host),
            Self::FixList(host) => (23, host),
            Self::FixDns(host) => (24, host),
            Self::RetryChange(number) => (25, number),
            Self::PutBack(host) => (57, host),
            Self::SwapBack => (26, 0),
            Self::SnapshotVolume(host) => (91, host),
            Self::CheckForce(host) => (61, host),
            Self::InterruptForming(host) => (62, host),
            Self::StopImpostor(host) => (27, host),
            Self::ScaleDown => (71, 0),
            Self::FixDiscovery => (28, 0),
            Self::FixCertificate(host) => (29, host),
            Self::FreeFds(host) => (30, host),
        }
    }
}

/// The parts of a world that faults change.
pub(crate) struct WorldParts<'a> {
    pub(crate) options: &'a Options,
    pub(crate) plan: &'a Plan,
    pub(crate) host_states: &'a mut HostStates,
    pub(crate) oracles: &'a mut Oracles,
    pub(crate) network: &'a mut Network,
    pub(crate) dns: &'a mut Dns,
    pub(crate) certificates: &'a mut Certificates,
    pub(crate) stats: &'a mut Stats,
    /// Whether the faults have ended.
    pub(crate) in_liveness: bool,
}

/// The operations on hosts that each world implements for fault injection.
pub(crate) trait Hosts {
    fn parts(&mut self) -> WorldParts<'_>;

    /// Adds an event of the world to the trace.
    fn record_fault(&self, event: impl FnOnce() -> Traced);

    /// Schedules an event after a delay.
    fn schedule_fault(&mut self, after_us: u64, event: FaultEvent);

    /// The data directory of a host.
    fn files(&mut self, host: usize) -> &mut FileSystem;

    fn is_running(&self, host: usize) -> bool;

    fn is_paused(&self, host: usize) -> bool;

    /// Schedules the end of the faults for now.
    fn end_safety_phase(&mut self);

    /// The last view that the process of a host has published.
    fn view(&self, host: usize) -> Option<Arc<View>>;

    /// Tells the process of a host that a client's read has met a damaged value.
    fn report_damage(&mut self, host: usize, value: DamagedValue);

    /// Whether the process of a host last reported that it is the leader.
    fn is_leader(&self, host: usize) -> bool;

    /// Kills the process of a host, if one runs.
    fn kill_process(&mut self, host: usize, by: Crash);

    /// Cuts the power of a machine on which no process runs.
    fn lose_power(&mut self, host: usize);

    /// Schedules the next start of a host that is down.
    fn schedule_start(&mut self, host: usize, down_us: u64);

    /// Delays a crash until its moment. Returns false if no process runs.
    fn arm_crash(&mut self, host: usize, moment: Moment, crash: PendingCrash) -> bool;

    /// Asks the process of a host to stop.
    fn stop(&mut self, host: usize, down_us: u64);

    /// Pauses the process of a host.
    fn pause(&mut self, host: usize, length_us: u64);

    /// Stalls the disk for the process of a host.
    fn stall(&mut self, host: usize, length_us: u64);

    /// Sets the wall clock of a host forward or back.
    fn jump_clock(&mut self, host: usize, by_ms: i64);

    /// Fills the disk of a host, or frees space. Returns whether that is a change.
    fn set_full(&mut self, host: usize, full: bool) -> bool;

    /// Whether the cluster survives if this host loses its data permanently.
    fn may_lose_data(&mut self, host: usize) -> bool {
        let WorldParts { host_states, oracles, .. } = self.parts();
        host_states.may_lose_data(host, oracles)
    }

    /// Records the state of a directory that a fault may have corrupted.
    fn on_corruption(&mut self, host: usize);

    /// Whether the process of a host started with a wrong list of members.
    fn has_wrong_list(&self, host: usize) -> bool;

    /// Draws a number below `bound`.
    fn random_index(&mut self, bound: usize) -> usize;

    /// Sends a membership change to the process of a host. The result goes to
    /// [`Injector::on_change_result`] with this number, unless the process exits first.
    fn request_change(&mut self, host: usize, number: usize, request: MembersRequest);

    /// Records a violation. Only the first one of a run is reported.
    fn check(&mut self, verdict: Result<(), Violation>);

    /// Sets or clears the fault of the discovery service, if the world has one.
    fn set_discovery_fault(&mut self, _: Option<discovery::DiscoveryFault>) {}
}
