//! Files of bbolt, the database in which etcd keeps the data of the v3 API.
//!
//! [`page`] has the format. Nothing here knows what etcd stores.

pub mod page;
pub mod read;
pub mod write;
