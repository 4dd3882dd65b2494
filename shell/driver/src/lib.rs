//! The driver of a node: carries out what the core asks for, reports what happened, decides
//! nothing.
//!
//! Everything here is generic over [`Platform`], which stands for the machine: connections, time,
//! tasks, names, the disk. The daemon brings the real one, the simulator its own, so the code that
//! is simulated is the code that ships. No file of this crate names an async runtime, a socket, a
//! clock or a file system.

mod bind;
pub mod client;
#[doc(hidden)]
#[rustfmt::skip]
pub mod compat;
mod control;
mod dialer;
mod discovery_service;
pub mod disk;
mod fetch;
pub mod http;
pub mod join;
pub mod log;
mod mailbox;
mod metrics;
mod node_client;
mod outbound;
pub mod peer;
pub mod platform;
mod proxy;
mod published;
mod readiness;
pub mod run;
mod shared;
mod shutdown;
mod signer;
#[cfg(any(test, feature = "fuzzing"))]
mod testing;
mod timer;
mod watch_channel;

#[doc(hidden)]
pub use crate::compat::root::*;
pub use control::{LivenessProbe, Stopper};
pub use dialer::Dialer;
pub use discovery_service::DiscoveryFrontend;
pub use disk::{DiskExecutor, DiskStep, FileOps};
pub use fetch::{FetchResult, fetch};
pub use platform::{
    ConnectInfo, Disk, DiskReporter, Endpoint, Listener, PendingConnection, Platform, ProcessStats,
};
pub use readiness::ReadinessListener;
pub use run::{Driver, StateMachine};
pub use shared::{DriverOptions, QueueSizes};
pub use signer::Signer;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub use testing::fuzzing;
