//! The table of the commands of `etcdctl` for v3.

mod flags;
pub(super) mod migrate;
mod undo;

pub(crate) use flags::GLOBAL_FLAGS;

use crate::ProgramName;
use crate::args::ArgKind::{File, Key, Lease, Member, Role, Text, User};
use crate::args::Command;
use crate::commands::{command, find, group};

/// Returns the remedies, if `name` is a command of etcd's tools that `program` lacks.
pub(super) fn unsupported(program: ProgramName, name: &str) -> Option<Vec<String>> {
    let original = "use etcdctl from a release of etcd, which works with Quorate".to_owned();
    Some(match name {
        "check" => vec![original],
        "make-mirror" => {
            let client = if program.is_of_etcd() { "etcdctl" } else { "quorate ctl --api 3" };
            vec![original, format!("for one copy, use '{client} export' and '{client} import'")]
        }
        "completion" => vec!["use 'quorate completions SHELL'".to_owned()],
        "migrate" if program.is_of_etcd() => vec![
            "that command rewrites etcd's own database, and this program is Quorate, which \
             upgrades its files by itself"
                .to_owned(),
            "for a data directory of etcd, use that command from a release of etcd".to_owned(),
            "to move a cluster from etcd to Quorate, run 'quorate migrate check'".to_owned(),
        ],
        _ => return None,
    })
}

/// Every command, in the order of the help.
pub(crate) static COMMANDS: [Command; 20] = [
    Command {
        description: "Without <value>, the value is the standard input. Put '--' before a value \
                      that begins with a dash.",
        ..command("put", "write a key", "<key> [value]", &[Key, Text], &flags::PUT)
    },
    command("get", "read a key, or a range of keys", "<key> [range_end]", &[Key, Key], &flags::GET),
    command(
        "del",
        "delete a key, or a range of keys",
        "<key> [range_end]",
        &[Key, Key],
        &flags::DEL,
    ),
    Command {
        description: "The standard input has three sections, each ended by an empty line: \
                      comparisons,\n   the requests if all of them hold, and the requests \
                      otherwise.\n\n   value(\"size\") = \"3\"\n\n   put size 4\n\n   get size\n\n   \
                      Compare value, version, create, mod or lease with =, !=, < or >. Requests \
                      are put, get and del.",
        ..command("txn", "run several requests atomically", " ", &[], &flags::TXN)
    },
    Command {
        description: "The command runs for each event, with the variables ETCD_WATCH_REVISION,\n   \
                      ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE.",
        ..command(
            "watch",
            "print each change of a key, or of a range of keys",
            "<key> [range_end] [-- command [args...]]",
            &[Key, Key],
            &flags::WATCH,
        )
    },
    Command {
        aliases: &["compact"],
        ..command(
            "compaction",
            "discard the history before a revision",
            "<revision>",
            &[Text],
            &flags::COMPACTION,
        )
    },
    group("lease", "grant, renew and revoke leases, which give keys a TTL", &LEASE),
    Command {
        description: "With a command, the lock is held while it runs; it gets the variables \
                      ETCD_LOCK_KEY and\n   ETCD_LOCK_REV, and is stopped if the lock is lost. Otherwise, the lock is held \
                      until CTRL+C.",
        ..command("lock", "acquire a lock", "<name> [-- command [args...]]", &[Text], &flags::LOCK)
    },
    command(
        "elect",
        "campaign in an election, or observe it",
        "<name> [proposal]",
        &[Text, Text],
        &flags::ELECT,
    ),
    group("member", "list, add, promote, update and remove members", &MEMBER),
    group("endpoint", "query the health, status or hash of each endpoint", &ENDPOINT),
    group(
        "alarm",
        "list and disarm alarms",
        &[
            command("list", "list all alarms", " ", &[], &[]),
            command("disarm", "disarm all alarms", " ", &[], &[]),
        ],
    ),
    group("snapshot", "save, inspect and restore snapshots in etcd's format", &SNAPSHOT),
    command("move-leader", "transfer leadership to a member", "<memberID or name>", &[Member], &[]),
    command("defrag", "defragment the storage of each endpoint", " ", &[], &flags::DEFRAG),
    group(
        "downgrade",
        "validate, enable and cancel a downgrade of an etcd cluster",
        &[
            command("validate", "check that a downgrade is possible", "<version>", &[Text], &[]),
            command("enable", "begin a downgrade", "<version>", &[Text], &[]),
            command("cancel", "cancel the downgrade", " ", &[], &[]),
        ],
    ),
    group("user", "manage users", &USER),
    group("role", "manage roles and their permissions", &ROLE),
    group(
        "auth",
        "enable and disable authentication",
        &[
            command("enable", "enable authentication", " ", &[], &[flags::CREATE_ROOT]),
            command("disable", "disable authentication", " ", &[], &[]),
            command("status", "show whether authentication is enabled", " ", &[], &[]),
        ],
    ),
    command("version", "print the version of this client", " ", &[], &[]),
];

/// Unlike in `quorate ctl status`, `-w` selects the format, as it does for the other commands.
static STATUS: Command = Command {
    statuses: &[
        (0, "The cluster is healthy."),
        (1, "A flag is unknown or malformed."),
        (4, "The output format is not supported."),
        (5, "The cluster is unhealthy, or cannot be reached."),
        (128, "A connection flag or its variable is invalid."),
    ],
    ..command(
        "status",
        "show whether the cluster is healthy, and if not, why",
        " ",
        &[],
        &flags::STATUS,
    )
};

