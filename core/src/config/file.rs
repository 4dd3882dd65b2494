//! Parses the configuration file (`-config-file`), which is YAML as in etcd.
//!
//! The keys are the flag names. The TLS flags are nested under `client-transport-security` and
//! `peer-transport-security`, without their `peer-` prefix. As in etcd, a file replaces the flags
//! and environment variables. But it never drops [a restriction](restrictions).

mod discovery;
mod restrictions;

use alloc::borrow::{Cow, ToOwned as _};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use saphyr_parser::{Event, Marker, ScalarStyle};

use super::grammar::Grammar;
use super::settings::display_name;
use super::yaml::Events;
use super::{Config, Flag, GivenValue, Scope, Settings, ValueSource, closest, flags};
use crate::base::error::Refusal;
use crate::base::secret::{REDACTED, redact};
use crate::base::text::{self, MalformedText};

/// The sections of a file, each with the prefix of its flags on the command line.
const SECTIONS: [(&str, &str); 3] = [
    ("client-transport-security", "client-"),
    ("peer-transport-security", "peer-"),
    ("socket-options", "socket-"),
];

/// This setting counts beside a file, so that etcd's file can stay as it is.
const TAKEOVER_FLAG: &str = "migrate-from-etcd";

/// The keys that etcd spells differently from their flags.
const OTHER_SPELLINGS: [(&str, &str); 1] =
    [("experimental-snapshot-catch-up-entries", "experimental-snapshot-catchup-entries")];

#[derive(Debug)]
struct YamlEntry<'a> {
    key: Cow<'a, str>,
    line: usize,
    value: YamlValue<'a>,
}

