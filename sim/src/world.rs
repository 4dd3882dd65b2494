//! The `world` simulation: runs the production driver, with its HTTP, streams and tasks. The clock
//! and the order of tasks come from the seed.
//!
//! madsim provides the executor, the clock and the randomness of its scheduler. The network and the
//! disks are implemented here, because madsim's omit what matters most: half-open connections,
//! resets, windows, hanging connections, and unsynced writes. All future events are in one queue,
//! which the main task executes. Members and clients are separate tasks.
//!
//! The options, the plan, the workloads and the oracles are shared with the `lockstep` world.

mod clients;
mod discovery;
mod disk;
mod event;
mod faults;
mod host;
mod hosts;
mod http;
mod liveness;
mod machine;
mod platform;
mod run;
mod scheduler;
mod sleep;
mod state;
mod tcp;
mod v3;

pub use run::run;

/// Identifies a process by its host and boot count, so that its events never reach a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Process {
    host: usize,
    boot: u32,
}
