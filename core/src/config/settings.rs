//! The flags as they were given.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::grammar::Grammar;
use super::sanitize::{self, Sanitized};
use super::{Flag, flags};
use crate::base::secret::{Secret, redact};
use crate::state::entry::redactor::Redactor;
use crate::storage::provenance::Provenance;

/// The given values of the flags as text, and where each was given. It matters whether a value was
/// given at all: an explicit `-listen-client-urls` requires an explicit `-advertise-client-urls`,
/// even if it repeats the default.
///
/// The passwords in addresses are kept apart. All values are redacted, except those of
/// [`Settings::expose`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    given: BTreeMap<String, GivenValue>,
    /// The whole text of the values that are redacted in `given`.
    #[serde(skip)]
    secrets: BTreeMap<String, Secret>,
    /// The original text of the values from which characters were removed.
    originals: BTreeMap<String, String>,
    /// For each value that can be read in two ways, the character that is in doubt.
    ambiguities: BTreeMap<String, char>,
    etcd_dir: Option<String>,
    memory: Option<u64>,
    disk: Option<u64>,
    literal_dir: Option<String>,
    #[serde(skip)]
    provenance: Option<Provenance>,
}

/// A value that was given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenValue {
    /// As it was written, or as it was meant after [`Settings::sanitize`].
    pub text: String,
    /// Where it was written.
    pub source: ValueSource,
}

/// Where a value was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValueSource {
    /// On the command line.
    Flag,
    /// In the environment.
    Environment,
    /// In this line of the configuration file.
    File {
        /// Counted from 1.
        line: usize,
    },
}

impl Settings {
    /// Settings without any flag.
    pub const fn new() -> Self {
        Self {
            given: BTreeMap::new(),
            secrets: BTreeMap::new(),
            originals: BTreeMap::new(),
            ambiguities: BTreeMap::new(),
            etcd_dir: None,
            literal_dir: None,
            memory: None,
            disk: None,
            provenance: None,
        }
    }

    /// The same settings with `value` for `flag` (without dashes), as if it were on the command
    /// line.
    #[must_use]
    pub fn flag(mut self, flag: &str, value: impl Into<String>) -> Self {
        self.set(flag, GivenValue { text: value.into(), source: ValueSource::Flag });
        self
    }

    /// Sets a value. The last one wins.
    pub fn set(&mut self, flag: &str, mut given: GivenValue) {
        self.secrets.remove(flag);
        let printable = redacted(flag, &given.text);
        if printable != given.text {
            let whole = core::mem::replace(&mut given.text, printable);
            self.secrets.insert(flag.into(), Secret::new(whole));
        }
        self.given.insert(flag.into(), given);
    }

    /// The effective value with its passwords, for a parser. It must not get into a message.
    pub fn expose(&self, flag: &str) -> String {
        let mut whole = self.clone();
        whole.restore_secrets();
        whole.value(flag)
    }

    fn restore_secrets(&mut self) {
        for (flag, secret) in core::mem::take(&mut self.secrets) {
            self.given.entry(flag).and_modify(|given| given.text = secret.expose().into());
        }
    }

    /// What was given for a flag.
    pub fn given(&self, flag: &str) -> Option<&GivenValue> {
        self.given.get(flag)
    }

    /// The text that was given for a flag.
    pub fn text(&self, flag: &str) -> Option<&str> {
        self.given(flag).map(|given| given.text.as_str())
    }

