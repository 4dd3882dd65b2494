//! Tests of the driver's disk executor on the simulated files of a host.

use std::sync::{Arc, Mutex};

use quorate_core::base::disk::{FileId, OpOutput, Ticket};

use super::*;
use crate::options::Options;
use crate::report::record::Recorder;
use crate::scenario::Scenario;
use crate::scenario::plan::Plan;
use crate::worlds::world::MS;

const F: FileId = FileId(1);

fn create() -> Op {
    Op::Create { file: F, path: Arc::from("f") }
}

fn write(at: u64, bytes: &'static [u8]) -> Op {
    Op::Write { file: F, at, bytes: Bytes::from_static(bytes) }
}

const fn sync(ticket: u64) -> Op {
    Op::Sync { file: F, ticket: Ticket(ticket) }
}

fn sync_dir(ticket: u64) -> Op {
    Op::SyncDir { path: Arc::from(""), ticket: Ticket(ticket) }
}

const PROCESS: Process = Process { host: 0, boot: 0 };

/// Runs a test in a world with one host, without faults.
fn simulate<F: Future<Output = ()> + 'static>(
    options: Options,
    test: impl FnOnce(World) -> F + Send + 'static,
) {
    let run = move || {
        let scenario = Scenario { seed: 1, options, plan: Plan::default() };
        madsim::runtime::Runtime::with_seed_and_config(1, madsim::Config::default()).block_on(
            async {
                let world = World::new(scenario, Recorder::default());
                let test = test(world.clone());
                let ends = world.clone();
                madsim::task::spawn_local(async move {
                    test.await;
                    ends.lock().done = true;
                    ends.lock().scheduler.wake();
                });
                world.run_events().await;
            },
        );
    };
    if let Err(panic) = std::thread::spawn(run).join() {
        std::panic::resume_unwind(panic);
    }
}

fn options() -> Options {
    Options { members: 1, disk_op_us: 20, disk_sync_us: 1000, ..Options::default() }
}

/// Executes operations at once, and returns the results of those with a ticket.
fn run_now(world: &World, process: Process, ops: Vec<Op>) -> Vec<OpResult> {
    let mut all = Vec::new();
    let directory = DataDir { world: world.clone(), process };
    DiskExecutor::new(directory).run(ops, &mut |done| all.push(done));
    all
}

fn kind(done: &OpResult) -> Option<DiskErrorKind> {
    done.result.as_ref().err().map(|error| error.kind)
}

#[test]
fn queued_syncs_are_merged_and_take_time() {
    simulate(options(), async |world| {
        let (batches, receiver) = mpsc::unbounded_channel();
        let ended = Arc::new(Mutex::new(Vec::new()));
        let clock = world.clone();
        let ends = Arc::clone(&ended);
        let directory = DataDir { world: world.clone(), process: PROCESS };
        for ops in [vec![create(), write(0, b"a"), sync(1)], vec![write(1, b"b"), sync(2)]] {
            batches.send(ops).unwrap();
        }
        batches.send(vec![sync_dir(3)]).unwrap();
        drop(batches);
        run_batches(directory, receiver, |done| {
            let now = clock.lock().now();
            ends.lock().unwrap().push((done.ticket.0, done.result, now));
        })
        .await;
        let ended = ended.lock().unwrap();
        let [(1, Ok(OpOutput::Nothing), a), (2, Ok(_), b), (3, Ok(_), c)] = &ended[..] else {
            panic!("{ended:?}");
        };
        assert!(*a > 0 && a == b && b < c, "{ended:?}");
    });
}

#[test]
fn power_loss_can_occur_between_any_two_operations() {
    let mut seen = std::collections::BTreeSet::new();
    for after in 0..60 {
        let found = Arc::new(Mutex::new(None));
        let result = Arc::clone(&found);
        simulate(options(), async move |world| {
            let (batches, receiver) = mpsc::unbounded_channel();
            let directory = DataDir { world: world.clone(), process: PROCESS };
            batches.send(vec![create(), write(0, b"one"), sync(1), sync_dir(2)]).unwrap();
            batches.send(vec![write(3, b"two"), sync(3)]).unwrap();
            let acknowledged = Arc::new(Mutex::new(0));
            let last = Arc::clone(&acknowledged);
            tokio::select! {
                biased;
                () = Sleep::new(world.clone(), after * MS / 10) => {}
                () = run_batches(directory, receiver, move |done| *last.lock().unwrap() = done.ticket.0)
                    => {}
            }
            let state = &mut *world.lock();
            state.crash_disk(0);
            let text = state.hosts[0].files.read("f").map(|bytes| bytes.to_vec());
            *result.lock().unwrap() = Some((*acknowledged.lock().unwrap(), text));
        });
        let (acknowledged, text) = found.lock().unwrap().take().unwrap();
        match acknowledged {
            3.. => assert_eq!(text.as_deref(), Ok(&b"onetwo"[..])),
            2 => assert!(text.unwrap().starts_with(b"one")),
            _ => {}
        }
        seen.insert(acknowledged);
    }
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), [0, 1, 2, 3]);
}

#[test]
fn exited_process_cannot_write() {
    simulate(options(), async |world| {
        let done = run_now(&world, PROCESS, vec![create(), write(0, b"x"), sync(1)]);
        assert_eq!(kind(&done[0]), None);
        world.lock().hosts[0].boot += 1;
        let open = Op::Open { file: F, path: Arc::from("f") };
        let done = run_now(&world, PROCESS, vec![open, write(0, b"y"), sync(2)]);
        assert_eq!(kind(&done[0]), Some(DiskErrorKind::Other));
        assert_eq!(world.lock().hosts[0].files.read("f").unwrap(), &b"x"[..]);
    });
}

#[test]
fn sync_reports_a_full_disk() {
    simulate(options(), async |world| {
        world.lock().hosts[0].files.set_full(true);
        let done = run_now(&world, PROCESS, vec![create(), write(0, b"x"), sync(1)]);
        assert_eq!(kind(&done[0]), Some(DiskErrorKind::NoSpace));
    });
}

#[test]
fn sync_error_is_sticky() {
    simulate(Options { sync_error_ppm: 1_000_000, ..options() }, async |world| {
        let ops = vec![create(), write(0, b"x"), sync(1), sync_dir(2), write(1, b"y"), sync(3)];
        let done = run_now(&world, PROCESS, ops);
        let kinds: Vec<_> = done.iter().map(kind).collect();
        let failed = Some(DiskErrorKind::Other);
        assert_eq!(kinds, [failed, None, failed]);
        assert_eq!(world.lock().stats.sync_errors, 1, "a failed sync is not retried");
    });
}
