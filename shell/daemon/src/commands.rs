//! Runs the command that the binary's arguments name.

use std::process::ExitCode;

use quorate_core::base::error::Refusal;
use quorate_ctl::ProgramName;

use crate::exit::{self, run_command};
use crate::flags::{self, Command};
use crate::{
    arguments, backup, connection, console, ctl, dev, discovery, entrypoint, explain, gateway,
    import, mmap, panics, replay, reset_root, restore, salvage, serve, syscall,
};

/// Runs the binary. It takes over the whole process, so it is no part of the API.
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
