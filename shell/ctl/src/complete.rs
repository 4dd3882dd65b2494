//! Shell completions: commands, flags, and the cluster's keys, members, users and roles.
//!
//! A shell passes the line up to the cursor to `quorate ctl complete`, which prints one candidate
//! per line.

use quorate_shell::Platform;

use crate::args::{ArgKind, Command, Flag, FlagKind, ParsedArgs, parse_command, parse_global};
use crate::commands::{COMMANDS, GLOBAL_FLAGS, find, visible};
use crate::console::Console;
use crate::keys::{KeyAction, Node};
use crate::net::{ClusterClient, basic_auth};
use crate::settings::{Api, Environment, Settings, TlsFiles};
use crate::store::KeysClient;
use crate::users;

/// Describes `quorate ctl` to clap, for the binary's completions and manual page.
pub fn command() -> clap::Command {
    let root = clap::Command::new("ctl")
        .about("Read and change keys, members and users of a cluster, like etcdctl.")
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .after_help("Run 'quorate ctl help' for its flags and commands.")
        .args(GLOBAL_FLAGS.iter().map(arg));
    root.subcommands(visible(&COMMANDS).map(subcommand))
}

fn subcommand(command: &'static Command) -> clap::Command {
    clap::Command::new(command.name)
        .about(command.usage)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .args(command.flags.iter().map(arg))
        .subcommands(command.commands.iter().map(subcommand))
}

fn arg(flag: &'static Flag) -> clap::Arg {
    let mut arg = clap::Arg::new(flag.names[0]).help(flag.help.replace('`', ""));
    for name in flag.names {
        let mut chars = name.chars();
        arg = match (chars.next(), chars.next()) {
            (Some(c), None) => arg.short(c),
            _ => arg.long(*name),
        };
    }
    let action = match flag.kind {
        FlagKind::Switch => clap::ArgAction::SetTrue,
        _ => clap::ArgAction::Set,
    };
    arg.action(action)
}

/// Returns the script that extends clap's static completions to call `quorate ctl complete`.
pub fn script(shell: &str) -> &'static str {
    match shell {
        "bash" => include_str!("complete/bash.sh"),
        "zsh" => include_str!("complete/zsh.sh"),
        "fish" => include_str!("complete/fish.sh"),
        _ => "",
    }
}

/// Prints the candidates for the last word of a line. Errors are silent, because the user is still
/// typing.
pub(crate) async fn print<P: Platform>(
    line: &str,
    environment: &Environment,
    platform: impl FnOnce(&TlsFiles) -> Result<P, String>,
    console: Console,
) {
    let mut words = split_words(line);
    let last = words.pop().unwrap_or_default();
    let start = words.iter().position(|word| word == "ctl").map_or(0, |at| at + 1);
    let Ok((mut global, rest)) = parse_global(&GLOBAL_FLAGS, &words[start..]) else { return };
    let candidates = match completion_for(rest, &last, &mut global) {
        Completion::Words(candidates) => candidates,
        Completion::FromCluster(argument) => {
            let Ok(settings) = Settings::new(&global, environment) else { return };
            let Ok(platform) = platform(&settings.tls) else { return };
            query_candidates(platform, &settings, argument, &last).await.unwrap_or_default()
        }
    };
    for candidate in candidates.iter().filter(|candidate| candidate.starts_with(&last)) {
        // A candidate with a line break would be taken for two.
        if !candidate.chars().any(char::is_control) {
            console.println(candidate);
        }
    }
}

/// Splits a line into words, with basic shell quoting. The last word may be empty.
fn split_words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut quote = None;
    let mut escaped = false;
    for c in line.chars() {
        let Some(word) = words.last_mut() else { continue };
        match (c, quote) {
            (c, _) if escaped => {
                word.push(c);
                escaped = false;
            }
            ('\\', None | Some('"')) => escaped = true,
            ('"' | '\'', None) => quote = Some(c),
            (c, Some(end)) if c == end => quote = None,
            (c, None) if c.is_whitespace() => {
                if !word.is_empty() {
                    words.push(String::new());
                }
            }
            (c, _) => word.push(c),
        }
    }
    words
}

#[derive(Debug, PartialEq, Eq)]
enum Completion {
    Words(Vec<String>),
    FromCluster(ArgKind),
}

