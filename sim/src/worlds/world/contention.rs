//! Runs a careless and a modest client against one member, without faults.
//!
//! Scans and applies take simulated time in proportion to the keys that they visit. So a bound on
//! the modest client's latency is a bound on the other's work that it waits for.

mod careless;
mod client;
pub mod exhaustion;
mod load;
mod modest;
mod unsaved;

use std::panic::resume_unwind;
use std::thread;

pub use load::{Load, Reader, Shape, Users};
use madsim::runtime::Runtime;
use quorate_core::api::budget::Budget;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::config::Settings;
use quorate_core::{Config, Node};
use quorate_shell::Driver;

use self::client::{Client, Verdict, require};
use self::unsaved::{MeteredNode, UnsavedPeak};
use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::work_clock::WorkClock;
use super::{MS, Process, World};
use crate::environment::members::{self, CLIENT_PORT, PEER_PORT};
use crate::options::Options;
use crate::report::record::Recorder;
use crate::scenario::Scenario;

/// The smallest budget that a member accepts.
const BUDGET_BYTES: usize = 16 << 20;

/// With a slow disk, a checkpoint is due after this many bytes. Writes wait at twice as many.
const CHECKPOINT_BYTES: u64 = 1 << 20;

/// With a slow disk, each task of a checkpoint takes up to this long, which gives about 5 MB/s.
const SLOW_TASK_MS: u64 = 20;

/// The limit at which writes wait, plus the writes that the driver's window has admitted by then.
const MAX_UNSAVED_BYTES: u64 = 2 * CHECKPOINT_BYTES + (3 << 20);

/// The most keys that a task may visit without yielding.
const MAX_POLL_KEYS: u64 = 10_000;

/// How long a member may work or hold memory for clients that have gone.
const SETTLE_TIME: u64 = 2000 * MS;

/// Runs a load. The seed decides the delays and the order of tasks.
///
/// # Errors
/// The first violation.
pub fn run(seed: u64, load: Load) -> Result<(), String> {
    simulate(seed, load, async move |platform, _| contend(&platform, load).await)
}

/// Runs `clients` against a member that is configured for `load`.
fn simulate<T: Send + 'static>(
    seed: u64,
    load: Load,
    clients: impl AsyncFnOnce(SimPlatform, Budget) -> Verdict<T> + Send + 'static,
) -> Verdict<T> {
    let options = Options {
        members: 1,
        heartbeat_ms: 100,
        election_ms: 1000,
        delay_min_us: 100,
        delay_mean_us: 100,
        disk_sync_us: 1000,
        compute_ms: if load.has_slow_disk { SLOW_TASK_MS } else { 0 },
        ..Options::default()
    };
    // The plan of faults is never scheduled.
    let scenario = Scenario { options, ..Scenario::draw(seed) };
    let simulation = move || async move {
        let world = World::new(scenario, Recorder::new(false));
        let (budget, clock, unsaved) = start_member(&world, load);
        let serve = async {
            let platform = world.client_platform().expect("the clients have a host");
            Sleep::new(world.clone(), 3000 * MS).await;
            let result = clients(platform, budget.clone()).await?;
            check_release(&world, &budget, &clock).await.map(|()| result)
        };
        let verdict = tokio::select! {
            biased;
            () = world.run_events() => Err("the run does not end".to_owned()),
            verdict = check_continuously(&world, &budget, &clock, &unsaved) => verdict,
            verdict = serve => verdict,
        };
        world.shut_down().await;
        verdict
    };
    let runtime = move || Runtime::with_seed_and_config(seed, madsim::Config::default());
    let thread = thread::spawn(move || runtime().block_on(simulation()));
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}

/// The limits on work, scaled down as the time of a visit is scaled up.
const fn scaled(threshold: Threshold, load: Load) -> usize {
    match threshold {
        Threshold::ApplyKeys | Threshold::SweepRecords => 16,
        Threshold::SliceKeys => 512,
        Threshold::KeyCostBytes => 512,
        Threshold::WriteReadKeys => 20_000,
        Threshold::LogBytes if load.has_slow_disk => CHECKPOINT_BYTES as usize,
        Threshold::UnsavedBytes if load.has_slow_disk => 0,
        // The default window would admit the whole load at once. This one admits about 2 MiB at most.
        Threshold::WindowBytesPerInput if load.outruns_checkpoints() => 64,
        _ => threshold.default_value(),
    }
}

