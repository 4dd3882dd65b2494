//! The unsafe flags, and the flags that select an action other than starting a member.

use crate::config::grammar::Grammar;
use crate::config::{Flag, Scope};

/// The flags that can destroy a cluster.
pub const UNSAFE: &[Flag] = &[
    Flag::switch(
        "force-new-cluster",
        "Force this member to continue as a cluster of one, with its data. Use it only if the \
         other members are permanently lost.",
    ),
    Flag::switch("unsafe-no-fsync", "Acknowledge writes before they are on disk.").with_scope(
        Scope::NoEffect { why: "a write is acknowledged only once a quorum has it on disk" },
    ),
];

/// The flags that print something and exit.
pub const PROGRAM: &[Flag] = &[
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
