//! The sans-I/O core of Quorate: events in, actions out. The I/O lives in the shell.
//!
//! The core makes all decisions: how a member starts, who leads, what is committed, what a key
//! holds, what a client is told. It cannot name a socket, a file, a clock, a thread, a runtime or a
//! source of randomness: time, chance and the result of every effect are inputs. So every failure
//! can be simulated, replayed from a seed and explained.
//!
//! # Driving a node
//!
//! A driver passes all new inputs to a [`Node`], then an [`Input::Wake`], and carries out the
//! [`Output`]s in order. Without new inputs, it wakes the node at its [`deadline`](Node::deadline).
//! This is the whole loop:
//!
//! ```
//! use quorate_core::config::{Config, Settings};
//! use quorate_core::base::disk::{DiskError, DiskErrorKind, Done, Found, Op};
//! use quorate_core::base::time::{Instant, Now, Wall};
//! use quorate_core::{Input, Node, Output};
//!
//! /// Answers a disk operation as an empty disk that never fails would.
//! fn carry_out(op: Op) -> Option<Done> {
//!     let (ticket, found) = match op {
//!         Op::List { ticket, .. } => (ticket, Ok(Found::Entries(Vec::new()))),
//!         Op::Read { ticket, .. } => {
//!             let message = "no such file".to_string();
//!             (ticket, Err(DiskError { kind: DiskErrorKind::NotFound, message }))
//!         }
//!         Op::Lock { ticket }
//!         | Op::Preallocate { ticket, .. }
//!         | Op::Sync { ticket, .. }
//!         | Op::SyncDir { ticket, .. } => (ticket, Ok(Found::Nothing)),
//!         _ => return None,
//!     };
//!     Some(Done { ticket, result: found })
//! }
//!
//! let settings = Settings::default().flag("name", "infra0");
//! let config = Config::validate(settings, [7; 32]).unwrap();
//! let mut now = Now { mono: Instant::default(), wall: Wall::from_unix_nanos(1_000_000_000) };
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
//!             Output::Disk(op) => inputs.extend(carry_out(op).map(Input::Disk)),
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
//! assert_eq!(leader, node.inspect().map(|inside| inside.raft.id()));
//! ```
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
pub mod planted;

pub mod api;
pub mod base;
#[doc(hidden)]
#[rustfmt::skip]
pub mod compat;
pub mod config;
pub mod discovery;
pub mod interface;
pub mod node;
pub mod peer;
pub mod proto;
pub mod raft;
pub mod state;
pub mod storage;
pub mod tools;

#[doc(hidden)]
pub use crate::compat::root::*;
pub use crate::config::Config;
pub use crate::interface::input::Input;
pub use crate::interface::output::Output;
pub use crate::node::Node;
