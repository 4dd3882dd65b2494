//! The driver of a Quorate node. It executes the outputs of the sans-I/O core, and feeds the
//! results back as inputs. All decisions are made in the core.
//!
//! The crate is generic over [`Platform`], which provides connections, time, tasks, DNS and the
//! disk. The daemon and the simulator each implement it, so the simulated code is the code that
//! ships. This crate never uses an async runtime, socket, clock or file system directly.
//!
//! # Supported API
//!
//! The supported API consists of the items re-exported at the crate root and the modules
//! [`platform`], [`disk`] and [`run`]. The other public modules serve the daemon, the client and
//! the simulator. They stay compatible, but may gain items.

mod bind;
mod channels;
pub mod client;
mod concurrency;
mod control;
mod discovery_service;
pub mod disk;
mod gateway;
pub mod grpc_client;
pub mod http;
#[doc(hidden)]
pub mod internal;
pub mod log;
mod metrics;
pub mod outbound;
pub mod peer;
pub mod platform;
mod proxy;
pub mod run;
mod shared;
mod shutdown;
mod tasks;
#[cfg(any(test, feature = "fuzzing"))]
mod testing;

pub use channels::audit::AuditQueue;
pub use concurrency::{join, timer};
#[doc(hidden)]
pub use control::DamageReporter;
pub use control::readiness::ReadinessListener;
pub use control::{LivenessProbe, Stopper};
pub use discovery_service::DiscoveryFrontend;
pub use disk::{DiskExecutor, DiskStep, FileOps};
pub use gateway::Gateway;
pub use outbound::dialer::Dialer;
pub use outbound::fetch::{FetchResult, fetch, fetch_with_head};
pub use platform::{
    ConnectInfo, Disk, DiskReporter, Endpoint, Listener, PendingConnection, Platform, ProcessStats,
};
pub use run::{Driver, StateMachine};
pub use shared::{DriverOptions, QueueSizes, Signer};
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub use testing::fuzzing;
