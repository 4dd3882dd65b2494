//! `quorate`: the server program.
//!
//! It gives the driver the real machine: flags, log, signals, sockets and the disk. `quorate-core`
//! decides what the server does.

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

use flags::{Command, CommandLine};
use quorate_core::base::error::Refusal;

/// The system's allocator keeps most of a large store's memory after its deletion, because one
/// thread allocates the store and readers on other threads free the last of it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // The kernel would turn a few used pages into whole huge pages, and so take up again the memory
    // that a store has given back. Kernels without huge pages refuse the call.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    mmap::exit_on_corruption();
    let parsed = match flags::parse(std::env::args_os().skip(1), std::env::vars_os()) {
        Ok(parsed) => parsed,
        Err(refusal) => return exit::refuse(&refusal),
    };
    match &parsed.command {
        Command::Print(text) => console::text(text),
        Command::PrintConfig { json } => serve::print_config(&parsed, *json),
        Command::Serve | Command::Join => serve::main(parsed),
        Command::Ctl(args) => ctl::main(args),
        Command::Dev => dev::main(&parsed),
        Command::Import => import::main(&parsed),
        Command::Backup => backup::main(&parsed),
        Command::Restore => restore::main(&parsed),
        Command::ResetRoot => reset_root::main(&parsed),
        Command::Discovery => discovery::main(&parsed),
        Command::Explain => explain::main(parsed),
        Command::ReplayOptions(options) => replay::main(options),
    }
}

/// The exit status after a bug.
const EXIT_FAULT: u8 = 70;

/// Starts the log as the command line says, and logs the notices about the command line.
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
