//! Endpoint selection and failover for clients of a cluster, such as `quorate ctl`.
//!
//! A client gets client URLs from its user, from [DNS](srv), or from the members themselves. Each
//! request goes to one of them, and fails over to the next.

mod endpoints;
pub mod srv;
mod transport;

pub use endpoints::{EndpointError, Endpoints, Failover};
pub use transport::{check_endpoints_beside_ca, is_downgrade};
