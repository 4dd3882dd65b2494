//! The replicated state of the v3 API: keys and leases, users and roles, and alarms.

pub mod alarms;
pub mod auth;
pub mod keyspace;
