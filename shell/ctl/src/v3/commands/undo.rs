//! The commands `history` and `revert`, which `etcdctl` lacks.

use super::flags::{IDENTITY, PREFIX};
use crate::args::ArgKind::Key;
use crate::args::FlagKind::{Integer, Switch, Text};
use crate::args::{Command, Flag};
use crate::commands::{command, flag};

const FAILED: (u8, &str) = (1, "The command has failed, or a flag is unknown or malformed.");
const NO_LOGIN: (u8, &str) = (2, "The login has failed.");
const BAD_FORMAT: (u8, &str) = (4, "The output format is not supported.");
const UNWRITABLE: (u8, &str) = (6, "The output cannot be written.");
const BAD_ARGUMENTS: (u8, &str) = (128, "The arguments do not fit the command.");
const BROKEN_PIPE: (u8, &str) = (141, "The reader has closed the pipe.");

const SEGMENT: Flag =
    flag(&["segment"], Text(""), "only keys with this part between slashes, such as a namespace");
const HISTORY_FLAGS: [Flag; 6] = [
    PREFIX,
    SEGMENT,
    flag(&["rev"], Integer(""), "begin at this revision"),
    flag(&["from"], Text(""), "read this backup, directory or bucket; a continuous one has times"),
    IDENTITY,
    flag(&["deletions"], Integer(""), "list only the revisions that deleted at least so many keys"),
];
const REVERT_FLAGS: [Flag; 11] = [
    PREFIX,
    SEGMENT,
    flag(&["rev"], Integer(""), "the revision to return to"),
    flag(&["from"], Text(""), "read the keys from this backup, snapshot, directory or bucket"),
    IDENTITY,
    flag(&["time"], Text(""), "the time to return to, such as 2026-01-31T12:00:00Z; needs --from"),
    flag(&["deleted-only"], Switch, "only create missing keys; change and delete none"),
    flag(&["drop-leases"], Switch, "write a key whose lease is gone without one; it never expires"),
    flag(
        &["other-cluster"],
        Switch,
        "accept a backup of another cluster, or from before a restore",
    ),
    flag(&["dry-run"], Switch, "list every change, and write nothing"),
    flag(&["yes", "y"], Switch, "do not ask; needed without a terminal"),
];

pub(super) static COMMANDS: [Command; 2] = [
    Command {
        description: "Each line has a revision, PUT or DELETE, the key, and the start of its value.\n   \
                      -w json prints whole values.",
        statuses: &[
            (0, "The changes are listed."),
            FAILED,
            NO_LOGIN,
            BAD_FORMAT,
            (5, "The list is incomplete."),
            UNWRITABLE,
            BAD_ARGUMENTS,
            BROKEN_PIPE,
        ],
        ..command(
            "history",
            "list the changes of keys since the last compaction, or in a backup",
            "<key>",
            &[Key],
            &HISTORY_FLAGS,
        )
    },
    Command {
        description: "It shows the changes, and asks before it writes. It never overwrites a \
                      concurrent write, and an interrupted run can be repeated.",
        statuses: &[
            (0, "The keys are reverted, or --dry-run has listed them."),
            FAILED,
            NO_LOGIN,
            (3, "Keys were skipped, or have not stayed."),
            BAD_FORMAT,
            UNWRITABLE,
            BAD_ARGUMENTS,
            BROKEN_PIPE,
        ],
        ..command(
            "revert",
            "return keys to an earlier revision, or to a backup",
            "<key>",
            &[Key],
            &REVERT_FLAGS,
        )
    },
];
