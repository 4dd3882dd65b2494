//! Real clients lose no more calls with Quorate than with etcd, while a member does not serve.
//!
//! `docs/generated/clients.md` explains the table. `--nocapture` shows it with the errors of each
//! cell, and `QUORATE_REWRITE=1` writes it to that page. `QUORATE_FAILOVER_RUNS=1` gives a quick result.
//!
//! The whole table overloads unoptimized members. `QUORATE_FAILOVER_CLIENTS='Go 3.4|nginx'` selects
//! rows by a part of their names.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::{env, thread};

use super::cells::{
    CLIENTS, Call, Cell, Disagreements, GRPCIO, HAPROXY, PATRONI_V2, RealClient, Route,
    SLOW_LATENCY, USAGES, Usage, exceeds_noise,
};
use super::load::Load;
use super::program::installed;
use super::servers::{Servers, Situation};
use crate::support::generated::{assert_generated, read};
use crate::support::rng::env_number;
use crate::support::{binary, etcd};

/// How many runs are pooled. Bad calls come in bursts, as during an election or a client's backoff, so
/// a single run exceeds the noise of independent calls too often.
const RUNS: u64 = 3;
const PAGE: &str = "generated/clients.md";

#[test]
#[ignore = "needs etcd 3.5, the compiled clients"]
fn clients_do_as_well_as_with_etcd_in_a_rolling_restart() {
    check_table(Situation::RollingRestart);
}

#[test]
#[ignore = "needs etcd 3.5, the compiled clients"]
fn clients_do_as_well_as_with_etcd_when_a_member_restarts_cut_off() {
    check_table(Situation::CutOff);
}

#[test]
#[ignore = "needs etcd 3.5, the compiled clients"]
fn clients_do_as_well_as_with_etcd_during_a_long_catch_up() {
    check_table(Situation::CatchUp);
}

#[test]
#[ignore = "needs etcd 3.5, the compiled clients"]
fn clients_do_as_well_as_with_etcd_while_a_member_is_frozen() {
    check_table(Situation::Frozen);
}

#[test]
#[ignore = "needs etcd 3.5, the compiled clients"]
fn clients_do_as_well_as_with_etcd_when_all_members_start() {
    check_table(Situation::StartOfAll);
}

/// The gate's sample. Its binary is not optimized, so slow calls do not count.
#[test]
#[ignore = "needs etcd 3.5, the clients"]
fn grpcio_patroni_and_haproxy_leave_a_member_that_is_cut_off() {
    assert_no_cell_is_worse(
        || measure(Situation::CutOff, &[GRPCIO, PATRONI_V2, HAPROXY], &USAGES[..2]),
        |cell| vec![cell.disagreements(|call| call.error.is_some())],
    );
}

fn check_table(situation: Situation) {
    let filter = env::var("QUORATE_FAILOVER_CLIENTS").unwrap_or_default();
    let mut clients = CLIENTS.to_vec();
    clients.retain(|client| filter.split('|').any(|part| client.name.contains(part)));
    assert!(!clients.is_empty(), "no client is named {filter}");
    let mut should_write = env::var_os("QUORATE_REWRITE").is_some();
    let run = || {
        let cells = measure(situation, &clients, USAGES);
        if std::mem::take(&mut should_write) {
            assert_generated(PAGE, &format!("{situation:?}"), &render(&cells));
            assert_generated(PAGE, "versions", &versions());
        }
        cells
    };
    assert_no_cell_is_worse(run, |cell| compare(situation, cell));
}

/// Compares the failed calls of a cell, and its failed and slow calls together.
fn compare(situation: Situation, cell: &Cell) -> Vec<Disagreements> {
    // The one documented limit: while its peers may be serving, a starting member sends gRPC calls
    // away. A write with no other endpoint then fails unapplied, where etcd lets it wait.
    let may_fail_writes = cell.client.route == Route::Grpc
        && !cell.usage.has_all_endpoints
        && matches!(situation, Situation::RollingRestart | Situation::CutOff | Situation::CatchUp);
    vec![
        cell.disagreements(|call| call.error.is_some() && !(call.is_write && may_fail_writes)),
        cell.disagreements(|call| call.error.is_some() || call.latency > SLOW_LATENCY),
    ]
}

