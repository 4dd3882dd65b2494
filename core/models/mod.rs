//! Naive models of the two stores, and a generator of v3 requests.
//!
//! The core's unit tests and the simulator both compile these files, so they use only the core's
//! public items. They share no logic with the code that they check.

pub(crate) mod keyspace;
pub(crate) mod requests;
pub(crate) mod store;
pub(crate) mod validation;
