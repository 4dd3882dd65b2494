//! Decides whether a command line has the syntax and output of `etcdctl` for v2 or for v3.
//!
//! The two share command names, such as `get`, and print different things for them. A line that the
//! v2 syntax can express stays with it, also with `--api 3`, because scripts depend on its output.

#[cfg(test)]
mod tests;

use crate::args::{self, Command, Flag, FlagKind, looks_like_flag};
use crate::commands::{COMMANDS, COMPLETE, GLOBAL_FLAGS, find};
use crate::settings::Environment;
use crate::{ProgramName, v3};

/// The syntax and output of a command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Those of `etcdctl` for v2. With `--api 3`, the commands work on v3 keys.
    V2,
    /// Those of `etcdctl` for v3.
    V3,
}

impl Dialect {
    pub(crate) fn of(program: ProgramName, args: &[String], environment: &Environment) -> Self {
        if program == ProgramName::Quorate {
            return Self::V3;
        }
        let Outline { words, api, has_dash_3, has_v3_flag } = Outline::of(args);
        let api = api.or_else(|| has_dash_3.then_some("3"));
        let api = api.or_else(|| environment.get("ETCDCTL_API"));
        let is_v2_named = api.is_some_and(|api| api != "3") && program != ProgramName::Etcdutl;
        if is_v2_named || words.first() == Some(&COMPLETE) {
            return Self::V2;
        }
        let is_v2_command = lookup(&COMMANDS, &words).is_some();
        let is_v3 = match api {
            _ if has_v3_flag || program.is_of_etcd() => true,
            // Like their flags, these variables select TLS for the default endpoint too.
            None if words.first() == Some(&"status") => {
                ["ETCDCTL_CACERT", "ETCDCTL_CERT"].iter().any(|it| environment.get(it).is_some())
            }
            None => !is_v2_command && lookup(&v3::COMMANDS, &words).is_some(),
            // The v2 syntax has no form for the users of the v3 API.
            Some(_) => !is_v2_command || matches!(words[0], "user" | "role" | "auth"),
        };
        if is_v3 { Self::V3 } else { Self::V2 }
    }
}

/// Whether the client chooses the API, because neither the line nor a variable names one.
pub(crate) fn is_api_implied(
    program: ProgramName,
    args: &[String],
    environment: &Environment,
) -> bool {
    let Outline { api, has_dash_3, .. } = Outline::of(args);
    let is_named = has_dash_3 || api.is_some() || environment.get("ETCDCTL_API").is_some();
    program == ProgramName::QuorateCtl && !is_named
}

/// The parts of a command line that decide its dialect.
#[derive(Default)]
struct Outline<'a> {
    /// The command and its arguments, without a leading `help`.
    words: Vec<&'a str>,
    /// The value of `--api`.
    api: Option<&'a str>,
    has_dash_3: bool,
    /// Whether it has a flag that the v2 syntax lacks.
    has_v3_flag: bool,
}

impl<'a> Outline<'a> {
    fn of(args: &'a [String]) -> Self {
        let mut outline = Self::default();
        let mut args = args.iter().map(String::as_str).peekable();
        while let Some(arg) = args.next() {
            let [old, new] =
                [&COMMANDS[..], &v3::COMMANDS[..]].map(|it| lookup(it, &outline.words));
            let is_nested_command = old.is_some_and(|(it, count)| it.takes_command && count > 0);
            match arg {
                "--" if outline.words.is_empty() => {}
                _ if arg == "--" || is_nested_command => break,
                "help" if outline.words.is_empty() => {}
                "-3" if outline.words.is_empty() => {
                    outline.has_dash_3 = true;
                    outline.has_v3_flag = true;
                }
                _ if arg == "-3" || !looks_like_flag(arg) => outline.words.push(arg),
                _ => {
                    // In the v2 syntax, a value may begin with a dash: `set /key -w`.
                    let may_be_value =
                        old.is_some_and(|(it, count)| (1..it.arg_kinds.len()).contains(&count));
                    let is_flag_in_v3 =
                        new.is_some() && (arg.starts_with("--") || args.peek().is_some());
                    let v2_flag = flag_of(old, &GLOBAL_FLAGS, arg);
                    let v3_flag = flag_of(new, &v3::GLOBAL_FLAGS, arg);
                    let v3_flag = v3_flag.filter(|_| !may_be_value || is_flag_in_v3);
                    let Some(flag) = v2_flag.or(v3_flag) else {
                        if may_be_value {
                            outline.words.push(arg);
                        } else {
                            outline.has_v3_flag |= v3::is_format_shorthand(arg);
                        }
                        continue;
                    };
                    outline.has_v3_flag |= v2_flag.is_none();
                    let (_, inline) = args::split_value(arg);
                    let value = inline.or_else(|| args.next_if(|_| flag.kind != FlagKind::Switch));
                    if flag.names[0] == "api" {
                        outline.api = value.filter(|value| !value.is_empty());
                    }
                }
            }
        }
        outline
    }
}

/// Returns the command or group that `words` begin with, and the number of its arguments.
fn lookup(commands: &'static [Command], words: &[&str]) -> Option<(&'static Command, usize)> {
    let (name, rest) = words.split_first()?;
    let command = find(commands, name)?;
    if command.commands.is_empty() || matches!(rest, [] | ["help" | "h", ..]) {
        return Some((command, rest.len()));
    }
    lookup(command.commands, rest)
}

fn flag_of(
    command: Option<(&'static Command, usize)>,
    global: &'static [Flag],
    arg: &str,
) -> Option<&'static Flag> {
    let own = command.and_then(|(command, _)| args::find(command.flags, arg));
    own.or_else(|| args::find(global, arg)).map(|(flag, _)| flag)
}
