//! The definition of a flag.
//!
//! The command line, the environment, the checks, the help, the completions, the manual page and
//! `-print-config` all read the same definition.

use super::grammar::{self, Grammar};
pub use crate::compat::config::flag::*;

/// A flag of the command line.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name without dashes.
    pub name: &'static str,
    /// The name of its value in the help. Empty for a boolean flag, whose value follows `=` or is
    /// omitted.
    pub value: &'static str,
    /// The format of a value.
    pub grammar: Grammar,
    /// The default value. Empty if there is none, or if it follows from other flags; then the help
    /// says how.
    pub default: &'static str,
    /// One sentence without the default.
    pub help: &'static str,
    /// When the flag counts.
    pub scope: Scope,
}

/// When a flag counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// At every start.
    Always,
    /// Only while the data directory holds no member. Afterwards the flag is ignored, even if it is
    /// malformed. [`Flag::is_ignored_with_data`] knows an exception.
    FirstStart,
    /// It belongs to a feature that this version does not have, and is refused. Only its `inert`
    /// values are accepted: they request nothing.
    Missing {
        /// The feature.
        feature: &'static str,
        /// The values that request nothing.
        inert: &'static [&'static str],
    },
    /// It requests something that does not exist here, and that neither data nor access depends on.
    /// The value is checked. The log says once that it has no effect, unless it is the default,
    /// which is true anyway.
    NoEffect {
        /// The reason, as it follows "have no effect: ".
        why: &'static str,
    },
    /// A flag of 0.4 that means nothing since 2.0.
    Ignored,
    /// A flag of 0.4 that users must replace by a different one since 2.0.
    Gone,
    /// It requests something other than a start, and has no environment variable.
    Program,
}

/// The one flag for the first start that a member with data also uses, if its value is valid:
/// perhaps only that resolver knows the names of the other members.
const USED_WITH_DATA: &str = "discovery-srv-resolver";

/// The headings of the flags in the help, as in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlagGroup {
    /// About this member.
    Member,
    /// About the data directory.
    Storage,
    /// About the cluster and how it is formed.
    Clustering,
    /// About running as a proxy.
    Proxy,
    /// About TLS.
    Security,
    /// About limits for clients.
    Limits,
    /// About the log.
    Logging,
    /// About what can destroy a cluster.
    Unsafe,
    /// About the v3 API of etcd.
    V3,
    /// The flags of 0.4.
    Deprecated,
    /// About the program itself.
    Program,
}

impl FlagGroup {
    /// The heading.
    pub const fn heading(self) -> &'static str {
        match self {
            Self::Member => "Member flags",
            Self::Storage => "Storage flags",
            Self::Clustering => "Clustering flags",
            Self::Proxy => "Proxy flags",
            Self::Security => "Security flags",
            Self::Limits => "Limits",
            Self::Logging => "Logging flags",
            Self::Unsafe => "Unsafe flags",
            Self::V3 => "Flags of etcd's v3 API",
            Self::Deprecated => "Deprecated flags of etcd 0.4",
            Self::Program => "Other flags",
        }
    }
}

impl Flag {
    /// A flag that counts at every start.
    pub const fn new(
        name: &'static str,
        value: &'static str,
        grammar: Grammar,
        default: &'static str,
        help: &'static str,
    ) -> Self {
        Self { name, value, grammar, default, help, scope: Scope::Always }
    }

    pub(super) const fn switch(name: &'static str, help: &'static str) -> Self {
        Self::new(name, "", Grammar::Bool, "false", help)
    }

    pub(super) const fn with_scope(mut self, scope: Scope) -> Self {
        self.scope = scope;
        self
    }

    /// Whether its value follows `=` or is omitted, and is never the next argument.
    pub const fn is_switch(&self) -> bool {
        self.value.is_empty()
    }

    /// Whether a member with data ignores the flag, even if its value is valid.
    pub fn is_ignored_with_data(&self) -> bool {
        self.scope == Scope::FirstStart && self.name != USED_WITH_DATA
    }

    /// Whether its value has URLs or other addresses, which may have passwords.
    pub(super) fn takes_addresses(&self) -> bool {
        self.value.contains("URL") || self.value.contains("HOST:PORT")
    }

    /// Whether a value means the same as the default.
    pub fn is_default(&self, text: &str) -> bool {
        match self.grammar {
            Grammar::Bool => grammar::boolean(text) == grammar::boolean(self.default),
            _ => text == self.default,
        }
    }

    /// The value that `-name` alone stands for, if any: `true` for a boolean flag.
    pub fn bare_value(&self) -> Option<&'static str> {
        match self.grammar {
            _ if !self.is_switch() => None,
            Grammar::OneOf(words) => words.first().copied(),
            _ => Some("true"),
        }
    }
}
