//! Hints for words on the command line that are not flags.

use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::config::closest;

use super::command;

/// The flags of `etcdctl backup`, which copies an etcd member's files.
const ETCDCTL_BACKUP_FLAGS: [&str; 5] =
    ["data-dir", "backup-dir", "wal-dir", "backup-wal-dir", "keep-cluster-id"];

const BACKUP_HINT: &str = "backups are taken from running members, not from their files: quorate backup \
                      -endpoints http://127.0.0.1:2379 FILE";

/// Whether the arguments ask only for the version.
pub(super) fn is_version_request(args: &[String]) -> bool {
    // Together with other arguments, -v is a flag of etcd 0.4, which is ignored.
    matches!(args, [one] if ["version", "-v", "-V", "--v", "--V"].contains(&one.as_str()))
}

/// Whether an argument asks for the help of the command before it.
pub(super) fn is_help_flag(arg: &str) -> bool {
    ["-h", "--h", "-help", "--help", "help"].contains(&arg)
}

/// Returns the hint that ends each error about a command line.
pub(super) fn see_help(command: &str) -> String {
    format!("see 'quorate {command} --help'")
}

/// Adds the hints for the malformed arguments of a subcommand.
pub(super) fn add_hints(mut refusal: Refusal, command: &str, args: &[String]) -> Refusal {
    let is_of_etcdctl = |arg: &String| {
        let name = arg.trim_start_matches('-').split('=').next().unwrap_or_default();
        arg.starts_with('-') && ETCDCTL_BACKUP_FLAGS.contains(&name)
    };
    let hint = match command {
        "backup" if args.iter().any(is_of_etcdctl) => Some(BACKUP_HINT.to_owned()),
        "explain" => args.first().and_then(|word| command_hint(word)),
        _ => None,
    };
    refusal.hints.splice(..0, hint);
    refusal.hint(see_help(command))
}

/// Returns the error for words that name no command.
pub(super) fn unknown_command(words: &str) -> Refusal {
    let refusal = Refusal::new(format!("unknown command '{}'", redact(words)));
    let hints = match words.split_once(' ') {
        Some((group, _)) if command::names().iter().any(|it| it == group) => Some(see_help(group)),
        Some((first, _)) => command_hint(first),
        None => command_hint(words),
    };
    hints.into_iter().fold(refusal, Refusal::hint).hint("'quorate help' lists the commands")
}

/// Rewords the refusal of a member's command line, if its first word may be meant as a command.
pub(super) fn reword_first_word(mut refusal: Refusal, args: &[String]) -> Refusal {
    let Some(word) = args.first().filter(|word| word.starts_with(char::is_alphabetic)) else {
        return refusal;
    };
    if command_hint(word).is_some() {
        return unknown_command(word);
    }
    // The word may as well be a flag's lost value, so it gets etcd's message.
    let hint = format!("'{}' is no command either; 'quorate help' lists them", redact(word));
    refusal.hints.insert(0, hint);
    refusal
}

fn command_hint(word: &str) -> Option<String> {
    let intended = match word {
        _ if word.starts_with('-') => return None,
        "set" => "put",
        "rm" | "delete" => "del",
        "ls" | "list" => "get --prefix --keys-only PREFIX",
        "health" | "cluster-health" => "status",
        "export" => "ctl --api 3 export",
        "undo" | "rollback" | "undelete" => "revert",
        "log" | "changes" => "history",
        "save" | "dump" => "backup",
        "recover" => "restore",
        "fsck" | "repair" => "verify",
        "hashkv" => "endpoint hashkv",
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
