//! Basic types that the rest of the core builds on: IDs, URLs and time; HTTP, DNS, TLS and disk
//! operations as plain data; and the events for logs and metrics.

pub use crate::compat::base::*;

pub mod activity;
pub(crate) mod applied;
pub(crate) mod command_line;
pub mod corruption;
pub mod digest;
pub mod disk;
pub mod dns;
pub mod error;
pub(crate) mod escape;
pub(crate) mod failure;
pub(crate) mod fitness;
pub mod go_sort;
pub mod happy_eyeballs;
pub mod http;
pub mod id;
pub mod json;
pub(crate) mod links;
pub mod listen;
pub(crate) mod log_summary;
pub mod member;
pub(crate) mod migration;
pub mod note;
pub(crate) mod owner;
pub(crate) mod phase;
pub(crate) mod prefixes;
pub(crate) mod redact;
pub(crate) mod release;
pub mod repair;
pub(crate) mod retry;
pub mod rng;
pub(crate) mod scan;
pub mod secret;
pub mod server_url;
pub(crate) mod sparse;
pub(crate) mod status;
pub(crate) mod thresholds;
pub mod time;
pub mod timer;
pub mod tls;
pub mod transfer;
pub mod units;
pub mod url;
pub(crate) mod version;
