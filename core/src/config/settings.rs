//! The raw flag values, with their sources, before validation.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::host_facts::HostFacts;
use super::{Flag, deprecated, feature_gates, flags};
use crate::base::disk::{DirEntry, DiskError};
use crate::base::secret::{REDACTED, Secret, redact};
use crate::state::entry::redactor::Redactor;
use crate::storage::disk_state::{DiskState, classify_dir, is_vacant};
use crate::storage::layout::DirLayout;

/// The flag values as text, and where each was given. It matters whether a value was given at all:
/// an explicit `-listen-client-urls` requires an explicit `-advertise-client-urls`, even if it
/// repeats the default.
///
/// Passwords are stored separately. Only [`Settings::expose`] returns unredacted values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub(super) flags: GivenFlags,
    pub(super) host: HostFacts,
}

/// What the operator has given as flags, as variables or in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GivenFlags {
    pub(super) given: BTreeMap<String, GivenValue>,
    /// The full text of the values that are redacted in `given`. A recording must not contain it.
    #[serde(skip)]
    secrets: BTreeMap<String, Secret>,
    /// The original text of the values that were sanitized.
    pub(super) originals: BTreeMap<String, String>,
    /// For each value with a character that was probably pasted by mistake, that character.
    pub(super) stray_chars: BTreeMap<String, char>,
}

/// A value that was given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenValue {
    /// The value as written, or as cleaned by [`Settings::sanitize`].
    pub text: String,
    /// Where the value was given.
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
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets `flag` (without dashes) to `value`, as if it were on the command line.
    #[must_use]
    pub fn flag(mut self, flag: &str, value: impl Into<String>) -> Self {
        self.set(flag, GivenValue { text: value.into(), source: ValueSource::Flag });
        self
    }

    /// Sets a value. The last one wins.
    pub fn set(&mut self, flag: &str, mut given: GivenValue) {
        self.flags.secrets.remove(flag);
        let printable = redacted(flag, &given.text);
        if printable != given.text {
            let whole = core::mem::replace(&mut given.text, printable);
            self.flags.secrets.insert(flag.into(), Secret::new(whole));
        }
        self.flags.given.insert(flag.into(), given);
    }

    /// The effective value including passwords, for a parser. It must never appear in a message.
    pub fn expose(&self, flag: &str) -> String {
        let mut whole = self.clone();
        whole.restore_secrets();
        whole.effective(flag).0
    }

    pub(super) fn restore_secrets(&mut self) {
        for (flag, secret) in core::mem::take(&mut self.flags.secrets) {
            self.flags.given.entry(flag).and_modify(|given| given.text = secret.expose().into());
        }
    }

    /// The value that was given for a flag, with its source. It may have been given under the
    /// flag's former `experimental-` name.
    pub fn given(&self, flag: &str) -> Option<&GivenValue> {
        // Other crates may ask for any name.
        if cfg!(test) {
            check_name(flag);
        }
        self.flags.given.get(self.former_name_in_use(flag).unwrap_or(flag))
    }

    /// The value that was given under exactly this name.
    pub(super) fn given_as(&self, name: &str) -> Option<&GivenValue> {
        self.flags.given.get(name)
    }

    /// The former name of a flag, if the value that counts was given under it. If both names are
    /// given, the command line overrides the environment, and otherwise the new name counts.
    pub(super) fn former_name_in_use(&self, flag: &str) -> Option<&'static str> {
        let former = deprecated::former_name(flag)?;
        let is_argument = |given: &GivenValue| given.source == ValueSource::Flag;
        let old = self.flags.given.get(former)?;
        let counts =
            self.flags.given.get(flag).is_none_or(|new| is_argument(old) && !is_argument(new));
        counts.then_some(former)
    }

    /// The text that was given for a flag.
    pub fn text(&self, flag: &str) -> Option<&str> {
        self.given(flag).map(|given| given.text.as_str())
    }

    pub(crate) fn non_empty(&self, flag: &str) -> Option<&str> {
        check_name(flag);
        self.text(flag).filter(|text| !text.is_empty())
    }

    /// The name under which a flag was given, for messages.
    pub(super) fn location(&self, flag: &str) -> String {
        let flag = self.former_name_in_use(flag).unwrap_or(flag);
        self.given(flag).map_or_else(|| flag.into(), |given| display_name(flag, given.source))
    }

    /// Drops all passwords, and redacts the discovery token.
    pub(crate) fn redact(&mut self, redactor: &Redactor) {
        self.flags.secrets.clear();
        for flag in ["discovery", "discovery-token"] {
            if let Some(given) = self.flags.given.get_mut(flag) {
                redact_token(flag, &mut given.text, redactor);
            }
            if let Some(original) = self.flags.originals.get_mut(flag) {
                redact_token(flag, original, redactor);
            }
        }
    }

    /// All flags that were given, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &GivenValue)> {
        self.flags.given.iter().map(|(flag, given)| (flag.as_str(), given))
    }

    /// etcd's default data directory for this member name; `None` if `-data-dir` is given. A user
    /// who migrates from etcd may expect it to be used. The shell checks whether it exists.
    pub fn etcd_dir(&self) -> Option<String> {
        self.non_empty("data-dir").is_none().then(|| format!("{}.etcd", self.value("name")))
    }

    /// Chooses the default data directory, if that of [`Settings::etcd_dir`] exists: it may be the
    /// only volume of a container. `list` lists a path in it, and `has_own_dir` says whether
    /// `NAME.quorate` exists too.
    pub(crate) fn choose_default_dir(
        &mut self,
        has_own_dir: bool,
        mut list: impl FnMut(&str) -> Result<Vec<DirEntry>, DiskError>,
    ) {
        let is_empty = list("").is_ok_and(|root| is_vacant(&root));
        let is_usable = match classify_dir(list) {
            Ok(DiskState::Etcd(_)) | Err(_) => self.is_on("migrate-from-etcd"),
            Ok(_) => true,
        };
        self.host.uses_etcd_dir = is_usable && !has_own_dir;
        self.host.etcd_dir = self.etcd_dir().filter(|_| !self.host.uses_etcd_dir && !is_empty);
    }

    /// Records how many bytes of memory this process may use, as reported by the system.
    pub(crate) const fn memory_found(&mut self, bytes: u64) {
        self.host.memory = Some(bytes);
    }

    /// The data directory, given or derived from the name.
    pub fn data_dir(&self) -> String {
        self.non_empty("data-dir").map_or_else(|| self.default_data_dir(), String::from)
    }

    pub(super) fn default_data_dir(&self) -> String {
        format!(
            "{}.{}",
            self.value("name"),
            if self.host.uses_etcd_dir { "etcd" } else { "quorate" }
        )
    }

    /// Records the layout of the data directory. The driver must then map paths as it says.
    ///
    /// For a takeover in [`DirLayout::Member`], `Op::Remove` must remove an empty directory too, and
    /// a second `Op::Lock` must lock a new file if the first one was moved.
    pub(crate) const fn layout_found(&mut self, layout: DirLayout) {
        self.host.layout = layout;
    }

    /// Records the size in bytes of the file system with the data directory. The default quota then
    /// follows it. Pass no more than the process can map.
    pub(crate) const fn disk_found(&mut self, bytes: u64) {
        self.host.disk = Some(bytes);
    }

    pub(crate) const fn wal_disk_found(&mut self, bytes: u64) {
        self.host.wal_disk = Some(bytes);
    }

    /// Records how many bytes this process may still write to the file system with the data
    /// directory. `-migrate-from-etcd` refuses to begin if they are too few.
    pub(crate) const fn free_disk_found(&mut self, bytes: u64) {
        self.host.free_disk = Some(bytes);
    }

    /// The data directory that the unsanitized values name; `None` if sanitizing did not change it.
    /// Earlier releases did not sanitize, and may have stored the member's data there. The shell
    /// checks whether it exists.
    pub(crate) fn literal_dir(&self) -> Option<String> {
        let original = |flag| self.flags.originals.get(flag);
        match (self.non_empty("data-dir"), original("data-dir"), original("name")) {
            (Some(_), Some(original), _) => Some(original.clone()),
            (None, _, Some(name)) => Some(format!("{name}.quorate")),
            _ => None,
        }
    }

    /// Records that the directory of [`Settings::literal_dir`] exists.
    pub(crate) fn literal_dir_found(&mut self, dir: String) {
        self.host.literal_dir = Some(dir);
    }

    /// Keeps only the flags for which `keep` returns true, and the flags that they replaced.
    #[must_use]
    pub fn only(mut self, keep: impl Fn(&str) -> bool) -> Self {
        self.flags.given.retain(|flag, _| is_selected(flag, &keep));
        self.flags.secrets.retain(|flag, _| is_selected(flag, &keep));
        self
    }
}

