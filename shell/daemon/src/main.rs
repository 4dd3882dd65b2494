//! The `quorate` binary.
//!
//! This crate connects the driver to the operating system: flags, logging, signals, sockets and the
//! disk. `quorate-core` decides what the server does.

mod backup;
mod console;
mod ctl;
mod dev;
mod discovery;
mod exit;
mod explain;
mod fd_limit;
mod flags;
mod import;
mod jwt_keys;
mod logging;
mod memory;
mod mmap;
mod new_dir;
mod notify;
mod platform;
mod recording;
mod replay;
mod reset_root;
mod restore;
mod serve;
mod signals;

use std::process::ExitCode;

use exit::run_command;
use flags::{Command, CommandLine};
use quorate_core::base::error::Refusal;

/// The system allocator retains most of a large store's memory after its deletion, because one
/// thread allocates the store and readers on other threads free the last references.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // The kernel would collapse a few used pages into whole huge pages, and so reclaim memory that
    // a store has released. The call fails harmlessly on kernels without huge pages.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    mmap::exit_on_corruption();
    run().unwrap_or_else(|refusal| exit::refuse(&refusal))
}

fn run() -> Result<ExitCode, Refusal> {
    let parsed = flags::parse(std::env::args_os().skip(1), std::env::vars_os())?;
    match &parsed.command {
        Command::Print(text) => Ok(console::text(text)),
        Command::PrintConfig(format) => serve::print_config(&parsed, *format),
        Command::Serve | Command::Join => serve::run(parsed),
        Command::Ctl(args) => ctl::run(args),
        Command::Dev => dev::run(&parsed),
        Command::Import => run_command(&parsed, import::run),
        Command::Backup => run_command(&parsed, backup::run),
        Command::Restore => run_command(&parsed, restore::run),
        Command::ResetRoot => run_command(&parsed, reset_root::run),
        Command::Discovery => discovery::run(&parsed),
        Command::Explain => Ok(explain::run(parsed)),
        Command::Replay(dirs) => replay::run(&parsed, dirs),
    }
}

/// The exit status after a bug or detected corruption (`EX_SOFTWARE`).
const EXIT_FAULT: u8 = 70;

/// Starts logging as configured, and logs the command line's warnings.
///
/// # Errors
/// An output of the log cannot be opened.
fn start_log(parsed: &CommandLine) -> Result<(), Refusal> {
    logging::start(&parsed.settings.logging())?;
    for notice in &parsed.notices {
        tracing::warn!("{notice}");
    }
    Ok(())
}
