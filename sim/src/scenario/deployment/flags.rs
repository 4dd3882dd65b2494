//! The flags of a process, and the ways to write them.

use std::collections::BTreeMap;
use std::fmt;

use crate::rng::SimRng;

/// Flags by their names, without dashes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flags(BTreeMap<&'static str, String>);

impl Flags {
    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.0.insert(name, value.into());
        self
    }

    pub(crate) fn with_optional(self, name: &'static str, value: Option<&str>) -> Self {
        value.into_iter().fold(self, |flags, value| flags.with(name, value))
    }

    /// Removes the flags whose names begin with `prefix`.
    pub(crate) fn without(mut self, prefix: &str) -> Self {
        self.0.retain(|name, _| !name.starts_with(prefix));
        self
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Writes the flags as arguments and environment variables, in one of many equivalent ways.
    pub(crate) fn spell(&self, rng: &mut SimRng) -> (Vec<String>, Vec<(String, String)>) {
        let (mut arguments, mut variables) = (Vec::new(), Vec::new());
        for (name, value) in &self.0 {
            let variable = || format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
            let is_bootstrap = name.starts_with("initial-") || name.starts_with("discovery");
            match rng.below(16) {
                0 if is_bootstrap => {
                    variables.push((variable(), value.clone()));
                    continue;
                }
                1 if is_bootstrap => variables.push((variable(), "overridden".to_owned())),
                2 if is_bootstrap => arguments.push(format!("-{name}=overridden")),
                _ => {}
            }
            let dashes = rng.pick(&["-", "--"]);
            // A Boolean flag takes its value only after `=`.
            if rng.coin() || value == "true" {
                arguments.push(format!("{dashes}{name}={value}"));
            } else {
                arguments.extend([format!("{dashes}{name}"), value.clone()]);
            }
        }
        (arguments, variables)
    }
}

impl fmt::Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("quorate")?;
        self.0.iter().try_for_each(|(name, value)| write!(f, " -{name}={value}"))
    }
}
