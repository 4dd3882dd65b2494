//! Reads and writes files of bbolt, etcd's v3 database, independently of etcd's schema.

pub mod page;
pub mod read;
pub mod write;
