//! Parses the command line with the syntax of Go's `flag` package, as etcd does.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Flag, closest, feature_gates, sanitize};
use crate::base::error::Refusal;
use crate::base::secret::redact;

/// A parsed command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arguments {
    /// `-h` or `-help` was given.
    Help,
    /// The names of the flags, without dashes, and their values. If a flag is repeated, the last
    /// one wins, except that the lists of `-feature-gates` are joined.
    Flags(Vec<(&'static str, String)>),
}

/// Parses the arguments, without the binary's name. As in Go, `-name value`, `--name value` and
/// `-name=value` are the same. The argument after `-name` is its value, whatever it looks like. A
/// boolean flag takes a value only after `=`. Values are not checked here.
///
/// # Errors
/// A flag that is not among `flags` or has no value, or an argument that is not a flag.
pub fn read(
    args: &[String],
    flags: impl Iterator<Item = &'static Flag>,
) -> Result<Arguments, Refusal> {
    let flags: Vec<&Flag> = flags.collect();
    let mut given: Vec<(&str, String)> = Vec::new();
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        // A script from Windows leaves a carriage return after the last word of a line.
        if !arg.is_empty() && arg.trim().is_empty() {
            continue;
        }
        let arg = if arg.contains('=') { arg.trim_start() } else { arg.trim() };
        let text = match (arg.strip_prefix("--"), arg.strip_prefix('-')) {
            // After `--` there are no flags.
            (Some(""), _) => {
                return args
                    .next()
                    .map_or(Ok(Arguments::Flags(given)), |arg| positional_error(arg));
            }
            (Some(text), _) | (None, Some(text)) if !text.is_empty() => text,
            _ => return positional_error(arg),
        };
        if text.starts_with(['-', '=']) {
            return Err(syntax_error(format!("bad flag syntax: {}", redact(arg))));
        }
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (text, None),
        };
        if name == "h" || name == "help" {
            return Ok(Arguments::Help);
        }
        let Some(flag) = flags.iter().find(|flag| flag.name == name) else {
            let refusal = syntax_error(format!("flag provided but not defined: -{name}"));
            let refusal = with_stray_chars(refusal, name);
            let suggestion = closest(name, flags.iter().map(|flag| flag.name));
            return Err(match suggestion {
                Some(suggestion) => refusal.hint(format!("did you mean -{suggestion}?")),
                None => refusal,
            });
        };
        let value = match value.or_else(|| flag.bare_value()) {
            Some(value) => value,
            None => args
                .next()
                .ok_or_else(|| syntax_error(format!("flag needs an argument: -{name}")))?,
        };
        match given.iter_mut().find(|(other, _)| name == feature_gates::FLAG && *other == name) {
            Some((_, list)) => list.extend([",", value]),
            None => given.push((flag.name, value.to_owned())),
        }
    }
    Ok(Arguments::Flags(given))
}

/// The hint that points to the flags of a member. A subcommand replaces it by its own.
pub const HELP_HINT: &str = "'quorate --help' lists the flags";

fn positional_error(arg: &str) -> Result<Arguments, Refusal> {
    let arg = redact(arg);
    let refusal = Refusal::new(format!("error verifying flags, '{arg}' is not a valid flag"));
    let name = arg.split('=').next().unwrap_or_default();
    Err(with_help_hint(with_stray_chars(refusal, name)).hint(
        "flags begin with a dash; a boolean flag takes its value after \"=\", as in \
         -force-new-cluster=true",
    ))
}

/// Web pages turn the hyphens of a flag into dashes, which look the same in a terminal.
fn with_stray_chars(refusal: Refusal, name: &str) -> Refusal {
    match sanitize::describe_suspicious(name) {
        none if none.is_empty() => refusal,
        found => refusal.hint(format!("it contains {found}; type it again, instead of pasting it")),
    }
}

fn syntax_error(message: String) -> Refusal {
    with_help_hint(Refusal::new(message).into_syntax_error())
}

fn with_help_hint(refusal: Refusal) -> Refusal {
    refusal.hint(HELP_HINT)
}
