//! Empty machines ask for the place of a member that is killed, frozen or cut off.

use quorate_core::base::phase::Phase;

use super::super::{Operator, Verdict};
use crate::oracles::guide::Outcome;
use crate::scenario::deployment::{Flags, REPLACE_AFTER_MS, Source};
use crate::worlds::hosts::Hosts as _;
use crate::worlds::world::MS;

const NEW_NAME_WAIT: u64 = REPLACE_AFTER_MS * MS;

/// An election timeout, because that is more than a tenth of the other wait.
const SAME_NAME_WAIT: u64 = 1000 * MS;

/// The leader counts from a member's last message, which precedes its failure by up to a heartbeat.
const LAST_MESSAGE: u64 = 200 * MS;

/// Long enough for a leader to hear from a member that has returned, or to admit a process.
const SETTLE_TIME: u64 = 2500 * MS;

impl Operator {
    /// Replaces a machine. The first successor may be unreachable, or two may compete.
    pub(super) async fn replace_machine(&mut self, victim: usize) -> Verdict {
        let (id, others, failed_at) = (self.id(victim), self.others(victim), self.now());
        let old_name = (self.rng.below(3) == 0).then_some(victim);
        let is_srv = self.deployment.source == Source::Srv;
        let stopped = self.take_out(victim);
        self.guide(|guide| guide.outcomes[victim] = Outcome::Removed);
        let delay = self.rng.pick(&[0, 0, 300, 3000]) * MS;
        self.write_until(self.now() + delay).await;

        let stuck = match self.rng.below(5) {
            0 => Some(self.start_unreachable(old_name, &others).await?),
            _ => None,
        };
        let mut candidates = vec![self.start_candidate(old_name, &others)];
        let wait = if old_name.is_some() { SAME_NAME_WAIT } else { NEW_NAME_WAIT };
        let mut vacant_from = (failed_at + wait - LAST_MESSAGE).max(self.now());
        match self.rng.below(6) {
            // With SRV records, each would be listed for the other, and so could join beside it.
            0 if !is_srv && stuck.is_none() && old_name.is_none() => {
                candidates.push(self.start_candidate(None, &others));
            }
            // The record of the old machine is deleted late.
            0 if is_srv && old_name.is_none() => {
                self.set_records(&[&others, &candidates[..], &[victim]].concat());
                self.write_until(vacant_from + SETTLE_TIME).await;
                self.set_records(&[&others[..], &candidates].concat());
                vacant_from = self.now();
            }
            // A live migration stops all members, and no leader listens meanwhile.
            1 if self.has_faults() && self.now() + 1000 * MS < vacant_from => {
                self.write_until(self.now() + 500 * MS).await;
                others.iter().for_each(|host| self.world.lock().pause(*host, NEW_NAME_WAIT / 1000));
                vacant_from += NEW_NAME_WAIT - 2 * LAST_MESSAGE;
            }
            _ => {}
        }
        self.places(|places| _ = places.vacant_from.insert(id, vacant_from));
        self.disturb(&others).await;

        let (winner, new_id) = self
            .write_until_found(
                (candidates[0], "does not take the place of a silent member"),
                |state| {
                    candidates.iter().find_map(|host| {
                        let view = state.hosts[*host]
                            .view()
                            .filter(|it| it.ready && it.phase() == Phase::Serving)?;
                        Some((*host, view.member?.0))
                    })
                },
            )
            .await?;
        self.guide(|guide| guide.outcomes[winner] = Outcome::Member(new_id));
        self.world.lock().stats.guide_successions += 1;
        if candidates.len() > 1 {
            self.write_until(self.now() + 2 * SETTLE_TIME).await;
        }
        for loser in candidates.into_iter().chain(stuck).filter(|host| *host != winner) {
            self.terminate(loser);
            self.set_firewall(loser, false);
        }
        self.meet_replaced_member(victim, stopped).await
    }

