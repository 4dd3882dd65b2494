//! How a client of a cluster chooses whom to ask.
//!
//! It knows some client URLs: from its user, from [DNS](srv), or from the members themselves. A
//! request goes to one of them, and to the next one if that has failed.

mod endpoints;
pub mod srv;

pub use endpoints::{EndpointError, Endpoints, Failover};
