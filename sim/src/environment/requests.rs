//! The requests of simulated v2 clients, and their outcomes.

pub mod v3;

use quorate_core::interface::IndexStamp;
use quorate_core::state::v2::store::{self, Command, Verb, Watch};

/// A client's request.
#[derive(Clone, Debug)]
pub enum V2Op {
    /// A write or a quorum read.
    Keys(Command),
    /// A non-quorum read, which the member serves locally.
    Read(Command),
    /// A watch.
    Watch(Watch),
}

/// The outcome of a request. Nearly all outcomes are responses, so boxing them would save nothing.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)]
pub enum Outcome {
    /// The member responded.
    Answered {
        /// The event, or the store's error.
        result: Result<store::StoreEvent, store::StoreError>,
        /// The indexes.
        stamp: IndexStamp,
    },
    /// The request certainly had no effect.
    Refused,
    /// The client never learned the outcome.
    Unknown,
}

/// The HTTP method of a command.
pub fn method(verb: Verb) -> &'static str {
    match verb {
        Verb::Put => "PUT",
        Verb::Post => "POST",
        Verb::Delete => "DELETE",
        _ => "GET",
    }
}
