//! The interface between a node and its driver: inputs, outputs, requests, responses and the view.
//!
//! The enums are exhaustive, so that the compiler names each place that a new variant concerns.

pub mod condition;
mod effects;
mod exit;
pub mod input;
pub mod migration;
pub mod output;
pub mod peer_url;
pub mod progress;
pub mod request;
pub mod response;
pub mod routes;
pub mod stats;
mod task;
mod task_failure;
pub(crate) mod usage;
pub mod v3;
pub mod view;

pub(crate) use effects::Effects;
pub use exit::{Exit, FailureCause, StopCause};
pub use input::{Input, LinkEvent, ListenError};
pub use output::{Output, Peer, PeerMessage};
pub use request::{MembersRequest, Request};
pub use response::{IndexStamp, MembersFailure, MembershipConfirmation, RequestFailure, Response};
pub use routes::{RouteDecision, Routes};
pub use task::{Task, TaskResult};
pub use task_failure::{Necessity, PanicCause, TaskFailure, TaskRemedy};
pub use view::View;
