//! The interface between a node and its driver: inputs, outputs, requests, responses and the view.

pub mod condition;
pub mod input;
pub mod migration;
pub mod output;
pub(crate) mod peer_url;
pub mod progress;
pub mod request;
pub mod response;
pub(crate) mod routes;
pub mod stats;
pub(crate) mod usage;
pub mod v3;
pub mod view;

pub use input::{Input, LinkEvent, ListenError, TaskResult};
pub use output::{Exit, Output, Peer, Task};
pub use request::{MembersRequest, Request};
pub use response::{IndexStamp, MembersFailure, MembershipConfirmation, RequestFailure, Response};
pub use routes::{RouteDecision, Routes};
pub use view::View;
