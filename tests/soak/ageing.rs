//! Checks that members in real memory cgroups live through many kinds of load, and always restart.
//!
//! Three members go through two dozen phases without a wipe. Each phase writes its load, compares
//! every member with the acknowledged writes, and deletes all but a few survivors. The first member
//! never restarts, so its heap ages. The others stop or are killed at random points, and need a
//! snapshot whenever the store is nearly full.
//!
//! `QUORATE_AGEING_MIB` sets the memory limit, and `QUORATE_AGEING_SEED` the phases. The members
//! must be optimized, but the test need not be.

mod client;
mod members;
mod model;
mod plan;
mod watchers;
mod workload;

use std::thread;
use std::time::{Duration, Instant};

use self::members::Members;
use self::plan::{Fault, Shutdown};
use self::watchers::Watchers;
use self::workload::Workload;
use crate::support::binary;
use crate::support::rng::{SplitMix64, env_number};

/// How long the allocator gets to return free memory before the idle heap is printed.
const IDLE_TIME: Duration = Duration::from_secs(8);

#[test]
#[ignore = "needs root, several minutes"]
fn members_survive_and_restart_within_their_memory_as_they_age() {
    let memory_mib = env_number("QUORATE_AGEING_MIB").unwrap_or(128);
    let mut rng = SplitMix64::from_env("QUORATE_AGEING_SEED");
    let _hint = RepeatHint { seed: rng.0, memory_mib };
    let memory_bytes = (memory_mib as usize) << 20;
    let phases = plan::draw_phases(&mut rng, memory_bytes);

    let mut members = Members::start(memory_bytes);
    let mut workload = Workload::new(members.urls(), phases[0]);
    let started = Instant::now();
    for phase in phases {
        println!("{phase}");
        workload.phase = phase;
        let watchers = Watchers::open(&members.urls(), &phase);
        workload = supervise(&mut members, workload, Some(phase.load_fault), Workload::write);
        if phase.is_nearly_full() {
            let Fault { member, shutdown, .. } = phase.load_fault;
            members.stop(member, shutdown);
            workload = supervise(&mut members, workload, None, Workload::lengthen_log);
            members.restart_for_snapshot(member);
        }
        let loaded = members.heaps_mib();
        workload = supervise(&mut members, workload, None, Workload::compare);
        workload = supervise(&mut members, workload, phase.cleanup_fault, Workload::clean_up);
        drop(watchers);
        let (cleaned, elapsed) = (members.heaps_mib(), started.elapsed().as_secs());
        println!("    heaps: {loaded:?} MiB loaded, {cleaned:?} cleaned up; after {elapsed} s");
    }

    thread::sleep(IDLE_TIME);
    let aged = members.heaps_mib();
    members.restart_all(Shutdown::draw(&mut rng));
    supervise(&mut members, workload, None, Workload::compare);
    thread::sleep(IDLE_TIME);
    let restarted = members.heaps_mib();
    for (member, peaks) in members.finish().into_iter().enumerate() {
        println!(
            "member {member}: {peaks}; idle: {} MiB before the last restart, {} after it",
            aged[member], restarted[member]
        );
    }
}

/// Runs a step of the workload on another thread. Meanwhile, this thread injects the fault, and
/// fails as soon as a member dies.
fn supervise(
    members: &mut Members,
    mut workload: Workload,
    fault: Option<Fault>,
    step: fn(&mut Workload),
) -> Workload {
    let progress = workload.reset_progress();
    let worker = thread::spawn(move || {
        step(&mut workload);
        workload
    });
    let has_reached = |percent| worker.is_finished() || progress.percent() >= percent;
    if let Some(fault) = fault {
        members.assert_alive_until(|| has_reached(fault.stop_percent));
        members.stop(fault.member, fault.shutdown);
        members.assert_alive_until(|| has_reached(fault.start_percent));
        members.restart(&[fault.member]);
    }
    members.assert_alive_until(|| worker.is_finished());
    worker.join().expect("the workload succeeds")
}

/// Prints the command that repeats the run, if the test fails.
struct RepeatHint {
    seed: u64,
    memory_mib: u64,
}

impl Drop for RepeatHint {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!(
                "to repeat this run: QUORATE_AGEING_SEED={} QUORATE_AGEING_MIB={} \
                 QUORATE_BINARY={} cargo test --test daemon -- --ignored --nocapture soak::ageing::",
                self.seed,
                self.memory_mib,
                binary().display()
            );
        }
    }
}