/// The commands that exist only under etcd's names. Only `etcdutl` has the second.
static ETCD_COMMANDS: [Command; 2] = [
    command("completion", "print the completions for a shell", "<shell>", &[Text], &[]),
    command(
        "hashkv",
        "show the hash of a file's key history",
        "<file>",
        &[File],
        &[flags::HASH_REV],
    ),
];

/// The commands that only this program has. No prefix selects them.
pub(super) fn extra_commands(program: ProgramName) -> Vec<&'static Command> {
    match program {
        ProgramName::Quorate => binary_commands().collect(),
        ProgramName::QuorateCtl => Vec::new(),
        ProgramName::Etcdctl => vec![&ETCD_COMMANDS[0]],
        ProgramName::Etcdutl => ETCD_COMMANDS.iter().collect(),
    }
}

/// The commands in the help and the completions of `etcdctl` or `etcdutl`.
pub(crate) fn listed_commands(program: ProgramName) -> impl Iterator<Item = &'static Command> {
    let is_listed = move |command: &&Command| {
        program != ProgramName::Etcdutl || matches!(command.name, "snapshot" | "version")
    };
    COMMANDS.iter().filter(is_listed).chain(extra_commands(program))
}

/// Whether `quorate NAME` is a client command that `etcdctl` lacks.
pub(crate) fn is_own_command(name: &str) -> bool {
    binary_commands().any(|command| command.name == name) && find(&COMMANDS, name).is_none()
}

/// The commands that follow `quorate` directly. The binary has a `version` of its own.
pub(crate) fn binary_commands() -> impl Iterator<Item = &'static Command> {
    COMMANDS
        .iter()
        .filter(|command| command.name != "version")
        .chain([&STATUS])
        .chain(&undo::COMMANDS)
}

const LEASE: [Command; 5] = [
    command("grant", "create a lease", "<ttl in seconds>", &[Text], &[]),
    command("revoke", "revoke a lease, and delete its keys", "<leaseID>", &[Lease], &[]),
    command("timetolive", "show the remaining TTL", "<leaseID>", &[Lease], &flags::TIME_TO_LIVE),
    command("list", "list all leases", " ", &[], &[]),
    command("keep-alive", "renew a lease until CTRL+C", "<leaseID>", &[Lease], &flags::KEEP_ALIVE),
];

const MEMBER: [Command; 7] = [
    command("list", "list all members", " ", &[], &[flags::CONSISTENCY]),
    command("add", "add a member", "<name>", &[Text], &[flags::PEER_URLS, flags::LEARNER]),
    command("promote", "promote a learner to a voter", "<memberID>", &[Member], &[]),
    command("update", "change a member's peer URLs", "<memberID>", &[Member], &[flags::PEER_URLS]),
    command("remove", "remove a member", "<memberID or name>", &[Member], &[]),
    command(
        "sync",
        "add or remove members, to leave exactly these",
        "<peerURL>...",
        &[Text],
        &flags::SYNC,
    ),
    Command {
        description: "The other voters must be a quorum, with current logs and with links in both \
                      directions.\n   Without a name, the member is the one at the only endpoint.",
        statuses: &[
            (0, "The member may stop."),
            (1, "A flag is unknown or malformed."),
            (4, "The output format is not supported."),
            (5, "The member must keep running, or the cluster cannot be reached."),
            (128, "No member has this name or ID, or a connection flag is invalid."),
        ],
        ..command(
            "can-stop",
            "check that the cluster keeps its quorum without a member",
            "[memberID or name]",
            &[Member],
            &[flags::WAIT],
        )
    },
];

const ENDPOINT: [Command; 3] = [
    command("health", "check that each endpoint serves a read", " ", &[], &[flags::CLUSTER]),
    command("status", "show the status of each endpoint", " ", &[], &[flags::CLUSTER]),
    command("hashkv", "show each endpoint's hash of the key history", " ", &[], &flags::HASH_KV),
];

const SNAPSHOT: [Command; 3] = [
    command("save", "save a snapshot of one endpoint", "<file>", &[File], &flags::SAVE),
    command("status", "show the hash, revision, keys and size of a file", "<file>", &[File], &[]),
    command("restore", "create a data directory from a file", "<file>", &[File], &flags::RESTORE),
];

const USER: [Command; 8] = [
    command("add", "add a user", "<user>[:<password>]", &[Text], &flags::USER_ADD),
    command(
        "add-backup",
        "add or update a user who can only back up",
        "<user>[:<password>]",
        &[Text],
        &flags::USER_ADD,
    ),
    command("get", "show the roles of a user", "<user>", &[User], &flags::USER_GET),
    command("list", "list all users", " ", &[], &[]),
    command("delete", "delete a user", "<user>", &[User], &[]),
    command("passwd", "change the password of a user", "<user>", &[User], &[flags::ASK_PASSWORD]),
    command("grant-role", "grant a role to a user", "<user> <role>", &[User, Role], &[]),
    command("revoke-role", "revoke a role from a user", "<user> <role>", &[User, Role], &[]),
];

const ROLE: [Command; 6] = [
    command("add", "add a role", "<role>", &[Text], &[]),
    command("get", "show the permissions of a role", "<role>", &[Role], &[]),
    command("list", "list all roles", " ", &[], &[]),
    command("delete", "delete a role", "<role>", &[Role], &[]),
    command(
        "grant-permission",
        "permit a role to use a key, or a range of keys",
        "<role> <read|write|readwrite> <key> [range_end]",
        &[Role, Text, Key, Key],
        &flags::KEY_RANGE,
    ),
    command(
        "revoke-permission",
        "revoke a permission from a role",
        "<role> <key> [range_end]",
        &[Role, Key, Key],
        &flags::KEY_RANGE,
    ),
];
