//! The driver of a Quorate node. It executes the outputs of the sans-I/O core, and feeds the
//! results back as inputs. All decisions are made in the core.
//!
//! The crate is generic over [`Platform`], which provides connections, time, tasks, DNS and the
//! disk. The daemon and the simulator each implement it, so the simulated code is the code that
//! ships. This crate never uses an async runtime, socket, clock or file system directly.
//!
//! [`Driver`] runs the event loop. The items of this crate are public for the daemon, the client and
//! the simulator, and may change with any release.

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
pub use channels::effective_config::EffectiveConfig;
pub use concurrency::{join, timer};
pub use control::readiness::{ReadinessListener, ServiceListener, ServiceStatus};
pub use control::{DamageReporter, LivenessProbe, Stopper};
pub use discovery_service::DiscoveryFrontend;
pub use disk::{DiskExecutor, DiskStep, FileOps};
pub use gateway::Gateway;
pub use grpc_client::call::is_not_http2;
pub use http::client::client_error_kind;
pub use outbound::dialer::Dialer;
pub use outbound::fetch::{FetchResult, fetch, fetch_with_head};
pub use platform::{
    ConnectInfo, Disk, DiskReporter, Endpoint, Listener, PendingConnection, Platform, ProcessStats,
};
pub use run::{Driver, StateMachine};
pub use shared::{DriverOptions, QueueSizes, Signer};
#[cfg(feature = "fuzzing")]
pub use testing::fuzzing;
