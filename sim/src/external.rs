//! What members meet outside their cluster: name servers, a discovery service, and the certificates
//! of other hosts.
//!
//! These are pure models: time and chance are arguments. So every world can use them.

pub mod certificates;
pub mod discovery;
pub mod dns;
