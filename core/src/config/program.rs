//! The flags that print something, instead of starting a member.

use super::grammar::Grammar;
use super::{Flag, Scope};

pub(super) const FLAGS: &[Flag] = &[
    Flag::new(
        "print-config",
        "",
        Grammar::OneOf(&["text", "json"]),
        "",
        "Print each setting and its source, and exit. -print-config=json is for programs.",
    )
    .with_scope(Scope::Program),
    Flag::switch("version", "Print the version and exit.").with_scope(Scope::Program),
    Flag::switch("help", "Print this help and exit; also -h.").with_scope(Scope::Program),
];
