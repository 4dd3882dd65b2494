//! Refusals of flags, in the words of etcd.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::effective::LEGACY_FLAGS;
use super::grammar::Grammar;
use super::settings::display_name;
use super::{Flag, GivenValue, Settings, ValueSource, sanitize};
use crate::base::error::Refusal;

/// The refusal of values that do not go together.
pub(super) fn flag_error(cause: &str) -> Refusal {
    Refusal::new(format!("error verifying flags, {cause}"))
}

/// The refusal of an invalid value. On the command line it is a syntax error.
pub(super) fn invalid(flag: &Flag, given: &GivenValue, cause: &str) -> Refusal {
    let (name, text) = (flag.name, &given.text);
    let refusal = match (given.source, flag.grammar) {
        (ValueSource::Environment | ValueSource::File { .. }, _) => {
            let location = display_name(name, given.source);
            Refusal::new(format!("invalid value {text:?} for {location}: {cause}"))
        }
        (ValueSource::Flag, Grammar::Bool) => {
            Refusal::new(format!("invalid boolean value {text:?} for -{name}: {cause}")).of_syntax()
        }
        (ValueSource::Flag, _) => {
            Refusal::new(format!("invalid value {text:?} for flag -{name}: {cause}")).of_syntax()
        }
    };
    let suspicious: Vec<String> =
        sanitize::suspicious_chars(text).into_iter().map(sanitize::describe_char).collect();
    let refusal = if suspicious.is_empty() {
        refusal
    } else {
        refusal.hint(format!("the value contains {}", suspicious.join(", ")))
    };
    refusal.hint(flag.grammar.remedy(name))
}

/// The refusal of a value that can be read in two ways.
fn ambiguous_value(flag: &Flag, given: &GivenValue, ambiguous: char) -> Refusal {
    let cause =
        format!("it is unclear whether the value includes {}", sanitize::describe_char(ambiguous));
    let mut refusal = invalid(flag, given, &cause);
    refusal.hints.clear();
    let location = display_name(flag.name, given.source);
    refusal
        .hint(format!("if it was copied by mistake, remove it from {location}"))
        .hint("if it belongs to the value, put the whole value in quotation marks of another kind")
}

/// Checks a value by itself.
pub(super) fn check_value(
    settings: &Settings,
    flag: &Flag,
    given: &GivenValue,
) -> Result<(), Refusal> {
    if let Some(ambiguous) = settings.ambiguous_char(flag.name) {
        return Err(ambiguous_value(flag, given, ambiguous));
    }
    // The parsers of URLs quote no password in their errors.
    let text = match flag.grammar {
        Grammar::Urls | Grammar::Service => settings.expose(flag.name),
        _ => given.text.clone(),
    };
    flag.grammar.check(&text).map_err(|cause| invalid(flag, given, &cause))
}

/// The refusal if a data directory exists under the name as it was written, but the name that is
/// meant is another.
pub(super) fn ambiguous_data_dir(literal: &str, cleaned: &str) -> Refusal {
    let suspicious: Vec<String> =
        sanitize::suspicious_chars(literal).into_iter().map(sanitize::describe_char).collect();
    Refusal::new(format!(
        "the data directory is {cleaned:?}, but there is also a directory {literal:?}"
    ))
    .hint(format!(
        "earlier releases treated {} as part of the name, and may have stored this member's data \
         there",
        suspicious.join(", ")
    ))
    .hint(format!(
        "to keep that data, rename {literal:?} to {cleaned:?}; to start without it, rename it to \
         something else; nothing was changed"
    ))
}

/// The refusal of a flag of 0.4 that users must replace by a different one.
pub(super) fn removed_flag(flag: &Flag, given: &GivenValue) -> Refusal {
    let name = flag.name;
    let cause = format!("flag \"-{name}\" is no longer supported.");
    let mut refusal = invalid(flag, given, &cause);
    refusal.hints.clear();
    refusal.hint(format!(
        "use -initial-cluster instead: it lists all initial members with their names and peer \
         URLs, as in -initial-cluster a=http://{},…",
        given.text.split(',').next().filter(|first| first.contains(':')).unwrap_or("HOST:2380")
    ))
}

/// The refusal if the peer URLs are advertised by both a flag of 0.4 and its successor.
pub(super) fn advertised_twice(settings: &Settings) -> Option<Refusal> {
    conflict(settings, "initial-advertise-peer-urls", "peer-addr")
}

/// The refusal if both a flag of 0.4 and its successor are given. Only for flags that count at
/// every start.
pub(super) fn set_twice(settings: &Settings) -> Option<Refusal> {
    let rows = LEGACY_FLAGS.iter().filter(|(new, ..)| *new != "initial-advertise-peer-urls");
    rows.map(|(new, old, _)| (*new, *old)).find_map(|(new, old)| conflict(settings, new, old))
}

fn conflict(settings: &Settings, new: &str, old: &str) -> Option<Refusal> {
    let (new_given, old_given) = (settings.given(new)?, settings.given(old)?);
    Some(
        flag_error(&format!("Set only one of flags -{new} and -{old}."))
            .hint(format!(
                "{} is {}; {} is {}",
                display_name(new, new_given.source),
                new_given.text,
                display_name(old, old_given.source),
                old_given.text
            ))
            .hint(format!("-{old} is the old name from etcd 0.4: remove it")),
    )
}
