//! The driver loop: passes the ready inputs to the node, and executes its outputs.
//!
//! Only the event loop touches the node, and it waits only for inputs and deadlines. Tasks, the
//! disk and the peer links do the slow work, and report back as inputs.

mod driver;
mod effects;
mod inbox;
mod peer_service;
mod ports;
mod replies;
#[cfg(test)]
mod tests;

pub use crate::control::Stopper;
pub use crate::shared::DriverOptions;
pub use driver::{Driver, StateMachine};
