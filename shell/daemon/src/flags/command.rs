//! The flags as clap arguments, for parsing, the help, the completions and the manual page.

use clap::builder::EnumValueParser;
use clap::{Arg, ArgAction, Command};
use clap_complete::Shell;
use quorate_core::config::flags::{self, FLAGS};
use quorate_core::config::grammar::Grammar;
use quorate_core::config::{Flag, Scope};

/// The flags of a member that `quorate dev` takes too.
pub(super) const DEV_MEMBER_FLAGS: [&str; 7] =
    ["log-level", "debug", "log-outputs", "log-output", "log-format", "logger", "help"];

/// The flag that only `quorate dev` has.
const DIR_FLAG: Flag =
    Flag::new("dir", "DIR", Grammar::Text, "quorate-dev", "Directory for the members' data.");

/// The flags of `quorate import`.
pub(super) const IMPORT_FLAGS: [Flag; 5] = [
    Flag::new(
        "from",
        "DIR",
        Grammar::Text,
        "",
        "Data directory of a stopped member of etcd 2.0 to 3.4. It is not changed.",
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

/// The flags of a member that `quorate backup` takes too.
pub(super) const BACKUP_MEMBER_FLAGS: [&str; 4] =
    ["cert-file", "key-file", "trusted-ca-file", "help"];

/// The flags that only `quorate backup` has.
static BACKUP_FLAGS: [Flag; 3] = [
    Flag::new(
        "endpoints",
        "URLS",
        Grammar::Text,
        "http://127.0.0.1:2379",
        "List of client URLs of members, http://[USER:PASSWORD@]HOST:PORT, separated by commas. \
         The first one that sends a backup is enough.",
    ),
    Flag::new(
        "to",
        "FILE",
        Grammar::Text,
        "",
        "File to write. It must not exist yet. Only its owner can read it.",
    ),
    Flag::new(
        "local",
        "",
        Grammar::Bool,
        "false",
        "Back up what one member has, without confirming it with the others. Use it if there is no \
         quorum.",
    ),
];

/// The flags of a member that `quorate restore` takes too.
pub(super) const RESTORE_MEMBER_FLAGS: [&str; 7] = [
    "name",
    "data-dir",
    "wal-dir",
    "initial-cluster",
    "initial-cluster-token",
    "initial-advertise-peer-urls",
    "help",
];

/// The flags that only `quorate restore` has.
static RESTORE_FLAGS: [Flag; 4] = [
    Flag::new("from", "FILE", Grammar::Text, "", "Backup file, written by 'quorate backup'."),
    Flag::new(
        "bump-revision",
        "N",
        Grammar::Number,
        "0",
        "Raise the v3 revision by N, above all that clients have seen. Needs -mark-compacted, and \
         must be the same for all members. Without it, a snapshot of etcd is raised by 1000000000.",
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
        "Only verify and describe the file, and write nothing.",
    ),
];

/// The flags of a member that `quorate reset-root` takes too.
pub(super) const RESET_ROOT_FLAGS: [&str; 3] = ["name", "data-dir", "help"];

/// The flags of a member that `quorate discovery` takes too.
pub(super) const DISCOVERY_MEMBER_FLAGS: [&str; 21] = [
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
    "logger",
    "help",
];

/// The flags that only `quorate discovery` has.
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
        "Base of the discovery URLs that the service creates (default: the first URL of -listen).",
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
        "Path to the trusted certificate authorities for https -endpoints, in PEM (default: those \
         of the system).",
    ),
];

/// The flags of a member that `quorate join` does not take, mostly because it finds out by itself
/// how to enter the cluster.
pub(super) const JOIN_EXCLUDED_FLAGS: [&str; 15] = [
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
    "initial-cluster-form",
    "discovery",
    "discovery-srv",
    "discovery-srv-name",
    "discovery-srv-timeout",
    "discovery-proxy",
    "discovery-fallback",
    "force-new-cluster",
    "proxy",
    "peers",
    "peers-file",
    "print-config",
];

/// The flags that only `quorate join` has.
static JOIN_FLAGS: [Flag; 2] = [
    Flag::new(
        "endpoints",
        "URLS",
        Grammar::Text,
        "",
        "List of client URLs of members of the cluster, http://[USER:PASSWORD@]HOST:PORT, separated \
         by commas. One that answers is enough.",
    ),
    Flag::new(
        "replace",
        "",
        Grammar::Bool,
        "false",
        "Replace the member that the cluster lists with the same peer URLs. The data directory \
         must be empty, and the old member must not answer.",
    ),
];

/// The flags of a member that `quorate explain` does not take: they start nothing.
const EXPLAIN_EXCLUDED_FLAGS: [&str; 2] = ["print-config", "version"];

/// The flag that only `quorate explain` has.
const JSON_FLAG: Flag = Flag::new("json", "", Grammar::Bool, "false", "Print one JSON object.");

