//! Hints for words on the command line that are not flags.

use quorate_core::base::error::Refusal;
use quorate_core::config::closest;

use super::command;

/// Commands of `quorate ctl`, most of which are those of `etcdctl`.
const CTL_COMMANDS: [&str; 31] = [
    "alarm",
    "compaction",
    "defrag",
    "elect",
    "endpoint",
    "lease",
    "lock",
    "move-leader",
    "txn",
    "auth",
    "cluster-health",
    "exec-watch",
    "get",
    "ls",
    "member",
    "mk",
    "mkdir",
    "rm",
    "rmdir",
    "role",
    "set",
    "setdir",
    "status",
    "health",
    "export",
    "update",
    "updatedir",
    "user",
    "watch",
    "del",
    "put",
];

/// The flags of `etcdctl backup`, which copies an etcd member's files.
const ETCDCTL_BACKUP_FLAGS: [&str; 5] =
    ["data-dir", "backup-dir", "wal-dir", "backup-wal-dir", "keep-cluster-id"];

const BACKUP_HINT: &str = "backups are taken from running members, not from their files: quorate backup \
                      -endpoints http://127.0.0.1:2379 -to FILE";

/// Whether the arguments ask only for the version.
pub(super) fn is_version_request(args: &[String]) -> bool {
    // Together with other arguments, -v is a flag of etcd 0.4, which is ignored.
    matches!(args, [one] if ["version", "-v", "-V", "--v", "--V"].contains(&one.as_str()))
}

/// Whether an argument asks for the help of the command before it.
pub(super) fn is_help_flag(arg: &str) -> bool {
    ["-h", "--h", "-help", "--help", "help"].contains(&arg)
}

/// Adds a hint about the intended command, if the first word is neither a flag nor a command.
pub(super) fn add_command_hint(mut refusal: Refusal, args: &[String]) -> Refusal {
    let Some(word) = args.first().filter(|word| !word.starts_with('-')) else { return refusal };
    let hint = if word == "snapshot" {
        BACKUP_HINT.to_owned()
    } else if CTL_COMMANDS.contains(&word.as_str()) {
        format!("'{word}' is a command of the client: quorate ctl {word}")
    } else if let Some(suggestion) = closest(word, command::names()) {
        format!("did you mean 'quorate {suggestion}'?")
    } else {
        return refusal;
    };
    refusal.hints.insert(0, hint);
    refusal
}

/// Adds a hint about `quorate backup`, if the arguments were written for `etcdctl backup`.
pub(super) fn add_backup_hint(mut refusal: Refusal, args: &[String]) -> Refusal {
    let name = |arg: &String| {
        let flag = arg.trim_start_matches('-');
        flag.split_once('=').map_or(flag, |(name, _)| name).to_owned()
    };
    if args.iter().any(|arg| ETCDCTL_BACKUP_FLAGS.contains(&name(arg).as_str())) {
        refusal.hints.insert(0, BACKUP_HINT.to_owned());
    }
    refusal
}
