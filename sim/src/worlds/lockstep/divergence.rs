//! The divergence phase, which follows the liveness phase in some runs: the state of one healthy
//! member is damaged, and the corruption checks must find it. That member is then restarted.
//!
//! The other oracles assume equal states, so they have ended before, and the clients are idle.

use quorate_core::base::note::Note;
use quorate_core::interface::{Output, PeerMessage, View};
use quorate_core::node::{MemberCopy, Node};

use super::host::Server;
use super::{Event, MS, World};
use crate::oracles::divergence::{Damage, Divergence};
use crate::report::excuses::Excuse;
use crate::scenario::plan::Crash;
use crate::worlds::hosts::Hosts as _;
use crate::worlds::hosts::liveness::Liveness as _;

/// The interval between two looks at the members. It also lets them finish their disk writes.
const POLL_INTERVAL: u64 = 500 * MS;

/// How long a stage may take. The leader pauses its checks for 20 times the duration of its last
/// hash, which a fault may have stretched over the whole safety phase.
const STAGE_TIMEOUT: u64 = 1300 * 1000 * MS;

#[derive(Debug)]
pub(super) struct DivergencePhase {
    oracle: Divergence,
    /// The hosts of the members that can reach each other.
    hosts: Vec<usize>,
    stage: Stage,
    since: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Damaged,
    Detected,
    Restarted,
}

impl World {
    /// Damages a member if the run asks for that, and the converged cluster can detect it. Returns
    /// whether the run continues.
    pub(super) fn begin_divergence(&mut self, healthy: &[usize]) -> bool {
        let kind = self.options.divergence.checked_sub(1);
        let Some(&damage) = kind.and_then(|kind| Damage::ALL.get(kind as usize)) else {
            return false;
        };
        let leader = healthy.iter().find(|host| self.is_leader(**host));
        let host = if self.options.leader_diverges > 0 { leader } else { healthy.last() };
        let Some((&host, view)) = host.and_then(|host| Some((host, self.hosts[*host].view()?)))
        else {
            return false;
        };
        let Some(member) = view.member.filter(|_| self.is_stable(healthy, view)) else {
            return false;
        };
        let others = healthy.len() - 1;
        let voters = view.cluster.iter().filter(|member| !member.learner).count();
        let damage = if view.has_v3 { damage } else { Damage::V2Key };
        let Some(running) = &mut self.hosts[host].running else { return false };
        let Some(copy) = running.node().and_then(Node::copy) else { return false };
        let Ok(diverged) = MemberCopy::decode(&copy.encode(), damage.apply(copy.state())) else {
            return false;
        };
        running.server = Server::Quorate(Box::new(diverged.into()));
        // A recording cannot explain the change, so a wrapper starts over.
        running.wrapper = self.new_wrapper.map(|new| new());
        self.stats.divergences = 1;
        self.clients_paused = true;
        self.oracles_ended = true;
        self.divergence = Some(DivergencePhase {
            oracle: Divergence::new(host, member, damage, others >= 2 && others > voters / 2),
            hosts: healthy.to_vec(),
            stage: Stage::Damaged,
            since: self.time,
        });
        self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness);
        true
    }

    /// Whether checks run among these hosts, and all of them are voters that stay members.
    fn is_stable(&self, healthy: &[usize], view: &View) -> bool {
        let is_voter = |host: &usize| {
            let id = self.hosts[*host].view().and_then(|view| view.member);
            id.and_then(|id| view.cluster.members.get(&id)).is_some_and(|member| !member.learner)
        };
        self.options.corrupt_check_ms > 0
            && view.cluster.nonce.is_some()
            && healthy.len() > 1
            && healthy.iter().all(is_voter)
            && !(0..self.hosts.len()).any(|host| self.has_pending_change(host))
    }

    /// Passes a node's outputs to the oracle of this phase.
    pub(super) fn check_diverged_outputs(&mut self, host: usize, outputs: &[Output]) {
        let Some(DivergencePhase { oracle, .. }) = &mut self.divergence else { return };
        let verdict = outputs.iter().try_for_each(|output| match output {
            Output::Publish(view) => oracle.on_publish(host, view),
            Output::Note(Note::SnapshotInstalled { .. }) => {
                oracle.has_installed |= host == oracle.host;
                Ok(())
            }
            Output::Send(PeerMessage::Raft(message)) => {
                Divergence::on_send(host, self.hosts[host].view(), message)
            }
            _ => Ok(()),
        });
        self.violation = self.violation.take().or_else(|| verdict.err());
    }

    /// Moves on to the next stage once the members have done what this one demands.
    pub(super) fn check_divergence(&mut self) {
        let Some(mut phase) = self.divergence.take() else { return };
        let others = phase.hosts.iter().filter(|host| **host != phase.oracle.host);
        let unconfirmed = others
            .filter(|host| self.files(**host).peek("quorate/unconfirmed-copy").is_some())
            .count();
        let views = phase.hosts.iter().map(|host| Some((*host, self.hosts[*host].view()?)));
        let unmet = match views.collect::<Option<Vec<_>>>() {
            Some(views)
                if phase.stage == Stage::Damaged
                    && phase.oracle.is_settled_by_snapshots(&views, unconfirmed) =>
            {
                self.stats.divergences_copied = 1;
                self.done = true;
                return;
            }
            Some(views) => phase.oracle.unmet_condition(&views),
            None => Some("a member is not running".to_owned()),
        };
        let host = phase.oracle.host;
        let mut restarts = false;
        match (unmet, phase.stage) {
            (Some(why), _) if self.time > phase.since + STAGE_TIMEOUT => {
                self.violation = Some(phase.oracle.timeout_violation(&why));
            }
            (Some(_), _) => {}
            (None, Stage::Damaged) if !phase.oracle.has_majority => {
                self.stats.disputes = 1;
                self.done = true;
            }
            (None, Stage::Damaged) => phase.stage = Stage::Detected,
            (None, Stage::Detected) => {
                self.stats.taken_out = 1;
                phase.oracle.on_restart();
                (phase.stage, phase.since, restarts) = (Stage::Restarted, self.time, true);
            }
            (None, Stage::Restarted) => {
                self.stats.back_in_service = u64::from(!self.knows_mismatch(host));
                self.done = true;
            }
        }
        self.divergence = Some(phase);
        if restarts {
            self.kill_process(host, Crash::Power);
            self.schedule_start(host, 0);
        }
        self.queue.push(self.time + POLL_INTERVAL, Event::CheckLiveness);
    }

    /// Whether the driver follows a node's request for a restart. This phase first observes the
    /// diverged member, and then cuts its power.
    pub(super) fn follows_restart_requests(&self) -> bool {
        self.divergence.as_ref().is_none_or(|phase| phase.stage == Stage::Restarted)
    }

    /// Restarts a member whose task has waited for a damaged value since the faults. At the diverged
    /// member, that undoes the divergence, which exists only in memory.
    pub(super) fn restart_during_divergence(&mut self, host: usize) {
        if self.divergence.as_ref().is_some_and(|phase| phase.oracle.host == host) {
            self.stats.excuse(Excuse::OperationsDisturbed);
            self.done = true;
        }
        self.kill_process(host, Crash::Kill);
        self.schedule_start(host, 0);
    }

    fn knows_mismatch(&self, host: usize) -> bool {
        self.hosts[host].view().is_some_and(|view| view.status.corruption.has_mismatch())
    }
}
