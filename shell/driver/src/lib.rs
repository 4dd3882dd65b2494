//! The driver of a node: carries out what the core asks for, reports what happened, decides
//! nothing.
//!
//! Everything here is generic over [`Platform`], which stands for the machine: connections, time,
//! tasks, names, the disk. The daemon brings the real one, the simulator its own, so the code that
//! is simulated is the code that ships. No file of this crate names an async runtime, a socket, a
//! clock or a file system.

mod alarm;
mod ask;
mod bind;
pub mod client;
mod control;
mod counted;
mod dialler;
pub mod disk;
mod fetch;
pub mod http;
mod life;
pub mod log;
mod mailbox;
mod outcall;
pub mod peer;
pub mod platform;
mod proxy;
mod published;
mod readiness;
pub mod run;
mod shared;
mod signer;
#[cfg(any(test, feature = "fuzzing"))]
mod testing;
pub mod together;
mod tokens;
mod watched;

pub use control::{Pulse, Stopper};
pub use dialler::Dialler;
pub use disk::{Executor, Files, Step};
pub use fetch::{Fetched, fetch};
pub use platform::{Caller, Disk, Endpoint, Listener, Pending, Platform, Reports, Vitals};
pub use readiness::ReadinessListener;
pub use run::{Driver, Machine};
pub use shared::{Options, Queues};
pub use signer::Signer;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub use testing::fuzzing;
pub use tokens::Front;