    /// Replaces the token in the URL of a discovery service by letters.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        self.secrets.clear();
        for given in [
            self.given.get_mut("discovery").map(|given| &mut given.text),
            self.originals.get_mut("discovery"),
        ] {
            let Some(url) = given else { continue };
            let from = url.trim_end_matches('/').rfind('/').map_or(0, |slash| slash + 1);
            let token = redactor.letters(&url.as_bytes()[from..]);
            url.truncate(from);
            url.extend(token.into_iter().map(char::from));
        }
    }

    /// All flags that were given, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &GivenValue)> {
        self.given.iter().map(|(flag, given)| (flag.as_str(), given))
    }

    /// The directory that etcd would use for this name; `None` if a data directory is given. A user
    /// who moves from etcd to Quorate without giving one may mean this directory. The shell checks
    /// whether it exists.
    pub fn etcd_dir(&self) -> Option<String> {
        let given = self.text("data-dir").is_some_and(|dir| !dir.is_empty());
        (!given).then(|| format!("{}.etcd", self.value("name")))
    }

    /// Records that the directory of [`Settings::etcd_dir`] exists.
    pub fn etcd_dir_found(&mut self, dir: String) {
        self.etcd_dir = Some(dir);
    }

    /// Records how many bytes of memory this process may use, if the system tells.
    pub fn memory_found(&mut self, bytes: u64) {
        self.memory = Some(bytes);
    }

    pub(crate) fn memory(&self) -> Option<u64> {
        self.memory
    }

    /// The data directory, given or derived from the name.
    pub fn data_dir(&self) -> String {
        self.value("data-dir")
    }

    /// Records the size in bytes of the file system with the data directory. The default quota then
    /// follows it. Call this only if the process can map files of any size.
    pub fn disk_found(&mut self, bytes: u64) {
        self.disk = Some(bytes);
    }

    pub(super) fn disk(&self) -> Option<u64> {
        self.disk
    }

    /// Records what created the data directory. A first start then writes that down.
    pub const fn provenance_found(&mut self, provenance: Provenance) {
        self.provenance = Some(provenance);
    }

    pub(crate) const fn provenance(&self) -> Option<Provenance> {
        self.provenance
    }

    pub(super) fn take_etcd_dir(&mut self) -> Option<String> {
        self.etcd_dir.take()
    }

    /// Reads every value as it was meant: without the quotation marks, carriage returns and the
    /// like that were copied with it, and with known words in their usual case. An empty value is
    /// ignored, unless it is on the command line and the flag has a default or lists members.
    /// Returns a line for the log if characters were removed.
    pub fn sanitize(&mut self) -> Option<String> {
        let mut locations = Vec::new();
        let mut characters = Vec::new();
        self.restore_secrets();
        for (name, given) in &mut self.given {
            let Some(flag) = flags::find(name) else { continue };
            match sanitize::clean(flag.grammar, &given.text, given.source) {
                Sanitized::Unchanged => {}
                Sanitized::Ambiguous(ambiguous) => {
                    self.ambiguities.insert(name.clone(), ambiguous);
                }
                Sanitized::Cleaned(cleaned) => {
                    let text = core::mem::replace(&mut given.text, cleaned);
                    let retained = sanitize::suspicious_chars(&given.text);
                    let removed: Vec<char> = sanitize::suspicious_chars(&text)
                        .into_iter()
                        .filter(|c| !retained.contains(c))
                        .collect();
                    if !removed.is_empty() {
                        locations.push(display_name(name, given.source));
                    }
                    characters.extend(removed);
                    self.originals.insert(name.clone(), redacted(name, &text));
                }
            }
        }
        for (name, given) in core::mem::take(&mut self.given) {
            self.set(&name, given);
        }
        // On a command line, an empty member list is a script's variable that was not set. It must
        // not make this member a cluster of its own.
        let by_default = |flag: &Flag| flag.default.is_empty() && flag.grammar != Grammar::Members;
        self.given.retain(|name, given| {
            let means_unset =
                given.source != ValueSource::Flag || flags::find(name).is_some_and(by_default);
            !(given.text.is_empty() && means_unset)
        });
        characters.sort_unstable();
        characters.dedup();
        let names: Vec<String> = characters.into_iter().map(sanitize::describe_char).collect();
        (!locations.is_empty())
            .then(|| format!("{} read without {}", locations.join(", "), names.join(", ")))
    }

    /// The character that is in doubt if the value of a flag can be read in two ways.
    pub(super) fn ambiguous_char(&self, flag: &str) -> Option<char> {
        self.ambiguities.get(flag).copied()
    }

    /// The data directory that the values name if they are read literally; `None` if that is the
    /// one that is meant. Earlier releases read them literally, and may have left a member's data
    /// there. The shell checks whether it exists.
    pub fn literal_dir(&self) -> Option<String> {
        let given = |flag: &str| self.text(flag).filter(|text| !text.is_empty());
        match (given("data-dir"), self.originals.get("data-dir"), self.originals.get("name")) {
            (Some(_), Some(original), _) => Some(original.clone()),
            (None, _, Some(name)) => Some(format!("{name}.quorate")),
            _ => None,
        }
    }

    /// Records that the directory of [`Settings::literal_dir`] exists.
    pub fn literal_dir_found(&mut self, dir: String) {
        self.literal_dir = Some(dir);
    }

    pub(super) fn take_literal_dir(&mut self) -> Option<String> {
        self.literal_dir.take()
    }

    /// Keeps only the flags for which `keep` returns true.
    #[must_use]
    pub fn only(mut self, keep: impl Fn(&str) -> bool) -> Self {
        self.given.retain(|flag, _| keep(flag));
        self.secrets.retain(|flag, _| keep(flag));
        self
    }
}

/// A value without the passwords that its flag may have.
fn redacted(flag: &str, text: &str) -> String {
    if flags::find(flag).is_some_and(Flag::takes_addresses) {
        redact(text).into()
    } else {
        text.into()
    }
}

/// The environment variable of a flag: `ETCD_INITIAL_CLUSTER`.
pub fn variable_name(flag: &str) -> String {
    format!("ETCD_{}", flag.to_ascii_uppercase().replace('-', "_"))
}

/// The name under which a value was written: `-name` or `ETCD_NAME`.
pub(super) fn display_name(flag: &str, source: ValueSource) -> String {
    match source {
        ValueSource::Flag => format!("-{flag}"),
        ValueSource::Environment => variable_name(flag),
        ValueSource::File { line } => format!("{flag} in line {line} of the configuration file"),
    }
}
