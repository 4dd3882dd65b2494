//! The `lockstep` world: a discrete-event simulation of the core, without the driver.
//!
//! It has no threads, tasks or real clocks. Events are handled one at a time, ordered by simulated
//! time and then by creation. A run is a function of its seed and options.

mod bursts;
mod clients;
mod divergence;
mod driver;
mod event;
mod faults;
mod host;
mod http;
mod lease_seeds;
mod liveness;
mod node;
mod operations;
mod process;
mod queue;
mod script;
mod transport;
mod v3;
mod world;

#[cfg(test)]
mod tests;

pub(crate) use node::to_response;
pub(crate) use queue::EventQueue;
pub use world::World;
