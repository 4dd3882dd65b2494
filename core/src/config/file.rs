//! The configuration file (`-config-file`), in YAML as in etcd.
//!
//! Its keys are the names of the flags. The flags for TLS are below `client-transport-security` and
//! `peer-transport-security`, without their `peer-`. As in etcd, a file counts alone: flags and
//! variables are ignored.

use alloc::borrow::{Cow, ToOwned as _};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError};

use super::grammar::Grammar;
use super::settings::display_name;
use super::{Flag, GivenValue, Scope, Settings, ValueSource, closest, flags};
use crate::base::error::Refusal;
use crate::base::secret::redact;

/// The sections of a file, and the prefix that their flags have outside it.
const SECTIONS: [(&str, &str); 2] =
    [("client-transport-security", "client-"), ("peer-transport-security", "peer-")];

/// A key with its value.
#[derive(Debug)]
struct YamlEntry<'a> {
    key: Cow<'a, str>,
    line: usize,
    value: YamlValue<'a>,
}

#[derive(Debug)]
enum YamlValue<'a> {
    /// Text, and whether it has no quotation marks.
    Text(Cow<'a, str>, bool),
    List(Vec<Cow<'a, str>>),
    Section(Vec<YamlEntry<'a>>),
}

/// Why a file cannot be read, and where.
#[derive(Debug)]
struct ParseError {
    cause: String,
    line: usize,
}

impl ParseError {
    fn into_refusal(self, path: &str, text: &str) -> Refusal {
        let Self { cause, line } = self;
        let mut lines = (1..).zip(text.lines()).skip(line.saturating_sub(1));
        // A parser reports a tab at the end of the value before it.
        if let Some((line, _)) = lines.clone().take(2).find(|(_, text)| text.starts_with('\t')) {
            return read_error(path, &format!("line {line}: it begins with a tab"))
                .hint("indent the line with spaces: YAML does not allow tabs there");
        }
        let at = redact(lines.next().map_or("", |(_, text)| text.trim()));
        read_error(path, &format!("line {line}: {cause}")).hint(format!("the line is {at:?}"))
    }
}

impl Settings {
    /// The configuration file that replaces these settings, if one is named.
    pub fn config_file(&self) -> Option<&str> {
        self.text("config-file").filter(|path| !path.is_empty())
    }

    /// The settings in a configuration file, and lines for the log. The lines name the present
    /// settings that the file replaces, and its unknown keys.
    ///
    /// # Errors
    /// The file is not YAML, or a value is invalid for its key. The refusal names the line.
    pub fn from_file(&self, path: &str, bytes: &[u8]) -> Result<(Self, Vec<String>), Refusal> {
        let text = decode(bytes).ok_or_else(|| {
            read_error(path, "it is neither UTF-8 nor UTF-16").hint("save it as UTF-8")
        })?;
        let read = entries(&text).and_then(|entries| ConfigFile::from_entries(&entries));
        let contents = read.map_err(|error| error.into_refusal(path, &text))?;
        let mut notices = Vec::new();
        let is_setting = |name| flags::find(name).is_some_and(|flag| flag.scope != Scope::Program);
        let ignored = self.iter().filter(|(name, _)| *name != "config-file" && is_setting(name));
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
        Ok((contents.settings, notices))
    }
}

/// The content of a file.
#[derive(Debug, Default)]
struct ConfigFile {
    settings: Settings,
    unknown: Vec<String>,
}

impl ConfigFile {
    fn from_entries(entries: &[YamlEntry<'_>]) -> Result<Self, ParseError> {
        let mut contents = Self::default();
        for entry in entries {
            let section = SECTIONS.iter().find(|(name, _)| entry.key.eq_ignore_ascii_case(name));
            match (section, &entry.value) {
                (Some((_, prefix)), YamlValue::Section(inner)) => {
                    for entry in inner {
                        contents.add(entry, flag_in_section(prefix, &entry.key))?;
                    }
                }
                (Some(_), YamlValue::Text(text, true)) if is_null(text) => {}
                (Some((name, _)), _) => {
                    let cause = format!("{name} must have keys of its own below it");
                    return Err(ParseError { cause, line: entry.line });
                }
                (None, _) => contents.add(entry, flag(&entry.key))?,
            }
        }
        Ok(contents)
    }

    fn add(&mut self, entry: &YamlEntry<'_>, flag: Option<&Flag>) -> Result<(), ParseError> {
        let (key, line) = (&entry.key, entry.line);
        let Some(flag) = flag else {
            let names = flags::all().filter(|flag| is_key(flag)).map(|flag| flag.name);
            let names = names.chain(SECTIONS.iter().map(|(name, _)| *name));
            let suggestion = closest(key, names).map(|name| format!(", perhaps {name}"));
            self.unknown.push(format!("{key} (line {line}{})", suggestion.unwrap_or_default()));
            return Ok(());
        };
        let text = match &entry.value {
            YamlValue::Text(text, plain) => scalar(flag, text, *plain),
            // The flag would split the name, and accept each part.
            YamlValue::List(items)
                if flag.name.ends_with("-allowed-cn")
                    && items.iter().any(|name| name.contains(',')) =>
            {
                Err(format!("the names in {key} must not contain a comma"))
            }
            YamlValue::List(items) => Ok(Some(items.join(","))),
            YamlValue::Section(_) => {
                Err(format!("{key} takes a single value, and no keys below it"))
            }
        };
        // A key without a value, or with an empty one, is ignored.
        let text = text.map_err(|cause| ParseError { cause, line })?;
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            self.settings.set(flag.name, GivenValue { text, source: ValueSource::File { line } });
        }
        Ok(())
    }
}

/// The flag that a key stands for. As in etcd, the key may be in any case.
fn flag(key: &str) -> Option<&'static Flag> {
    flags::all().filter(|flag| is_key(flag)).find(|flag| flag.name.eq_ignore_ascii_case(key))
}

fn flag_in_section(prefix: &str, key: &str) -> Option<&'static Flag> {
    let peer = prefix == "peer-";
    // `allowed-cn` is the key of `-peer-cert-allowed-cn`.
    let prefixed = flag(&format!("{prefix}{key}")).or_else(|| {
        flag(&format!("{prefix}cert-{key}")).filter(|flag| flag.name.contains("-allowed-"))
    });
    // Most flags for clients have no prefix. Flags that begin with `peer-` belong to the other
    // section.
    prefixed.or_else(|| flag(key).filter(|flag| flag.name.starts_with("peer-") == peer))
}

