//! The command line, with the flags of `etcdctl`.
//!
//! Flags take one or two dashes and may follow the arguments. What begins with a dash and is no
//! flag is an argument, if it follows another one: `set /key -5` works.

mod duration;
#[cfg(test)]
mod tests;

use std::time::Duration;

/// A command, or a group of commands.
#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    /// Other names of it.
    pub(crate) aliases: &'static [&'static str],
    /// What it does, for the help.
    pub(crate) usage: &'static str,
    /// Its arguments, for the help.
    pub(crate) arguments: &'static str,
    pub(crate) description: &'static str,
    pub(crate) flags: &'static [Flag],
    /// The commands of a group.
    pub(crate) commands: &'static [Self],
    /// What its arguments are, for the completions and for flags behind them.
    pub(crate) arg_kinds: &'static [ArgKind],
    /// Whether its arguments end with a whole command line, so that flags in it are its own.
    pub(crate) takes_command: bool,
}

/// The kinds of arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArgKind {
    Key,
    Directory,
    Member,
    User,
    Role,
    File,
    /// Anything else.
    Text,
}

/// A flag.
#[derive(Debug)]
pub(crate) struct Flag {
    /// The name, and others for the same flag.
    pub(crate) names: &'static [&'static str],
    pub(crate) kind: FlagKind,
    pub(crate) help: &'static str,
}

/// What a flag takes, with the default for the help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FlagKind {
    Switch,
    Text(&'static str),
    /// May be given more than once.
    Texts,
    Number,
    Duration(&'static str),
}

/// The flags and arguments of a command line.
#[derive(Clone, Debug, Default)]
pub(crate) struct ParsedArgs {
    values: Vec<(&'static str, String)>,
    pub(crate) arguments: Vec<String>,
}

impl ParsedArgs {
    /// The last value of a flag.
    pub(crate) fn value(&self, flag: &str) -> Option<&str> {
        self.values(flag).last()
    }

    /// All values of a flag.
    pub(crate) fn values<'a>(&'a self, flag: &str) -> impl Iterator<Item = &'a str> {
        let mut values: Vec<&str> = Vec::new();
        values
            .extend(self.values.iter().filter(|(name, _)| *name == flag).map(|(_, text)| &**text));
        values.into_iter()
    }

    pub(crate) fn is_set(&self, flag: &str) -> bool {
        self.value(flag).is_some_and(|text| parse_bool(text) == Some(true))
    }

    /// The value of a flag for a number; 0 without the flag.
    pub(crate) fn number(&self, flag: &str) -> i64 {
        self.value(flag).and_then(|text| parse_int(text).ok()).unwrap_or_default()
    }

    /// The value of a flag for a time.
    pub(crate) fn duration(&self, flag: &str) -> Option<Duration> {
        self.value(flag).and_then(duration::parse)
    }
}

/// Reads the flags before a command. Returns them, and what follows them.
///
/// # Errors
/// What is wrong, in the words of Go's parser.
pub(crate) fn parse_global<'a>(
    flags: &'static [Flag],
    args: &'a [String],
) -> Result<(ParsedArgs, &'a [String]), String> {
    let mut parsed = ParsedArgs::default();
    let mut names = UsedNames::default();
    let mut at = 0;
    while let Some(arg) = args.get(at) {
        if arg == "--" {
            at += 1;
            break;
        }
        if !looks_like_flag(arg) {
            break;
        }
        at = parse_flag(&[flags], args, at, &mut parsed, &mut names)?;
    }
    names.check(flags)?;
    Ok((parsed, &args[at..]))
}