#[derive(Debug)]
enum YamlValue<'a> {
    /// A scalar. `ScalarStyle::Plain` means that it is not quoted.
    Text(Cow<'a, str>, ScalarStyle),
    List(Vec<Cow<'a, str>>),
    Section(Vec<YamlEntry<'a>>),
}

#[derive(Debug)]
struct FileSyntaxError {
    cause: String,
    line: usize,
}

impl FileSyntaxError {
    fn into_refusal(self, path: &str, text: &str) -> Refusal {
        let Self { cause, line } = self;
        let mut lines = (1..).zip(text.lines()).skip(line.saturating_sub(1));
        // The parser reports a tab at the end of the preceding value.
        if let Some((line, _)) = lines.clone().take(2).find(|(_, text)| text.starts_with('\t')) {
            return read_error(path, &format!("line {line}: the line begins with a tab"))
                .hint("indent the line with spaces: YAML does not allow tabs there");
        }
        let at = redact(lines.next().map_or("", |(_, text)| text.trim()));
        let hidden = discovery::before_credentials(&at).map(|key| format!("{key}: {REDACTED}"));
        let at = hidden.as_deref().unwrap_or(&at);
        read_error(path, &format!("line {line}: {cause}")).hint(format!("the line is {at:?}"))
    }
}

impl Settings {
    /// The path of the configuration file that replaces these settings, if any.
    pub fn config_file(&self) -> Option<&str> {
        self.non_empty("config-file")
    }

    /// Parses a configuration file. Also returns log lines that name the settings in `self` which
    /// the file replaces, and the file's unknown keys.
    ///
    /// # Errors
    /// The file is not YAML, or a value is invalid for its key. The refusal names the line. Or a
    /// setting that restricts access would be ignored.
    pub fn from_file(&self, path: &str, bytes: &[u8]) -> Result<(Self, Vec<String>), Refusal> {
        let text = decode(bytes).map_err(|cause| {
            read_error(path, &cause.to_string()).hint("an editor or iconv can change the encoding")
        })?;
        let read = entries(&text).and_then(|entries| ConfigFile::from_entries(&entries));
        let mut contents = read.map_err(|error| error.into_refusal(path, &text))?;
        if let Some((key, line, meant)) = &contents.misspelt {
            return Err(read_error(path, &format!("line {line}: the key {key} is unknown"))
                .hint(format!("it resembles {meant}, which restricts access, so it is not ignored"))
                .hint("correct its name and its section, or else remove the line"));
        }
        let kept = restrictions::keep(self, &mut contents.settings, path)?;
        let mut notices = Vec::new();
        let is_setting = |name| flags::find(name).is_some_and(|flag| flag.scope != Scope::Program);
        let is_used = |name| ["config-file", TAKEOVER_FLAG].contains(&name) || kept.contains(&name);
        let ignored = self.iter().filter(|(name, _)| !is_used(*name) && is_setting(name));
        let ignored: Vec<String> =
            ignored.map(|(name, given)| display_name(name, given.source)).collect();
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            notices.push(format!("{ignored} ignored: only the configuration file {path} is used"));
        }
        if !contents.unknown.is_empty() {
            let unknown = contents.unknown.join(", ");
            notices.push(format!("unknown keys in the configuration file {path}: {unknown}"));
        }
        if contents.settings.iter().next().is_none() {
            notices.push(format!("the configuration file {path} sets nothing: the defaults apply"));
        }
        if let Some(given) = self.given(TAKEOVER_FLAG) {
            contents.settings.set(TAKEOVER_FLAG, given.clone());
        }
        let dropped =
            self.given("data-dir").filter(|_| contents.settings.given("data-dir").is_none());
        let host = &mut contents.settings.host;
        host.dropped_dir = dropped.map(|it| (display_name("data-dir", it.source), it.text.clone()));
        host.disables_v2_beside_file = kept.iter().any(|name| *name != "root-password-file");
        host.password_variable.clone_from(&self.host.password_variable);
        Ok((contents.settings, notices))
    }
}

impl Config {
    /// Checks the first start of a member. One that has run with the file keeps its default directory.
    ///
    /// # Errors
    /// The file has replaced a data directory by the default, so the member would ignore the data there.
    pub(crate) fn check_first_data_dir(&self) -> Result<(), Refusal> {
        let default = &self.data_dir;
        let dropped = self.host.dropped_dir.as_ref().filter(|(_, dir)| dir != default);
        let Some((setting, dir)) = dropped else { return Ok(()) };
        Err(Refusal::new(format!("{setting} is set, but the configuration file replaces it"))
            .hint(format!("the file lacks data-dir, so this member would start empty in {default}"))
            .hint(format!("put this line into the file: data-dir: {dir:?}")))
    }
}

#[derive(Debug, Default)]
struct ConfigFile {
    settings: Settings,
    unknown: Vec<String>,
    /// The first unknown key that may be meant to restrict access, its line, and the similar key.
    misspelt: Option<(String, usize, &'static str)>,
}

impl ConfigFile {
    fn from_entries(entries: &[YamlEntry<'_>]) -> Result<Self, FileSyntaxError> {
        let mut contents = Self::default();
        for entry in entries {
            let section = SECTIONS.iter().find(|(name, _)| entry.key.eq_ignore_ascii_case(name));
            match (section, &entry.value) {
                (Some((_, prefix)), YamlValue::Section(inner)) => {
                    for entry in inner {
                        contents.add(entry, flag_in_section(prefix, &entry.key))?;
                    }
                }
                (Some(_), YamlValue::Text(text, ScalarStyle::Plain)) if is_null(text) => {}
                (Some((name, _)), _) => {
                    let cause = format!("{name} must be a mapping");
                    return Err(FileSyntaxError { cause, line: entry.line });
                }
                (None, _) if entry.key.eq_ignore_ascii_case(discovery::SECTION) => {
                    contents.add_discovery(discovery::SECTION, entry)?;
                }
                (None, _) => contents.add(entry, flag(&entry.key))?,
            }
        }
        Ok(contents)
    }

    fn add(&mut self, entry: &YamlEntry<'_>, flag: Option<&Flag>) -> Result<(), FileSyntaxError> {
        let YamlEntry { key, line, .. } = entry;
        let Some(flag) = flag else {
            let names = flags::all().filter(|flag| is_key(flag)).map(|flag| flag.name);
            let names = names.chain(SECTIONS.iter().map(|(name, _)| *name));
            let suggestion = closest(key, names).map(|name| format!(", perhaps {name}"));
            self.unknown.push(format!("{key} (line {line}{})", suggestion.unwrap_or_default()));
            let meant =
                restrictions::meant_by(entry).map(|meant| (String::from(&**key), *line, meant));
            self.misspelt = self.misspelt.take().or(meant);
            return Ok(());
        };
        let text = match &entry.value {
            YamlValue::Text(text, ScalarStyle::Plain) => plain_scalar(flag, text),
            YamlValue::Text(text, _) => Ok(Some(String::from(&**text))),
            // The flag would split the name, and accept each part.
            YamlValue::List(items)
                if flag.name.ends_with("-allowed-cn")
                    && items.iter().any(|name| name.contains(',')) =>
            {
                Err(format!("the names in {key} must not contain a comma"))
            }
            YamlValue::List(items) => Ok(Some(items.join(","))),
            YamlValue::Section(_) => Err(format!("{key} takes a single value, not a mapping")),
        };
        let line = *line;
        let text = text.map_err(|cause| FileSyntaxError { cause, line })?;
        // A key without a value, or with an empty one, is ignored.
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            self.settings.set(flag.name, GivenValue { text, source: ValueSource::File { line } });
        }
        Ok(())
    }
}

/// The flag for a key. As in etcd, keys are case-insensitive.
fn flag(key: &str) -> Option<&'static Flag> {
    let other_spelling = OTHER_SPELLINGS.iter().find(|(other, _)| other.eq_ignore_ascii_case(key));
    let key = other_spelling.map_or(key, |(_, name)| name);
    flags::all().filter(|flag| is_key(flag)).find(|flag| flag.name.eq_ignore_ascii_case(key))
}

fn flag_in_section(prefix: &str, key: &str) -> Option<&'static Flag> {
    let peer = prefix == "peer-";
    // `cert-file` is the key of `-cert-file`, although there is a `-client-cert-file` too.
    if !peer && ["cert-file", "key-file"].iter().any(|name| key.eq_ignore_ascii_case(name)) {
        return flag(key);
    }
    // `allowed-cn` is the key of `-peer-cert-allowed-cn`.
    let prefixed = flag(&format!("{prefix}{key}")).or_else(|| {
        flag(&format!("{prefix}cert-{key}")).filter(|flag| flag.name.contains("-allowed-"))
    });
    // Most client flags have no prefix. Flags that begin with `peer-` belong to the peer section.
    prefixed.or_else(|| flag(key).filter(|flag| flag.name.starts_with("peer-") == peer))
}

