//! Bootstrap runs: an operator follows the Clustering Guide, and the run ends after a few seconds.
//!
//! The operator starts a [`Deployment`] among faults. After them, it does one or two routines, and may
//! try the error cases. The oracles are the [`Guide`] and `service`.

mod client;
mod lone_members;
mod outage;
mod overlap;
mod recoveries;
mod reused_address;
mod routines;
mod scaling;
mod service;
mod supervisor;
mod traffic;
mod wrong_directories;

use std::sync::Arc;

pub(super) use supervisor::Supervisor;

use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::{MS, World, WorldState};
use crate::environment::discovery::Discovery;
use crate::environment::disk::FileSystem;
use crate::oracles::guide::{Guide, NAME, Outcome, TokenState};
use crate::report::Violation;
use crate::report::record::Traced;
use crate::rng::{RngStream, SimRng};
use crate::scenario::deployment::{Deployment, Flags, Spare};
use crate::scenario::plan::Crash;
use crate::worlds::hosts::liveness::{self, Liveness as _};
use crate::worlds::hosts::{Hosts as _, Injector as _, PendingCrash};

const POLL_INTERVAL: u64 = 20 * MS;

/// How long the other founders run without the last one. They would have formed a cluster by then.
const LAST_FOUNDER_DELAY: u64 = 700 * MS;

type Verdict<T = ()> = Result<T, Violation>;

#[derive(Clone)]
struct Operator {
    world: World,
    platform: SimPlatform,
    deployment: Arc<Deployment>,
    rng: SimRng,
    /// Whether the members are still the founders.
    has_founders: bool,
    /// Until this time, a member that was cut off or frozen may use a connection that its peer will give up.
    stale_until: u64,
}

impl World {
    /// Sets up the deployment, and starts its operator.
    pub(super) fn begin_bootstrap(&self) {
        let platform = self.client_platform().expect("the clients have a host");
        let deployment = Arc::new(Deployment::new(self.lock().options()));
        self.lock().install(&deployment);
        self.begin_discovery(&platform, &deployment);
        let rng = SimRng::new(self.lock().scenario.seed, RngStream::Routines);
        let (world, spawner) = (self.clone(), platform.spawner.clone());
        let mut operator =
            Operator { world, platform, deployment, rng, has_founders: true, stale_until: 0 };
        drop(spawner.spawn(async move {
            let verdict = operator.run().await;
            let state = &mut *operator.world.lock();
            state.check(verdict);
            state.done = true;
            state.scheduler.wake();
        }));
    }
}

impl Operator {
    async fn run(&mut self) -> Verdict {
        let deployment = Arc::clone(&self.deployment);
        let options = &deployment.options;
        if !self.has_faults() {
            self.end_faults();
        }
        if options.real_service > 0 {
            self.start_service().await?;
        }
        self.world.lock().schedule_faults();
        let faults_end = self.now() + options.safety_ms * MS;
        self.start_all().await?;
        self.write_until(faults_end).await;
        self.end_faults();
        if options.real_service > 0 && options.extra > 0 {
            // Only the model shows the order of the registrations, so this process must not race.
            self.await_outcomes().await?;
            let host = deployment.host(Spare::Surplus);
            self.start(
                host,
                deployment.founder_flags(host),
                self.guide(|guide| guide.surplus_outcome()),
            );
        }
        self.await_outcomes().await?;
        self.world.lock().supervisor().start_script = 0;
        self.check_cluster().await?;
        if self.is_untidy(16) {
            self.start_clone().await?;
        }
        if self.is_untidy(12) {
            self.miss_volumes().await?;
        }
        match options.reused_address {
            0 => {}
            1 => self.reuse_retired_address().await?,
            _ => self.reuse_member_address().await?,
        }
        if options.lone_members > 0 {
            self.list_lone_members().await?;
        }
        if options.auth > 0 {
            self.enable_auth().await?;
        }
        let traffic = self.begin_traffic();
        for routine in [options.first_routine, options.second_routine] {
            self.do_routine(routine).await?;
        }
        self.overlap_routines().await?;
        if options.error_cases > 0 {
            self.try_error_cases().await?;
        }
        traffic.await?;
        for _ in 0..options.scaling {
            self.change_machine().await?;
        }
        self.serve_beside_a_fault().await
    }

    /// Starts the founders, the surplus member and the proxy.
    async fn start_all(&mut self) -> Verdict {
        let deployment = Arc::clone(&self.deployment);
        let (options, last) = (&deployment.options, deployment.founders().end - 1);
        let uses_model = options.discovery > 0 && options.real_service == 0;
        let form = (options.last_founder == 3).then_some("majority");
        let flags =
            |host| deployment.founder_flags(host).with_optional("initial-cluster-form", form);
        let surplus = (uses_model && options.extra > 0).then_some(deployment.host(Spare::Surplus));
        for host in (0..last).chain(surplus) {
            self.start(host, flags(host), Outcome::Waiting);
        }
        if form.is_some() {
            self.guide(|guide| guide.on_founders(deployment.founders()));
            self.await_outcomes().await?;
        }
        if options.proxy > 0 {
            self.start(deployment.host(Spare::Proxy), deployment.proxy_flags(), Outcome::Proxy);
        }
        if options.last_founder == 2 {
            self.start(last, flags(last).with("initial-cluster-token", "other"), Outcome::Waiting);
        }
        if options.last_founder > 0 {
            self.write_until(self.now() + LAST_FOUNDER_DELAY).await;
            self.world.lock().kill_process(last, Crash::Kill);
        }
        if options.start_script > 0 && options.last_founder == 1 && self.members().is_empty() {
            self.world.lock().crash(0, PendingCrash { by: Crash::Kill, down_us: 0 });
        }
        // The model reports the founders as they register.
        if !uses_model {
            self.guide(|guide| guide.on_founders(deployment.founders()));
        }
        self.world.lock().supervise(last, flags(last));
        Ok(())
    }

