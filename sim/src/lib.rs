//! Deterministic simulation of Quorate clusters.
//!
//! `docs/internals/simulation.md` has the commands. This page lists what the simulator models and
//! what it omits. There are three *worlds*: [`lockstep`](worlds::lockstep) drives the core alone,
//! `world` also runs the driver, and `migration` adds models of etcd members to `lockstep`. The
//! faults of a run come from a random [`plan`](scenario::plan), or from a
//! [`script`](worlds::script).
//!
//! `docs/internals/mechanisms.md` describes the mechanisms under test.
//!
//! Each folder imports only from those above it:
//!
//! | folder | contents |
//! |---|---|
//! | [`rng`], [`options`] | the random numbers and the options that a seed yields |
//! | [`environment`] | clocks, disks, the network, outside services, etcd members |
//! | [`scenario`] | the input of a run: its options and its fault plan |
//! | [`report`] | the output of a run: trace, counters, violation |
//! | [`oracles`] | the checks of invariants |
//! | [`workloads`] | what clients request |
//! | [`worlds`] | the event loops that connect all these to members |
//! | [`runner`] | many runs: swarms, shrinking, timelines, the search for planted bugs |
//!
//! # In `lockstep` and `world`
//! - **Network**: delay, loss, partitions, one-way cuts, isolated members. In `lockstep`, proxies that
//!   forbid the streams to a stopped member.
//! - **Disks**: data is durable after a sync of its file, names after a sync of their directory. A
//!   power loss keeps any subset of the rest and may tear one write by sectors; a kill keeps all
//!   writes. Bits flip, sectors are zeroed or misplaced, and pages are lost or garbled, anywhere in the
//!   written part of a file. Slow operations, full disks.
//!   Failed syncs of files and directories, after which the machine loses power, or the next
//!   process reads data that never reaches the disk.
//! - **Damage** to the files and the mapped values of running and stopped members, which they must
//!   repair. It hits any file of a member that the cluster can spare, and the files of all members as
//!   long as each record and entry keeps a copy. A zeroed end of the log that nothing proves durable
//!   counts as an older copy. `verify` and `salvage` read the directories before starts.
//! - **Processes**: kills and power losses at any moment, of one member or all; graceful stops,
//!   pauses, late timers, slow encoding of snapshots, background tasks that panic.
//! - **Hosts**: each process gets flags, and probes its host with the daemon's code. Memory and disk
//!   sizes differ, and in runs with a full store they may be its limit. Directories have either
//!   layout, with its locks and its guard. `-wal-dir` is on the same disk.
//! - **Clocks**: monotonic clocks that drift, wall clocks that are skewed and jump.
//! - **Certificates** ([`environment::certificates`]): expired, from an unknown CA, or for another
//!   host.
//! - **DNS** ([`environment::dns`]): SRV records and addresses that are late, partial or wrong,
//!   resolvers that fail or time out. Each host has its own resolver.
//! - **Operators**: wrong member lists and tokens; wiped, swapped and restored data directories; a
//!   second process with a member's flags; conflicting membership changes. They read the status
//!   among faults. If no quorum is left at the end, they follow its first remedy.
//! - **An orchestrator** for members with `-auto-join`: scaling, with and without `member add`; lost,
//!   damaged and retained volumes; second pods, also with another name or token. A removed or
//!   damaged node gets its successor, as in the daemon.
//! - **Volume snapshots** of all members, from different moments, when the other faults end.
//! - **Firewalls**, in `lockstep`: a joiner that can only dial out, or a voter that cannot dial another.
//! - **Clients**: they lose responses, time out, and continue at another member.
//! - **A continuous backup** (the options `backup_…`): the follower loses responses, falls out of small
//!   feeds, and is killed or loses power in any file operation. Its operator restores it to random
//!   points, damages copies of it, and starts a member on a restored directory.
//! - **Unequal members**: quotas, request limits and internal limits differ between processes. In
//!   `lockstep`, one member may report an older release for a while.
//! - **Large stores and requests**: low thresholds lead small ones into their paths, which
//!   [`report::paths`] counts. Tasks apply slowly, and in `world` scans wait for memory.
//! - **Triggers**: crashes, pauses, isolations and disk faults at, or just after, any kind of note,
//!   message, call or disk operation. [`report::branches`] counts the paths of boot and recovery.
//!
//! `lockstep` also duplicates and reorders messages, but never duplicates proposals or snapshots:
//! peers use TCP, which duplicates nothing, and Raft could not detect the copy. `world` models TCP
//! as programs see it: retransmission timeouts, resets, half-closed connections, partial reads and
//! writes. Its v3 clients use gRPC with small flow-control windows, and the JSON gateway.
//!
//! # In the bootstrap runs of `world`
//! - **Deployments**: lists, SRV records and both discovery protocols; proxies and surplus members; names,
//!   aliases, IPv6, several URLs and shared machines; flags, variables, and the flags of etcd 0.4.
//! - **Discovery** ([`environment::discovery`]): a service that is slow or unreachable, drops
//!   registrations, lists members twice, or loses the responses to requests that took effect. A v3
//!   service also restarts, compacts its history, lets logins expire, and has a dead endpoint. In some
//!   runs the service is a Quorate cluster, with the faults of any member.
//! - Triggers, failed syncs, reset connections and the faults of DNS, until the routines begin.
//!
//! # After the faults, in `lockstep`
//! The converged cluster meets *neighbours*: processes in its network that are not its members. They
//! run in a second world, so that the cluster stays under all oracles.
//! - **Clones**: a copy of a member's directory starts under a new name and new URLs.
//! - **Addresses that change hands**: the founders of another cluster list a member's address, or a
//!   sole founder starts at it.
//! - **A client** with a certificate of the peers' CA starts with `-auto-join` while auth is on.
//! - **Late mounts**: the founders form an empty cluster, and the real volumes return one by one.
//! - **A restore** on one member, which grows to three and then loses its founder's disk. The oracles
//!   that need a log from its first entry do not check that cluster.
//!
//! # In `migration`
//! - **etcd 3.5 to 3.7**: their entries, apply rules, leases, tokens, peer routes, corruption
//!   checks, snapshots and data directories. `environment/etcd.rs` lists where the model differs from etcd.
//! - **An operator** who adds, promotes and removes members of both kinds, starts Quorate on etcd's
//!   directory, moves the leader, and finishes the migration. etcd tries to start on that directory
//!   after each change of its entries, and after each crash.
//! - **v3 clients** at both kinds: transactions, leases, compactions, logins, users and alarms.
//! - The faults of `lockstep` for the network, processes and clocks, and its triggers. Quorate's
//!   members also get those for disks, in the middle of a takeover too. The operator replaces a
//!   member whose data is damaged.
//!
//! # Excuses
//! [`report::excuses`] lists all that the oracles let pass. `docs/operate/failures.md` describes the
//! limits among them for operators.
//!
//! # Not modelled
//! - In `lockstep`: HTTP, streams, TLS, the encoding of requests; merged syncs; the metrics and the
//!   linearizable read that the status asks for.
//! - In `world`: several threads; TLS for clients; WebSockets, gzip and `Snapshot`
//!   streams; members of older releases.
//! - In bootstrap runs: damaged files; network faults during a recovery; configuration files; TLS for v3
//!   discovery or through `-discovery-proxy`; search domains; the daemon's code that binds addresses.
//! - Certificates at the client port, v2 writes to a full store; wide clients together with tenants. The
//!   permissions of v2 users, JWTs and `Observe`: unit and process tests cover those. A forced
//!   start removes members only after the faults have ended.
//! - In `migration`: disk faults of etcd's members, and damage to the files that a takeover reads;
//!   wiped, swapped or restored directories; TLS, JWTs and v2 clients; etcd's own Raft, its
//!   lease checkpoints, upgrades and downgrades; etcd 3.4 and earlier.
//! - Neighbours among other faults, or in `world`; several forced starts at once.
//! - A second pod that starts while its original is out of reach, and the only listed pod with data.
//! - Members that lose their data before the cluster has formed;
//!   two processes with the same flags on copies of one directory;
//!   older copies of a majority among other faults, or before the newest copy has started.
//! - The operator looks for no newer data with `salvage` or `backup -local` before a forced start, and
//!   reads no exit message: if no member responds, it starts them all.
//! - Damage to the files of a single member; the daemon's code that turns unreadable pages into zeros.
//! - Backups with a login, with `-local` or with `-keep`; errors of the backup's own disk; a restore
//!   while the follower writes; a restore on several members.
//! - Media errors; failed renames; copy-on-write disks; files of mixed or later formats; `quorate join`;
//!   a `-wal-dir` that is lost alone. Tests of the core and of real processes cover those.
//! - A client memory budget that refuses requests. Some thresholds are constants that no run reaches:
//!   those of forwarded renewals, merged roles, inline HTTP/2 streams, the chunks of snapshot files,
//!   and the segments of the state that a repair adopts from a peer.
//! - With `-auto-join`: members without the flag, manual learners, changed peer URLs, a pod's new
//!   address behind its name, and the loss of all listed volumes.
//! - Files that `-max-wals` and `-max-snapshots` retain beyond those that a start reads.
//! - A file system that makes a name durable together with its file.

#[cfg(all(feature = "world", not(madsim)))]
compile_error!(
    "sim needs --cfg madsim, which .cargo/config.toml sets: a RUSTFLAGS variable has overridden it"
);

pub mod environment;
#[path = "../../core/models/mod.rs"]
mod models;
pub mod options;
pub mod oracles;
pub mod report;
pub mod rng;
pub mod runner;
pub mod scenario;
#[cfg(all(test, feature = "world"))]
mod tour;
pub mod workloads;
pub mod worlds;
