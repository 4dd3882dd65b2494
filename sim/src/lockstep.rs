//! The `lockstep` world: the core alone, on a heap of events.
//!
//! It has no threads, tasks or real clocks. Events come one after the other, ordered by simulated
//! time and then by creation. A run is a function of its seed and options.

mod clients;
mod driver;
mod event;
mod exit;
mod faults;
mod host;
mod hosts;
mod http;
mod liveness;
mod node;
mod queue;
mod transport;
mod v3;
mod world;

#[cfg(test)]
mod tests;
#[cfg(test)]
mod toy;

pub use world::World;
