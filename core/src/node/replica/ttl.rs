//! What expires?
//!
//! - [`expiry`] expires v2 keys by the leader's clock.
//! - [`leases`] expires and renews v3 leases.
//! - [`sessions`] expires the sessions of simple tokens.
//! - [`etcd_ttls`] has the TTLs that each member of a migrating cluster decides for itself.

pub(super) mod etcd_ttls;
pub(super) mod expiry;
pub(super) mod leases;
pub(super) mod sessions;
