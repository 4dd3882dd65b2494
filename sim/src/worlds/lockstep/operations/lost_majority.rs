//! The recovery of pods with `-auto-join`, after all but one have lost their volumes.

use quorate_core::interface::View;
use quorate_core::state::v2::store::Verb;

use super::{Failure, Operator, expect};
use crate::scenario::plan::Crash;
use crate::worlds::hosts::{Hosts as _, orchestrator, splits};
use crate::worlds::lockstep::World;

const KEY: &str = "/1/ops/before";

impl Operator<'_> {
    /// A pod that can start with `-force-new-cluster`. One that is no founder is harder to find, so it
    /// comes first. With SRV records, every pod is listed.
    pub(super) fn pick_survivor(&mut self) -> Option<usize> {
        if !self.world.options.auto_joins() || self.voters().len() < 2 {
            return None;
        }
        let is_listed = |host: &usize| self.world.host_states.is_listed(*host);
        // The founders join an unlisted pod only where they could form. A sole founder is left for
        // `duplicate_cluster`, which no other run can reach.
        let may_form = self.world.options.state_existing == 0
            && self.world.options.members > 1
            && (0..self.world.hosts.len()).filter(is_listed).all(|it| self.hosts.contains(&it));
        let unlisted = self.voters().into_iter().find(|host| may_form && !is_listed(host));
        let host = unlisted.unwrap_or_else(|| self.any_voter());
        let files = self.world.files(host);
        let can_force = !files.may_refuse_start() && !splits::is_flag_left(files);
        (can_force && (may_form || self.world.host_states.is_listed(host))).then_some(host)
    }

    /// The empty pods must wait, and name the remedy. After it, all must be voters with all writes.
    pub(super) fn lose_majority(&mut self, survivor: usize) -> Result<(), Failure> {
        self.send_key(survivor, Verb::Put, KEY)?;
        let (before, pods) = (self.view(survivor)?, self.hosts.clone());
        let victims: Vec<usize> = pods.iter().copied().filter(|it| *it != survivor).collect();
        // The oracles assume that a quorum survives.
        (self.world.oracles_ended, self.expects_restarts) = (true, true);
        for host in (0..self.world.hosts.len()).filter(|host| !pods.contains(host)) {
            self.world.kill_process(host, Crash::Power);
        }
        // With the default token, founders trust only a survivor that has listed them while they waited.
        if self.world.host_states.is_listed(survivor) || self.world.options.default_token > 0 {
            self.empty_volumes(&victims);
            self.await_remedy(&victims)?;
            self.force(survivor);
        } else {
            // The founders return only after the survivor has removed them.
            victims.iter().for_each(|victim| self.world.kill_process(*victim, Crash::Power));
            self.force(survivor);
            let is_alone = |view: &View| view.ready && view.cluster.members.len() == 1;
            self.wait_until("the survivor to serve alone", |world| {
                world.hosts[survivor].view().is_some_and(is_alone)
            })?;
            self.empty_volumes(&victims);
            victims.iter().for_each(|victim| self.world.schedule_start(*victim, 0));
        }
        let is_complete = |view: &View| {
            view.ready
                && view.cluster.members.len() == pods.len()
                && view.cluster.iter().all(|member| !member.learner)
        };
        self.wait_until("all pods to be voters", |world| {
            pods.iter().all(|pod| world.hosts[*pod].view().is_some_and(is_complete))
        })?;
        for pod in pods {
            self.send_key(pod, Verb::Get, KEY)?;
            let view = self.view(pod)?;
            expect(("the nonce at", pod), &view.cluster.nonce, &before.cluster.nonce)?;
            let reached = (view.store.index(), view.keys.revision());
            let least = (before.store.index(), before.keys.revision());
            let expected = (reached.0.max(least.0), reached.1.max(least.1));
            expect(("the store index and the revision at", pod), &reached, &expected)?;
        }
        self.world.stats.majorities_rebuilt += 1;
        Ok(())
    }

    fn empty_volumes(&mut self, victims: &[usize]) {
        for victim in victims {
            let down_us = self.rng.below(1_000_000);
            orchestrator::replace_volume(self.world, *victim, down_us);
        }
    }

    fn await_remedy(&mut self, victims: &[usize]) -> Result<(), Failure> {
        let is_member =
            |world: &World, pod: usize| world.hosts[pod].view().is_some_and(|it| it.formed);
        self.wait_until("the empty pods to name the remedy", |world| {
            victims.iter().any(|pod| is_member(world, *pod))
                || victims.iter().all(|pod| world.host_states[*pod].waits_for_force())
        })?;
        let member = victims.iter().find(|pod| is_member(self.world, **pod));
        expect("the empty pod that runs", &member, &None)
    }

    fn force(&mut self, survivor: usize) {
        self.world.hosts[survivor].forces_new_cluster = true;
        self.world.host_states[survivor].has_force_flag = false;
        self.world.kill_process(survivor, Crash::Power);
        self.world.schedule_start(survivor, 0);
    }
}