/// Pools each comparison of each cell over all runs, and asserts that none is worse than etcd's.
fn assert_no_cell_is_worse(
    mut run: impl FnMut() -> Vec<Cell>,
    compare: impl Fn(&Cell) -> Vec<Disagreements>,
) {
    // Several tables at once would overload a small machine, and overwrite each other's page.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let mut pooled = BTreeMap::<_, Vec<Disagreements>>::new();
    for _ in 0..env_number("QUORATE_FAILOVER_RUNS").unwrap_or(RUNS) {
        for cell in run() {
            for (comparison, found) in compare(&cell).into_iter().enumerate() {
                pooled.entry((cell.name(), comparison)).or_default().push(found);
            }
        }
    }
    pooled.retain(|_, runs| exceeds_noise(runs));
    let worse = pooled.iter().map(|((cell, _), runs)| format!("\n{cell}: {runs:?}"));
    assert!(pooled.is_empty(), "these cells are worse than etcd's:{}", String::from_iter(worse));
}

fn measure(situation: Situation, clients: &[RealClient], usages: &[Usage]) -> Vec<Cell> {
    let dir = tempfile::tempdir().expect("a directory for the clients");
    let mut servers = Servers::start(situation);
    let load = Load::start(clients, usages, &servers.addresses(), dir.path());
    let cells = load.measure(|| servers.play());
    println!("\n## {situation:?}\n\n{}", render(&cells));
    for cell in &cells {
        let errors = cell.errors();
        if !errors.is_empty() {
            print!("{}\n{errors}", cell.name());
        }
    }
    cells
}

fn render(cells: &[Cell]) -> String {
    let mut text = format!(
        "Failed calls / slow calls / the slowest call, of {} calls in each cell.\n\n\
         | client | server | {} |\n|---|---|{}\n",
        cells[0].calls[0].len(),
        Vec::from_iter(USAGES.iter().map(|usage| usage.name)).join(" | "),
        "---|".repeat(USAGES.len())
    );
    for row in cells.chunk_by(|a, b| a.client.name == b.client.name) {
        for (server, labels) in [[row[0].client.name, "Quorate"], ["", "etcd"]].iter().enumerate() {
            let columns = Vec::from_iter(USAGES.iter().map(|usage| {
                let cell = row.iter().find(|cell| cell.usage == *usage);
                cell.map_or_else(|| "–".to_owned(), |cell| summarize(&cell.calls[server]))
            }));
            text += &format!("| {} | {} |\n", labels.join(" | "), columns.join(" | "));
        }
    }
    text
}

fn summarize(calls: &[Call]) -> String {
    let failed = calls.iter().filter(|it| it.error.is_some()).count();
    let slow = calls.iter().filter(|it| it.error.is_none() && it.latency > SLOW_LATENCY).count();
    let slowest = calls.iter().map(|it| it.latency).max().unwrap_or_default();
    format!("{failed} / {slow} / {:.1} s", slowest.as_secs_f64())
}

fn versions() -> String {
    let cpus = read("/proc/cpuinfo");
    let model = cpus.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let kernel = read("/proc/sys/kernel/osrelease");
    format!(
        "- Quorate {} and etcd {}\n{}\nMachine: {} cores ({}), Linux {}.",
        version_of(&binary()),
        version_of(&etcd::server_3(5)),
        read(installed("versions.md")),
        thread::available_parallelism().map_or(1, usize::from),
        model.map_or(env::consts::ARCH, |(_, model)| model),
        Vec::from_iter(kernel.split('.').take(2)).join(".")
    )
}

fn version_of(server: &Path) -> String {
    let output = Command::new(server).arg("--version").output().expect("the server runs");
    let text = String::from_utf8_lossy(&output.stdout);
    text.split_whitespace().find(|word| word.contains('.')).expect("a version").to_owned()
}
