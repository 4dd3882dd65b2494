//! Models of the services outside a cluster: DNS, a discovery service, and TLS certificates.
//!
//! The models are pure: time and randomness are arguments. So both worlds can use them.

pub mod certificates;
pub mod discovery;
pub mod dns;