const fn is_key(flag: &Flag) -> bool {
    !matches!(flag.scope, Scope::Program | Scope::Ignored | Scope::Gone)
}

/// Reads a single value for its flag. YAML has more ways to write booleans and numbers than flags
/// have.
fn scalar(flag: &Flag, text: &str, plain: bool) -> Result<Option<String>, String> {
    if !plain {
        return Ok(Some(text.into()));
    }
    if is_null(text) {
        return Ok(None);
    }
    Ok(Some(match flag.grammar {
        Grammar::Bool => match text.to_ascii_lowercase().as_str() {
            "yes" | "y" | "on" => "true".into(),
            "no" | "n" | "off" => "false".into(),
            _ => text.into(),
        },
        Grammar::Number | Grammar::Integer if text.len() > 1 && text.starts_with('0') => {
            return Err(format!(
                "{text} is an octal number in YAML: remove the leading 0 for a decimal one"
            ));
        }
        Grammar::Number | Grammar::Integer => text.replace('_', ""),
        _ => text.into(),
    }))
}

fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// The text of a file, in UTF-16 with a byte-order mark, or in UTF-8 with or without one.
fn decode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let unit: fn([u8; 2]) -> u16 = match bytes {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => {
            let text = core::str::from_utf8(bytes).ok()?;
            let text = text.strip_prefix('\u{feff}').unwrap_or(text);
            // JSON may be indented with tabs, and has none in its strings.
            let json = text.trim_start().starts_with('{');
            return Some(if json { text.replace('\t', " ").into() } else { text.into() });
        }
    };
    let units = bytes[2..].chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
    char::decode_utf16(units).collect::<Result<String, _>>().ok().map(Cow::Owned)
}

fn read_error(path: &str, cause: &str) -> Refusal {
    Refusal::new(format!("cannot read the configuration file {path}: {cause}"))
}

/// The keys of the first document, which is all that etcd reads.
fn entries(text: &str) -> Result<Vec<YamlEntry<'_>>, ParseError> {
    let mut parser = Parser::new_from_str(text);
    loop {
        let (event, at) = next(&mut parser)?;
        match event {
            Event::StreamStart | Event::DocumentStart(_) | Event::Nothing => {}
            Event::StreamEnd | Event::DocumentEnd => return Ok(Vec::new()),
            Event::Scalar(text, ScalarStyle::Plain, ..) if is_null(&text) => return Ok(Vec::new()),
            Event::MappingStart(..) => return mapping(&mut parser, true),
            _ => return Err(error_at("it must consist of lines of the form KEY: VALUE", at)),
        }
    }
}

type Events<'a> = Parser<'a, saphyr_parser::StrInput<'a>>;

fn next<'a>(parser: &mut Events<'a>) -> Result<(Event<'a>, Marker), ParseError> {
    match parser.next_event() {
        Some(Ok((event, span))) => Ok((event, span.start)),
        Some(Err(error)) => Err(error.into()),
        None => Ok((Event::StreamEnd, Marker::new(0, 1, 0))),
    }
}

/// Reads a mapping to its end. Only the top one may contain others.
fn mapping<'a>(parser: &mut Events<'a>, top: bool) -> Result<Vec<YamlEntry<'a>>, ParseError> {
    let mut entries = Vec::new();
    loop {
        let (key, line) = match next(parser)? {
            (Event::MappingEnd, _) => return Ok(entries),
            (Event::Scalar(key, ..), at) => (key, at.line()),
            (_, at) => return Err(error_at("a key must be a single word", at)),
        };
        let value = match next(parser)? {
            (Event::Scalar(text, style, ..), _) => {
                YamlValue::Text(text, style == ScalarStyle::Plain)
            }
            (Event::SequenceStart(..), _) => YamlValue::List(sequence(parser)?),
            (Event::MappingStart(..), _) if top => YamlValue::Section(mapping(parser, false)?),
            (Event::Alias(_), at) => {
                return Err(error_at(
                    "references (*) are not supported: write the value itself",
                    at,
                ));
            }
            (_, at) => return Err(error_at("there are too many levels", at)),
        };
        entries.push(YamlEntry { key, line, value });
    }
}

fn sequence<'a>(parser: &mut Events<'a>) -> Result<Vec<Cow<'a, str>>, ParseError> {
    let mut items = Vec::new();
    loop {
        match next(parser)? {
            (Event::SequenceEnd, _) => return Ok(items),
            (Event::Scalar(text, ..), _) => items.push(text),
            (_, at) => return Err(error_at("a list must consist of single values", at)),
        }
    }
}

fn error_at(cause: &str, at: Marker) -> ParseError {
    ParseError { cause: cause.to_owned(), line: at.line() }
}

impl From<ScanError> for ParseError {
    fn from(error: ScanError) -> Self {
        error_at(error.info(), *error.marker())
    }
}

#[cfg(test)]
mod tests;
