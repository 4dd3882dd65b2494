//! Hints for words on the command line that are not flags.

use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::config::closest;

use super::command;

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
    if let Some(hint) = args.first().and_then(|word| command_hint(word)) {
        refusal.hints.insert(0, hint);
    }
    refusal
}

/// Rewords the refusal of a member's command line, if its first word may be meant as a command.
pub(super) fn unknown_command(refusal: Refusal, args: &[String]) -> Refusal {
    let Some(word) = args.first().filter(|word| word.starts_with(char::is_alphabetic)) else {
        return refusal;
    };
    let unknown = |hint| Refusal::new(format!("unknown command '{}'", redact(word))).hint(hint);
    // Any other word gets etcd's message.
    command_hint(word).map_or(refusal, unknown).hint("'quorate help' lists the commands")
}

fn command_hint(word: &str) -> Option<String> {
    let intended = match word {
        _ if word.starts_with('-') => return None,
        "set" => "put",
        "rm" | "delete" => "del",
        "ls" | "list" => "get --prefix --keys-only PREFIX",
        "health" | "cluster-health" => "status",
        "export" => "ctl -3 export",
        "mk" | "mkdir" | "rmdir" | "setdir" | "update" | "updatedir" | "exec-watch" => {
            return Some(format!("only the v2 API has this command: quorate ctl {word}"));
        }
        _ => &closest_command(word)?,
    };
    Some(format!("did you mean 'quorate {intended}'?"))
}

fn closest_command(word: &str) -> Option<String> {
    // `closest` allows one typo in four letters, and `put`, `get` and `del` have three.
    let padded = |name: &str| format!("-{name}");
    let names: Vec<_> = command::names().iter().map(|name| padded(name)).collect();
    closest(&padded(word), names.iter().map(String::as_str)).map(|name| name[1..].to_owned())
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
