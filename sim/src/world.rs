//! The world that runs the shell as it ships, with its HTTP, streams and tasks. The clock and the
//! order of tasks come from the seed.
//!
//! madsim provides the executor, the clock and the randomness of its scheduler. The network and the
//! disks are written here, because madsim's own hide what matters most: half-open connections,
//! resets, windows, connections that hang, and writes that were never synced. All future events are
//! on one agenda, which the main task carries out. Members and clients are tasks beside it.
//!
//! The options, the plan, the workloads and the oracles are those of the `lockstep` world.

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
mod process;
mod run;
mod scheduler;
mod sleep;
mod state;
mod tcp;

pub use run::run;