/// Determines the candidates for `last`, the word after `words`.
fn completion_for(words: &[String], last: &str, global: &mut ParsedArgs) -> Completion {
    let names = |commands| visible(commands).map(|command| command.name.to_owned()).collect();
    let flags = |flags: &'static [Flag]| -> Vec<String> {
        flags.iter().map(|flag| format!("--{}", flag.names[0])).collect()
    };
    let mut commands: &'static [Command] = &COMMANDS;
    let mut rest = words;
    let command = loop {
        let Some((name, tail)) = rest.split_first() else {
            return Completion::Words(if last.starts_with('-') {
                flags(&GLOBAL_FLAGS)
            } else {
                names(commands)
            });
        };
        let Some(command) = find(commands, name) else { return Completion::Words(Vec::new()) };
        rest = tail;
        if command.commands.is_empty() {
            break command;
        }
        commands = command.commands;
    };
    if last.starts_with('-') {
        return Completion::Words([flags(command.flags), flags(&GLOBAL_FLAGS)].concat());
    }
    // A flag that still lacks its value is an error here, and has no candidates.
    let Ok(args) = parse_command(command, &GLOBAL_FLAGS, rest, global) else {
        return Completion::Words(Vec::new());
    };
    match command.arg_kinds.get(args.arguments.len()) {
        Some(ArgKind::Text | ArgKind::File) | None => Completion::Words(Vec::new()),
        Some(argument) => Completion::FromCluster(*argument),
    }
}

async fn query_candidates<P: Platform>(
    platform: P,
    settings: &Settings,
    argument: ArgKind,
    last: &str,
) -> Option<Vec<String>> {
    // Completion cannot prompt, so a user without a password is ignored.
    let user = settings.user.as_ref().and_then(|(name, password)| Some((name, password.as_ref()?)));
    let user = user.map(|(name, password)| (name.as_str(), password.as_str()));
    let basic = user.map(|(name, password)| basic_auth(name, password));
    let cluster = ClusterClient::new(platform, settings, basic, Console::new()).await.ok()?;
    match argument {
        ArgKind::Member => {
            let members = cluster.members().await.ok()?;
            Some(members.into_iter().map(|member| member.id).collect())
        }
        ArgKind::User => users::names(&cluster, "user").await.ok(),
        ArgKind::Role => users::names(&cluster, "role").await.ok(),
        _ => {
            let store = KeysClient::new(settings.api, &cluster, user).await.ok()?;
            let directory = match (settings.api, last.rfind('/')) {
                (Api::V2, at) => &last[..at.map_or(0, |at| at + 1)],
                (Api::V3, _) => "",
            };
            let action = KeyAction::List {
                directory: directory.to_owned(),
                recursive: false,
                sorted: true,
                quorum: false,
            };
            let found = store.execute(&action).await.ok()?.node.nodes.unwrap_or_default();
            let name = |node: &Node| {
                let key = String::from_utf8(node.key.0.clone()).ok()?;
                // The user may leave out the first slash.
                let key = if last.is_empty() || last.starts_with('/') || settings.api == Api::V3 {
                    key
                } else {
                    key.trim_start_matches('/').to_owned()
                };
                Some(if node.dir { key + "/" } else { key })
            };
            let keys = found.iter().filter(|node| node.dir || argument == ArgKind::Key);
            Some(keys.filter_map(name).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(line: &str) -> Completion {
        let mut words = split_words(line);
        let last = words.pop().unwrap();
        let mut global = ParsedArgs::default();
        completion_for(&words, &last, &mut global)
    }

    #[test]
    fn completion_depends_on_the_position_in_the_line() {
        let Completion::Words(commands) = complete("") else { panic!("commands are words") };
        assert!(
            commands.contains(&"exec-watch".to_owned()) && !commands.contains(&"complete".into())
        );
        assert_eq!(complete("get "), Completion::FromCluster(ArgKind::Key));
        assert_eq!(complete("get --quorum /a"), Completion::FromCluster(ArgKind::Key));
        assert_eq!(complete("set /a "), Completion::Words(vec![]));
        assert_eq!(complete("set --ttl "), Completion::Words(vec![]));
        assert_eq!(complete("member remove "), Completion::FromCluster(ArgKind::Member));
        assert_eq!(complete("role grant "), Completion::FromCluster(ArgKind::Role));
        let Completion::Words(flags) = complete("set --") else { panic!("flags are words") };
        assert!(flags.contains(&"--ttl".to_owned()) && flags.contains(&"--endpoints".to_owned()));
    }

    #[test]
    fn lines_are_split_with_shell_quoting() {
        assert_eq!(
            split_words("ctl  get '/a b' \"c\\\"d\" e\\ f "),
            ["ctl", "get", "/a b", "c\"d", "e f", ""]
        );
    }

    #[test]
    fn clap_accepts_the_command_table() {
        command().debug_assert();
    }
}
