//! Reads the client's variables for the commands that connect to a cluster.

use std::env;
use std::ffi::OsString;

use quorate_ctl::clean_variable;

/// Returns the cleaned value of a client's variable, unless it is empty.
pub(crate) fn read_variable(name: &str) -> Option<String> {
    let clean = |(name, value): (OsString, OsString)| {
        clean_variable(&name.to_string_lossy(), &value.to_string_lossy())
    };
    env::vars_os().map(clean).find(|it| it.0 == name && !it.1.is_empty()).map(|it| it.1)
}
