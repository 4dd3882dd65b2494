//! The main loop of a run in `world`.

use std::cell::OnceCell;
use std::future::{Future as _, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;

use madsim::runtime::Runtime;
use madsim::time::TimeHandle;
use quorate_core::interface::MembersRequest;

use super::clients::run_client;
use super::http::HttpClient;
use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::{Event, MS, Process, World, WorldState};
use crate::environment::mapped;
use crate::report::record::Recorder;
use crate::report::{Report, Violation, panic_violation};
use crate::scenario::Scenario;
use crate::worlds::hosts::{ChangeResult, Injector};

/// The timeout of a membership change request.
const CHANGE_TIMEOUT: u64 = 10_000 * MS;

/// Far more events than a long run needs. More indicate a livelock: tasks that keep waking each other.
const MAX_EVENTS: u64 = 20_000_000;

/// Runs a scenario, and records it if `record`. Each run has its own thread, because the order of
/// hash tables depends on what a thread has created before. A panic of a member is a violation.
pub fn run(scenario: &Scenario, record: bool) -> Report {
    let scenario = scenario.clone();
    let thread = thread::spawn(move || {
        mapped::begin_run();
        let config = madsim::Config::default();
        let runtime = Runtime::with_seed_and_config(scenario.seed, config);
        let recorder = Recorder::new(record);
        // The world has to outlive a panic, because the report needs it.
        let world = OnceCell::new();
        let body = || runtime.block_on(simulate(scenario, recorder.clone(), &world));
        catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|panic| {
            let Some(world) = world.get() else { resume_unwind(panic) };
            let state = &mut *world.lock();
            let now = state.now();
            state.violation.get_or_insert_with(|| (now, panic_violation(panic.as_ref())));
            state.report(&recorder)
        })
    });
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}

async fn simulate(scenario: Scenario, recorder: Recorder, slot: &OnceCell<World>) -> Report {
    let world = slot.get_or_init(|| World::new(scenario, recorder.clone()));
    if world.lock().options().bootstrap > 0 {
        world.begin_bootstrap();
        world.run_events().await;
    } else {
        world.begin();
        world.begin_clients();
        world.begin_v3();
        world.begin_backup();
        world.begin_routines();
        world.run_events().await;
        world.disconnect_clients().await;
    }
    world.shut_down().await;
    world.lock().report(&recorder)
}

impl World {
    /// Schedules the first events.
    fn begin(&self) {
        let state = &mut *self.lock();
        state.oracles.set_options(&state.scenario.options);
        for host in 0..state.member_hosts {
            let at = state.rngs.hosts.below(1000 * MS);
            state.scheduler.push(at, Event::Start(Process { host, boot: 0 }));
        }
        state.schedule_faults();
        state.schedule_status_sample();
        state.scheduler.push(state.scenario.options.safety_ms * MS, Event::BeginLiveness);
    }

    fn begin_clients(&self) {
        let Some(platform) = self.client_platform() else { return };
        let clients = self.lock().clients.len();
        for number in 0..clients {
            drop(platform.spawner.spawn(run_client(platform.clone(), number)));
        }
    }

    /// Sends a membership change to a member, over a new connection.
    fn request_change(&self, host: usize, number: usize, request: MembersRequest) {
        let Some(platform) = self.client_platform() else { return };
        self.lock().hosts[host].pending_changes += 1;
        let world = self.clone();
        let spawner = platform.spawner.clone();
        drop(spawner.spawn(async move {
            let timeout = Sleep::new(world.clone(), CHANGE_TIMEOUT);
            let mut client = HttpClient::new(platform);
            let result = tokio::select! {
                biased;
                result = client.change_members(host, &request) => result,
                () = timeout => ChangeResult::Unknown,
            };
            let state = &mut *world.lock();
            state.hosts[host].pending_changes -= 1;
            if !matches!(result, ChangeResult::Done(_)) {
                state.fail_routine(host, format!("{result:?}: {request:?}"));
            }
            Injector::on_change_result(state, number, result);
        }));
    }

    /// The platform of the host on which all clients run.
    pub(super) fn client_platform(&self) -> Option<SimPlatform> {
        let state = self.lock();
        let process = Process { host: state.member_hosts, boot: 0 };
        let spawner = state.runtime.get_node(state.hosts[process.host].id)?;
        Some(SimPlatform::new(self.clone(), process, spawner))
    }

