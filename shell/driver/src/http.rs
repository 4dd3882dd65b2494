//! HTTP for the servers and clients of this crate.
//!
//! The server is made for etcd's clients, which are used to Go's: it takes what hyper's parser
//! refuses, and says why it refuses a request. The core parses the heads. Connections over HTTP/2
//! are served with h2, and hyper connects to other servers.

mod answer;
mod body;
pub(crate) mod buffers;
mod client;
mod complaints;
mod converse;
mod crowd;
mod forwarded;
mod http2;
mod incoming;
mod io;
mod line;
mod serve;
mod stall;
mod steady;

pub(crate) use answer::{Answer, Parts, Streamed};
pub(crate) use body::{Body, Broken, Feed, Whole, read_body};
pub(crate) use client::{Connection, Failure, authority};
pub(crate) use forwarded::URI_BYTES;
#[cfg(feature = "fuzzing")]
pub(crate) use http2::rewrite_authorities;
pub(crate) use http2::{Call, Outgoing, RequestBody};
pub(crate) use incoming::{Incoming, Request};
pub use io::Io;
pub(crate) use serve::{Door, Doors, Service, listen};
pub(crate) use steady::Steady;
