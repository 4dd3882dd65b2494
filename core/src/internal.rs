//! The interface between a node and Quorate's own driver and simulator.
//!
//! **This module is no part of the API.** It changes with any release. Programs use
//! [`Node::handle`](crate::Node::handle) and the types of [`interface`](crate::interface).
//!
//! Those types are released and exhaustive, so they cannot gain a variant. The types here can, and
//! the node uses only them. `compat/adapter.rs` translates between the two. They are exhaustive too,
//! so that the compiler names each place that a new variant concerns.
//!
//! `facade.rs` adds the other items that our own crates need. Each is defined with its topic.

pub(crate) mod decision;
mod decision_event;
mod effects;
mod exit;
mod input;
mod notice;
mod output;
mod task;
mod task_failure;
mod timer;

pub use crate::base::failure::FailureKind;
pub use crate::base::http::call_error::{CallError, CallErrorKind};
pub use crate::base::links::StreamDirection;
pub use crate::base::phase::Phase;
pub use crate::compat::adapter::OutputDecoder;
pub use crate::facade::*;
pub use decision_event::{DataLossCause, DecisionEvent, ListSource};
pub(crate) use effects::Effects;
pub use exit::{Exit, FailureCause, StopCause};
pub use input::Input;
pub use notice::Notice;
pub use output::{Output, RestartCause};
pub use task::{NodeTask, NodeTaskResult};
pub use task_failure::{Necessity, PanicCause, TaskFailure, TaskRemedy};
pub use timer::Timer;
