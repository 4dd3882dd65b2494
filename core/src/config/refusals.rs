//! The errors for invalid flags. Where etcd has the same error, the message is etcd's.

use alloc::format;

use super::grammar::{self, Grammar};
use super::settings::display_name;
use super::{Flag, GivenValue, Scope, Settings, ValueSource, flags, sanitize};
use crate::base::error::Refusal;

/// An error with etcd's prefix for conflicting or missing flags.
pub(super) fn flag_error(cause: &str) -> Refusal {
    Refusal::new(format!("error verifying flags, {cause}"))
}

/// The error for an invalid value, without hints. On the command line it is a syntax error.
fn invalid(flag: &Flag, given: &GivenValue, cause: &str) -> Refusal {
    let name = flag.name;
    let text = &given.text;
    match (given.source, flag.grammar) {
        (ValueSource::Environment | ValueSource::File { .. }, _) => {
            let location = display_name(name, given.source);
            Refusal::new(format!("invalid value {text:?} for {location}: {cause}"))
        }
        (ValueSource::Flag, Grammar::Bool) => {
            Refusal::new(format!("invalid boolean value {text:?} for -{name}: {cause}"))
                .into_syntax_error()
        }
        (ValueSource::Flag, _) => {
            Refusal::new(format!("invalid value {text:?} for flag -{name}: {cause}"))
                .into_syntax_error()
        }
    }
}

/// The error for a value with a character that was probably pasted by mistake.
fn stray_char(flag: &Flag, given: &GivenValue, stray: char) -> Refusal {
    let (stray, location) = (sanitize::describe_char(stray), display_name(flag.name, given.source));
    if flag.grammar != Grammar::Text {
        return invalid(flag, given, &format!("it contains {stray}"))
            .hint(format!("type that part of {location} again, instead of pasting it"))
            .hint(flag.grammar.remedy(flag.name));
    }
    invalid(flag, given, &format!("it is unclear whether the value includes {stray}"))
        .hint(format!("if it was copied by mistake, remove it from {location}"))
        .hint("if it belongs to the value, put the whole value in quotation marks of another kind")
}

/// Checks the syntax of a single value.
pub(super) fn check_value(
    settings: &Settings,
    flag: &Flag,
    given: &GivenValue,
) -> Result<(), Refusal> {
    if let Some(&stray) = settings.flags.stray_chars.get(flag.name) {
        return Err(stray_char(flag, given, stray));
    }
    // The URL parsers need the password, and never quote it in their errors.
    let text = match flag.grammar {
        Grammar::Urls | Grammar::Service => settings.expose(flag.name),
        _ => given.text.clone(),
    };
    if flag.grammar == Grammar::Urls && text.is_empty() && flag.default.is_empty() {
        return Ok(());
    }
    let Err(cause) = flag.grammar.check(&text) else { return Ok(()) };
    let mut refusal = invalid(flag, given, &cause);
    let suspicious = sanitize::describe_suspicious(&given.text);
    if !suspicious.is_empty() {
        refusal = refusal.hint(format!("the value contains {suspicious}"));
    }
    refusal = refusal.hint(flag.grammar.remedy(flag.name));
    if matches!(flag.grammar, Grammar::Number | Grammar::Integer) {
        // The first sentence of the help says what the number counts.
        let meaning = flag.help.split(". ").next().unwrap_or_default().trim_end_matches('.');
        refusal = refusal.hint(format!("from its help: {meaning}"));
    }
    Err(refusal)
}

/// The error if a data directory exists under the unsanitized name.
pub(super) fn ambiguous_data_dir(literal: &str, cleaned: &str) -> Refusal {
    Refusal::new(format!(
        "the data directory is {cleaned:?}, but there is also a directory {literal:?}"
    ))
    .hint(format!(
        "earlier releases treated {} as part of the name, and may have stored this member's data \
         there",
        sanitize::describe_suspicious(literal)
    ))
    .hint(format!(
        "to keep that data, rename {literal:?} to {cleaned:?}; to start without it, rename it to \
         something else; nothing was changed"
    ))
}

/// The error for a flag of etcd 0.4 that must be replaced.
pub(super) fn removed_flag(flag: &Flag, given: &GivenValue) -> Refusal {
    let name = flag.name;
    let cause = format!("flag \"-{name}\" is no longer supported.");
    invalid(flag, given, &cause).hint(format!(
        "use -initial-cluster instead: it lists all initial members with their names and peer \
         URLs, as in -initial-cluster a=http://{},…",
        given.text.split(',').next().filter(|first| first.contains(':')).unwrap_or("HOST:2380")
    ))
}

/// Refuses settings with both the flag `old` of etcd 0.4 and its successor `new`.
pub(super) fn check_conflict(settings: &Settings, new: &str, old: &str) -> Result<(), Refusal> {
    let Some((new_given, old_given)) = settings.given(new).zip(settings.given(old)) else {
        return Ok(());
    };
    Err(flag_error(&format!("Set only one of flags -{new} and -{old}."))
        .hint(format!(
            "{} is {}; {} is {}",
            display_name(new, new_given.source),
            new_given.text,
            display_name(old, old_given.source),
            old_given.text
        ))
        .hint(format!("-{old} is the old name from etcd 0.4: remove it")))
}

/// Refuses flags that request an unsupported feature, so that no operator relies on it.
pub(super) fn check_supported(settings: &Settings) -> Result<(), Refusal> {
    for flag in flags::all() {
        let Scope::Missing { feature, inert } = flag.scope else { continue };
        let Some(given) = settings.given(flag.name) else { continue };
        let is_requested = match flag.grammar {
            Grammar::Bool => grammar::boolean(&given.text) != Some(false),
            _ => !inert.contains(&given.text.as_str()),
        };
        if is_requested {
            let location = settings.location(flag.name);
            return Err(not_supported(feature)
                .hint(format!("{location} is {}", given.text))
                .hint(format!("remove {location}; nothing was changed")));
        }
    }
    Ok(())
}

/// The error for a feature that this version does not support.
pub(crate) fn not_supported(feature: &str) -> Refusal {
    Refusal::new(format!("{feature} is not supported by this version"))
}