    /// The old machine is destroyed, or returns with its data.
    async fn meet_replaced_member(&mut self, victim: usize, stopped: Option<Flags>) -> Verdict {
        if self.rng.coin() {
            self.terminate(victim);
            self.world.lock().network.heal_all();
            return Ok(());
        }
        self.bring_back(victim, stopped);
        self.await_outcomes().await?;
        let (members, names) = (self.members(), self.guide(|guide| guide.names.clone()));
        if self.rng.coin() || members.iter().any(|host| names[*host] == names[victim]) {
            return Ok(());
        }
        self.record(|| format!("list n{victim} again, beside all voters"));
        self.places(|places| places.voters += 1);
        self.start(victim, self.render_flags(victim, &members), Outcome::Candidate);
        let id = self
            .write_until_found((victim, "does not join again"), |state| {
                let view = state.hosts[victim]
                    .view()
                    .filter(|it| it.ready && it.phase() == Phase::Serving)?;
                Some(view.member?.0)
            })
            .await?;
        self.guide(|guide| guide.outcomes[victim] = Outcome::Member(id));
        self.check_cluster().await?;
        // An operator's removal lasts, whatever the list says.
        self.remove(victim).await?;
        self.await_outcomes().await?;
        self.set_records(&members);
        Ok(())
    }

    /// The silent member returns while its successor is a learner. It keeps its place.
    pub(super) async fn return_before_successor(&mut self, victim: usize) -> Verdict {
        let (others, old_name) = (self.others(victim), self.rng.coin().then_some(victim));
        let stopped = self.take_out(victim);
        let successor = self.start_unreachable(old_name, &others).await?;
        self.bring_back(victim, stopped);
        self.write_until_found((successor, "stays a learner beside its predecessor"), |state| {
            let view = state.hosts[victim].view().filter(|view| view.ready)?;
            let own = state.hosts[successor].view().and_then(|view| view.member);
            own.is_none_or(|id| view.cluster.removed.contains(&id)).then_some(())
        })
        .await?;
        self.terminate(successor);
        self.set_firewall(successor, false);
        self.set_records(&self.members());
        self.await_no_learner().await
    }

    /// The silent member returns while a machine with a new name waits for its place. That does not join.
    pub(super) async fn return_during_wait(&mut self, victim: usize) -> Verdict {
        let (others, stopped) = (self.others(victim), self.take_out(victim));
        let host = self.start_candidate(None, &others);
        self.write_until(self.now() + NEW_NAME_WAIT - 1000 * MS).await;
        self.bring_back(victim, stopped);
        self.write_until(self.now() + 2 * SETTLE_TIME).await;
        self.terminate(host);
        self.set_records(&self.members());
        self.await_no_learner().await
    }

    /// A machine with a new name, whose list names a silent voter, neither joins nor takes its place.
    pub(super) async fn start_beside_listed_voter(&mut self, victim: usize) -> Verdict {
        let stopped = self.take_out(victim);
        self.write_until(self.now() + SETTLE_TIME).await;
        let host = self.new_machine(None);
        self.start(host, self.render_flags(host, &self.members()), Outcome::Waiting);
        self.write_until(self.now() + NEW_NAME_WAIT).await;
        self.terminate(host);
        self.set_records(&self.members());
        // Its last request must not arrive after the voter has returned.
        self.write_until(self.now() + LAST_MESSAGE).await;
        self.bring_back(victim, stopped);
        Ok(())
    }

    fn start_candidate(&mut self, name_of: Option<usize>, others: &[usize]) -> usize {
        let host = self.new_machine(name_of);
        self.start(host, self.render_flags(host, others), Outcome::Candidate);
        host
    }

    /// Starts a successor that no peer reaches, and waits until it is a learner.
    async fn start_unreachable(
        &mut self,
        name_of: Option<usize>,
        others: &[usize],
    ) -> Verdict<usize> {
        let host = self.start_candidate(name_of, others);
        self.set_firewall(host, true);
        self.write_until_found((host, "is not added as a learner"), |state| {
            state.hosts[host].view().filter(|view| view.formed).map(drop)
        })
        .await?;
        Ok(host)
    }
}
