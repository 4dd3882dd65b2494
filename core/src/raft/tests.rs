//! Tests of Raft on a scripted network and scripted disks.

mod changes;
mod commits;
mod elections;
mod eligibility;
mod harness;
mod integrity;
mod links;
mod reads;
mod releases;
mod replication;
