//! Collects the facts for the [verdict](crate::base::fitness), and imposes it on Raft.
//!
//! No part tells Raft that this member must not lead or vote. It records a fact, and the replica
//! calls [`Replica::enforce_fitness`] after each step that can record one.

use crate::base::fitness::{Fitness, Impairment, Restriction};
use crate::node::replica::Replica;
use crate::node::replica::membership::move_request::is_out_of_reach;
use crate::node::replica::membership::promote::awaits_promotion;
use crate::raft::Integrity;

impl Replica {
    /// The verdict on the facts that the parts have now.
    pub(crate) fn assess_fitness(&self) -> Fitness {
        let Self { cx, log, directory, snapshots, data_loss, corruption, .. } = self;
        let is_leader_silent = cx.raft.leader_silent_at().is_some_and(|at| cx.now >= at);
        // Members that are started together get the time to elect a leader, and to be truly ready.
        let is_waiting = self.lifecycle.start.is_stalled() || cx.has_reported_outage();
        Fitness::default()
            .with(Impairment::DirectoryLost, directory.is_lost())
            .with(
                Impairment::DataLost,
                data_loss.has_lost_data() && !self.log_comparison.overrides_loss(),
            )
            .with(Impairment::DataUnverified, data_loss.integrity() == Integrity::Unsure)
            .with(Impairment::OutOfService, corruption.has_diverged(cx))
            .with(Impairment::CatchingUp, !cx.ready || self.lifecycle.auth_setup.is_pending(cx))
            .with(Impairment::CatchingUp, cx.state.store.as_image().safeguards().is_raise_pending)
            .with(Impairment::LogExhausted, log.was_exhausted())
            .with(Impairment::NoRoomForEntries, log.wants_handover())
            .with(Impairment::NoCheckpoint, snapshots.wants_handover())
            .with(Impairment::DiskHung, log.latency.is_hung(cx, directory.result_due()))
            .with(Impairment::DiskStalled, log.latency.is_stalled())
            .with(Impairment::DiskFull, log.lacks_space(cx))
            .with(Impairment::LeaderSilent, is_leader_silent)
            .with(Impairment::DamagedFiles, !cx.damage.files.is_empty())
            .with(Impairment::OutOfReach, is_out_of_reach(cx))
            .with(Impairment::AwaitingPromotion, awaits_promotion(cx))
            .with(Impairment::StartStalled, self.lifecycle.start.is_stalled())
            .with(Impairment::NoPeerServes, self.lifecycle.start.outage.holds())
            .with(
                Impairment::ClusterNotStarted,
                is_waiting && self.log_comparison.rules_out_majority(cx),
            )
            .with(Impairment::Stopping, self.lifecycle.stop.is_stopping())
            .with(Impairment::PortClosing, self.lifecycle.stop.is_port_closing())
    }

    /// Renews the verdict, and makes Raft obey it. Without new facts, a second call changes nothing.
    ///
    /// The strictest restriction comes first, so a leader that must step down at once does not
    /// begin a transfer.
    pub(crate) fn enforce_fitness(&mut self) {
        let fitness = self.assess_fitness();
        let before = core::mem::replace(&mut self.cx.fitness, fitness);
        self.cx.raise.votes_despite_loss = self.log_comparison.may_drop_writes();
        let (now, local) = (self.cx.now, self.cx.owner.member);
        let raft = &mut self.cx.raft;

        if fitness.imposes(Restriction::Detached) {
            if !before.imposes(Restriction::Detached) {
                raft.detach(now);
            }
            return;
        }

        raft.set_vote_floor(self.log_comparison.vote_floor());
        raft.set_skips_terms(self.log_comparison.may_fork());
        let integrity = match fitness.cause_of(Restriction::NoVote) {
            None => Integrity::Sound,
            Some(Impairment::DataUnverified) => Integrity::Unsure,
            Some(_) => Integrity::Behind,
        };
        if integrity != raft.integrity() {
            raft.set_integrity(now, integrity);
        }

        // A peer that differs from the majority would refuse to lead, so it gets no transfer.
        let mut ineligible = self.corruption.outvoted_peers(local);
        if fitness.imposes(Restriction::Ineligible) {
            ineligible.insert(local);
        }
        raft.set_ineligible(now, ineligible);

        raft.set_disk_full(now, fitness.imposes(Restriction::NoAppend));

        if fitness.imposes(Restriction::Resign) {
            raft.resign_if_replaceable(now);
        }

        if fitness.imposes(Restriction::HandOver) {
            let is_transferring = raft.transfer(now);
            self.log.record_handover();
            self.snapshots.record_handover(is_transferring);
        }

        // A slow member may lead, but campaigns later. So a faster member wins, and an election
        // among slow members has time for its syncs.
        if let Some(delay) = self.log.latency.take_campaign_delay() {
            raft.reset_election_timer(now + delay);
        }
    }
}