const fn is_key(flag: &Flag) -> bool {
    !matches!(flag.scope, Scope::Program | Scope::Ignored | Scope::Gone)
}

/// Converts an unquoted scalar to a flag value. YAML has more spellings of booleans and numbers.
fn plain_scalar(flag: &Flag, text: &str) -> Result<Option<String>, String> {
    if is_null(text) {
        return Ok(None);
    }
    Ok(Some(match flag.grammar {
        Grammar::Bool => match text.to_ascii_lowercase().as_str() {
            "yes" | "y" | "on" => "true".into(),
            "no" | "n" | "off" => "false".into(),
            _ => text.into(),
        },
        Grammar::Number | Grammar::Integer if let Some(number) = whole_float(text) => {
            format!("{number}")
        }
        Grammar::Number | Grammar::Integer if text.len() > 1 && text.starts_with('0') => {
            return Err(format!(
                "{text} is an octal number in YAML: remove the leading 0 for a decimal one"
            ));
        }
        Grammar::Number | Grammar::Integer => text.replace('_', ""),
        _ => text.into(),
    }))
}

/// Reads a whole number that is written as a float. Helm prints large numbers so: `8.589934592e+09`.
fn whole_float(text: &str) -> Option<i64> {
    let float: f64 = text.parse().ok().filter(|_| text.contains(['.', 'e', 'E']))?;
    Some(float as i64).filter(|whole| *whole as f64 == float)
}

fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// The text of a file in YAML or JSON.
pub(super) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, MalformedText> {
    let text = text::decode(bytes)?;
    // JSON may be indented with tabs, and has none in its strings.
    let is_json = text.trim_start().starts_with('{');
    Ok(if is_json { text.replace('\t', " ").into() } else { text })
}

fn read_error(path: &str, cause: &str) -> Refusal {
    Refusal::new(format!("cannot read the configuration file {path}: {cause}"))
}

