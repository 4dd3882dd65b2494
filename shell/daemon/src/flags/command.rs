//! Defines the subcommands and their flags, for parsing, help, completions and the manual page.

use clap::builder::EnumValueParser;
use clap::{Arg, ArgAction, Command};
use clap_complete::Shell;
use quorate_core::config::flags;
use quorate_core::config::grammar::Grammar;
use quorate_core::config::{Flag, Scope};

use super::connection::connection_flags;

/// The member flags that `quorate dev` accepts.
const DEV_MEMBER_FLAGS: [&str; 7] =
    ["log-level", "debug", "log-outputs", "log-output", "log-format", "logger", "help"];

static DEV_FLAGS: [Flag; 1] =
    [Flag::new("dir", "DIR", Grammar::Text, "quorate-dev", "Directory for the members' data.")];

static IMPORT_FLAGS: [Flag; 5] = [
    Flag::new(
        "from",
        "DIR",
        Grammar::Text,
        "",
        "Data directory of a stopped member of etcd 2.0 to 3.7. It is not changed.",
    ),
    Flag::new(
        "from-wal-dir",
        "DIR",
        Grammar::Text,
        "",
        "The -wal-dir of that member, if it has one.",
    ),
    Flag::new(
        "data-dir",
        "DIR",
        Grammar::Text,
        "default.quorate",
        "Data directory to create. If it exists, it must be empty.",
    ),
    Flag::new(
        "wal-dir",
        "DIR",
        Grammar::Text,
        "",
        "The -wal-dir of the new member, if it will have one. If it exists, it must be empty.",
    ),
    Flag::new(
        "check",
        "",
        Grammar::Bool,
        "false",
        "Only compare the two directories, and write nothing.",
    ),
];

/// The member flags that `quorate backup` accepts.
const BACKUP_MEMBER_FLAGS: [&str; 4] = ["cert-file", "key-file", "trusted-ca-file", "help"];

/// A deletion on Friday can still be undone on Monday.
pub(crate) const DEFAULT_KEEP_FOR: &str = "3d";

const WRITE_OUT: Flag = Flag::new(
    "write-out",
    "FORMAT",
    Grammar::Text,
    "simple",
    "Format of the output: simple or json. -w is short for it.",
);

static BACKUP_FLAGS: [Flag; 10] = [
    Flag::new(
        "endpoints",
        "URLS",
        Grammar::Text,
        "http://127.0.0.1:2379",
        "List of client URLs of members, http://[USER:PASSWORD@]HOST:PORT, separated by commas. \
         The first one that sends a backup is enough. To keep a password off the command line, set \
         the variable QUORATE_BACKUP_USER to USER:PASSWORD.",
    ),
    Flag::new(
        "to",
        "FILE",
        Grammar::Text,
        "",
        "File to write, s3://BUCKET/KEY, or - for standard output. It must not exist yet. Only its owner \
         can read a file.",
    ),
    Flag::new(
        "to-dir",
        "DIR",
        Grammar::Text,
        "",
        "Directory or s3://BUCKET/PREFIX in which to write a file with a number and the date in its \
         name, instead of -to.",
    ),
    Flag::new(
        "keep",
        "N",
        Grammar::Number,
        "0",
        "Once the new backup is verified, delete all but the last N backups of this cluster in \
         -to-dir. 0 keeps all.",
    ),
    Flag::new(
        "follow",
        "",
        Grammar::Bool,
        "false",
        "Keep running, and store each change in -to-dir, so that any revision can be restored.",
    ),
    Flag::new(
        "keep-for",
        "TIME",
        Grammar::Text,
        DEFAULT_KEEP_FOR,
        "With -follow, delete the files that no state of this age needs, such as 12h. 0 keeps all.",
    ),
    Flag::new(
        "local",
        "",
        Grammar::Bool,
        "false",
        "Back up what one member has, without confirming it with the others. Use it if there is no \
         quorum.",
    ),
    Flag::new(
        "recipient",
        "KEY",
        Grammar::Text,
        "",
        "Encrypt for this public key of age. Repeat the flag for several keys; each can decrypt.",
    ),
    Flag::new(
        "unencrypted",
        "",
        Grammar::Bool,
        "false",
        "Store clear text, even in a bucket, or after encrypted backups.",
    ),
    WRITE_OUT,
];

