//! `-print-config`: prints the effective settings and where they come from.

use std::fmt::Write as _;

use quorate_core::base::secret::REDACTED;
use quorate_core::config::flags::{find, groups};
use quorate_core::config::{Flag, FlagGroup, Origin, Settings, ValueSource, variable_name};
use serde_json::{Map, Value, json};

/// How to print the settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfigFormat {
    Text,
    /// For `explain`, whose verdict the defaults would push off the screen.
    TextWithoutDefaults,
    Json,
}

/// Returns each effective value with its origin. Passwords are redacted. So are discovery
/// tokens, because anyone who has a token can register with it.
pub(crate) fn print_config(settings: &Settings, format: ConfigFormat) -> String {
    match format {
        ConfigFormat::Text => as_text(settings, |_| true),
        ConfigFormat::TextWithoutDefaults => {
            as_text(settings, |flag| !matches!(settings.effective(flag.name).1, Origin::Default))
        }
        ConfigFormat::Json => as_json(settings),
    }
}

/// Returns the flags that were given on the command line, with secrets redacted.
pub(crate) fn command_line(settings: &Settings) -> Vec<String> {
    let flags = settings.iter().filter(|(_, given)| given.source == ValueSource::Flag);
    let args = flags.filter_map(|(name, _)| {
        let (value, _) = effective(settings, find(name)?);
        Some(format!("-{name}={value}"))
    });
    std::iter::once("quorate".to_owned()).chain(args).collect()
}

fn as_text(settings: &Settings, is_shown: impl Fn(&Flag) -> bool) -> String {
    let mut text = String::new();
    for (group, flags) in groups() {
        let visible: Vec<&Flag> =
            visible_flags(settings, group, flags).filter(|flag| is_shown(flag)).collect();
        if visible.is_empty() {
            continue;
        }
        let _ = writeln!(text, "{}:", group.heading());
        for flag in visible {
            let (value, origin) = effective(settings, flag);
            let origin = match origin {
                Origin::Flag => "flag".to_owned(),
                Origin::Environment => variable_name(flag.name),
                Origin::File { line } => format!("line {line} of the configuration file"),
                Origin::Default => "default".to_owned(),
                Origin::Derived(from) => format!("derived from -{from}"),
            };
            let _ = writeln!(text, "  {} = {value:?} ({origin})", flag.name);
        }
    }
    text
}

fn as_json(settings: &Settings) -> String {
    let mut object = Map::new();
    for flag in
        groups().into_iter().flat_map(|(group, flags)| visible_flags(settings, group, flags))
    {
        let (value, origin) = effective(settings, flag);
        let entry = match origin {
            Origin::Flag => json!({ "value": value, "origin": "flag" }),
            Origin::Environment => json!({
                "value": value, "origin": "environment", "variable": variable_name(flag.name)
            }),
            Origin::File { line } => json!({ "value": value, "origin": "file", "line": line }),
            Origin::Default => json!({ "value": value, "origin": "default" }),
            Origin::Derived(from) => json!({ "value": value, "origin": "derived", "from": from }),
        };
        object.insert(flag.name.to_owned(), entry);
    }
    format!("{:#}\n", Value::Object(object))
}

/// Omits the flags of etcd 0.4 unless they were given, so as not to advertise them.
fn visible_flags(
    settings: &Settings,
    group: FlagGroup,
    flags: Vec<&'static Flag>,
) -> impl Iterator<Item = &'static Flag> {
    flags.into_iter().filter(move |flag| match group {
        FlagGroup::Program => false,
        FlagGroup::Deprecated => settings.given(flag.name).is_some(),
        _ => true,
    })
}

fn effective(settings: &Settings, flag: &Flag) -> (String, Origin) {
    let (value, origin) = settings.effective(flag.name);
    match flag.name {
        "discovery" => (redact_token(&value), origin),
        "discovery-token" if !value.is_empty() => (token_prefix(&value), origin),
        _ => (value, origin),
    }
}

/// Redacts the token at the end of a discovery URL.
fn redact_token(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let Some((before, token)) = rest.trim_end_matches('/').rsplit_once('/') else {
        return url.to_owned();
    };
    format!("{scheme}://{before}/{}", token_prefix(token))
}

/// Redacts all but the start of a token, which is enough to tell two tokens apart.
fn token_prefix(token: &str) -> String {
    token.chars().take(4).chain(REDACTED.chars()).collect()
}
