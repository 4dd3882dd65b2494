//! The contents of log entries, in etcd's encoding.

pub mod check;
pub mod command;
pub mod conf_change;
pub mod error;
mod fields;
pub(crate) mod raft_state;
pub(crate) mod raftpb;
pub mod redactor;
pub mod request;
pub mod safeguard;
