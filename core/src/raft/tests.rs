//! Raft over a network and disks that do what the test says, and nothing else.

mod changes;
mod commits;
mod elections;
mod harness;
mod integrity;
mod links;
mod reads;
mod releases;
mod replication;
