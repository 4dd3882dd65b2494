//! The section `discovery-config` of the configuration file, whose keys are nested more deeply than
//! all others.

use alloc::format;

use saphyr_parser::ScalarStyle;

use super::{ConfigFile, FileSyntaxError, YamlEntry, YamlValue, is_null};
use crate::config::flags;

/// The key of the section.
pub(super) const SECTION: &str = "discovery-config";

/// The depth of its innermost mappings, where the file itself has depth 0.
pub(super) const MAX_DEPTH: u8 = 3;

/// The mappings of the section, each with its values. The flag of a value is `discovery-KEY`.
const MAPPINGS: [(&str, &[&str]); 4] = [
    (SECTION, &["token"]),
    (
        "discovery-config.client",
        &["endpoints", "dial-timeout", "request-timeout", "keepalive-time", "keepalive-timeout"],
    ),
    (
        "discovery-config.client.secure",
        &["cert", "key", "cacert", "server-name", "insecure-transport", "insecure-skip-tls-verify"],
    ),
    ("discovery-config.client.auth", &["username", "password"]),
];

impl ConfigFile {
    /// Adds the value or the mapping at `path`, whose lower-case keys are joined by dots.
    pub(super) fn add_discovery(
        &mut self,
        path: &str,
        entry: &YamlEntry<'_>,
    ) -> Result<(), FileSyntaxError> {
        let keys_of = |path| MAPPINGS.iter().find(|(name, _)| *name == path).map(|(_, keys)| keys);
        let (parent, key) = path.rsplit_once('.').unwrap_or_default();
        if keys_of(parent).is_some_and(|keys| keys.contains(&key)) {
            let name = if key == "username" { "user" } else { key };
            return self.add(entry, flags::find(&format!("discovery-{name}")));
        }
        match (keys_of(path), &entry.value) {
            (None, _) => self.unknown.push(format!("{path} (line {})", entry.line)),
            (Some(_), YamlValue::Section(entries)) => {
                for entry in entries {
                    let path = format!("{path}.{}", entry.key.to_ascii_lowercase());
                    self.add_discovery(&path, entry)?;
                }
            }
            (Some(_), YamlValue::Text(text, ScalarStyle::Plain)) if is_null(text) => {}
            (Some(_), _) => {
                let cause = format!("{path} must be a mapping");
                return Err(FileSyntaxError { cause, line: entry.line });
            }
        }
        Ok(())
    }
}

/// The part of a line that precedes the value of a user or a password, if it has one.
pub(super) fn before_credentials(line: &str) -> Option<&str> {
    let lower = line.to_ascii_lowercase();
    let end = |key: &str| Some(lower.find(key)? + key.len());
    let end = ["password", "username", "discovery-user"].into_iter().filter_map(end).min()?;
    line.get(..end)
}
