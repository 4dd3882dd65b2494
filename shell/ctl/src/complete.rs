//! Shell completions: commands, flags, and the cluster's keys, leases, members, users and roles.
//!
//! A shell passes the line up to the cursor to `quorate ctl complete`, which prints one candidate
//! per line.

use std::collections::BTreeSet;

use clap::ValueEnum as _;
use clap_complete::Shell;
use quorate_shell::Platform;

use crate::args::{ArgKind, Command, Flag, ParsedArgs, parse_command, parse_global};
use crate::commands::{COMMANDS, GLOBAL_FLAGS, find, visible};
use crate::console::Console;
use crate::dialect::Dialect;
use crate::failure::CliError;
use crate::help::clap_arg;
use crate::keys::{KeyAction, Node};
use crate::net::{ClusterClient, basic_auth};
use crate::page::sentence;
use crate::settings::{Api, Environment, Settings};
use crate::store::KeysClient;
use crate::{Host, ProgramName, users, v3};

/// Describes `quorate ctl` to clap, for the binary's completions and manual page.
pub fn command() -> clap::Command {
    let root = clap::Command::new("ctl")
        .about("Use the v2 API as etcdctl does, or with -3 the v3 API. Export and import keys.")
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .after_help("Run 'quorate ctl help' for its flags and commands.")
        .args(args(&v3::GLOBAL_FLAGS, &GLOBAL_FLAGS));
    root.subcommands(subcommands(&v3::COMMANDS, &COMMANDS))
}

/// Describes `quorate put` and the other client commands of the binary to clap.
pub fn binary_commands() -> impl Iterator<Item = clap::Command> {
    v3::binary_commands().flat_map(|command| {
        let about = sentence(command.usage);
        subcommands(std::slice::from_ref(command), &[]).pop().map(|it| it.about(about))
    })
}

/// Merges the commands of both syntaxes, because clap needs unique names.
fn subcommands(new: &'static [Command], old: &'static [Command]) -> Vec<clap::Command> {
    let named = |all: &'static [Command], name| all.iter().find(|command| command.name == name);
    let only_old = visible(old).filter(|command| named(new, command.name).is_none());
    let subcommand = |(command, twin): (&'static Command, Option<&'static Command>)| {
        let (flags, commands) = twin.map(|twin| (twin.flags, twin.commands)).unwrap_or_default();
        clap::Command::new(command.name)
            .about(command.usage)
            .disable_help_flag(true)
            .disable_help_subcommand(true)
            .args(args(command.flags, flags))
            .subcommands(subcommands(command.commands, commands))
    };
    let with_twins = new.iter().map(|command| (command, named(old, command.name)));
    with_twins.chain(only_old.map(|command| (command, None))).map(subcommand).collect()
}

fn args(new: &'static [Flag], old: &'static [Flag]) -> impl Iterator<Item = clap::Arg> {
    let only_old = old.iter().filter(|flag| new.iter().all(|it| it.names[0] != flag.names[0]));
    new.iter().chain(only_old).map(clap_arg)
}

/// Returns the completion script of `quorate`, which `root` describes.
pub fn script(shell: Shell, root: clap::Command) -> String {
    let names = v3::binary_commands().map(|command| command.name).chain(["ctl"]);
    generate(shell, root, "ctl complete", &names.collect::<Vec<_>>())
}

/// Returns the script that the command `completion` of `etcdctl` or `etcdutl` asks for.
pub(crate) fn script_of_link(line: &v3::CommandLine) -> Result<String, CliError> {
    let shell = match line.arguments.as_slice() {
        [name] => String::from_utf8_lossy(name).parse().ok(),
        _ => None,
    };
    let Some(shell) = shell else {
        return Err(
            v3::error(v3::FAILED, "completion needs the name of a shell").hint(shell_hint())
        );
    };
    let program = line.program;
    let commands = || v3::listed_commands(program);
    let root = clap::Command::new(program.as_str())
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .args(args(&v3::GLOBAL_FLAGS[1..], &[]))
        .subcommands(commands().flat_map(|it| subcommands(std::slice::from_ref(it), &[])));
    let names: Vec<_> = commands().map(|command| command.name).collect();
    Ok(generate(shell, root, "complete", &names))
}

/// Returns the remedy for an unknown shell.
pub fn shell_hint() -> String {
    let names: Vec<_> = Shell::value_variants().iter().map(Shell::to_string).collect();
    format!("use one of {}", names.join(", "))
}

/// Generates clap's static completions, and extends them to run `query` after one of `commands`.
fn generate(shell: Shell, mut root: clap::Command, query: &str, commands: &[&str]) -> String {
    let (mut text, program) = (Vec::new(), root.get_name().to_owned());
    clap_complete::generate(shell, &mut root, &program, &mut text);
    let (script, separator) = match shell {
        Shell::Bash => (include_str!("complete/bash.sh"), "|"),
        Shell::Zsh => (include_str!("complete/zsh.sh"), "|"),
        Shell::Fish => (include_str!("complete/fish.sh"), " "),
        _ => ("", ""),
    };
    let script = script.replace("PROGRAM", &program).replace("QUERY", query);
    String::from_utf8_lossy(&text).into_owned()
        + &script.replace("CLIENT_COMMANDS", &commands.join(separator))
}

