//! A careless client exceeds no budget, and delays a modest one by a bounded amount of its work.
//! `SIM_SEED=…` repeats one random load.

use sim::rng::parse_seed;
use sim::worlds::world::contention::exhaustion::{self, LimitEvent};
use sim::worlds::world::contention::{Load, Reader, Shape, Users, run};

const SHAPES: u64 = Shape::ALL.len() as u64;

const FLOOD: Load = Load {
    shape: Shape::ComparingWrite,
    repeats: 1,
    value_bytes: 300_000,
    calls: 200,
    connections: 1,
    reader: Reader::Reads,
    users: Users::None,
    has_slow_disk: false,
};

fn check_seeds(seeds: impl IntoIterator<Item = u64>) {
    let failure = |seed| {
        let load = Load::draw(seed);
        Some(format!("SIM_SEED={seed}: {load:?}: {}", run(seed, load).err()?))
    };
    let failures: Vec<_> = seeds.into_iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn random_load_of_each_shape_is_isolated() {
    match std::env::var("SIM_SEED") {
        Ok(text) => check_seeds([parse_seed(&text).expect("SIM_SEED is a seed")]),
        Err(_) => check_seeds(0..SHAPES),
    }
}

#[test]
#[ignore = "slow"]
fn many_random_loads_are_isolated() {
    check_seeds(SHAPES..8 * SHAPES);
}

fn check_exhaustion(seeds: std::ops::Range<u64>) {
    let run = |seed| exhaustion::run(seed).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    let runs = Vec::from_iter(seeds.map(run));
    for event in LimitEvent::ALL {
        let count = runs.iter().filter(|events| events.contains(event)).count();
        println!("{event:?} in {count} of {} runs", runs.len());
        assert!(count * 4 >= runs.len(), "too few runs reach {event:?}");
    }
}

#[test]
fn slow_clients_exhaust_limits_beside_writes_and_compactions() {
    check_exhaustion(0..4);
}

#[test]
#[ignore = "slow"]
fn many_slow_clients_exhaust_limits() {
    check_exhaustion(4..24);
}

#[test]
fn transaction_that_deletes_and_then_reads_stays_within_the_budget() {
    let load = Load {
        shape: Shape::DeleteThenRead,
        repeats: 10,
        calls: 1,
        reader: Reader::Stalls,
        ..FLOOD
    };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn flood_of_costly_writes_delays_only_its_client() {
    let load = Load { repeats: 4, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn canceled_writes_keep_their_turn_until_they_are_applied() {
    let load = Load { repeats: 4, calls: 50, reader: Reader::HangsUp, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn connections_of_one_user_take_turns() {
    let load = Load { repeats: 4, users: Users::Same, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn write_without_a_bound_delays_no_other_client() {
    let load = Load { repeats: 128, calls: 1, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn abandoned_reads_stop() {
    let load = Load {
        shape: Shape::SortingRead,
        repeats: 128,
        calls: 8,
        connections: 8,
        reader: Reader::HangsUp,
        ..FLOOD
    };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn stalled_watchers_delay_no_other_client() {
    let load =
        Load { shape: Shape::Watch, calls: 60, connections: 60, reader: Reader::Stalls, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn stalled_sockets_delay_no_other_client() {
    let load = Load { shape: Shape::Watch, calls: 60, reader: Reader::StallsSocket, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn concurrent_large_puts_all_succeed() {
    let load = Load { shape: Shape::LargePut, value_bytes: 100_000, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn unsaved_values_stay_bounded_with_a_slow_disk() {
    let load = Load { shape: Shape::LargePut, value_bytes: 60_000, has_slow_disk: true, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn watch_outlasts_the_send_timeout() {
    let load = Load { shape: Shape::Watch, calls: 1, reader: Reader::Stalls, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn watches_that_catch_up_yield() {
    let load = Load { shape: Shape::FilteredCatchUp, repeats: 100, calls: 1, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}

#[test]
fn sweep_keeps_up_with_a_flood() {
    let load = Load { shape: Shape::Overwrite, calls: 20, ..FLOOD };
    assert_eq!(run(0, load), Ok(()));
}