/// The member flags that `quorate restore` uses. It accepts the others too.
pub(super) const RESTORE_MEMBER_FLAGS: [&str; 19] = [
    "config-file",
    "discovery",
    "discovery-endpoints",
    "discovery-srv",
    "peer-addr",
    "peer-client-cert-file",
    "peer-client-key-file",
    "name",
    "data-dir",
    "wal-dir",
    "listen-peer-urls",
    "peer-cert-file",
    "peer-key-file",
    "peer-trusted-ca-file",
    "initial-cluster",
    "initial-cluster-token",
    "initial-advertise-peer-urls",
    "migrate-from-etcd",
    "help",
];

static RESTORE_FLAGS: [Flag; 10] = [
    Flag::new(
        "from",
        "FILE",
        Grammar::Text,
        "",
        "File written by 'quorate backup', or by 'etcdctl snapshot save' from Quorate or from etcd \
         up to 3.7. Or a directory of scheduled or continuous backups. Either may be s3://BUCKET/..., \
         and - is standard input.",
    ),
    Flag::new(
        "identity",
        "FILE",
        Grammar::Text,
        "",
        "File with private keys of age, for an encrypted backup. It may be repeated.",
    ),
    Flag::new(
        "seed",
        "",
        Grammar::Bool,
        "false",
        "For a step before each start with -auto-join: restore only the first initial member, and \
         only if all initial members are empty. The others then join it. The command asks them at \
         their peer URLs, and listens at its own for other members.",
    ),
    Flag::new(
        "rev",
        "N",
        Grammar::Text,
        "",
        "Revision to restore from a directory (default: the latest).",
    ),
    Flag::new(
        "time",
        "TIME",
        Grammar::Text,
        "",
        "Time to restore from a directory, such as 2026-01-31T12:00:00Z.",
    ),
    Flag::new(
        "skip-hash-check",
        "",
        Grammar::Bool,
        "false",
        "Do not verify the checksum of a snapshot of etcd. A copy of member/snap/db has none.",
    ),
    Flag::new(
        "bump-revision",
        "N",
        Grammar::Number,
        "",
        "Raise the revisions by exactly N, and not by the leader's clock. Needs -mark-compacted, and \
         must be the same for all members. 0 keeps the history, and reuses the revisions after it.",
    ),
    Flag::new(
        "mark-compacted",
        "",
        Grammar::Bool,
        "false",
        "Compact all revisions before the raised one, so that v3 watchers read the keys again.",
    ),
    Flag::new(
        "check",
        "",
        Grammar::Bool,
        "false",
        "Only verify and describe the file or the spans of the directory, and write nothing.",
    ),
    WRITE_OUT,
];

/// The file that `quorate salvage` writes without `-to`.
pub(crate) const DEFAULT_SALVAGE_FILE: &str = "salvaged.backup";

const SOURCE_WAL_DIR: Flag = Flag::new(
    "wal-dir",
    "DIR",
    Grammar::Text,
    "",
    "Directory of the member's log, if it has moved (default: where the member last had it).",
);

static VERIFY_FLAGS: [Flag; 1] = [SOURCE_WAL_DIR];

static SALVAGE_FLAGS: [Flag; 3] = [
    Flag::new(
        "to",
        "FILE",
        Grammar::Text,
        DEFAULT_SALVAGE_FILE,
        "File to write, outside the data directory. It must not exist yet.",
    ),
    SOURCE_WAL_DIR,
    Flag::new(
        "keep-unverified",
        "",
        Grammar::Bool,
        "false",
        "Also keep readable data that cannot be verified, and list it. Such a value may be wrong, \
         outdated or deleted.",
    ),
];

/// The member flags that `quorate discovery` accepts.
const DISCOVERY_MEMBER_FLAGS: [&str; 23] = [
    "data-dir",
    "cert-file",
    "key-file",
    "trusted-ca-file",
    "client-cert-auth",
    "client-crl-file",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "auto-tls",
    "cipher-suites",
    "tls-min-version",
    "tls-max-version",
    "cors",
    "host-whitelist",
    "log-level",
    "debug",
    "log-outputs",
    "log-output",
    "log-format",
    "enable-log-rotation",
    "log-rotation-config-json",
    "logger",
    "help",
];

