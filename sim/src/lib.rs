//! Deterministic simulation of Quorate clusters.
//!
//! `docs/testing.md` has the commands. This page says what the simulator models, and what it does
//! not.
//!
//! # In both worlds
//! - **Network**: delay, loss, partitions, cuts of one direction, isolated members.
//! - **Disks**: data is durable after a sync of its file, names after a sync of their directory. A
//!   loss of power keeps any subset of the rest and may tear one write; a kill keeps all that was
//!   written. Bits flip, and sectors are zeroed or misplaced, but only where the files prove that
//!   the data was durable: damage to the newest writes looks like a torn tail. Slow operations, full
//!   disks. Failed syncs of files and directories, after which the machine loses its power, or shows
//!   the next process data that never reaches the disk.
//! - **Processes**: kills and losses of power at any moment, of one member or all; graceful stops,
//!   pauses, late timers, slow encoding of snapshots.
//! - **Clocks**: monotonic clocks that drift, wall clocks that are wrong and jump.
//! - **Certificates** ([`external::certificates`]): expired, signed by an unknown authority, or for
//!   another host.
//! - **Names** ([`external::dns`]): SRV records and addresses that are late, partial or wrong,
//!   resolvers that fail or are silent. Each host has its own resolver.
//! - **Discovery** ([`external::discovery`]): a service that is slow or unreachable, forgets, lists
//!   members twice, or loses the answers to requests that it has carried out.
//! - **Operators**: wrong lists and tokens, wiped, swapped and older data directories, a second
//!   process with a member's flags, changes of the membership that collide.
//! - **Clients**: they lose answers, run out of patience, and go on at another member. Those of the v3
//!   API are in `lockstep` only.
//!
//! The `lockstep` world also repeats and reorders messages, but not proposals and snapshots: peers
//! speak over TCP, which repeats nothing, and Raft could not recognize the copy. `world` has TCP as
//! programs see it: retransmission timeouts, resets, half-closed connections, partial reads and
//! writes.
//!
//! # Runs without a verdict
//! - `stranded`: only members that have left knew of the last removal, so no quorum is left. etcd
//!   has the same risk with two members.
//! - `untold`: a member runs on an older copy of its directory, and no member is left that could
//!   tell it. It may break promises without knowing. At most 2 % of the swarm's runs may end so.
//!
//! # Not modelled
//! - In `lockstep`: HTTP, streams, TLS, the encoding of requests; syncs that are merged into one.
//! - In `world`: several threads; clients that speak TLS; clients of the v3 API.
//! - Members that lose their data before the cluster has formed, or before the log has their name;
//!   two processes with copies of one directory; older copies of so many directories that no quorum
//!   is left without them.
//! - Errors of the medium; `-force-new-cluster`, backups, `quorate join` and `-initial-cluster-form
//!   majority`. Tests of the core and of real processes cover those.
//! - A file system that makes a name durable together with its file.

#[cfg(all(feature = "world", not(madsim)))]
compile_error!(
    "sim needs --cfg madsim, which .cargo/config.toml sets: a RUSTFLAGS variable has overridden it"
);

mod clock;
mod convergence;
pub mod digests;
pub mod disk;
pub mod external;
mod hosts;
pub mod lockstep;
pub mod machine;
mod members;
mod network;
pub mod options;
pub mod oracle;
pub mod plan;
#[cfg(feature = "planted")]
pub mod planted;
pub mod record;
pub mod regression;
pub mod report;
pub mod results;
pub mod rng;
pub mod runner;
pub mod scenario;
pub mod shrink;
pub mod stats;
pub mod timeline;
pub mod workload;
#[cfg(feature = "world")]
pub mod world;
pub mod worlds;
