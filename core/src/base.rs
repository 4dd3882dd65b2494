//! The vocabulary of all other folders: IDs, URLs and time; HTTP, DNS, TLS and disk operations as
//! data; and notes, the events for the log and the metrics.

pub use crate::compat::base::*;

pub mod digest;
pub mod disk;
pub mod dns;
pub mod error;
pub mod happy_eyeballs;
pub mod http;
pub mod id;
pub mod json;
pub mod listen;
pub mod member;
pub mod note;
pub(crate) mod redact;
pub mod rng;
pub(crate) mod scan;
pub mod secret;
pub mod server_url;
pub(crate) mod sparse;
pub mod time;
pub mod timer;
pub mod tls;
pub mod transfer;
pub mod url;
