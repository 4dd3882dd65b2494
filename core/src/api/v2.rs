//! etcd's v2 API: parses HTTP requests, and renders responses byte for byte as etcd does.

pub mod auth;
pub mod error;
#[cfg(test)]
pub(crate) mod fixture;
pub(crate) mod form;
pub mod keys;
mod media;
pub mod members;
pub mod read;
pub mod render;
pub mod stats;
#[cfg(test)]
mod tests;
pub mod write_time;
