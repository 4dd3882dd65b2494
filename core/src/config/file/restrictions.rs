//! Keeps a configuration file from dropping a setting that restricts access.
//!
//! The file replaces flags and variables, and unknown keys are ignored. For a restriction, either
//! would leave the member more open than the operator believes.

use alloc::format;
use alloc::vec::Vec;

use super::{SECTIONS, YamlEntry, YamlValue, is_key, plain_scalar};
use crate::base::error::Refusal;
use crate::config::grammar::{self, Grammar};
use crate::config::restrictions::{restricts, would_restrict};
use crate::config::settings::display_name;
use crate::config::{Flag, Settings, closest, flags};

/// The restrictions that apply beside a file that lacks their key. The first is often a mounted
/// secret, and the others restrict with etcd's default values, which are never refused.
const KEPT_BESIDE_FILE: [&str; 3] = ["root-password-file", "enable-v2", "v2-deprecation"];

/// Whether `file` enforces what the flag asks for with `value`.
fn is_enforced(flag: &Flag, value: &str, file: &Settings) -> bool {
    let in_file = file.value(flag.name);
    match (flag.name, flag.grammar) {
        // Without origins, no other page is admitted.
        ("cors", _) if in_file.is_empty() => true,
        (_, Grammar::Bool) => grammar::boolean(value) == grammar::boolean(&in_file),
        _ => grammar::list(value).eq(grammar::list(&in_file)),
    }
}

/// Adds to `file` the restrictions among the flags and variables `beside` it that apply there, and
/// returns their names.
///
/// # Errors
/// The file would replace another restriction.
pub(super) fn keep(
    beside: &Settings,
    file: &mut Settings,
    path: &str,
) -> Result<Vec<&'static str>, Refusal> {
    let [beside, own] = [beside, &*file].map(|settings| {
        let mut settings = settings.clone();
        settings.sanitize();
        settings
    });
    let mut kept = Vec::new();
    for (name, given) in beside.iter().filter(|(name, given)| restricts(name, &given.text)) {
        let Some(flag) = flags::find(name).filter(|it| !is_enforced(it, &given.text, &own)) else {
            continue;
        };
        let in_file = own.given(name);
        if in_file.is_none() && KEPT_BESIDE_FILE.contains(&name) {
            file.set(name, given.clone());
            kept.push(flag.name);
            continue;
        }
        let (setting, value) = (display_name(name, given.source), &given.text);
        let other = in_file.map_or_else(
            || format!("the file lacks {name}"),
            |it| format!("{} is {}", display_name(name, it.source), it.text),
        );
        return Err(Refusal::new(format!(
            "{setting} restricts access, but the configuration file {path} replaces it"
        ))
        .hint(format!("{setting} is {value}; {other}"))
        .hint(format!("to enforce it, put this line into the file: {name}: {value:?}"))
        .hint(format!("to use only the file's settings, remove {setting}")));
    }
    Ok(kept)
}

/// The key that an unknown one resembles, if the entry would then restrict access.
///
/// Programs that write the file from etcd's structures add keys of their own, so any other unknown
/// key is only logged.
pub(super) fn meant_by(entry: &YamlEntry<'_>) -> Option<&'static str> {
    // A section has the keys without their prefix.
    let spellings = || {
        flags::all().filter(|flag| is_key(flag)).flat_map(|flag| {
            let short = ["peer-", "peer-cert-"].map(|prefix| flag.name.strip_prefix(prefix));
            short.into_iter().flatten().chain([flag.name]).map(move |key| (key, flag))
        })
    };
    let restricting = |key: &str, value: &YamlValue<'_>| {
        let meant = closest(key, spellings().map(|(key, _)| key))?;
        let (_, flag) = spellings().find(|(key, _)| *key == meant)?;
        let text = match value {
            YamlValue::Text(text, _) => plain_scalar(flag, text).ok()??,
            YamlValue::List(items) => items.join(","),
            YamlValue::Section(_) => return None,
        };
        would_restrict(flag, &text).then_some(meant)
    };
    let YamlValue::Section(inner) = &entry.value else {
        return restricting(&entry.key, &entry.value);
    };
    let section = closest(&entry.key, SECTIONS.iter().map(|(name, _)| *name));
    let restriction = inner.iter().find_map(|entry| restricting(&entry.key, &entry.value))?;
    Some(section.unwrap_or(restriction))
}
