//! Endpoint selection and failover for clients of a cluster, such as `quorate ctl`.
//!
//! A client gets client URLs from its user, from [DNS](srv), or from the members themselves. Each
//! request goes to one of them, and fails over to the next.

mod endpoints;
pub mod srv;

pub use endpoints::{EndpointError, Endpoints, Failover};
