//! Reports the failure of system calls without which the process can continue.
//!
//! A sandbox may forbid such a call. The process then only gets slower, so nothing else would name
//! the cause.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Mutex, PoisonError};

/// Converts the status of a function of libc.
pub(crate) fn result(status: libc::c_int) -> io::Result<()> {
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Logs the first unexpected failure of the call `name`. Returns the value of a success.
pub(crate) fn check<T>(name: &'static str, result: Result<T, impl Into<io::Error>>) -> Option<T> {
    static LOGGED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let error = match result {
        Ok(value) => return Some(value),
        Err(error) => error.into(),
    };
    let warning = warning(name, &error)?;
    if LOGGED.lock().unwrap_or_else(PoisonError::into_inner).insert(name) {
        tracing::warn!(event = "system_call_failed", "{warning}");
    }
    None
}

/// Describes a failure, unless it only says that the kernel or the file system lacks a feature.
pub(crate) fn warning(name: &str, error: &io::Error) -> Option<String> {
    let hint = match error.raw_os_error() {
        Some(libc::EOPNOTSUPP | libc::ENOTTY | libc::EINVAL) => return None,
        Some(libc::EPERM | libc::ENOSYS) => {
            "; allow it in the unit's SystemCallFilter=, or in the container's seccomp profile"
        }
        _ => "",
    };
    Some(format!("the system call {name} failed, and the process continues: {error}{hint}"))
}
