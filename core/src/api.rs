//! The client API as pure functions.
//!
//! [`router::route`] finds the resource of a request. For `/v2/keys`, the connection's task then
//! reads the form in the body, if there is one, and calls [`v2::keys::parse`]. The result is a
//! plain read, which the published [`View`](crate::interface::View) answers, or a [`Request`] for
//! the node. [`render`](mod@render) turns the node's [`Response`] into a reply. Changes of
//! `/v2/members` go the same way, through [`v2::members::change`]. Most other resources need only
//! the view. Nothing here waits, so tests can check every rule of the API as a function from bytes
//! to bytes.
//!
//! [`Route`] lists the resources. [`peer`] has those that other members read on the peer port. The
//! [`Gate`] checks each request first, and keeps out web pages that run in a browser.

pub mod budget;
pub mod diagnosis;
pub mod discovery_service;
pub mod exposure;
pub mod health;
pub mod limits;
pub mod log_level;
pub mod page;
pub mod password_queue;
pub mod peer;
pub mod progress;
pub mod router;
pub mod status;
pub mod v2;
pub mod v3;

pub(crate) mod path;

pub use crate::compat::api::*;
pub use path::ESCAPED;
pub use router::{Route, route};
pub use v2::keys::{KeyAction, KeyTarget};
pub use v2::read::LocalRead;
pub use v2::render::{RenderContext, Rendered, render};
