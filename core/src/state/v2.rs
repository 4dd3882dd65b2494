//! The replicated state of the v2 API: the store, and the users and roles inside it.

pub mod auth;
pub mod store;