    /// Executes the scheduled events until the run is over.
    pub(super) async fn run_events(&self) {
        let begin = TimeHandle::current().now_instant() - TimeHandle::current().elapsed();
        poll_fn(|cx| self.poll_events(cx, begin)).await;
    }

    /// Executes all due events, and sets a timer for the next one.
    fn poll_events(&self, cx: &mut Context<'_>, begin: std::time::Instant) -> Poll<()> {
        loop {
            let mut state = self.lock();
            if state.is_done() {
                return Poll::Ready(());
            }
            let now = state.now();
            if let Some(event) = state.scheduler.pop(now) {
                drop(state);
                self.dispatch(event);
                continue;
            }
            let Some(next) = state.scheduler.register(cx.waker()) else { return Poll::Pending };
            let mut timer = pin!(madsim::time::sleep(Duration::ZERO));
            // A reset avoids the runtime's shortest sleep of a millisecond.
            timer.as_mut().reset(begin + Duration::from_nanos(next));
            if timer.poll(cx).is_pending() {
                return Poll::Pending;
            }
        }
    }

    fn dispatch(&self, event: Event) {
        let mut state = self.lock();
        state.stats.events += 1;
        let now = state.now();
        state.digest.add(now);
        state.digest.add(event.digest_key());
        match event {
            Event::Wake(waker) => waker.wake(),
            Event::Tcp(tcp_event) => state.with_tcp(|tcp, wire| tcp.handle(wire, tcp_event)),
            Event::Fault(fault) => Injector::handle_fault_event(&mut *state, fault),
            Event::Crash(process, crash) => state.fire_crash(process, crash),
            Event::PowerOn(host) => state.tcp.power_up(host),
            Event::MemberChange { host, number, request } => {
                drop(state);
                self.request_change(host, number, request);
            }
            Event::Start(process) => {
                let is_supervised = state.supervisor.is_some();
                drop(state);
                if is_supervised { self.start_supervised(process) } else { self.start(process) }
            }
            Event::Restart(process) => state.restart_for_repair(process),
            Event::Resume(process) => {
                let now = state.now();
                if state.running(process).is_some_and(|it| it.resume_at <= now) {
                    state.resume(process);
                }
            }
            Event::StopDeadline(process) => state.on_stop_timeout(process),
            Event::SampleStatus => state.sample_status(),
            Event::Survey(reading) => {
                drop(state);
                self.survey(*reading);
            }
            Event::BeginLiveness => state.begin_liveness(),
            Event::CheckLiveness => state.check_liveness(),
        }
    }

    /// Kills all tasks, so that none still refers to the world.
    pub(super) async fn shut_down(&self) {
        {
            let state = &mut *self.lock();
            state.tcp.clear();
            state.scheduler.clear();
            for host in &state.hosts {
                state.runtime.resume(host.id);
                state.runtime.kill(host.id);
            }
        }
        madsim::time::sleep(Duration::from_millis(1)).await;
        self.lock().scheduler.clear();
    }
}

impl WorldState {
    fn is_done(&mut self) -> bool {
        let limit = match self.options().max_events {
            0 => MAX_EVENTS,
            limit => limit,
        };
        if self.stats.events > limit {
            let detail = "too many events: the run does not end".to_owned();
            self.fail(Violation::liveness("progress", detail));
        }
        self.done || self.violation.is_some()
    }

    fn report(&mut self, recorder: &Recorder) -> Report {
        self.stats.simulated_ms = self.now() / MS;
        for running in self.hosts.iter().filter_map(|host| host.running.as_ref()) {
            self.stats.count_limits(&running.node());
        }
        self.stats.count_commits(self.oracles.committed_log(), self.scenario.options.members);
        self.oracles.count_excuses(&mut self.stats);
        self.oracles.count_checks(&mut self.stats);
        self.stats.misreads = self.hosts.iter().map(|host| host.files.misreads()).sum();
        self.stats.no_space = self.hosts.iter().map(|host| host.files.no_space_count()).sum();
        self.stats.unopened = self.hosts.iter().map(|host| host.files.failed_open_count()).sum();
        Report {
            scenario: self.scenario.clone(),
            stats: self.stats.clone(),
            digest: self.digest.value(),
            violation: self.violation.take(),
            excused: self.oracles.excused(),
            recording: recorder.take(),
        }
    }
}
