//! Parses the command line as `etcdctl` does for v2.
//!
//! Flags take one or two dashes and may follow the arguments. An unknown word with a leading dash
//! is an argument if it follows another argument, so `set /key -5` works.

#[cfg(test)]
mod tests;

use std::time::Duration;

use quorate_core::config::grammar::duration_terms;

/// A command, or a group of commands.
#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    pub(crate) aliases: &'static [&'static str],
    /// The one-line summary in the help.
    pub(crate) usage: &'static str,
    /// The argument synopsis in the help.
    pub(crate) arguments: &'static str,
    pub(crate) description: &'static str,
    pub(crate) flags: &'static [Flag],
    /// The commands of a group.
    pub(crate) commands: &'static [Self],
    /// The kinds of its arguments, for completions and to recognize global flags after them.
    pub(crate) arg_kinds: &'static [ArgKind],
    /// Whether its arguments end with another command line, whose flags are not parsed.
    pub(crate) takes_command: bool,
    /// Its exit statuses, if they are not those of `etcdctl`.
    pub(crate) statuses: &'static [(u8, &'static str)],
}

/// The kind of a positional argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArgKind {
    Key,
    Directory,
    Member,
    Lease,
    User,
    Role,
    File,
    /// Anything else.
    Text,
}

/// The definition of a flag.
#[derive(Debug)]
pub(crate) struct Flag {
    /// The canonical name, followed by its aliases.
    pub(crate) names: &'static [&'static str],
    pub(crate) kind: FlagKind,
    pub(crate) help: &'static str,
}

impl Flag {
    /// Returns the value from the flag's own word, or else from the `next` word. A switch takes none.
    pub(crate) fn take_value(
        &self,
        inline: Option<&str>,
        next: impl FnOnce() -> Option<String>,
    ) -> Option<String> {
        let implied = (self.kind == FlagKind::Switch).then_some("true");
        inline.or(implied).map(str::to_owned).or_else(next)
    }

    /// Checks that a value has the flag's type.
    pub(crate) fn check(&self, value: &str) -> Result<(), ValueError> {
        match self.kind {
            FlagKind::Switch => parse_bool(value).map(drop).ok_or(ValueError::Bool),
            FlagKind::Number | FlagKind::Integer(_) => parse_int(value).map(drop),
            FlagKind::Duration(_) => parse_duration(value).map(drop).ok_or(ValueError::Duration),
            FlagKind::Text(_) | FlagKind::Texts => Ok(()),
        }
    }
}

/// The type that a flag's value does not have. The two syntaxes word this differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueError {
    Bool,
    Integer,
    IntegerRange,
    Duration,
}