static DISCOVERY_FLAGS: [Flag; 5] = [
    Flag::new(
        "listen",
        "URLS",
        Grammar::Urls,
        "http://localhost:8087",
        "List of URLs to listen on, separated by commas.",
    ),
    Flag::new(
        "public-url",
        "URL",
        Grammar::Service,
        "",
        "Base of the discovery URLs that the service creates (default: the first URL of -listen). \
         The host of the request replaces a wildcard address.",
    ),
    Flag::new(
        "token-ttl",
        "SECONDS",
        Grammar::Number,
        "604800",
        "Time after the last registration until a token is deleted, in seconds.",
    ),
    Flag::new(
        "endpoints",
        "URLS",
        Grammar::Text,
        "",
        "List of client URLs of a cluster that keeps the tokens, instead of a data directory: \
         http://[USER:PASSWORD@]HOST:PORT, separated by commas. It can be a cluster of Quorate, or \
         of etcd with its v2 API.",
    ),
    Flag::new(
        "endpoints-ca-file",
        "FILE",
        Grammar::Text,
        "",
        "Path to the trusted CAs for https -endpoints, in PEM (default: those of the system).",
    ),
];

/// The flags that `quorate join` rejects, because no member runs with them.
const JOIN_EXCLUDED_FLAGS: [&str; 3] = ["peers", "peers-file", "print-config"];

/// Whether `quorate join` takes a flag from the environment and the configuration file too. The
/// command overrides any other kind of start that those ask for.
pub(super) fn join_inherits(name: &str) -> bool {
    (JOIN.accepts)(name) && !matches!(name, "force-new-cluster" | "proxy")
}

static JOIN_FLAGS: [Flag; 2] = [
    Flag::new(
        "endpoints",
        "URLS",
        Grammar::Text,
        "",
        "List of client URLs of members of the cluster, http://[USER:PASSWORD@]HOST:PORT, \
         separated by commas. One reachable member is enough.",
    ),
    Flag::new(
        "replace",
        "",
        Grammar::Bool,
        "false",
        "Replace the member that the cluster lists with the same name or peer URLs. The data \
         directory must be empty, and the old member must be stopped.",
    ),
];

static EXPLAIN_FLAGS: [Flag; 2] = [
    Flag::new("all-settings", "", Grammar::Bool, "false", "List the default settings too."),
    Flag::new("json", "", Grammar::Bool, "false", "Print one JSON object, with all settings."),
];

static REPLAY_FLAGS: [Flag; 3] = [
    Flag::new(
        "until",
        "WHERE",
        Grammar::Text,
        "",
        "Stop before this input, given by its number; at this time, such as 2026-01-31T12:00:00Z; or \
         after the first line that contains this text.",
    ),
    Flag::new(
        "timeline",
        "FILE",
        Grammar::Text,
        "",
        "HTML file to write, which draws the recordings for a browser.",
    ),
    Flag::new("state", "", Grammar::Bool, "false", "Print the member's full state at the end."),
];

pub(super) const HELP_FOOTER: &str = "Without a command, quorate runs a member. Flags take one or two dashes. Each \
                      flag is also an environment variable, such as ETCD_INITIAL_CLUSTER for \
                      -initial-cluster. A flag overrides its variable. If a flag is repeated, the \
                      last one wins. 'quorate help COMMAND' lists the flags and exit statuses of a \
                      command.";

/// An exit status, and its meaning.
type Status = (u8, &'static str);

const FAILED: Status = (1, "The command has failed, or an argument is not expected.");
const MALFORMED: Status = (2, "A flag is unknown or malformed, or an argument is missing.");

/// The statuses of a command that ends by itself.
const COMMAND_STATUSES: [Status; 3] = [(0, "Success."), FAILED, MALFORMED];

/// The statuses of a command that runs until it is stopped.
pub(super) const MEMBER_STATUSES: [Status; 4] = [
    (0, "It was asked to stop, or the member was removed."),
    (1, "It has refused to run, or an argument is not expected."),
    MALFORMED,
    (70, "An internal fault has stopped it."),
];

/// The words of a command line that are not flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operands {
    None,
    /// At most one path, which is the value of this flag.
    Flag {
        synopsis: &'static str,
        flag: &'static str,
    },
    /// One operand, or a list of at least one. `needs` names it in an error.
    Required {
        synopsis: &'static str,
        needs: &'static str,
        is_list: bool,
    },
}

const MEMBER_DIR: Operands = Operands::Required {
    synopsis: "<dir>",
    needs: "the data directory of a member",
    is_list: false,
};

