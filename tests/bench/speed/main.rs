//! Benchmarks Quorate against etcd on this machine, and prints a Markdown table.
//!
//! ```console
//! $ cargo bench -p quorate --bench speed                     # everything, for more than an hour
//! $ cargo bench -p quorate --bench speed -- put-1-256 watch  # experiments with these prefixes
//! ```
//!
//! All servers sync each write and keep their data in the temporary directory, so `TMPDIR` must be
//! on the disk under test. The servers take turns, so a machine that slows down affects all of
//! them, and the ratios hold. The *baseline*, a server that only speaks HTTP or gRPC and syncs a log,
//! shows what the machine can do.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `QUORATE_BENCH_ROUNDS` | measurements per server | 5 |
//! | `QUORATE_BENCH_SECONDS` | length of a measurement | 3 |
//! | `QUORATE_BENCH_KEYS` | keys of the largest store; the lease in `isolation` has 30 % | 1000000 |
//! | `QUORATE_BENCH_MEGABYTES` | size of the store in `large-store`; `kubernetes` has half, `isolation` an eighth | 2000 |
//! | `QUORATE_BENCH_WATCHERS` | open watch streams | 1000 |
//! | `QUORATE_BENCH_ETCD` | etcd binaries, separated by colons | `etcd` on the path |
//! | `QUORATE_BENCH_QUORATE` | another `quorate` binary | the one that cargo built |
//! | `QUORATE_BENCH_CHART` | the SVG file to write the chart to; an absolute path | none |
//! | `QUORATE_EARLIER` | an earlier `quorate` binary, which gets its own column | none |

mod baseline;
mod chart;
mod cleanup;
mod client;
mod connection;
mod contender;
mod experiments;
mod floor;
mod kubernetes;
mod load;
mod machine;
mod metric;
mod process;
mod relay;
mod request;
mod servers;
mod settings;
mod streams;
mod table;
mod tls;
mod wire;

use std::error::Error;
use std::process::ExitCode;

use contender::Contender;
use experiments::Experiment;
use settings::BenchSettings;
use table::ResultRow;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [mode, directory, ports @ ..] = &arguments[..]
        && mode == baseline::MODE_FLAG
    {
        return exit_code(baseline::serve(directory, ports));
    }
    // `cargo test --all-targets` runs benchmarks too, but without `--bench`.
    if !arguments.iter().any(|argument| argument == "--bench") {
        eprintln!("nothing is measured: run this with `cargo bench`, or give --bench");
        return ExitCode::SUCCESS;
    }
    let filters: Vec<&str> =
        arguments.iter().map(String::as_str).filter(|word| *word != "--bench").collect();
    exit_code(run(&filters))
}

fn exit_code(result: Result<(), Box<dyn Error>>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn run(filters: &[&str]) -> Result<(), Box<dyn Error>> {
    let settings = BenchSettings::from_env()?;
    let selected = experiments::select(filters, &settings)?;
    let _cleanup = cleanup::install()?;
    machine::raise_file_limit();
    machine::warn_if_tmpfs();
    let contenders = contender::find()?;
    let mut lines = Vec::new();
    let mut failures = 0;
    // Dropping an experiment stops the servers that it has kept.
    for experiment in selected {
        lines.extend(run_rounds(&experiment, &contenders, &settings, &mut failures));
    }
    println!("{}", table::render(&lines, &contenders));
    println!("{}", machine::describe(filters));
    if failures > 0 {
        return Err(format!("{failures} measurements failed, as reported above").into());
    }
    if let Some(path) = std::env::var_os("QUORATE_BENCH_CHART") {
        let svg = chart::render(&lines, &contenders)
            .ok_or("there is no chart, because no headline row was measured beside etcd")?;
        std::fs::write(&path, svg).map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(())
}

/// Measures all contenders, one after the other, in each round.
fn run_rounds(
    experiment: &Experiment,
    contenders: &[Contender],
    settings: &BenchSettings,
    failures: &mut usize,
) -> Vec<ResultRow> {
    let rows = &experiment.rows;
    let new_line = |row| ResultRow::new(&experiment.name, row, contenders.len());
    let mut lines: Vec<ResultRow> = rows.iter().cloned().map(new_line).collect();
    let rounds = settings.rounds;
    for round in 1..=rounds {
        for (index, contender) in contenders.iter().enumerate() {
            if !(experiment.applies_to)(contender) {
                continue;
            }
            eprint!("{} {round}/{rounds} {}: ", experiment.name, contender.name);
            let figures = match (experiment.measure)(contender, settings) {
                Ok(figures) => figures,
                Err(error) => {
                    eprintln!("FAILED: {error}");
                    *failures += 1;
                    continue;
                }
            };
            let texts = rows.iter().zip(&figures).map(|(row, figure)| row.unit.format(*figure));
            eprintln!("{}", texts.collect::<Vec<_>>().join(", "));
            for (line, figure) in lines.iter_mut().zip(figures) {
                line.add(index, round, figure);
            }
        }
    }
    lines
}