/// The type of a flag's value, with the default that the help shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FlagKind {
    Switch,
    Text(&'static str),
    /// May be given more than once.
    Texts,
    Number,
    /// A number whose default is not 0, or is not worth showing.
    Integer(&'static str),
    Duration(&'static str),
}

/// The flags and arguments of a command line.
#[derive(Clone, Debug, Default)]
pub(crate) struct ParsedArgs {
    values: Vec<(&'static str, String)>,
    pub(crate) arguments: Vec<String>,
}

impl ParsedArgs {
    /// Returns the last value of a flag.
    pub(crate) fn value(&self, flag: &str) -> Option<&str> {
        self.values(flag).last()
    }

    /// Returns all values of a repeatable flag.
    pub(crate) fn values(&self, flag: &str) -> impl Iterator<Item = &str> {
        self.values.iter().filter(move |(name, _)| *name == flag).map(|(_, text)| text.as_str())
    }

    pub(crate) fn is_set(&self, flag: &str) -> bool {
        self.value(flag).is_some_and(|text| parse_bool(text) == Some(true))
    }

    /// Like [`Self::is_set`], for a switch whose default is true.
    pub(crate) fn is_set_by_default(&self, flag: &str) -> bool {
        self.value(flag).is_none() || self.is_set(flag)
    }

    /// Whether it has no flags.
    pub(crate) const fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// Adds a value of a flag.
    pub(crate) fn push(&mut self, flag: &'static str, value: impl Into<String>) {
        self.values.push((flag, value.into()));
    }

    /// Returns the value of a numeric flag, or 0 if it is absent.
    pub(crate) fn number(&self, flag: &str) -> i64 {
        self.value(flag).and_then(|text| parse_int(text).ok()).unwrap_or_default()
    }

    /// Returns the value of a duration flag.
    pub(crate) fn duration(&self, flag: &str) -> Option<Duration> {
        self.value(flag).and_then(parse_duration)
    }
}

/// Parses the flags before the command. Returns them and the remaining arguments.
///
/// # Errors
/// The message that Go's flag parser would print.
pub(crate) fn parse_global<'a>(
    flags: &'static [Flag],
    mut args: &'a [String],
) -> Result<(ParsedArgs, &'a [String]), String> {
    let mut parsed = ParsedArgs::default();
    let mut names = UsedNames::default();
    while let Some(arg) = args.first().filter(|arg| looks_like_flag(arg)) {
        args = &args[1..];
        if arg == "--" {
            break;
        }
        parse_flag(flags, arg, &mut args, &mut parsed, &mut names)?;
    }
    names.check(flags)?;
    Ok((parsed, args))
}

/// Parses the words after a command. Global flags may appear there too, and are added to `global`.
///
/// # Errors
/// The message that Go's flag parser would print.
pub(crate) fn parse_command(
    command: &'static Command,
    global_flags: &'static [Flag],
    mut args: &[String],
    global: &mut ParsedArgs,
) -> Result<ParsedArgs, String> {
    let mut parsed = ParsedArgs::default();
    let mut names = UsedNames::default();
    while let Some(arg) = args.split_off_first() {
        let has_arguments = !parsed.arguments.is_empty();
        // Without a `--` separator, all remaining words belong to the nested command.
        let is_rest = has_arguments && command.takes_command && !args.iter().any(|arg| arg == "--");
        if arg == "--" || is_rest {
            parsed.arguments.extend((arg != "--").then_some(arg).into_iter().chain(args).cloned());
            break;
        }
        let is_command_flag = find(command.flags, arg).is_some();
        // A global flag is unambiguous only before the first argument or after the last.
        let complete = parsed.arguments.len() >= command.arg_kinds.len();
        let is_global = find(global_flags, arg).is_some_and(|(flag, _)| {
            // Short flags other than `-h` are not global here: some commands use the same letters.
            (arg.len() > 2 || flag.names[0] == "help") && (!has_arguments || complete)
        });
        if is_command_flag || looks_like_flag(arg) && !has_arguments && !is_global {
            parse_flag(command.flags, arg, &mut args, &mut parsed, &mut names)?;
        } else if is_global {
            parse_flag(global_flags, arg, &mut args, global, &mut UsedNames::default())?;
        } else {
            parsed.arguments.push(arg.clone());
        }
    }
    names.check(command.flags)?;
    Ok(parsed)
}

/// The spellings under which flags were given. Using two aliases of one flag is an error.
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

pub(crate) fn looks_like_flag(arg: &str) -> bool {
    arg.len() > 1 && arg.starts_with('-')
}

/// Returns the flag that `arg` names, and the matching alias.
pub(crate) fn find<'a>(flags: &'a [Flag], arg: &str) -> Option<(&'a Flag, &'static str)> {
    let name = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-'))?;
    let name = name.split('=').next()?;
    let matching = |flag: &'a Flag| {
        flag.names.iter().find(|known| **known == name).map(|known| (flag, *known))
    };
    flags.iter().find_map(matching)
}

/// Parses the flag `arg`, which may take its value from `rest`.
fn parse_flag(
    flags: &'static [Flag],
    arg: &str,
    rest: &mut &[String],
    parsed: &mut ParsedArgs,
    names: &mut UsedNames,
) -> Result<(), String> {
    let bare = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-')).unwrap_or(arg);
    if bare.is_empty() || bare.starts_with(['-', '=']) {
        return Err(format!("bad flag syntax: {arg}"));
    }
    let (written, inline) = split_value(bare);
    let Some((flag, name)) = find(flags, arg) else {
        return Err(format!("flag provided but not defined: -{written}"));
    };
    names.0.push(name);
    let value = flag.take_value(inline, || rest.split_off_first().cloned());
    let value = value.ok_or_else(|| format!("flag needs an argument: -{name}"))?;
    let invalid = |cause| format!("invalid value {value:?} for flag -{name}: {cause}");
    flag.check(&value).map_err(|error| match error {
        ValueError::Bool => format!("invalid boolean value {value:?} for -{name}: parse error"),
        ValueError::IntegerRange => invalid("value out of range"),
        ValueError::Integer | ValueError::Duration => invalid("parse error"),
    })?;
    parsed.push(flag.names[0], value);
    Ok(())
}

/// Splits `name=value`.
pub(crate) fn split_value(word: &str) -> (&str, Option<&str>) {
    word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)))
}

/// Parses a Go duration. Unlike a member's flags, it must not be negative and needs a unit.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let mut seconds = 0.0;
    for (number, unit_nanos) in duration_terms(unsigned).filter(|terms| !terms.is_empty())? {
        seconds += number.parse::<f64>().ok()? * (unit_nanos as f64 / 1e9);
    }
    Duration::try_from_secs_f64(seconds).ok()
}

fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Parses an integer as Go does: the prefixes `0x`, `0o`, `0b` and `0` select the base.
fn parse_int(text: &str) -> Result<i64, ValueError> {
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
        return Err(ValueError::Integer);
    }
    let value = i128::from_str_radix(digits, radix).unwrap_or(i128::MAX);
    i64::try_from(if negative { -value } else { value }).map_err(|_| ValueError::IntegerRange)
}