/// A command of the daemon.
pub(super) struct Subcommand {
    pub(super) name: &'static str,
    /// The first sentence is the summary.
    pub(super) about: &'static str,
    /// Whether the word `start` follows the name, as in etcd.
    pub(super) has_start: bool,
    pub(super) operands: Operands,
    pub(super) statuses: &'static [Status],
    /// The flags that only this subcommand has.
    pub(super) own_flags: &'static [Flag],
    /// Whether it also accepts the member flag with this name.
    pub(super) accepts: fn(&str) -> bool,
}

impl Subcommand {
    /// Returns the subcommand's own flags and connection flags, followed by the accepted member flags.
    pub(super) fn flags(&self) -> impl Iterator<Item = &'static Flag> {
        self.non_member_flags().chain(flags::all().filter(|flag| (self.accepts)(flag.name)))
    }

    pub(super) fn non_member_flags(&self) -> impl Iterator<Item = &'static Flag> {
        self.own_flags.iter().chain(connection_flags(self.name))
    }

    /// Builds the clap command, with the flags that `includes` selects.
    fn to_clap(&self, includes: impl Fn(&Flag) -> bool) -> Command {
        base(self.name).about(self.about).args(self.flags().filter(|flag| includes(flag)).map(arg))
    }
}

const DEFAULTS: Subcommand = Subcommand {
    name: "",
    about: "",
    has_start: false,
    operands: Operands::None,
    statuses: &COMMAND_STATUSES,
    own_flags: &[],
    accepts: |_| false,
};

static DEV: Subcommand = Subcommand {
    name: "dev",
    about: "Run a cluster of three members on this machine, to try Quorate. The directory is \
            that of --dir. Unless you set a flag for the log, it has only warnings and errors.",
    own_flags: &DEV_FLAGS,
    accepts: |name| DEV_MEMBER_FLAGS.contains(&name),
    operands: Operands::Flag { synopsis: "[dir]", flag: "dir" },
    statuses: &MEMBER_STATUSES,
    ..DEFAULTS
};

static IMPORT: Subcommand = Subcommand {
    name: "import",
    about: "Create a data directory from that of an etcd member, with the same IDs and indexes. \
            The directory of the etcd member may also be given as --from.",
    own_flags: &IMPORT_FLAGS,
    operands: Operands::Flag { synopsis: "<dir>", flag: "from" },
    ..DEFAULTS
};

static BACKUP: Subcommand = Subcommand {
    name: "backup",
    about: "Save a backup of a running cluster to a file, into a directory, or continuously. The \
            path may also be given as --to or --to-dir. It names a directory if that exists, if \
            it ends in a slash, or with --keep or --follow.",
    own_flags: &BACKUP_FLAGS,
    accepts: |name| BACKUP_MEMBER_FLAGS.contains(&name),
    operands: Operands::Flag { synopsis: "<file or dir>", flag: "to" },
    ..DEFAULTS
};

static RESTORE: Subcommand = Subcommand {
    name: "restore",
    about: "Create a member's data directory from a backup or a snapshot of etcd, for a new \
            cluster. Restore each of its members from the same file. The path may also be given \
            as --from. Takes the flags, variables and configuration file of the member, and ignores \
            those that it does not need. Here, a flag overrides the file.",
    own_flags: &RESTORE_FLAGS,
    accepts: |name| !matches!(name, "print-config" | "version"),
    operands: Operands::Flag { synopsis: "<file or dir>", flag: "from" },
    ..DEFAULTS
};

static VERIFY: Subcommand = Subcommand {
    name: "verify",
    about: "Check the data directory of a stopped member, and change nothing.",
    own_flags: &VERIFY_FLAGS,
    operands: MEMBER_DIR,
    statuses: &[
        (0, "The directory is intact."),
        (1, "The member cannot serve from it, or the command has failed."),
        MALFORMED,
        (3, "It is damaged, but a start does not need the damaged data."),
    ],
    ..DEFAULTS
};

static SALVAGE: Subcommand = Subcommand {
    name: "salvage",
    about: "Save the intact data of a stopped member as a backup, and list what is lost.",
    own_flags: &SALVAGE_FLAGS,
    operands: MEMBER_DIR,
    statuses: &[
        (0, "Nothing is lost."),
        (1, "No backup was written."),
        MALFORMED,
        (3, "The backup is incomplete."),
    ],
    ..DEFAULTS
};

