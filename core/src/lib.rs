//! The sans-I/O core of Quorate: events in, actions out. The I/O lives in the shell.
//!
//! The core makes all decisions: how a member starts, which member leads, what is committed, and
//! how to respond to a client. It cannot use a socket, file, clock, thread, runtime or source of
//! randomness: time, entropy and the result of every operation are inputs. So it is deterministic,
//! and every failure can be simulated and replayed from a seed.
//!
//! # What is promised
//!
//! The example below and `examples/driver.rs` keep compiling and running. All other items are public
//! for the daemon, the simulator and the fuzz targets, and may change with any release. rustdoc omits the
//! modules that a driver does not need, unless the feature `all-docs` is on.
//!
//! # Where to begin
//!
//! An [`Input`] enters at [`Node::handle`], and leaves [`Output`]s. A module imports only from those
//! above it in this table, and `api` does not import `node`.
//!
//! | module | contents |
//! |---|---|
//! | [`base`] | IDs, URLs, time and notes; disk operations, HTTP, DNS and TLS as data |
//! | `proto` | etcd's protobuf messages, and the bbolt file format |
//! | `raft` | decides who leads, and what is committed |
//! | [`state`] | the replicated state (keys, users, members), and the result of each log entry |
//! | `storage` | the files of a data directory: log, snapshots and checkpoints; also etcd's |
//! | `peer` | etcd's peer protocol |
//! | `discovery` | the client of a discovery service |
//! | [`config`] | one file for each topic, with its flags and their validation |
//! | [`interface`] | what a driver sees of a node: inputs, outputs, tasks and the view |
//! | `node` | decides how a process starts, and then runs it as a member or a proxy |
//! | `api` | decides how to respond to a client, and which requests need the node |
//! | `tools` | the logic of the subcommands, such as `explain`, `backup` and `restore` |
//!
//! # Driving a node
//!
//! A driver passes all new inputs to a [`Node`], then an [`Input::Wake`], and executes the
//! [`Output`]s in order. Without new inputs, it wakes the node at its [`deadline`](Node::deadline).
//! This is the whole loop:
//!
//! ```
//! use quorate_core::config::{Config, Settings};
//! use quorate_core::base::disk::{DiskError, DiskErrorKind, Op, OpOutput, OpResult};
//! use quorate_core::base::time::{Instant, Now, WallTime};
//! use quorate_core::{Input, Node, Output};
//!
//! /// Completes a disk operation on an empty disk that never fails.
//! fn execute(op: Op) -> Option<OpResult> {
//!     let (ticket, result) = match op {
//!         Op::List { ticket, .. } => (ticket, Ok(OpOutput::Entries(Vec::new()))),
//!         Op::Read { ticket, .. } => {
//!             let message = "no such file".to_string();
//!             (ticket, Err(DiskError { kind: DiskErrorKind::NotFound, message }))
//!         }
//!         Op::Lock { ticket }
//!         | Op::Preallocate { ticket, .. }
//!         | Op::Sync { ticket, .. }
//!         | Op::SyncDir { ticket, .. } => (ticket, Ok(OpOutput::Nothing)),
//!         _ => return None,
//!     };
//!     Some(OpResult { ticket, result })
//! }
//!
//! let settings = Settings::default().flag("name", "infra0");
//! let config = Config::validate(settings, [7; 32]).unwrap();
//! let mut now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(1_000_000_000) };
//! let mut node = Node::new(config, [1; 32], now);
//! let mut inputs = Vec::new();
//! let mut leader = None;
//!
//! while leader.is_none() {
//!     let mut outputs = Vec::new();
//!     for input in inputs.drain(..).chain([Input::Wake]) {
//!         node.handle(now, input, &mut outputs);
//!     }
//!     for output in outputs {
//!         match output {
//!             Output::Disk(op) => inputs.extend(execute(op).map(Input::Disk)),
//!             Output::Listen { .. } => inputs.push(Input::Listening { result: Ok(()) }),
//!             Output::Publish(view) => leader = view.leader,
//!             _ => {}
//!         }
//!     }
//!     if inputs.is_empty() {
//!         let (due, _why) = node.deadline().expect("it waits for something");
//!         now.mono = now.mono.max(due);
//!     }
//! }
//! assert_eq!(leader, node.inspect().map(|member| member.raft.id()));
//! ```
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;
// The models name this crate as the simulator does.
#[cfg(test)]
extern crate self as quorate_core;

#[macro_use]
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod planted;

#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod api;
pub mod base;
pub mod config;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod discovery;
pub mod interface;
#[cfg(test)]
#[allow(dead_code, reason = "some items are only for the simulator")]
#[path = "../models/mod.rs"]
mod models;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod node;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod peer;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod proto;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod raft;
pub mod state;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod storage;
#[cfg_attr(all(doc, not(feature = "all-docs")), doc(hidden))]
pub mod tools;

pub use crate::config::Config;
pub use crate::interface::{Input, Output};
pub use crate::node::Node;
