//! Reads flag values from `ETCD_…` environment variables.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use once_cell::race::OnceBox;

use super::restrictions::would_restrict;
use super::{
    Flag, GivenValue, Scope, Settings, ValueSource, closest, flags, sanitize, variable_name,
};
use crate::base::error::Refusal;
use crate::base::root_password::PASSWORD_VARIABLE;
use crate::base::secret::Secret;

/// The only etcd variable without a flag. etcd needs it to start on some CPU architectures.
const ARCH_VARIABLE: &str = "ETCD_UNSUPPORTED_ARCH";

/// The variables that were not used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnusedVariables {
    /// The flags on the command line that override their variables.
    pub shadowed: Vec<&'static str>,
    /// The `ETCD_…` variables that match no flag, each with a suggestion if there is one.
    pub unknown: Vec<String>,
    /// The unknown variables that resemble a restriction of access, each with its flag.
    restricting: Vec<(String, &'static str)>,
}

impl UnusedVariables {
    /// Checks the unknown variables against the final `settings`.
    ///
    /// # Errors
    /// A variable seems to restrict access, but is misspelt, and no other setting takes its place.
    pub fn check(&self, settings: &Settings) -> Result<(), Refusal> {
        // Start scripts have variables of their own with such names, and pass them on as flags.
        let is_set = |flag: &str| {
            let successor = flag.strip_suffix("ca-file").map(|it| format!("{it}trusted-ca-file"));
            settings.iter().any(|(name, _)| name == flag || Some(name) == successor.as_deref())
        };
        let Some((name, flag)) = self.restricting.iter().find(|(_, flag)| !is_set(flag)) else {
            return Ok(());
        };
        let meant = variable_name(flag);
        Err(Refusal::new(format!("the variable {name} is unknown"))
            .hint(format!("it resembles {meant}, which restricts access, so it is not ignored"))
            .hint(format!("rename it to {meant}, or else remove it")))
    }
}

impl Settings {
    /// Fills in flags that were not given from environment variables. `accepts` selects the flags
    /// of this command. Variables of other flags, and empty variables, are silently ignored.
    pub fn take_environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
        accepts: impl Fn(&str) -> bool,
    ) -> UnusedVariables {
        let named = variables.into_iter().filter(|(name, _)| name.contains("ETCD_"));
        let named = named.map(|(name, text)| sanitize::strip_assignment(&name, &text));
        let relevant = named.filter(|(name, _)| name.starts_with("ETCD_") && name != ARCH_VARIABLE);
        let mut variables: Vec<(String, String)> = relevant.collect();
        variables.sort();
        let mut unused = UnusedVariables::default();
        for (name, text) in variables {
            if name == PASSWORD_VARIABLE {
                let is_used = accepts("root-password-file") && !text.is_empty();
                self.host.password_variable = is_used.then(|| Secret::new(text));
                continue;
            }
            match flag_of(&name) {
                None => match similar_flag(&name) {
                    None => unused.unknown.push(name),
                    Some(flag) => {
                        unused
                            .unknown
                            .push(format!("{name} (perhaps {})", variable_name(flag.name)));
                        let mut meant = Self::new().flag(flag.name, text);
                        meant.sanitize();
                        if accepts(flag.name) && would_restrict(flag, &meant.value(flag.name)) {
                            unused.restricting.push((name, flag.name));
                        }
                    }
                },
                Some(flag) if !accepts(flag.name) || text.is_empty() => {}
                Some(flag) if self.given_as(flag.name).is_some() => unused.shadowed.push(flag.name),
                Some(flag) => {
                    self.set(flag.name, GivenValue { text, source: ValueSource::Environment });
                }
            }
        }
        unused
    }
}

fn flag_of(name: &str) -> Option<&'static Flag> {
    static BY_VARIABLE: OnceBox<BTreeMap<String, &Flag>> = OnceBox::new();
    let table = || {
        let settings = flags::all().filter(|flag| flag.scope != Scope::Program);
        Box::new(settings.map(|flag| (variable_name(flag.name), flag)).collect())
    };
    BY_VARIABLE.get_or_init(table).get(name).copied()
}

fn similar_flag(name: &str) -> Option<&'static Flag> {
    let names = flags::all().filter(|flag| flag.scope != Scope::Program).map(|flag| flag.name);
    closest(name.strip_prefix("ETCD_")?, names).map(flags::get)
}