static RESET_ROOT: Subcommand = Subcommand {
    name: "reset-root",
    about: "Replace a lost root password, in the data directory of a member. The new one takes \
            effect in the whole cluster once that member is restarted. The directory is that of \
            --data-dir.",
    accepts: |name| matches!(name, "name" | "data-dir" | "help"),
    operands: Operands::Flag { synopsis: "[dir]", flag: "data-dir" },
    ..DEFAULTS
};

static DISCOVERY: Subcommand = Subcommand {
    name: "discovery",
    about: "Run a public discovery service, which creates tokens for new clusters.",
    own_flags: &DISCOVERY_FLAGS,
    accepts: |name| DISCOVERY_MEMBER_FLAGS.contains(&name),
    statuses: &MEMBER_STATUSES,
    ..DEFAULTS
};

static GATEWAY: Subcommand = Subcommand {
    name: "gateway",
    about: "Relay TCP connections to the members of a cluster, so that clients need only one address.",
    own_flags: &quorate_core::config::gateway::FLAGS,
    accepts: |name| {
        matches!(name, "discovery-srv-resolver" | "max-client-connections")
            || matches!(name, "log-level" | "log-outputs" | "log-format" | "help")
    },
    has_start: true,
    statuses: &MEMBER_STATUSES,
    ..DEFAULTS
};

static GRPC_PROXY: Subcommand = Subcommand {
    name: "grpc-proxy",
    about: "Forward requests to these members, with the flags of 'etcd grpc-proxy start'.",
    own_flags: &quorate_core::config::grpc_proxy::FLAGS,
    accepts: |name| quorate_core::config::grpc_proxy::MEMBER_FLAGS.contains(&name),
    has_start: true,
    statuses: &MEMBER_STATUSES,
    ..DEFAULTS
};

static EXPLAIN: Subcommand = Subcommand {
    name: "explain",
    about: "Show what a member with these flags would do if it was started now, and why. Takes \
            the flags and variables of a member, which may begin with 'join'. Opens no port, writes \
            no file, and registers nothing. Beside the running member, it predicts the next start. \
            It also lists the settings that may lock out clients after an upgrade.",
    own_flags: &EXPLAIN_FLAGS,
    // These two flags start no member.
    accepts: |name| !matches!(name, "print-config" | "version"),
    statuses: &[
        (0, "The member would start."),
        (1, "The member would refuse to start."),
        MALFORMED,
    ],
    ..DEFAULTS
};

static REPLAY: Subcommand = Subcommand {
    name: "replay",
    about: "Run a recorded member again, and print what it did and decided. To record a member, \
            set --record or send it SIGUSR1. Several directories are replayed one after the \
            other, and share a timeline.",
    own_flags: &REPLAY_FLAGS,
    operands: Operands::Required {
        synopsis: "<dir>...",
        needs: "the directory of a recording",
        is_list: true,
    },
    statuses: &[
        (0, "The replay did the same as the member."),
        FAILED,
        MALFORMED,
        (70, "The replay differs from the recording."),
    ],
    ..DEFAULTS
};

static JOIN: Subcommand = Subcommand {
    name: "join",
    about: "Add this member to a running cluster, and start it. If it already has data, only \
            start it. The member's usual flags may stay: its initial cluster and its discovery \
            flags are ignored.",
    own_flags: &JOIN_FLAGS,
    accepts: |name| !JOIN_EXCLUDED_FLAGS.contains(&name),
    statuses: &MEMBER_STATUSES,
    ..DEFAULTS
};

static COMPLETIONS: Subcommand = Subcommand {
    name: "completions",
    about: "Print the completions for a shell. That is bash, elvish, fish, powershell or zsh.",
    operands: Operands::Required { synopsis: "<shell>", needs: "a shell", is_list: false },
    ..DEFAULTS
};

static MAN: Subcommand = Subcommand { name: "man", about: "Print the manual page.", ..DEFAULTS };

static VERSION: Subcommand = Subcommand {
    name: "version",
    about: "Print the version, like -version, or -v alone.",
    ..DEFAULTS
};

static HELP: Subcommand = Subcommand {
    name: "help",
    about: "Print a list of the commands, or the help of a command.",
    operands: Operands::Required { synopsis: "[command]", needs: "a command", is_list: true },
    ..DEFAULTS
};

