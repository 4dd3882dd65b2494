//! The environment variables of the flags.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{
    Flag, GivenValue, Scope, Settings, ValueSource, closest, flags, sanitize, variable_name,
};
pub use crate::compat::config::environment::*;

/// The one variable of etcd that stands for no flag. etcd starts on some processors only if it is
/// set.
const ARCH_VARIABLE: &str = "ETCD_UNSUPPORTED_ARCH";

/// The variables that were not used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnusedVariables {
    /// The flags that were given, and so override their variables.
    pub shadowed: Vec<&'static str>,
    /// The variables `ETCD_…` that stand for no flag, each with the one that may be meant.
    pub unknown: Vec<String>,
}

impl Settings {
    /// Takes the values of flags that were not given from environment variables. `accepts` selects
    /// the flags of this command; the variables of others are ignored without a notice. An empty
    /// variable is ignored too.
    pub fn take_environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
        accepts: impl Fn(&str) -> bool,
    ) -> UnusedVariables {
        let named =
            variables.into_iter().filter(|(name, _)| name.contains("ETCD_")).map(clean_assignment);
        let relevant = named.filter(|(name, _)| name.starts_with("ETCD_") && name != ARCH_VARIABLE);
        let mut variables: Vec<(String, String)> = relevant.collect();
        variables.sort();
        let mut unused = UnusedVariables::default();
        for (name, text) in variables {
            match flag_of(&name) {
                None => unused.unknown.push(match suggest_variable(&name) {
                    Some(suggestion) => format!("{name} (perhaps {suggestion})"),
                    None => name,
                }),
                Some(flag) if !accepts(flag.name) || text.is_empty() => {}
                Some(flag) if self.given(flag.name).is_some() => unused.shadowed.push(flag.name),
                Some(flag) => {
                    self.set(flag.name, GivenValue { text, source: ValueSource::Environment })
                }
            }
        }
        unused
    }
}

fn flag_of(name: &str) -> Option<&'static Flag> {
    flags::all().find(|flag| flag.scope != Scope::Program && variable_name(flag.name) == name)
}

/// Removes what a file had around the whole assignment or before it: `export `, a byte-order mark,
/// quotation marks.
fn clean_assignment((name, text): (String, String)) -> (String, String) {
    let plain = sanitize::clean_name(&name);
    let quote = name.trim_start_matches('\u{feff}').chars().next().filter(|c| "\"'".contains(*c));
    let text = match quote.and_then(|quote| text.trim_end().strip_suffix(quote)) {
        Some(inner) => inner.into(),
        None => text,
    };
    (plain, text)
}

/// The variable that was probably meant.
fn suggest_variable(name: &str) -> Option<String> {
    let names = flags::all().filter(|flag| flag.scope != Scope::Program).map(|flag| flag.name);
    closest(name.strip_prefix("ETCD_")?, names).map(variable_name)
}
