//! The Quorate server, as a library. [`embed`] runs a cluster inside your process.
//!
//! The rest of this crate is the `quorate` binary. It connects the driver to the operating system:
//! flags, logging, signals, sockets and the disk. `quorate-core` decides what the server does.

mod arguments;
mod backup;
mod connection;
mod console;
mod ctl;
mod dev;
mod discovery;
pub mod embed;
mod entrypoint;
mod environment;
mod exit;
mod explain;
mod fd_limit;
mod flags;
mod gateway;
mod host;
mod import;
mod jwt_keys;
mod logging;
mod memory;
mod mmap;
mod new_dir;
mod notify;
mod panics;
mod platform;
mod recording;
mod repair;
mod replay;
mod reset_root;
mod restore;
mod salvage;
mod serve;
mod signals;
mod syscall;
mod threads;

use std::process::ExitCode;

use exit::run_command;
use flags::{Command, CommandLine};
use quorate_core::base::error::Refusal;
use quorate_ctl::ProgramName;

#[cfg(not(any(
    feature = "aws-lc-rs",
    feature = "ring",
    target_arch = "x86_64",
    target_arch = "aarch64"
)))]
compile_error!("enable the feature `aws-lc-rs` or `ring` of quorate, as for rustls");

/// What only the benchmark needs. It is no part of the API.
#[doc(hidden)]
pub use crate::memory::limit as memory_limit;

/// Runs the binary. It takes over the whole process, so it is no part of the API.
#[doc(hidden)]
pub fn main() -> ExitCode {
    arguments::redact_in_process_list();
    // With transparent huge pages, the kernel would merge a few used pages into a whole huge page,
    // which makes memory that the store has released resident again.
    let huge_pages = rustix::thread::disable_transparent_huge_pages(true).map_err(Into::into);
    panics::install_hook();
    let calls = [("prctl", huge_pages), ("sigaction", mmap::handle_unreadable_pages())];
    let warnings = calls.into_iter().filter_map(|(name, it)| syscall::warning(name, &it.err()?));
    run(warnings).unwrap_or_else(|error| exit::report_fatal(&error))
}

/// Runs the command line. The `warnings` are for the log, once it has started.
fn run(warnings: impl Iterator<Item = String>) -> Result<ExitCode, Refusal> {
    entrypoint::exec_named_binary()?;
    if ctl::is_called_as_etcdctl() {
        return ctl::run(ProgramName::Etcdctl);
    }
    let mut cli = flags::parse(arguments::original().skip(1), std::env::vars_os())?;
    cli.notices.extend(warnings);
    connection::resolve(&mut cli)?;
    match &cli.command {
        Command::Print(text) => Ok(console::text(text)),
        Command::PrintConfig(format) => serve::print_config(&cli, *format),
        Command::Serve | Command::Join => serve::run(cli),
        Command::Client => ctl::run(ProgramName::Quorate),
        Command::Ctl => ctl::run(ProgramName::QuorateCtl),
        Command::Migrate => ctl::migrate(),
        Command::Dev => dev::run(cli),
        Command::Import => run_command(&cli, import::run),
        Command::Backup => run_command(&cli, backup::run),
        Command::Restore => run_command(&cli, restore::run),
        Command::Verify(dir) => salvage::verify(&cli, dir),
        Command::Salvage(dir) => salvage::salvage(&cli, dir),
        Command::ResetRoot => run_command(&cli, reset_root::run),
        Command::Discovery => discovery::run(&cli),
        Command::Gateway => gateway::run(&cli),
        Command::GrpcProxy => serve::run(cli),
        Command::Explain => Ok(explain::run(cli)),
        Command::Replay(dirs) => replay::run(&cli, dirs),
    }
}

/// The exit status after a bug or detected corruption (`EX_SOFTWARE`).
const EXIT_FAULT: u8 = 70;

/// Starts logging as configured, and logs the command line's warnings.
///
/// # Errors
/// An output of the log cannot be opened.
fn start_log(cli: &CommandLine) -> Result<(), Refusal> {
    logging::start(&cli.settings)?;
    for notice in &cli.notices {
        tracing::warn!(event = "config_warning", "{notice}");
    }
    Ok(())
}