/// Parses the first YAML document. As in etcd, later ones are ignored.
fn entries(text: &str) -> Result<Vec<YamlEntry<'_>>, FileSyntaxError> {
    let mut parser = Events::new(text);
    loop {
        let (event, at) = next(&mut parser)?;
        match event {
            Event::StreamStart | Event::DocumentStart(_) | Event::Nothing => {}
            Event::StreamEnd | Event::DocumentEnd => return Ok(Vec::new()),
            Event::Scalar(text, ScalarStyle::Plain, ..) if is_null(&text) => return Ok(Vec::new()),
            Event::MappingStart(..) => return mapping(&mut parser, 0, 1),
            _ => return Err(error_at("it must consist of lines of the form KEY: VALUE", at)),
        }
    }
}

fn next<'a>(parser: &mut Events<'a>) -> Result<(Event<'a>, Marker), FileSyntaxError> {
    parser.next_event().map_err(|error| error_at(error.info(), *error.marker()))
}

/// Parses a mapping to its end. The file itself is the mapping at `depth` 0.
fn mapping<'a>(
    parser: &mut Events<'a>,
    depth: u8,
    max_depth: u8,
) -> Result<Vec<YamlEntry<'a>>, FileSyntaxError> {
    let (mut entries, mut inherited) = (Vec::new(), Vec::new());
    loop {
        let (key, line) = match next(parser)? {
            (Event::MappingEnd, _) => return Ok(inherited.into_iter().fold(entries, inherit)),
            (Event::Scalar(key, ScalarStyle::Plain, ..), _) if key == "<<" => {
                inherited.extend(merged_mappings(parser, depth, max_depth)?);
                continue;
            }
            (Event::Scalar(key, ..), at) => (key, at.line()),
            (_, at) => return Err(error_at("a key must be a single word", at)),
        };
        let is_deep = depth == 0 && key.eq_ignore_ascii_case(discovery::SECTION);
        let max_depth = if is_deep { discovery::MAX_DEPTH } else { max_depth };
        let value = match next(parser)? {
            (Event::Scalar(text, style, ..), _) => YamlValue::Text(text, style),
            (Event::SequenceStart(..), _) => YamlValue::List(sequence(parser)?),
            (Event::MappingStart(..), _) if depth < max_depth => {
                YamlValue::Section(mapping(parser, depth + 1, max_depth)?)
            }
            (_, at) => return Err(error_at("the nesting is too deep", at)),
        };
        entries.push(YamlEntry { key, line, value });
    }
}

/// Parses the value of the merge key `<<`: a mapping, or a list of them.
fn merged_mappings<'a>(
    parser: &mut Events<'a>,
    depth: u8,
    max_depth: u8,
) -> Result<Vec<Vec<YamlEntry<'a>>>, FileSyntaxError> {
    let (mut mappings, mut is_list) = (Vec::new(), false);
    while is_list || mappings.is_empty() {
        match next(parser)? {
            (Event::MappingStart(..), _) => mappings.push(mapping(parser, depth, max_depth)?),
            (Event::SequenceStart(..), _) if !is_list => is_list = true,
            (Event::SequenceEnd, _) => break,
            (_, at) => return Err(error_at("<< takes a mapping, or a list of mappings", at)),
        }
    }
    Ok(mappings)
}

/// Adds the entries of a merged mapping, unless their keys are taken.
fn inherit<'a>(own: Vec<YamlEntry<'a>>, mut merged: Vec<YamlEntry<'a>>) -> Vec<YamlEntry<'a>> {
    merged.retain(|entry| own.iter().all(|own| own.key != entry.key));
    merged.extend(own);
    merged
}

fn sequence<'a>(parser: &mut Events<'a>) -> Result<Vec<Cow<'a, str>>, FileSyntaxError> {
    let mut items = Vec::new();
    loop {
        match next(parser)? {
            (Event::SequenceEnd, _) => return Ok(items),
            (Event::Scalar(text, ..), _) => items.push(text),
            (_, at) => return Err(error_at("a list must consist of scalar values", at)),
        }
    }
}

fn error_at(cause: &str, at: Marker) -> FileSyntaxError {
    FileSyntaxError { cause: cause.to_owned(), line: at.line() }
}

#[cfg(test)]
mod tests;
