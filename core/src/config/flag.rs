//! The definition of a flag, shared by the command line, the environment, validation, the help, the
//! completions, the manual page and `-print-config`.

use super::grammar::{self, Grammar};

/// A flag of the command line.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name without dashes.
    pub name: &'static str,
    /// The placeholder for the value in the help. Empty for a boolean flag.
    pub value: &'static str,
    /// The format of a value.
    pub grammar: Grammar,
    /// The default value. Empty if there is none, or if it is derived as the help describes.
    pub default: &'static str,
    /// The help text, without the default.
    pub help: &'static str,
    /// When the flag applies.
    pub scope: Scope,
}

/// When a flag applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// At every start.
    Always,
    /// Only while the data directory holds no member. Afterwards the flag is ignored, even if it is
    /// malformed. [`Flag::is_ignored_with_data`] has one exception.
    FirstStart,
    /// The flag belongs to an unsupported feature, and is refused unless its value is `inert`.
    Missing {
        /// The feature.
        feature: &'static str,
        /// The values that leave the feature off.
        inert: &'static [&'static str],
    },
    /// The flag has no effect here, and neither data safety nor access control depends on it. Its
    /// value is checked. Any value but the default is logged once as ineffective.
    NoEffect {
        /// The reason, worded to follow "have no effect: ".
        why: &'static str,
    },
    /// A flag of etcd 0.4 that is ignored since 2.0.
    Ignored,
    /// A flag of etcd 0.4 that is refused since 2.0, with a hint at its successor.
    Gone,
    /// The flag selects an action other than starting, and has no environment variable.
    Program,
}

/// The only bootstrap flag that a member with data also uses, if its value is valid. That resolver
/// may be the only one that knows the peers' host names.
const USED_WITH_DATA: &str = "discovery-srv-resolver";

/// The headings of the flags in the help, as in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlagGroup {
    /// The member itself.
    Member,
    /// The data directory.
    Storage,
    /// The cluster and its bootstrap.
    Clustering,
    /// Proxy mode.
    Proxy,
    /// TLS.
    Security,
    /// Limits for clients.
    Limits,
    /// Logging and recordings.
    Logging,
    /// Flags that can destroy a cluster.
    Unsafe,
    /// etcd's v3 API.
    V3,
    /// The flags of etcd 0.4, and the `experimental-` flags that have a successor.
    Deprecated,
    /// Actions other than starting a member.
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
            Self::Deprecated => "Deprecated flags",
            Self::Program => "Other flags",
        }
    }
}

impl Flag {
    /// A flag that applies at every start.
    pub const fn new(
        name: &'static str,
        value: &'static str,
        grammar: Grammar,
        default: &'static str,
        help: &'static str,
    ) -> Self {
        Self { name, value, grammar, default, help, scope: Scope::Always }
    }

    /// A flag whose value is free text, without a default.
    pub(super) const fn text(name: &'static str, value: &'static str, help: &'static str) -> Self {
        Self::new(name, value, Grammar::Text, "", help)
    }

    /// A flag whose value is the path of a file.
    pub(super) const fn file(name: &'static str, help: &'static str) -> Self {
        Self::text(name, "FILE", help)
    }

    /// A count that etcd declares as a signed integer.
    pub(super) const fn integer(
        name: &'static str,
        default: &'static str,
        help: &'static str,
    ) -> Self {
        Self::new(name, "N", Grammar::Integer, default, help)
    }

    /// A flag whose value is a count or a number of bytes.
    pub(super) const fn count(
        name: &'static str,
        default: &'static str,
        help: &'static str,
    ) -> Self {
        Self::new(name, "N", Grammar::Number, default, help)
    }

    pub(super) const fn millis(
        name: &'static str,
        default: &'static str,
        help: &'static str,
    ) -> Self {
        Self::new(name, "MS", Grammar::Number, default, help)
    }

    /// A flag whose value is a Go duration.
    pub(super) const fn duration(
        name: &'static str,
        default: &'static str,
        help: &'static str,
    ) -> Self {
        Self::new(name, "TIME", Grammar::Duration, default, help)
    }

    /// A boolean flag that is off by default.
    pub(super) const fn switch(name: &'static str, help: &'static str) -> Self {
        Self::new(name, "", Grammar::Bool, "false", help)
    }

    /// A boolean flag that is on by default.
    pub(super) const fn switch_on(name: &'static str, help: &'static str) -> Self {
        Self::new(name, "", Grammar::Bool, "true", help)
    }

    pub(super) const fn with_scope(mut self, scope: Scope) -> Self {
        self.scope = scope;
        self
    }

    /// See [`Scope::NoEffect`].
    pub(super) const fn without_effect(self, why: &'static str) -> Self {
        self.with_scope(Scope::NoEffect { why })
    }

    /// Whether the value follows `=` or is omitted, and so is never the next argument.
    pub const fn is_switch(&self) -> bool {
        self.value.is_empty()
    }

    /// Whether a member with data ignores the flag, even if its value is valid.
    pub fn is_ignored_with_data(&self) -> bool {
        self.scope == Scope::FirstStart && self.name != USED_WITH_DATA
    }

    /// Whether the value holds URLs or other addresses, which may contain passwords.
    pub(super) fn takes_addresses(&self) -> bool {
        self.value.contains("URL") || self.value.contains("HOST:PORT")
    }

    /// Whether a value means the same as the default.
    pub fn is_default(&self, text: &str) -> bool {
        match self.grammar {
            Grammar::Bool => grammar::boolean(text) == grammar::boolean(self.default),
            Grammar::Duration => {
                grammar::duration(text) == Ok(grammar::duration(self.default).unwrap_or_default())
            }
            _ => text == self.default,
        }
    }

    /// The value that `-name` without a value implies, if any: `true` for a boolean flag.
    pub fn bare_value(&self) -> Option<&'static str> {
        match self.grammar {
            _ if !self.is_switch() => None,
            Grammar::OneOf(words) => words.first().copied(),
            _ => Some("true"),
        }
    }
}