    async fn try_error_cases(&self) -> Verdict {
        let host = self.deployment.host(Spare::Stranger);
        for case in self.guide(|guide| guide.error_cases()) {
            if let Some(TokenState { size, registration }) = case.token {
                let mut service = Discovery::for_run(
                    &self.deployment.options,
                    &self.deployment.token_path(),
                    size,
                );
                if let Some((id, value)) = registration {
                    service.insert(&format!("{id:x}"), value);
                }
                self.world.lock().discovery.model = service;
                self.world.lock().discovery.backend = None;
            }
            self.world.lock().discovery.denial = case.denial;
            self.wipe(host);
            self.start(host, case.flags, case.outcome);
            self.await_outcomes().await?;
        }
        Ok(())
    }

    /// Returns another person or client, who acts at the same time and makes its own choices.
    fn fork(&mut self) -> Self {
        Self { rng: SimRng::new(self.rng.next_u64(), RngStream::Surroundings), ..self.clone() }
    }

    fn has_faults(&self) -> bool {
        self.deployment.options.safety_ms > 0
    }

    fn end_faults(&self) {
        let state = &mut *self.world.lock();
        if state.healthy.is_none() {
            let all = Vec::from_iter(0..state.member_hosts);
            state.network.end_faults();
            state.set_healthy(&all);
            liveness::heal(state, &all);
        }
    }

    fn start(&self, host: usize, flags: Flags, outcome: Outcome) {
        self.guide(|guide| guide.outcomes[host] = outcome);
        self.world.lock().supervise(host, flags);
    }

    /// Stops a process gracefully, and returns its flags.
    async fn stop(&self, host: usize) -> Verdict<Flags> {
        let flags = self.world.lock().release(host).expect("the host has a process");
        self.wait(|state| state.is_running(host).then(|| (host, "does not stop".to_owned())))
            .await?;
        Ok(flags)
    }

    fn wipe(&self, host: usize) {
        self.world.lock().hosts[host].files = FileSystem::default();
    }

    /// Waits until each process serves, or has exited for good.
    async fn await_outcomes(&self) -> Verdict {
        self.wait(|state| {
            let host =
                state.supervised().into_iter().find(|host| !state.has_reached_outcome(*host))?;
            let outcome = match &state.supervisor().guide.outcomes[host] {
                // Shrinking compares messages, and changes IDs.
                Outcome::Member(_) => "Member".to_owned(),
                other => format!("{other:?}"),
            };
            Some((host, format!("does not reach its outcome {outcome}")))
        })
        .await
    }

    async fn await_no_learner(&self) -> Verdict {
        let members = self.members();
        self.wait(|state| {
            let has_learner = |host: &&usize| {
                state.hosts[**host].view().is_none_or(|it| it.cluster.iter().any(|it| it.learner))
            };
            members.iter().find(has_learner).map(|host| (*host, "lists a learner".to_owned()))
        })
        .await
    }

    /// Waits until the process of one host has exited for good. Proxies may still list its member.
    async fn await_refusal(&self, host: usize) -> Verdict {
        self.wait(|state| {
            state.supervised().contains(&host).then(|| (host, "is not refused".to_owned()))
        })
        .await
    }

    /// Waits until `unmet` no longer names a host, and what it lacks.
    async fn wait(&self, unmet: impl Fn(&mut WorldState) -> Option<(usize, String)>) -> Verdict {
        let deadline = self.deadline();
        loop {
            let Some((host, detail)) = unmet(&mut self.world.lock()) else { return Ok(()) };
            if self.now() > deadline {
                return Err(Violation { node: Some(host), ..Violation::liveness(NAME, detail) });
            }
            self.sleep(POLL_INTERVAL).await;
        }
    }

    fn guide<T>(&self, work: impl FnOnce(&mut Guide) -> T) -> T {
        work(&mut self.world.lock().supervisor().guide)
    }

    fn members(&self) -> Vec<usize> {
        self.guide(|guide| guide.members().map(|(host, _)| host).collect())
    }

    /// The hosts of the members, then those of the proxies.
    fn servers(&self) -> Vec<usize> {
        let is_proxy = |host: &usize| self.guide(|guide| guide.outcomes[*host] == Outcome::Proxy);
        self.members()
            .into_iter()
            .chain((0..self.deployment.machines.len()).filter(is_proxy))
            .collect()
    }

    fn record(&self, step: impl FnOnce() -> String) {
        self.world.lock().record_fault(|| Traced::Step(step()));
    }

    fn now(&self) -> u64 {
        self.world.lock().now()
    }

    /// When a step that begins now must be complete.
    fn deadline(&self) -> u64 {
        self.now() + self.deployment.options.liveness_ms * MS
    }

    fn sleep(&self, nanos: u64) -> Sleep {
        Sleep::new(self.world.clone(), nanos)
    }
}
