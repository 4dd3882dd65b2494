//! The vocabulary of all other folders: IDs, URLs and time; HTTP, DNS, TLS and disk operations as
//! data; and notes, the events for the log and the metrics.

pub mod digest;
pub mod disk;
pub mod dns;
pub mod error;
pub mod gate;
pub mod go_json;
pub mod happy_eyeballs;
pub(crate) mod hide;
pub mod http;
pub mod id;
pub(crate) mod json;
pub mod listen;
pub mod member;
pub mod note;
pub mod place;
pub(crate) mod reply;
pub mod rng;
pub(crate) mod scan;
pub mod secret;
pub(crate) mod span;
pub(crate) mod sparse;
pub mod time;
pub mod timer;
pub mod tls;
pub mod transfer;
pub(crate) mod tree;
pub mod url;
