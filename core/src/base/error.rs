//! The fatal errors that the server reports to its operator, with hints.

use alloc::string::String;
use alloc::vec::Vec;

/// Why the server refuses to start, or exits. Printed as `quorate: <message>`, followed by one
/// `  hint:` line for each hint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The cause, worded as in etcd's clustering guide where the guide covers it.
    pub message: String,
    /// Details, such as the expected and the actual value, and the remedy.
    pub hints: Vec<String>,
    /// Whether the command line itself is malformed, which has its own exit status.
    pub syntax: bool,
}

impl Refusal {
    /// Creates a refusal without hints.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hints: Vec::new(), syntax: false }
    }

    /// Appends a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Marks the refusal as caused by a malformed command line.
    #[must_use]
    pub const fn into_syntax_error(mut self) -> Self {
        self.syntax = true;
        self
    }

    /// The exit status of the process: 2 if its command line is malformed, otherwise 1.
    pub const fn code(&self) -> u8 {
        if self.syntax { 2 } else { 1 }
    }
}