/// Prints the candidates for the last word of a line. Errors are silent, because the user is still
/// typing.
pub(crate) async fn print(
    program: ProgramName,
    line: &str,
    environment: &Environment,
    host: &impl Host,
    console: Console,
) {
    let mut words = split_words(line);
    let last = words.pop().unwrap_or_default();
    let (program, start) = match words.iter().position(|word| word == "ctl") {
        _ if program.is_of_etcd() => (program, words.len().min(1)),
        Some(at) => (ProgramName::QuorateCtl, at + 1),
        None => (ProgramName::Quorate, words.len().min(1)),
    };
    let words = &words[start..];
    let candidates = match Dialect::of(program, words, environment) {
        Dialect::V2 => v2_candidates(words, &last, environment, host).await,
        Dialect::V3 => v3_candidates(program, words, &last, environment, host).await,
    };
    for candidate in candidates.iter().flatten().filter(|candidate| candidate.starts_with(&last)) {
        // A candidate with a line break would be taken for two.
        if !candidate.chars().any(char::is_control) {
            console.println(candidate);
        }
    }
}

async fn v3_candidates(
    program: ProgramName,
    words: &[String],
    last: &str,
    environment: &Environment,
    host: &impl Host,
) -> Option<Vec<String>> {
    let words: Vec<_> = words.iter().map(|word| word.clone().into()).collect();
    let line = v3::CommandLine::parse_as(program, &words).ok()?;
    let command = line.command();
    if last.starts_with('-') {
        let own = command.map(|command| command.flags).unwrap_or_default();
        return Some(flag_names(&[own, &v3::GLOBAL_FLAGS]));
    }
    let Some(command) = command else { return Some(command_names(&[&v3::COMMANDS, &COMMANDS])) };
    match command.arg_kinds.get(line.arguments.len()) {
        Some(ArgKind::Text | ArgKind::File) | None => Some(command_names(&[command.commands])),
        Some(kind) => {
            let settings = v3::V3Settings::new(&line.global, environment).ok()?.common;
            v3::candidates(host.platform(&settings.tls).ok()?, settings, *kind, last).await
        }
    }
}

async fn v2_candidates(
    words: &[String],
    last: &str,
    environment: &Environment,
    host: &impl Host,
) -> Option<Vec<String>> {
    let (mut global, rest) = parse_global(&GLOBAL_FLAGS, words).ok()?;
    match completion_for(rest, last, &mut global) {
        Completion::Words(candidates) => Some(candidates),
        Completion::FromCluster(kind) => {
            let settings = Settings::new(&global, environment).ok()?;
            let platform = host.platform(&settings.tls).ok()?;
            match settings.api {
                Api::V2 => query_candidates(platform, &settings, kind, last).await,
                Api::V3 => v3::candidates(platform, settings, kind, last).await,
            }
        }
    }
}

fn command_names(tables: &[&'static [Command]]) -> Vec<String> {
    let commands = tables.iter().flat_map(|commands| visible(commands));
    Vec::from_iter(commands.map(|command| command.name.to_owned()).collect::<BTreeSet<_>>())
}

fn flag_names(tables: &[&'static [Flag]]) -> Vec<String> {
    let names = tables.iter().copied().flatten().map(|flag| flag.names[0]);
    let names = names.map(|name| format!("{}{name}", if name.len() == 1 { "-" } else { "--" }));
    Vec::from_iter(names.collect::<BTreeSet<_>>())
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

/// Determines the candidates for `last`, the word after `words`. They include the commands and flags
/// of v3, because each of those selects v3.
fn completion_for(words: &[String], last: &str, global: &mut ParsedArgs) -> Completion {
    let mut commands: &'static [Command] = &COMMANDS;
    let mut v3_commands: &'static [Command] = &v3::COMMANDS;
    let mut rest = words;
    let (command, v3_flags) = loop {
        let Some((name, tail)) = rest.split_first() else {
            return Completion::Words(if last.starts_with('-') {
                flag_names(&[&GLOBAL_FLAGS, &v3::GLOBAL_FLAGS])
            } else {
                command_names(&[commands, v3_commands])
            });
        };
        let Some(command) = find(commands, name) else { return Completion::Words(Vec::new()) };
        let twin = find(v3_commands, name);
        rest = tail;
        if command.commands.is_empty() {
            break (command, twin.map(|twin| twin.flags).unwrap_or_default());
        }
        commands = command.commands;
        v3_commands = twin.map(|twin| twin.commands).unwrap_or_default();
    };
    if last.starts_with('-') {
        let tables = [command.flags, v3_flags, &GLOBAL_FLAGS, &v3::GLOBAL_FLAGS];
        return Completion::Words(flag_names(&tables));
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
            let store = KeysClient::V2(&cluster);
            let directory = &last[..last.rfind('/').map_or(0, |at| at + 1)];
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
                let key = if last.is_empty() || last.starts_with('/') {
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