/// The flags of `quorate replay`.
pub(super) static REPLAY_FLAGS: [Flag; 3] = [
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
    Flag::new("state", "", Grammar::Bool, "false", "Print all that the member knows at the end."),
];

/// The shells with completions.
pub(super) const SHELLS: [Shell; 5] =
    [Shell::Bash, Shell::Elvish, Shell::Fish, Shell::PowerShell, Shell::Zsh];

const HELP_FOOTER: &str = "Without a command, quorate runs a member. Flags take one or two dashes. Each \
                      flag is also an environment variable, such as ETCD_INITIAL_CLUSTER for \
                      -initial-cluster. A flag overrides its variable. If a flag is repeated, the \
                      last one wins.";

/// The flags of `quorate dev`.
pub(super) fn dev_flags() -> impl Iterator<Item = &'static Flag> {
    [&DIR_FLAG].into_iter().chain(flags::all().filter(|flag| DEV_MEMBER_FLAGS.contains(&flag.name)))
}

/// The flags of `quorate backup`.
pub(super) fn backup_flags() -> impl Iterator<Item = &'static Flag> {
    BACKUP_FLAGS.iter().chain(flags::all().filter(|flag| BACKUP_MEMBER_FLAGS.contains(&flag.name)))
}

/// The flags of `quorate restore`.
pub(super) fn restore_flags() -> impl Iterator<Item = &'static Flag> {
    RESTORE_FLAGS
        .iter()
        .chain(flags::all().filter(|flag| RESTORE_MEMBER_FLAGS.contains(&flag.name)))
}

/// The flags of `quorate reset-root`.
pub(super) fn reset_root_flags() -> impl Iterator<Item = &'static Flag> {
    flags::all().filter(|flag| RESET_ROOT_FLAGS.contains(&flag.name))
}

/// The flags of `quorate discovery`.
pub(super) fn discovery_flags() -> impl Iterator<Item = &'static Flag> {
    DISCOVERY_FLAGS
        .iter()
        .chain(flags::all().filter(|flag| DISCOVERY_MEMBER_FLAGS.contains(&flag.name)))
}

/// The flags of `quorate join`.
pub(super) fn join_flags() -> impl Iterator<Item = &'static Flag> {
    let shared = flags::all().filter(|flag| !JOIN_EXCLUDED_FLAGS.contains(&flag.name));
    JOIN_FLAGS.iter().chain(shared)
}

/// The flags of `quorate explain`.
pub(super) fn explain_flags() -> impl Iterator<Item = &'static Flag> {
    let shared = flags::all().filter(|flag| !EXPLAIN_EXCLUDED_FLAGS.contains(&flag.name));
    [&JSON_FLAG].into_iter().chain(shared)
}

/// The whole program: the flags of a member, and the subcommands.
pub(super) fn serve() -> Command {
    root_command(|_| true)
}

/// The whole program, with these flags of a member, and of the commands that take all of them.
fn root_command(accepts: impl Fn(&Flag) -> bool) -> Command {
    let mut command = base("quorate")
        .about(
            "A clustered key-value store that serves etcd's v2 API, and bootstraps as etcd's \
             Clustering Guide describes.",
        )
        .after_help(HELP_FOOTER);
    for (group, flags) in FLAGS {
        let heading = group.heading();
        let flags = flags.iter().filter(|flag| accepts(flag));
        command = command.args(flags.map(|flag| arg(flag).help_heading(heading)));
    }
    let shells = EnumValueParser::<Shell>::new();
    let shell = Arg::new("shell").value_name("SHELL").required(true).value_parser(shells);
    command
        .subcommand(quorate_ctl::command())
        .subcommand(dev())
        .subcommand(import())
        .subcommand(backup())
        .subcommand(restore())
        .subcommand(reset_root())
        .subcommand(discovery())
        .subcommand(explain_with(&accepts))
        .subcommand(replay())
        .subcommand(join_with(&accepts))
        .subcommand(base("completions").about("Print the completions for a shell.").arg(shell))
        .subcommand(base("man").about("Print the manual page."))
        .subcommand(base("version").about("Print the version, like -version, or -v alone."))
        .subcommand(base("help").about("Print this help, or the help of a command."))
        .subcommand_negates_reqs(true)
}

/// The names of the subcommands.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    const NAMES: [&str; 14] = [
        "ctl",
        "dev",
        "import",
        "backup",
        "restore",
        "reset-root",
        "discovery",
        "explain",
        "replay",
        "join",
        "completions",
        "man",
        "version",
        "help",
    ];
    NAMES.into_iter()
}

/// The help of a subcommand, if there is one of this name.
pub(super) fn help(name: &str) -> Option<String> {
    let mut serve = serve();
    let command = serve.find_subcommand_mut(name)?;
    Some(command.render_long_help().to_string())
}

