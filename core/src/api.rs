//! The client API as pure functions, so that tests can check every rule without I/O.
//!
//! The [`OriginPolicy`](crate::base::http::gate::OriginPolicy) rejects cross-site requests from browsers, then [`route`] maps a request to a
//! [`Route`]. Most resources are served from the published [`View`]. For
//! `/v2/keys`, [`v2::keys::parse`] yields either such a local read or a request for the node, and
//! [`render`](fn@render) turns the node's response into an HTTP reply. Membership changes take the
//! same path through [`v2::members::change`]. [`v3`] has the gRPC API and its JSON gateway, and
//! [`peer`] the HTTP resources of the peer port.

pub mod audit;
pub mod budget;
pub mod capacity;
pub mod diagnosis;
pub mod discovery_service;
pub mod exposure;
pub mod fair_queue;
pub mod health;
pub mod limits;
pub mod lockouts;
pub mod log_level;
pub mod migration;
pub mod page;
pub mod password_queue;
pub mod peer;
pub mod progress;
pub mod router;
pub mod status;
pub mod usage;
pub mod v2;
pub mod v3;
pub mod versions;
pub mod watch_guard;

mod corruption;
pub mod not_serving;
pub(crate) mod path;
pub mod readiness;

pub use path::ESCAPED;
pub use router::{Route, route};
pub use v2::keys::{KeyAction, KeyTarget};
pub use v2::read::LocalRead;
pub use v2::render::{RenderContext, Rendered, render};

use crate::interface::View;

/// Returns whether the local member is a learner.
fn is_learner(view: &View) -> bool {
    view.member.and_then(|id| view.cluster.members.get(&id)).is_some_and(|member| member.learner)
}

/// Returns whether the local member is a learner that sends clients to the voters.
fn refuses_as_learner(view: &View) -> bool {
    is_learner(view) && !view.status.learner_serves
}

/// Returns whether the local member knows no leader, and its election is overdue.
fn lacks_leader(view: &View) -> bool {
    view.leader.is_none() && !view.status.is_electing
}
