//! Runs all targets over the committed corpus and over mutations of it, without a fuzzer.

use std::fs;
use std::path::Path;

use fuzz_bodies::TARGETS;

/// Mutations of each input, unless `FUZZ_COPIES` overrides the number. The gate's optimized build takes a
/// minute for 300, but `cargo test --workspace` would take over ten.
const MUTATIONS: u64 = if cfg!(debug_assertions) { 5 } else { 300 };

/// One test for all targets, because allocations are counted for the whole process.
/// `FUZZ_TARGET` selects targets, separated by commas.
#[test]
fn targets_pass_on_the_corpus_and_its_mutations() {
    let mutations =
        std::env::var("FUZZ_COPIES").map_or(MUTATIONS, |n| n.parse().expect("a number"));
    let only = std::env::var("FUZZ_TARGET").ok();
    for name in only.iter().flat_map(|only| only.split(',')) {
        assert!(TARGETS.iter().any(|(target, _)| *target == name), "there is no target {name}");
    }
    for (name, run) in TARGETS {
        if only.as_ref().is_some_and(|only| !only.split(',').any(|it| it == name)) {
            continue;
        }
        let inputs = corpus(name);
        assert!(!inputs.is_empty(), "{name} has no corpus");
        for (file, input) in inputs {
            eprintln!("{name}: {file}");
            run(&input);
            for seed in 0..mutations {
                run(&mutate(&input, seed));
            }
        }
    }
}

fn corpus(name: &str) -> Vec<(String, Vec<u8>)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../corpus").join(name);
    let entries = fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display()));
    let read = |entry: Result<fs::DirEntry, _>| {
        let path = entry.expect("a directory can be listed").path();
        (path.display().to_string(), fs::read(&path).expect("an input can be read"))
    };
    let mut inputs: Vec<_> = entries.map(read).collect();
    inputs.sort();
    inputs
}

/// Returns a deterministic mutation: a few bytes are changed, cut off, repeated or swapped.
fn mutate(input: &[u8], seed: u64) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ input.len() as u64;
    let mut random_below = |limit: usize| {
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap_or(0) % limit.max(1)
    };
    let mut bytes = input.to_vec();
    for _ in 0..=random_below(3) {
        let at = random_below(bytes.len() + 1);
        let to = random_below(bytes.len() + 1);
        match random_below(5) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, u8::try_from(random_below(256)).unwrap_or(0)),
            2 if at < to => bytes.extend_from_within(at..to),
            3 if at < bytes.len() && to < bytes.len() => bytes.swap(at, to),
            _ if at < bytes.len() => bytes[at] = u8::try_from(random_below(256)).unwrap_or(0),
            _ => {}
        }
    }
    bytes
}
