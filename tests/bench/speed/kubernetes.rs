//! A workload in the shape of kube-apiserver's, which checks every response.
//!
//! The store has 200 resources, each under a prefix with one watch that asks for `prev_kv`. Every
//! write is a compare-and-put. A quarter of the writes update small Lease objects, and the others
//! update objects of 1 to 8 KiB. One request in a thousand reads a page of a list. A run may begin
//! with a compaction of the history before it.

mod lists;
mod objects;
mod run;
mod watches;

pub(crate) use objects::{Objects, prefix_range};
pub(crate) use run::{Pace, create_objects, run, run_while};
