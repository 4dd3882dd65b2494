//! HTTP for the servers and clients of this crate.
//!
//! The server is made for etcd's clients, which are used to Go's: it takes what hyper's parser
//! refuses, and says why it refuses a request. The core parses the heads. Connections over HTTP/2
//! are served with h2, and hyper connects to other servers.

mod body;
mod buffered_stream;
pub(crate) mod buffers;
mod client;
mod forwarded;
mod http1;
mod http2;
mod incoming;
mod io;
mod log_limiter;
mod overflow;
mod response;
mod serve;
mod stall;
mod timeout_body;

pub(crate) use body::{BodyError, BodySender, ClientBody, CollectedBody, collect_body};
pub(crate) use client::{ClientConnection, HttpError, authority};
pub(crate) use forwarded::MAX_URI_BYTES;
#[cfg(feature = "fuzzing")]
pub(crate) use http2::rewrite_authorities;
pub(crate) use http2::{Http2Request, RequestBody, ResponseBody};
pub(crate) use incoming::{Incoming, ServerRequest};
pub use io::Io;
pub(crate) use response::{BodyStream, ServerResponse, StreamedBody};
pub(crate) use serve::{Admission, PortLimits, Service, listen};
pub(crate) use timeout_body::TimeoutBody;