fn start_member(world: &World, load: Load) -> (Budget, WorkClock, UnsavedPeak) {
    let state = &mut *world.lock();
    let url = |port| format!("http://{}:{port}", members::host_name(0));
    let settings = Settings::default()
        .flag("name", "m0")
        .flag("initial-cluster", format!("m0={}", url(PEER_PORT)))
        .flag("listen-peer-urls", url(PEER_PORT))
        .flag("initial-advertise-peer-urls", url(PEER_PORT))
        .flag("listen-client-urls", url(CLIENT_PORT))
        .flag("advertise-client-urls", url(CLIENT_PORT))
        .flag("bcrypt-cost", "4")
        .flag("max-client-memory-bytes", BUDGET_BYTES.to_string());
    let mut config = Config::validate(settings, state.rngs.hosts.seed()).expect("valid flags");
    config.thresholds = Thresholds::new(|threshold| scaled(threshold, load));
    let node = Node::new(config.clone(), state.rngs.hosts.seed(), state.hosts[0].clock.now(0));
    let clock = WorkClock::new(Thresholds::of_node(&node).clone());
    state.tcp.power_up(0);
    let spawner = state.runtime.get_node(state.hosts[0].id).expect("the host exists");
    let platform = SimPlatform::new(world.clone(), Process { host: 0, boot: 0 }, spawner.clone());
    let platform = SimPlatform { work_clock: Some(clock.clone()), ..platform };
    let unsaved = UnsavedPeak::default();
    // A flood of overwrites has no long values, and too many records to count.
    let is_counted = load.has_slow_disk && load.shape != Shape::Overwrite;
    let node = MeteredNode::new(node, is_counted.then(|| unsaved.clone()));
    let driver = Driver::from_config(platform, node, &config, |options| options);
    let budget = driver.budget();
    let running = async move { panic!("the member has halted: {:?}", driver.run().await) };
    drop(spawner.spawn(clock.clone().observe(running)));
    (budget, clock, unsaved)
}

/// Resolves only with a violation.
async fn check_continuously<T>(
    world: &World,
    budget: &Budget,
    clock: &WorkClock,
    unsaved: &UnsavedPeak,
) -> Verdict<T> {
    loop {
        let (used, keys) = (budget.used(), clock.longest_poll());
        require(used <= BUDGET_BYTES, || format!("clients hold {used} bytes"))?;
        require(keys <= MAX_POLL_KEYS, || format!("a task visits {keys} keys without yielding"))?;
        let bytes = unsaved.bytes();
        require(bytes <= MAX_UNSAVED_BYTES, || format!("{bytes} bytes of values are unsaved"))?;
        Sleep::new(world.clone(), 2 * MS).await;
    }
}

async fn contend(platform: &SimPlatform, load: Load) -> Verdict {
    let admin = Client::connect(platform, None).await?;
    for request in load.setup() {
        admin.call(&request).await?;
    }
    let [careless_user, modest_user] = load.users.names();
    let (token, modest_token) =
        (admin.log_in(careless_user).await?, admin.log_in(modest_user).await?);
    let modest = Client::connect(platform, modest_token).await?;
    tokio::try_join!(biased; modest::run(&modest, load), careless::run(platform, token, load))?;
    Ok(())
}

/// Disconnects all clients. The member must then free their memory, and stop working for them.
async fn check_release(world: &World, budget: &Budget, clock: &WorkClock) -> Verdict {
    world.lock().tcp.reset_accepted(CLIENT_PORT);
    Sleep::new(world.clone(), SETTLE_TIME).await;
    let (work, used) = (clock.work(), budget.used());
    require(used == 0, || format!("{used} bytes are reserved after all clients have gone"))?;
    Sleep::new(world.clone(), SETTLE_TIME).await;
    require(clock.work() == work, || "the member works for clients that have gone".to_owned())
}
