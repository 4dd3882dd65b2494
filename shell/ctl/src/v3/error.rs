//! The exit statuses and the error format of `etcdctl` for v3.

use std::fmt::Display;

use quorate_core::base::error::Refusal;

use crate::failure::CliError;

/// A request has failed, or a flag or command is unknown.
pub(crate) const FAILED: u8 = 1;
/// The login has failed, or a lease cannot be queried or renewed.
pub(super) const BAD_CONNECTION: u8 = 2;
/// The standard input of `txn` or `watch` is malformed.
pub(super) const INVALID_INPUT: u8 = 3;
/// A flag has an unsupported value.
pub(super) const UNSUPPORTED: u8 = 4;
/// A watch or a snapshot was cut short.
pub(super) const INTERRUPTED: u8 = 5;
/// The output cannot be written.
pub(super) const IO: u8 = 6;
/// The arguments do not fit the command.
pub(super) const BAD_ARGUMENTS: u8 = 128;
/// The reader has closed the pipe. Shells report this status for a process that SIGPIPE ends.
pub(super) const BROKEN_PIPE: u8 = 141;

/// The exit statuses of the commands of `etcdctl`, for their help.
pub(super) const STATUSES: [(u8, &str); 9] = [
    (0, "Success, also if a key is missing or a transaction's comparison fails."),
    (FAILED, "A request has failed, or a command or flag is unknown or malformed."),
    (BAD_CONNECTION, "The login has failed, or a lease cannot be queried or renewed."),
    (INVALID_INPUT, "The input of txn or watch -i is malformed."),
    (UNSUPPORTED, "A flag has an unsupported value."),
    (INTERRUPTED, "A watch was canceled, or a snapshot was not saved."),
    (IO, "The output cannot be written."),
    (BAD_ARGUMENTS, "The arguments do not fit the command."),
    (BROKEN_PIPE, "The reader has closed the pipe."),
];

pub(crate) fn error(status: u8, cause: impl Display) -> CliError {
    CliError { label: "Error: ", ..CliError::with_status(status, format!("{cause}\n")) }
}

pub(super) fn bad_arguments(cause: impl Display) -> CliError {
    error(BAD_ARGUMENTS, cause)
}

/// Converts the core's refusal of an argument.
pub(super) fn refused_argument(refusal: &Refusal) -> CliError {
    refusal.hints.iter().fold(bad_arguments(&refusal.message), CliError::hint)
}

/// Creates an error whose cause has been printed already, or needs no message.
pub(super) const fn silent(status: u8) -> CliError {
    CliError::with_status(status, String::new())
}
