//! The flags for the data directory: its location, retention and quota.

use crate::config::Flag;
use crate::config::grammar::Grammar;

/// The storage flags.
pub const STORAGE: &[Flag] = &[
    Flag::text("data-dir", "DIR", "Path to the data directory (default: NAME.quorate)."),
    Flag::text(
        "wal-dir",
        "DIR",
        "Path to a separate directory for the log, such as one on another disk (default: inside \
         the data directory).",
    ),
    Flag::switch(
        "migrate-from-etcd",
        "Take over the data directory of a stopped member of etcd 3.5 to 3.7, and take its place in \
         the running cluster. It never forms a cluster, and counts beside -config-file too. A \
         member with its own data ignores this flag. A restore with it keeps the way back to etcd.",
    ),
    Flag::count(
        "snapshot-count",
        "10000",
        "Number of applied entries between two snapshots. Once they are larger than 64 KiB, they are \
         made less often: after 32 MiB of writes, or as much as the last one holds.",
    ),
    Flag::count(
        "snapshot-catchup-entries",
        "5000",
        "Number of log entries to keep in memory after a snapshot, so that a lagging follower can \
         catch up without one. At most 32 MiB of them are kept.",
    ),
    Flag::switch_on(
        "corrupt-check",
        "Compare the keys, leases and users of the members after each start and every hour. A member \
         that differs from the majority goes out of service.",
    ),
    Flag::count("max-snapshots", "3", "Number of snapshots to keep, at least 2; 0 keeps all."),
    Flag::count(
        "max-wals",
        "",
        "Number of log files to keep, even if they are no longer needed; 0 keeps all (default: \
         only needed files). Needed files are never deleted.",
    ),
    Flag::new(
        "quota-backend-bytes",
        "N",
        Grammar::Integer,
        "0",
        "Maximum size of the store, in bytes. Writes that would exceed it are refused. 0 means a \
         quarter of the file system with the data directory, up to 64 GiB, or of the usable memory if that is \
         more and fits on the disk; a negative number means no limit. \
         In any case, the part of the store that stays in \
         memory may take 40 percent of the usable memory.",
    ),
];