/// `quorate dev`
pub(super) fn dev() -> Command {
    base("dev")
        .about("Run a cluster of three members on this machine, to try Quorate.")
        .args(dev_flags().map(arg))
}

/// `quorate import`
pub(super) fn import() -> Command {
    base("import")
        .about(
            "Create a data directory from that of an etcd member, with the same IDs and indexes.",
        )
        .args(IMPORT_FLAGS.iter().map(arg))
}

/// `quorate backup`
pub(super) fn backup() -> Command {
    base("backup")
        .about("Save a backup of a running cluster to a file.")
        .args(backup_flags().map(arg))
}

/// `quorate restore`
pub(super) fn restore() -> Command {
    base("restore")
        .about(
            "Create a member's data directory from a backup, for a new cluster. Restore each of \
             its members from the same file.",
        )
        .args(restore_flags().map(arg))
}

/// `quorate reset-root`
pub(super) fn reset_root() -> Command {
    base("reset-root")
        .about(
            "Replace a lost root password, in the data directory of a member. The new one takes \
             effect in the whole cluster once that member is restarted.",
        )
        .args(reset_root_flags().map(arg))
}

/// `quorate discovery`
pub(super) fn discovery() -> Command {
    base("discovery")
        .about("Run a public discovery service, which creates tokens for new clusters.")
        .args(discovery_flags().map(arg))
}

/// `quorate explain`
pub(super) fn explain() -> Command {
    explain_with(|_| true)
}

/// `quorate explain`, with these of its flags.
fn explain_with(accepts: impl Fn(&Flag) -> bool) -> Command {
    base("explain")
        .about(
            "Say what a member with these flags would do if it was started now, and why. Takes the \
             flags and variables of a member. Opens no port, writes no file, and registers nothing. \
             The exit status is 0 if the member would start, and 1 if it would refuse.",
        )
        .args(explain_flags().filter(|flag| accepts(flag)).map(arg))
}

/// `quorate replay`
pub(super) fn replay() -> Command {
    base("replay")
        .about(
            "Run a recorded member again, and print what it did and decided. Name the directory of its \
             recording first. Several directories are replayed one after the other, and share a \
             timeline. The exit status is 0 if the replay did the same as the member.",
        )
        .override_usage("quorate replay DIR... [OPTIONS]")
        .args(REPLAY_FLAGS.iter().map(arg))
}

/// `quorate join`
pub(super) fn join() -> Command {
    join_with(|_| true)
}

/// `quorate join`, with these of its flags.
fn join_with(accepts: impl Fn(&Flag) -> bool) -> Command {
    base("join")
        .about(
            "Add this member to a running cluster, and start it. If it already has data, only \
             start it.",
        )
        .args(join_flags().filter(|flag| accepts(flag)).map(arg))
}

/// The completion script for a shell.
pub(super) fn completions(shell: Shell) -> String {
    let mut text = Vec::new();
    // fish accepts no flag with a dot, and would then complete nothing.
    let mut root = root_command(|flag| shell != Shell::Fish || !flag.name.contains('.'));
    clap_complete::generate(shell, &mut root, "quorate", &mut text);
    String::from_utf8_lossy(&text).into_owned() + quorate_ctl::script(&shell.to_string())
}

/// The manual page in roff.
pub(super) fn man() -> String {
    let mut text = Vec::new();
    // Writing to memory does not fail.
    let _ = clap_mangen::Man::new(serve()).render(&mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// A command without clap's own flags and help: the core defines those too.
fn base(name: &'static str) -> Command {
    Command::new(name)
        .version(env!("CARGO_PKG_VERSION"))
        .disable_help_flag(true)
        .disable_version_flag(true)
        .disable_help_subcommand(true)
}

fn arg(flag: &Flag) -> Arg {
    let mut help = flag.help.to_owned();
    match flag.scope {
        Scope::FirstStart if flag.is_ignored_with_data() => {
            help.push_str(" Ignored once the data directory holds a member.");
        }
        Scope::Missing { .. } => help.push_str(" Not supported yet."),
        Scope::NoEffect { .. } => help.push_str(" Has no effect in Quorate."),
        _ => {}
    }
    if !flag.default.is_empty() && flag.scope != Scope::Program {
        help = format!("{help} Default: {}", flag.default);
    }
    let arg = Arg::new(flag.name)
        .long(flag.name)
        .help(help)
        .action(ArgAction::Set)
        .overrides_with(flag.name);
    let value = match flag.grammar {
        _ if !flag.is_switch() => flag.value,
        Grammar::Bool => "BOOL",
        Grammar::OneOf(_) => "FORM",
        _ => "VALUE",
    };
    let arg = arg.value_name(value);
    match flag.bare_value() {
        Some(bare) => arg
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value(bare)
            .hide_possible_values(true),
        None => arg,
    }
}
