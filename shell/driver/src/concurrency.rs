//! Locks, timers and other building blocks for tasks, which are deterministic in simulation.

pub mod join;
pub(crate) mod sync;
pub mod timer;
pub(crate) mod watch_channel;
