//! The driver and the public paths of earlier releases, so that programs that use them still work.
//!
//! `driver` adapts the released interface. Each other module holds the former names of the module with
//! the same path, which re-exports them in one line. No other code may use this file.
//! `tests/releases/` names every released path.

mod driver;

use crate::{DiscoveryFrontend, Driver, LivenessProbe, Platform, ReadinessListener, StateMachine};

impl<P: Platform, M: StateMachine> Driver<P, M> {
    #[doc(hidden)]
    pub fn tell(&mut self, listener: ReadinessListener) { self.on_readiness(listener); }

    #[doc(hidden)]
    pub fn pulse(&self) -> LivenessProbe { self.liveness_probe() }

    #[doc(hidden)]
    #[must_use]
    pub fn exposing(self, exposure: quorate_core::config::Exposure) -> Self { self.with_exposure(exposure) }
}

impl<P: Platform> DiscoveryFrontend<P> {
    #[doc(hidden)]
    pub fn tell(&mut self, listener: ReadinessListener) { self.on_readiness(listener); }
}

impl LivenessProbe {
    #[doc(hidden)]
    pub fn beats(&self) -> bool { self.is_alive() }
}

impl crate::log::OutputLogger {
    #[doc(hidden)]
    pub fn tell(&self, output: &quorate_core::Output) { self.log(output); }
}

pub mod root {
    pub use crate::{ConnectInfo as Caller, Dialer as Dialler, DiskExecutor as Executor,
        FetchResult as Fetched, FileOps as Files, DiscoveryFrontend as Front,
        StateMachine as Machine, DriverOptions as Options, PendingConnection as Pending,
        LivenessProbe as Pulse, QueueSizes as Queues, DiskReporter as Reports, DiskStep as Step,
        ProcessStats as Vitals};
    pub mod together { pub use crate::concurrency::join::join_all as all; }
}
pub mod disk {
    pub use crate::disk::{DiskExecutor as Executor, FileOps as Files, DiskStep as Step};
}
pub mod log {
    pub use crate::compat::driver::note;
    pub use crate::log::OutputLogger as Narrator;
}
pub mod platform {
    pub use crate::platform::{ConnectInfo as Caller, PendingConnection as Pending,
        DiskReporter as Reports, ProcessStats as Vitals};
}
pub mod run {
    pub use crate::compat::driver::{Driver, StateMachine, StateMachine as Machine};
    pub use crate::run::DriverOptions as Options;
}
