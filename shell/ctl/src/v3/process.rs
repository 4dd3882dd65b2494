//! Standard input, child processes and signals. Nothing here blocks the task that renews leases.

use std::ffi::OsStr;
use std::io::{self, BufRead as _, ErrorKind, Read as _, stdin};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus, Stdio};

use bytes::Bytes;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::spawn_blocking;

use super::error::{FAILED, INVALID_INPUT, error};
use super::go::quote;
use crate::failure::CliError;

/// The status that Go reports for a child process that a signal has ended.
const KILLED: u8 = 255;

/// Runs `work` on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await.map_err(io::Error::other)?
}

fn unreadable(cause: &io::Error) -> CliError {
    error(INVALID_INPUT, format!("cannot read the standard input: {cause}"))
}

/// Reads standard input to its end.
pub(super) async fn read_input() -> Result<Bytes, CliError> {
    let read = blocking(|| {
        let mut input = Vec::new();
        stdin().read_to_end(&mut input).map(|_| input.into())
    });
    read.await.map_err(|cause| unreadable(&cause))
}

/// Reads a line of standard input with its line feed, if it has one. Returns nothing at the end.
pub(super) async fn read_line() -> Result<Vec<u8>, CliError> {
    let read = blocking(|| {
        let mut line = Vec::new();
        stdin().lock().read_until(b'\n', &mut line).map(|_| line)
    });
    let line = read.await.map_err(|cause| unreadable(&cause))?;
    // Windows editors start a file with a byte order mark.
    Ok(line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line).to_vec())
}

/// Why a child process has failed.
pub(super) struct ChildError {
    pub(super) status: u8,
    pub(super) cause: String,
}

impl ChildError {
    pub(super) fn of_start(program: &Bytes, cause: &io::Error) -> Self {
        let cause = match cause.kind() == ErrorKind::NotFound && !program.contains(&b'/') {
            true => "executable file not found in $PATH".to_owned(),
            false => cause.to_string(),
        };
        Self { status: FAILED, cause: format!("exec: {}: {cause}", quote(program)) }
    }
}

/// Prepares a child process with additional environment variables.
pub(super) fn command(
    program: &Bytes,
    arguments: &[Bytes],
    variables: &[(&str, Vec<u8>)],
) -> Command {
    let mut command = Command::new(OsStr::from_bytes(program));
    command.args(arguments.iter().map(|word| OsStr::from_bytes(word))).stdin(Stdio::null());
    command.envs(variables.iter().map(|(name, value)| (name, OsStr::from_bytes(value))));
    command
}

/// Describes the end of a child process as Go does.
pub(super) fn outcome(program: &Bytes, status: io::Result<ExitStatus>) -> Result<(), ChildError> {
    let status = status.map_err(|cause| ChildError::of_start(program, &cause))?;
    let (status, cause) = match status.code() {
        Some(0) => return Ok(()),
        Some(code) => (u8::try_from(code).unwrap_or(FAILED), format!("exit status {code}")),
        None => (KILLED, format!("signal: {}", status.signal().unwrap_or_default())),
    };
    Err(ChildError { status, cause })
}

/// Runs a command with additional environment variables, and waits for it.
pub(super) async fn execute(
    words: &[Bytes],
    variables: &[(&str, Vec<u8>)],
) -> Result<(), ChildError> {
    let Some((program, arguments)) = words.split_first() else { return Ok(()) };
    let mut command = command(program, arguments, variables);
    outcome(program, blocking(move || command.status()).await)
}

/// SIGINT and SIGTERM. Once this has been created, they no longer end the process.
pub(super) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    pub(super) fn new() -> Result<Self, CliError> {
        let listen = |kind| {
            signal(kind).map_err(|cause| error(FAILED, format!("cannot handle signals: {cause}")))
        };
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
        })
    }

    /// Runs `work` until a signal arrives. Returns `None` in that case.
    pub(super) async fn interrupt<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => None,
            _ = self.terminate.recv() => None,
            result = work => Some(result),
        }
    }
}
