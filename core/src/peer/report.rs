//! The route at which a member reports its status to its peers. `api/diagnosis/relay.rs` has the body.

/// A member's own report, on the peer port.
pub const PEER_REPORT_PATH: &str = "/quorate/report";