/// Reads what follows a command. Flags of the whole program may stand there too, and are added to
/// `global`.
///
/// # Errors
/// What is wrong, in the words of Go's parser.
pub(crate) fn parse_command(
    command: &'static Command,
    global_flags: &'static [Flag],
    args: &[String],
    global: &mut ParsedArgs,
) -> Result<ParsedArgs, String> {
    let mut parsed = ParsedArgs::default();
    let (mut names, mut global_names) = (UsedNames::default(), UsedNames::default());
    let mut at = 0;
    while let Some(arg) = args.get(at) {
        let has_arguments = !parsed.arguments.is_empty();
        // Without a separator, the whole rest is the other command.
        let is_rest =
            has_arguments && command.takes_command && !args[at..].iter().any(|arg| arg == "--");
        if arg == "--" || is_rest {
            let rest = args[at..].iter().skip(usize::from(arg == "--"));
            parsed.arguments.extend(rest.cloned());
            break;
        }
        let is_command_flag = find(command.flags, arg).is_some();
        // Before the first argument, and after the last one, there is nothing else that it can be.
        let complete = parsed.arguments.len() >= command.arg_kinds.len();
        let is_global = find(global_flags, arg).is_some_and(|(flag, _)| {
            // Short names mean other things to some commands.
            (arg.len() > 2 || flag.names[0] == "help") && (!has_arguments || complete)
        });
        if is_command_flag || looks_like_flag(arg) && !has_arguments && !is_global {
            at = parse_flag(&[command.flags], args, at, &mut parsed, &mut names)?;
        } else if is_global {
            at = parse_flag(&[global_flags], args, at, global, &mut global_names)?;
        } else {
            parsed.arguments.push(arg.clone());
            at += 1;
        }
    }
    names.check(command.flags)?;
    Ok(parsed)
}

/// The names under which flags were given.
#[derive(Default)]
struct UsedNames(Vec<&'static str>);

impl UsedNames {
    fn check(&self, flags: &[Flag]) -> Result<(), String> {
        for flag in flags {
            let mut used = flag.names.iter().filter(|name| self.0.contains(name));
            if let (Some(one), Some(other)) = (used.next(), used.next()) {
                return Err(format!("Cannot use two forms of the same flag: {other} {one}"));
            }
        }
        Ok(())
    }
}

fn looks_like_flag(arg: &str) -> bool {
    arg.len() > 1 && arg.starts_with('-')
}

/// The flag that an argument names, if there is one.
fn find<'a>(flags: &'a [Flag], arg: &str) -> Option<(&'a Flag, &'static str)> {
    let name = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-'))?;
    let name = name.split('=').next()?;
    let matching = |flag: &'a Flag| {
        flag.names.iter().find(|known| **known == name).map(|known| (flag, *known))
    };
    flags.iter().find_map(matching)
}

/// Takes the flag at `at`, and returns where it goes on.
fn parse_flag(
    tables: &[&'static [Flag]],
    args: &[String],
    at: usize,
    parsed: &mut ParsedArgs,
    names: &mut UsedNames,
) -> Result<usize, String> {
    let arg = &args[at];
    let bare = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-')).unwrap_or(arg);
    if bare.is_empty() || bare.starts_with(['-', '=']) {
        return Err(format!("bad flag syntax: {arg}"));
    }
    let (written, value) = match bare.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned())),
        None => (bare, None),
    };
    let Some((flag, name)) = tables.iter().find_map(|flags| find(flags, arg)) else {
        return Err(format!("flag provided but not defined: -{written}"));
    };
    names.0.push(name);
    let (value, next) = match (value, flag.kind) {
        (Some(value), _) => (value, at + 1),
        (None, FlagKind::Switch) => ("true".to_owned(), at + 1),
        (None, _) => match args.get(at + 1) {
            Some(value) => (value.clone(), at + 2),
            None => return Err(format!("flag needs an argument: -{name}")),
        },
    };
    let cause = match flag.kind {
        FlagKind::Switch if parse_bool(&value).is_none() => {
            return Err(format!("invalid boolean value {value:?} for -{name}: parse error"));
        }
        FlagKind::Number => parse_int(&value).err(),
        FlagKind::Duration(_) if duration::parse(&value).is_none() => Some("parse error"),
        _ => None,
    };
    if let Some(cause) = cause {
        return Err(format!("invalid value {value:?} for flag -{name}: {cause}"));
    }
    parsed.values.push((flag.names[0], value));
    Ok(next)
}

fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Reads a number as Go does: `0x`, `0o`, `0b` and a leading zero have their meaning there.
fn parse_int(text: &str) -> Result<i64, &'static str> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let lower = digits.to_ascii_lowercase();
    let (radix, digits) = match lower.as_bytes() {
        [b'0', b'x', ..] => (16, &lower[2..]),
        [b'0', b'o', ..] => (8, &lower[2..]),
        [b'0', b'b', ..] => (2, &lower[2..]),
        [b'0', _, ..] => (8, &lower[1..]),
        _ => (10, lower.as_str()),
    };
    if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(radix)) {
        return Err("parse error");
    }
    let value = i128::from_str_radix(digits, radix).unwrap_or(i128::MAX);
    i64::try_from(if negative { -value } else { value }).map_err(|_| "value out of range")
}
