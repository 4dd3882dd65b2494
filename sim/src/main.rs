//! The command line of the simulator. `sim-planted` compiles it too, and adds the planted bugs.

#[cfg(feature = "planted")]
extern crate sim_planted as sim;

mod cli;

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::{self, ExitCode};

use clap::{Parser, Subcommand};
use sim::oracles::Kind;

/// Deterministic simulation of Quorate clusters. Exit status: 0 nothing was found, 2 wrong usage,
/// 10 a safety violation, 11 a liveness violation or an excuse above its ceiling, 12 a member crashed.
#[derive(Parser)]
#[command(name = "sim")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Enable this planted bug.
    #[cfg(feature = "planted")]
    #[arg(long, global = true, value_parser = sim::runner::planted::parse_bug)]
    bug: Option<sim::runner::planted::Bug>,
}

#[derive(Subcommand)]
enum Command {
    Run(cli::run::Run),
    Replay(cli::replay::Replay),
    Shrink(cli::shrink::Shrink),
    Timeline(cli::timeline::Timeline),
    Digests(cli::digests::Digests),
    #[cfg(feature = "planted")]
    Search(cli::planted::Search),
    #[cfg(feature = "planted")]
    Regressions(cli::planted::Regressions),
}

/// A run allocates and frees millions of small objects on one thread.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Re-executes this process with the allocator set to keep freed memory. A world is created and
/// dropped forty times a second, and the kernel would zero its pages each time. mimalloc reads the
/// variable before `main`. Cargo's `[env]` cannot set it: the daemon would get it too.
fn keep_freed_memory() {
    const VARIABLE: &str = "MIMALLOC_PURGE_DELAY";
    if env::var_os(VARIABLE).is_none()
        && let Ok(program) = env::current_exe()
    {
        // If this fails, the simulator only runs slower.
        let arguments = env::args_os().skip(1);
        drop(process::Command::new(program).args(arguments).env(VARIABLE, "-1").exec());
    }
}

fn main() -> ExitCode {
    keep_freed_memory();
    let arguments = Arguments::parse();
    #[cfg(feature = "planted")]
    quorate_core::planted::choose(arguments.bug);
    let result = match arguments.command {
        Command::Run(command) => command.run(),
        Command::Replay(command) => command.run(),
        Command::Shrink(command) => command.run(),
        Command::Timeline(command) => command.run(),
        Command::Digests(command) => {
            command.run();
            Ok(None)
        }
        #[cfg(feature = "planted")]
        Command::Search(command) => command.run(),
        #[cfg(feature = "planted")]
        Command::Regressions(command) => command.run(),
    };
    match result {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(Kind::Safety)) => ExitCode::from(10),
        Ok(Some(Kind::Liveness)) => ExitCode::from(11),
        Ok(Some(Kind::Crash)) => ExitCode::from(12),
        Err(message) => {
            eprintln!("sim: {message}");
            ExitCode::from(2)
        }
    }
}