/// Checks a name in the code. A misspelt flag would read as 0 or as its default, so this panics.
pub(super) fn check_name(flag: &str) {
    flags::get(flag);
}

/// Replaces the token in a value of `-discovery` or `-discovery-token`.
fn redact_token(flag: &str, text: &mut String, redactor: &Redactor) {
    // In a URL, the token is the last component.
    let slash = if flag == "discovery" { text.trim_end_matches('/').rfind('/') } else { None };
    let from = slash.map_or(0, |slash| slash + 1);
    let token = redactor.replace_with_letters(&text.as_bytes()[from..]);
    text.truncate(from);
    text.extend(token.into_iter().map(char::from));
}

/// Whether `keep` accepts a flag, or the flag that has replaced it.
fn is_selected(flag: &str, keep: &impl Fn(&str) -> bool) -> bool {
    keep(flag)
        || deprecated::renamings().any(|(former, successor)| former == flag && keep(successor))
        || feature_gates::is_former_flag(flag) && keep(feature_gates::FLAG)
}

/// Redacts the passwords in the value of a flag.
pub(super) fn redacted(flag: &str, text: &str) -> String {
    match (flag, text.split_once(':')) {
        ("discovery-password", _) if !text.is_empty() => REDACTED.into(),
        ("discovery-user", Some((name, _))) => format!("{name}:{REDACTED}"),
        _ if flags::find(flag).is_some_and(Flag::takes_addresses) => redact(text).into(),
        _ => text.into(),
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