/// All commands of the daemon, in the order of the help.
static SUBCOMMANDS: [&Subcommand; 17] = [
    &DEV,
    &IMPORT,
    &BACKUP,
    &RESTORE,
    &VERIFY,
    &SALVAGE,
    &RESET_ROOT,
    &DISCOVERY,
    &GATEWAY,
    &GRPC_PROXY,
    &EXPLAIN,
    &REPLAY,
    &JOIN,
    &COMPLETIONS,
    &MAN,
    &VERSION,
    &HELP,
];

/// Looks up a command of the daemon.
pub(super) fn find(name: &str) -> Option<&'static Subcommand> {
    SUBCOMMANDS.into_iter().find(|command| command.name == name)
}

/// Builds the top-level command: the member flags and all subcommands.
pub(super) fn serve() -> Command {
    root_command(|_| true)
}

/// Builds the top-level command with only the flags that `includes` selects.
fn root_command(includes: impl Fn(&Flag) -> bool) -> Command {
    let mut command = base("quorate")
        .about(
            "A clustered key-value store that serves etcd's v3 and v2 APIs. Try 'quorate dev', and \
             then 'quorate put greeting hello'.",
        )
        .after_help(HELP_FOOTER);
    for (group, flags) in flags::groups() {
        let heading = group.heading();
        let flags = flags.into_iter().filter(|flag| includes(flag));
        command = command.args(flags.map(|flag| arg(flag).help_heading(heading)));
    }
    let shells = EnumValueParser::<Shell>::new();
    let shell = Arg::new("shell").value_name("SHELL").required(true).value_parser(shells);
    command
        .subcommands(quorate_ctl::binary_commands())
        .subcommand(quorate_ctl::command())
        .subcommand(quorate_ctl::migrate_command())
        .subcommands(SUBCOMMANDS.map(|subcommand| subcommand.to_clap(&includes)))
        .mut_subcommand(COMPLETIONS.name, |command| command.arg(shell))
        .subcommand_negates_reqs(true)
}

/// Returns the names of all subcommands.
pub(super) fn names() -> Vec<String> {
    root_command(|_| false).get_subcommands().map(|it| it.get_name().to_owned()).collect()
}

/// Renders the completion script for a shell.
pub(super) fn completions(shell: Shell) -> String {
    // fish rejects flag names with a dot, and would then complete nothing.
    let root = root_command(|flag| shell != Shell::Fish || !flag.name.contains('.'));
    quorate_ctl::script(shell, root)
}

/// Renders the manual page in roff.
pub(super) fn man() -> String {
    let mut text = Vec::new();
    // Writing to memory does not fail.
    let _ = clap_mangen::Man::new(serve()).render(&mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// Creates a command without clap's built-in help and version flags, which the core defines itself.
fn base(name: &'static str) -> Command {
    Command::new(name)
        .version(env!("CARGO_PKG_VERSION"))
        .disable_help_flag(true)
        .disable_version_flag(true)
        .disable_help_subcommand(true)
}

/// Returns the text of a flag, with its scope and its default.
pub(super) fn describe(flag: &Flag) -> String {
    let mut help = flag.help.to_owned();
    match flag.scope {
        Scope::FirstStart if flag.is_ignored_with_data() => {
            help.push_str(" Ignored once the data directory holds a member, except by -auto-join.");
        }
        Scope::Missing { .. } => help.push_str(" Not supported yet."),
        Scope::NoEffect { .. } => help.push_str(" Has no effect in Quorate."),
        _ => {}
    }
    if !flag.default.is_empty() && flag.scope != Scope::Program {
        help = format!("{help} Default: {}", flag.default);
    }
    help
}

/// Returns the placeholder for a flag's value.
pub(super) const fn value_name(flag: &Flag) -> &'static str {
    match flag.grammar {
        _ if !flag.is_switch() => flag.value,
        Grammar::Bool => "BOOL",
        Grammar::OneOf(_) => "FORM",
        _ => "VALUE",
    }
}

fn arg(flag: &Flag) -> Arg {
    let arg = Arg::new(flag.name).long(flag.name).help(describe(flag)).action(ArgAction::Set);
    let arg = arg.overrides_with(flag.name).value_name(value_name(flag));
    match flag.bare_value() {
        Some(bare) => arg
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value(bare)
            .hide_possible_values(true),
        None => arg,
    }
}
