//! Imports the data directory of a stopped member of etcd 2.0 to 3.7.
//!
//! This migration needs no running cluster. The member keeps its identity, its log, the keys of
//! both APIs and everything that it had acknowledged, with the same IDs and indexes. etcd's own
//! files are never modified.
//!
//! ```text
//!   etcd's files ─▶ EtcdDirReader ─▶ ImportedMember ─▶ a data directory, or compare
//! ```

mod compare;

pub use crate::storage::etcd_dir::{
    EtcdDirReader, EtcdFile, EtcdLayout, EtcdSubdir, EtcdTornTail, ImportedMember, LAYOUTS,
    V3ImportSummary,
};
pub use compare::{ImportComparison, compare, compare_with_state};
