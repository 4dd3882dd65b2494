//! Fuzzes a whole simulated cluster, in a scenario that is derived from the input.

use sim::options::Options;
use sim::scenario::Scenario;
use sim::scenario::plan::Plan;
use sim::worlds::{WorldKind, scenario_file};

/// How long faults last, in milliseconds: short, so that many scenarios are tried.
const SAFETY_MS: u64 = 5000;

/// The input is an eight-byte seed, a count of option changes, and then byte pairs. The first
/// `count` pairs select an option and the seed that supplies its new value. The remaining pairs
/// select a fault, and whether to drop or move it.
pub fn run(input: &[u8]) {
    let Some((seed, rest)) = input.split_first_chunk::<8>() else { return };
    let seed = u64::from_le_bytes(*seed);
    let (count, rest) = rest.split_first().unwrap_or((&0, &[]));
    let (changes, faults) = rest.split_at(usize::from(*count).saturating_mul(2).min(rest.len()));
    let mut options = WorldKind::Lockstep.options(seed);
    for (index, donor) in pairs(changes) {
        copy_option(&mut options, index, donor);
    }
    // Liveness needs an acknowledged write, and a changed option may have removed the only writer.
    if options.registers + options.inserters + options.counters == 0 {
        options.registers = 1;
    }
    options.safety_ms = SAFETY_MS;
    let mut scenario = Scenario::with(seed, options);
    for (index, mutation) in pairs(faults) {
        mutate_fault(&mut scenario.plan, index, mutation);
    }
    scenario.plan.faults.sort_by_key(|planned| planned.at_us);
    let record = false;
    let report = WorldKind::Lockstep.run(&scenario, record);
    if let Some((_, violation)) = report.violation {
        panic!("{violation}\n{}", scenario_file::encode(WorldKind::Lockstep, &scenario));
    }
}

fn pairs(bytes: &[u8]) -> impl Iterator<Item = (usize, u8)> {
    let (pairs, _) = bytes.as_chunks::<2>();
    pairs.iter().map(|[index, mutation]| (usize::from(*index), *mutation))
}

/// Sets one option to the value that another seed gives it.
fn copy_option(options: &mut Options, index: usize, donor: u8) {
    let donor = WorldKind::Lockstep.options(u64::from(donor));
    let borrowed = donor.values().nth(index % Options::NAMES.len());
    if let Some((name, value)) = borrowed {
        options.set(name, &value.to_string()).expect("a generated value is valid");
    }
}

/// Drops a fault, or moves it.
fn mutate_fault(plan: &mut Plan, index: usize, mutation: u8) {
    if plan.faults.is_empty() {
        return;
    }
    let index = index % plan.faults.len();
    match mutation.checked_sub(128) {
        None => drop(plan.faults.remove(index)),
        Some(fraction) => plan.faults[index].at_us = SAFETY_MS * 1000 * u64::from(fraction) / 128,
    }
}
