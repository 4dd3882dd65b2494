//! Searches for the planted bugs by simulation, and prints which oracles found them.

mod regressions;
mod summary;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use sim::runner::find_failure;
use sim::worlds::WorldKind;
use sim_planted::runner::planted::{
    BASE_SEEDS, Bug, BugSearch, SEED_BUDGET, Search, TABLE_HEADER, parse_bug, seeds_by_world,
};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Looks for each planted bug with ordinary random runs, from ten unrelated bases, and prints how
/// many seeds it took: the median, and the most in brackets. Then runs as many seeds of each base
/// with the core as it ships. Exit status: 0 if all bugs were found, and nothing else.
#[derive(Parser)]
#[command(name = "sim-planted", args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The bugs to look for. Default: all but those of regressions.
    #[arg(value_parser = parse_bug)]
    bugs: Vec<Bug>,
    /// Maximum number of seeds for each base.
    #[arg(long, default_value_t = SEED_BUDGET)]
    budget: u64,
    /// Number of bases.
    #[arg(long, default_value_t = BASE_SEEDS.len())]
    bases: usize,
    /// Number of threads. Default: one for each core.
    #[arg(long)]
    jobs: Option<usize>,
}

#[derive(Subcommand)]
enum Command {
    Regressions(regressions::Regressions),
    Replay(regressions::Replay),
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = match arguments.command {
        Some(Command::Regressions(command)) => command.run(),
        Some(Command::Replay(command)) => command.run(),
        None => Ok(search(arguments)),
    };
    result.unwrap_or_else(|message| {
        eprintln!("sim-planted: {message}");
        ExitCode::from(2)
    })
}

fn search(Arguments { bugs, budget, bases, jobs, .. }: Arguments) -> ExitCode {
    let bases = &BASE_SEEDS[..bases.min(BASE_SEEDS.len())];
    let bugs = if bugs.is_empty() { Bug::SEARCHED.to_vec() } else { bugs };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let jobs = jobs.unwrap_or(cores);
    println!("{TABLE_HEADER}");
    let mut searches: Vec<BugSearch> = Vec::new();
    for bug in bugs {
        let search = Search { bases, budget, jobs, hints: &[], oracle: None }.run(bug);
        println!("{search}");
        searches.push(search);
    }
    println!("\n{}\n\n{}", summary::by_oracle(&searches), summary::one_line(&searches));
    for (name, seeds) in seeds_by_world(&searches) {
        let world = WorldKind::parse(name).expect("both builds have the same worlds");
        if let Some(failure) = bases.iter().find_map(|base| find_failure(world, *base, seeds, jobs))
        {
            eprintln!("sim-planted: a run without planted bugs fails\n{failure}");
            return ExitCode::FAILURE;
        }
        println!("without planted bugs, {seeds} seeds of each base cause no violation in {name}");
    }
    if searches.iter().all(BugSearch::succeeded) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
