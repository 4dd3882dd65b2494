//! The oracles: invariant checks that every run must pass, each named after its property.
//!
//! They observe all log events, messages and logs of all members. The first violation ends the run.
//! `node` is always the number of a host, and *true time* is the simulator's own clock, without
//! drift or skew. `machine` is the member under test (see [`Machine`]).

pub(crate) mod backups;
pub mod bootstrap;
pub mod committed_log;
pub mod configurations;
pub mod divergence;
pub mod durability;
pub mod election_safety;
mod etcd_snapshots;
pub mod event_history;
pub mod fairness;
mod fallback;
mod false_alarms;
pub(crate) mod forced_start;
mod fresh_reads;
mod full_disk;
#[cfg(feature = "world")]
pub(crate) mod guide;
pub(crate) mod health;
mod incarnations;
pub mod index_history;
pub mod isolation;
pub mod leader_completeness;
pub mod linearizability;
mod log_follower;
pub mod log_matching;
mod lost_directories;
pub mod membership;
pub(crate) mod migration;
pub mod monotonic;
mod old_copies;
mod on_clients;
mod on_hosts;
mod peer_secret;
pub mod plain_reads;
mod proposals;
mod publications;
mod quorum_check;
mod raise;
mod releases;
pub mod repetition;
mod replicated_state;
mod responses;
mod restarts;
mod restores;
pub(crate) mod salvage;
pub(crate) mod service;
mod snapshots;
pub(crate) mod status;
mod store_model;
mod swapped_directories;
mod transfers;
pub mod ttl;
mod undetected_loss;
pub mod v3;
mod v3_enabled;
pub mod watch;

#[cfg(test)]
mod fake;

use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::id::{CallId, LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::repair::RepairEvent;
use quorate_core::base::time::Now;
use quorate_core::base::transfer::TransferStatus;
use quorate_core::interface::{Input, Output, Task, View};
use quorate_core::peer::records::RECORDS_PATH;
use quorate_core::peer::transfer::FILE_PREFIX;
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;

use crate::environment::disk::FileSystem;
use crate::environment::machine::Machine;
use crate::options::Options;
use crate::report::excuses::Excuse;
use crate::report::stats::Stats;
pub use crate::report::{Kind, Violation};
pub(crate) use peer_secret::open_peer_port;

/// The loop iterations between two recounts. A wrong total stays wrong, so a few of them find it.
const RECOUNT_INTERVAL: u64 = 1000;

/// The oracles of one run. A world reports each observation to the matching `on_*` method.
#[derive(Debug)]
pub struct Oracles {
    committed_log: committed_log::CommittedLog,
    election: election_safety::ElectionSafety,
    completeness: leader_completeness::LeaderCompleteness,
    matching: log_matching::LogMatching,
    replicated: replicated_state::ReplicatedState,
    pub(crate) releases: releases::Releases,
    durability: durability::Durability,
    monotonic: monotonic::MonotonicReads,
    indexes: index_history::IndexHistory,
    events: event_history::EventHistory,
    watches: watch::WatchOracle,
    store_model: store_model::StoreOracle,
    pub(crate) ttl: ttl::TtlOracle,
    bootstrap: bootstrap::Bootstrap,
    membership: membership::Membership,
    publications: publications::Publications,
    quorum_check: quorum_check::QuorumCheck,
    old_copies: old_copies::OldCopies,
    pub(crate) lost_directories: lost_directories::LostDirectories,
    swapped_directories: swapped_directories::SwappedDirectories,
    incarnations: incarnations::Incarnations,
    repetition: repetition::Repetition,
    /// For each host; `None` until a process starts, and once it has lost its directory.
    requests: Vec<Option<(responses::Responses, fresh_reads::FreshReads)>>,
    transfers: transfers::Transfers,
    full_disk: full_disk::FullDisk,
    health: Vec<health::ProcessHealth>,
    pub(crate) service: service::Service,
    /// In nanoseconds.
    election_timeout: u64,
    fallback: fallback::Fallback,
    restarts: restarts::Restarts,
    restores: restores::Restores,
    raises: raise::Raises,
    peer_secrets: peer_secret::PeerSecrets,
    pub(crate) backups: backups::BackupHistory,
    salvages: salvage::Salvages,
    /// The seconds to which members may have raised a lease's TTL, once their cluster has migrated.
    /// They do that by their own flags, so a tool that replays the log keeps the requested TTL.
    raised_ttl: Option<i64>,
    etcd_snapshots: etcd_snapshots::EtcdSnapshots,
    v3: v3::V3Oracles,
    history: forced_start::History,
    undetected_loss: Option<undetected_loss::UndetectedLoss>,
    /// The loop iterations of all members.
    iterations: u64,
    /// The true time, in nanoseconds since the start of the run.
    time: u64,
}

impl Oracles {
    /// Creates the oracles for `members` hosts.
    pub fn new(members: usize) -> Self {
        Self {
            committed_log: committed_log::CommittedLog::new(members),
            election: election_safety::ElectionSafety::default(),
            completeness: leader_completeness::LeaderCompleteness::default(),
            matching: log_matching::LogMatching::default(),
            replicated: replicated_state::ReplicatedState::new(members),
            releases: releases::Releases::default(),
            durability: durability::Durability::new(members),
            monotonic: monotonic::MonotonicReads::new(members),
            indexes: index_history::IndexHistory::default(),
            events: event_history::EventHistory::new(members),
            watches: watch::WatchOracle::default(),
            store_model: store_model::StoreOracle::new(members),
            ttl: ttl::TtlOracle::new(members),
            bootstrap: bootstrap::Bootstrap::new(members),
            membership: membership::Membership::new(members),
            publications: publications::Publications::new(members),
            quorum_check: quorum_check::QuorumCheck::new(members),
            old_copies: old_copies::OldCopies::new(members),
            lost_directories: lost_directories::LostDirectories::new(members),
            swapped_directories: swapped_directories::SwappedDirectories::new(members),
            incarnations: incarnations::Incarnations::new(members),
            repetition: repetition::Repetition::new(members),
            requests: (0..members).map(|_| None).collect(),
            transfers: transfers::Transfers::default(),
            full_disk: full_disk::FullDisk::new(members),
            health: vec![health::ProcessHealth::default(); members],
            service: service::Service::default(),
            election_timeout: 0,
            fallback: fallback::Fallback::default(),
            restarts: restarts::Restarts::default(),
            restores: restores::Restores::default(),
            raises: raise::Raises::default(),
            peer_secrets: peer_secret::PeerSecrets::default(),
            backups: backups::BackupHistory::default(),
            salvages: salvage::Salvages::default(),
            raised_ttl: None,
            etcd_snapshots: etcd_snapshots::EtcdSnapshots::default(),
            v3: v3::V3Oracles::new(members),
            history: forced_start::History::default(),
            undetected_loss: None,
            iterations: 0,
            time: 0,
        }
    }

    /// Sets the true time: nanoseconds since the start of the run.
    pub const fn set_time(&mut self, time: u64) {
        self.time = time;
    }

    /// The true time.
    pub(crate) const fn time(&self) -> u64 {
        self.time
    }

    /// Counts the excuses that the oracles have needed.
    pub(crate) fn count_excuses(&self, stats: &mut Stats) {
        let counts = [
            (Excuse::EarlyTtl, self.ttl.excused),
            (Excuse::RequestOvertaken, self.service.excused),
            (Excuse::LateLease, self.v3.late_leases()),
            (Excuse::MissingName, self.replicated.excused),
            (Excuse::RepeatedTransferFailure, self.transfers.excused),
            (Excuse::ResentEntries, u64::from(self.repetition.is_excused.get())),
            (Excuse::UnknownLastChange, u64::from(self.events.is_excused.get())),
        ];
        for (excuse, _) in counts.into_iter().filter(|(_, count)| *count > 0) {
            stats.excuse(excuse);
        }
    }

    /// Counts the results of `salvage` that were compared with a member's state, and the requests that
    /// had to be served.
    pub(crate) const fn count_checks(&self, stats: &mut Stats) {
        self.service.count(stats);
        stats.broken_promises = self.undetected_loss.is_some() as u64;
        stats.enforced_secrets = self.peer_secrets.was_enforced as u64;
        stats.salvages_compared = self.salvages.compared;
        stats.salvages_with_losses = self.salvages.compared_incomplete;
    }

    /// Sets the clock drift and the election timeout from the options of the run.
    pub fn set_options(&mut self, options: &Options) {
        self.ttl.add_wall_error(2 * options.skew_ms);
        self.ttl.set_drift(options.drift_ppm);
        self.replicated.is_off = options.skips_views > 0;
        self.store_model.log.set_on(options.v2_wide > 0);
        self.v3.model.log.set_on(options.v3_wide > 0);
        self.releases = releases::Releases::new(options);
        self.raises = raise::Raises::new(options);
        self.backups = backups::BackupHistory::new(options);
        self.v3.set_features(options);
        self.v3.set_drift(options.drift_ppm);
        self.v3.set_election_timeout(options.election_ms * 1_000_000);
        self.election_timeout = options.election_ms * 1_000_000;
        self.quorum_check.set_election_timeout(options.election_ms * 1_000_000);
    }

    /// Checks a log event of a member.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_note<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        note: &Note,
    ) -> Result<(), Violation> {
        self.completeness.on_note(node, note);
        self.lost_directories.on_note(node, note);
        self.full_disk.on_note(node, note);
        self.backups.on_note(node, note, self.committed_log.applied_index(node), machine);
        self.restarts.on_note(node, note)?;
        false_alarms::on_note(node, note)?;
        self.publications.on_note(node, note, self.committed_log.last_index());
        self.old_copies.on_note(node, machine, note)?;
        self.raises.on_note(node, note);
        match note {
            Note::BecameLeader { term, .. } => {
                self.ttl.on_elected(
                    node,
                    self.time,
                    self.committed_log.configurations().all_quorate(),
                    machine,
                );
                let configs = self.committed_log.configurations();
                if let Some(config) = configs.latest().filter(|_| configs.all_quorate()) {
                    let is_voter = |host| {
                        self.membership.member(host).is_some_and(|id| config.voters.contains(&id))
                    };
                    self.raises.on_elected(config.voters.len(), is_voter);
                }
                let verdict = self.durability.on_elected(node, *term, machine);
                self.excuse_undetected_loss(node, verdict)?;
                self.election.on_elected(node, *term)?;
                if !machine.has_log() {
                    return Ok(());
                }
                self.completeness.on_elected(node, *term, machine, &self.committed_log)?;
            }
            Note::Applied { last, .. } if !machine.has_log() => {
                self.compare_with_models(node, last.index, machine)?;
            }
            // These events can come while the member halts. Then there is no log to compare with.
            Note::Committed { .. } | Note::SnapshotInstalled { .. } if !machine.has_log() => {}
            Note::Committed { last } => {
                self.completeness.on_commit(node, *last)?;
                self.durability.on_commit(node, *last, machine);
                self.committed_log.on_commit(node, *last, machine)?;
                self.v3.admission.on_commit(last.index, machine, self.time)?;
            }
            Note::Applied { last, store_index } => {
                self.bootstrap.on_apply(node);
                let from = self.committed_log.applied_index(node);
                self.committed_log.on_apply(node, *last, machine)?;
                self.ttl.on_apply(node, last.index, machine);
                self.replicated.on_apply(node, last.index, *store_index, machine)?;
                self.v3.admission.on_commit(last.index, machine, self.time)?;
                self.v3.on_apply(node, last.index, self.time, machine)?;
                membership::Membership::on_apply(
                    node,
                    machine,
                    self.committed_log.configurations(),
                )?;
                if let Some(history) = machine.history() {
                    let expired = self.events.on_apply(node, *store_index, history)?;
                    if let Some(first) = expired {
                        let entries = from + 1..=last.index;
                        let events = first..=*store_index;
                        self.ttl.on_expire(node, self.time, entries, events, machine)?;
                    }
                }
                self.compare_with_models(node, last.index, machine)?;
            }
            Note::SnapshotInstalled { last } => {
                self.fallback.forget(node);
                self.ttl.on_start(node);
                self.service.on_install(node, self.time);
                self.bootstrap.on_apply(node);
                self.committed_log.on_install(node, *last)?;
                self.replicated.on_load(node);
                self.distrust(node);
                membership::Membership::on_apply(
                    node,
                    machine,
                    self.committed_log.configurations(),
                )?;
            }
            Note::BootDecided { member, cluster, restart } => {
                self.peer_secrets.on_booted(node);
                self.durability.on_boot(node, *member, *restart, machine)?;
                self.membership.on_boot(node, *member);
                self.swapped_directories.on_boot(node, *member);
                self.bootstrap.on_boot(node, *member, *cluster, *restart)?;
            }
            // The leader has replicated the member's lost data, so it rejoins the quorum.
            Note::BroughtBack => self.durability.on_recovered(node),
            Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::Reset { .. })) => {
                self.bootstrap.on_replace(node);
                self.durability.on_replace(node);
            }
            Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::Damaged { path }))
                if path.ends_with("/peers") =>
            {
                self.incarnations.on_replace(node);
            }
            Note::DiskRecovered => self.repetition.on_disk_recovered(node),
            Note::Forced { .. } => {
                self.durability.on_forced(node);
                self.on_forced_start(machine);
            }
            Note::Formed => self.bootstrap.on_formed(node, machine)?,
            Note::Joined => self.bootstrap.on_joined(node)?,
            _ => {}
        }
        Ok(())
    }

    /// Applies the log up to `index` to the models, and compares the member with them.
    fn compare_with_models<M: Machine>(
        &mut self,
        node: usize,
        index: u64,
        machine: &M,
    ) -> Result<(), Violation> {
        self.store_model.on_apply(node, index, self.time, machine)?;
        self.v3.model.on_apply(node, index, self.time, machine)
    }

    /// Makes the next comparison of a member with the models a full one.
    fn distrust(&mut self, node: usize) {
        self.store_model.log.distrust(node);
        self.v3.model.log.distrust(node);
    }

    /// Records a task of a member, which may begin to encode a snapshot.
    pub fn on_compute<M: Machine>(&mut self, machine: &M, task: &Task) {
        match task {
            Task::Encode(_) => {}
            Task::EncodePiece { rest, .. } if rest.is_unstarted() => {}
            Task::Storage(work) if work.begins_checkpoint() => {}
            _ => return,
        }
        self.replicated.on_snapshot(machine.raft_status().map_or(0, |status| status.applied));
    }

    /// Records that a member received a snapshot offer in `term`.
    pub fn on_snapshot_offer(&mut self, node: usize, term: u64) {
        self.transfers.on_offer(node, term);
    }

    /// Checks how a member would handle a snapshot message if it came from etcd.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_snapshot_message<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        now: Now,
        message: &Message,
        intro: Introduction,
    ) -> Result<(), Violation> {
        self.etcd_snapshots.on_snapshot(node, machine, now, message, intro)
    }

    /// Checks a member's call to another server.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_call<M: Machine>(
        &self,
        node: usize,
        machine: &M,
        url: &str,
    ) -> Result<(), Violation> {
        match machine.raft_status() {
            Some(status) if url.contains(FILE_PREFIX) && !url.contains(RECORDS_PATH) => {
                self.transfers.on_fetch(node, status.term)
            }
            _ => Ok(()),
        }
    }

    /// Checks the status of a download. The simulator has corrupted data `corruptions` times so
    /// far.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_download<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        status: &TransferStatus,
        corruptions: u64,
    ) -> Result<(), Violation> {
        let term = machine.raft_status().map_or(0, |raft| raft.term);
        self.transfers.on_status(node, status, term, corruptions)
    }

    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_send<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
    ) -> Result<(), Violation> {
        self.bootstrap.on_send(node);
        self.election.on_send(node, message)?;
        self.lost_directories.on_send(node)?;
        self.full_disk.on_send(node, message)?;
        self.matching.on_send(node, machine, message)?;
        if !machine.has_log() {
            return Ok(());
        }
        self.membership.on_send(node, machine, message, self.committed_log.configurations())?;
        if let Body::Snapshot(snapshot) = &message.body {
            snapshots::on_send(node, snapshot, &self.committed_log)?;
        }
        self.old_copies.on_send(node, machine, message)?;
        let verdict = self.durability.on_send(node, machine, message, &self.committed_log);
        self.excuse_undetected_loss(node, verdict)
    }

    /// Records an input that a member is about to handle.
    pub fn on_input<M: Machine>(&mut self, node: usize, machine: &M, now: Now, input: &Input) {
        self.lost_directories.on_input(node, input);
        self.requests[node].take_if(|_| self.lost_directories.has_noticed(node));
        self.health[node].on_input(input, self.time);
        if matches!(input, Input::Disk(done) if done.result.is_err()) {
            self.v3.admission.on_disk_error(node);
        }
        // After a fork, the committed log is that of the earlier history.
        let committed = if self.has_forked() { 0 } else { self.committed_log.last_index() };
        if let Some((responses, reads)) = &mut self.requests[node] {
            responses.on_input(machine, now.mono, input);
            reads.on_input(machine, input, committed);
        }
    }

    /// Checks the responses among the outputs for the input of [`on_input`](Self::on_input).
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_outputs<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        outputs: &[Output],
    ) -> Result<(), Violation> {
        self.health[node].on_outputs(outputs, self.time);
        self.lost_directories.on_outputs(node, outputs);
        self.requests[node].take_if(|_| self.lost_directories.has_noticed(node));
        let Some((responses, reads)) = &mut self.requests[node] else { return Ok(()) };
        responses.on_outputs(node, machine, outputs)?;
        reads.on_outputs(node, machine, outputs)
    }

    /// Records that the faults have ended.
    pub const fn end_faults(&mut self) {
        self.repetition.end_faults();
    }

    /// Records a message that is about to reach a member with this `view`. The member holds back
    /// messages from peers that it does not know yet.
    pub fn on_deliver(
        &mut self,
        node: usize,
        view: Option<&View>,
        message: &Message,
        intro: Introduction,
    ) {
        if is_impostor(view, message.from, intro) {
            return;
        }
        let known_view = view.filter(|view| view.peers.contains_key(&message.from));
        self.on_intro(node, known_view, message.from, intro);
        self.membership.on_deliver(node, message, intro);
        self.quorum_check.on_deliver(node, view, message.from, self.time);
        self.repetition.on_deliver(node, message);
        self.full_disk.on_deliver(node, message);
    }

    /// Records that the introduction of `from` (its identity, and what it remembers of the
    /// receiver) is about to reach a member with this `view`. The member ignores removed peers.
    pub fn on_intro(
        &mut self,
        node: usize,
        view: Option<&View>,
        from: MemberId,
        intro: Introduction,
    ) {
        if is_impostor(view, from, intro) {
            return;
        }
        if let Some(view) = view.filter(|view| !view.cluster.removed.contains(&from)) {
            let own_intro = view.said;
            self.old_copies.on_intro(node, own_intro, from, intro);
        }
    }

    /// Checks a member after an input. Call this after reporting the outputs of that input.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_handled<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        self.lost_directories.on_handled(node, machine, self.time)?;
        self.old_copies.on_handled(node, machine);
        self.full_disk.on_handled(node, machine);
        let verdict = self.durability.on_handled(node, machine);
        self.excuse_undetected_loss(node, verdict)?;
        let own_id = self.membership.member(node);
        let configs = self.committed_log.configurations();
        self.publications.on_handled(node, own_id, machine, configs)?;
        if let Some(raft) = machine.raft_status() {
            self.membership.on_commit(node, raft.commit, self.time, self.election_timeout);
        }
        self.membership.on_handled(node, machine, configs)
    }

    /// Checks a member after a loop iteration, in which it did all due work. Call this after
    /// [`on_handled`](Self::on_handled) and [`on_publish`](Self::on_publish).
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_loop_iteration<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
    ) -> Result<(), Violation> {
        // Such a member leaves due work undone.
        if self.lost_directories.has_noticed(node) {
            return Ok(());
        }
        self.iterations += 1;
        if self.iterations.is_multiple_of(RECOUNT_INTERVAL) {
            recount(machine);
        }
        self.committed_log.on_loop_iteration(node, machine)?;
        let configs = self.committed_log.configurations();
        if !self.releases.has_old_member() {
            v3_enabled::on_loop_iteration(node, machine, configs)?;
        }
        self.health[node].check(node, self.time, self.election_timeout)?;
        self.releases.on_loop_iteration(node, machine, self.time)?;
        self.v3.compaction.on_loop_iteration(node, machine, self.time)?;
        self.quorum_check.on_loop_iteration(
            node,
            self.membership.member(node),
            machine,
            self.time,
            configs,
        )
    }

    /// Checks a saved snapshot among `files`, which ends with the entry `last`.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_snapshot_saved(
        &mut self,
        node: usize,
        last: LogId,
        files: &FileSystem,
    ) -> Result<(), Violation> {
        self.fallback.on_save(node, last, files)?;
        snapshots::on_save(node, last, files, &self.committed_log)
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_publish(&mut self, node: usize, view: &View) -> Result<(), Violation> {
        if view.store.is_migrating() {
            let seconds = (self.election_timeout * 3 / 2).div_ceil(1_000_000_000);
            self.raised_ttl = Some(seconds.cast_signed());
        }
        self.quorum_check.on_publish(node, view, self.time);
        self.service.on_term(view.term, self.time);
        self.restarts.on_publish(node, view);
        self.lost_directories.on_publish(node, view)?;
        self.restores.on_publish(view);
        self.backups.on_publish(node, view, self.time);
        self.v3.model.on_publish(view);
        self.releases.on_publish(node, view);
        self.raises.on_publish(node, view)?;
        self.peer_secrets.on_publish(node, view)?;
        self.replicated.on_publish(node, view)?;
        self.compare_salvages()?;
        self.v3.admission.on_publish(node, view, self.time)?;
        self.v3.renewals.on_publish(node, view, self.time)?;
        self.swapped_directories.on_publish(node, view)?;
        self.incarnations.on_publish(node, &view.peers, self.committed_log.configurations())
    }

    /// Records that a member requests the version of a peer.
    pub fn on_version_call(&mut self, node: usize) {
        self.bootstrap.on_version_call(node);
    }

    /// Records that a member requests the member list of a peer.
    pub fn on_members_call(&mut self, node: usize, call: CallId) {
        self.bootstrap.on_members_call(node, call, self.committed_log.last_index());
    }

    /// Records that a peer serves its member list from `view`. The response may still be lost.
    pub fn on_members_reply(&mut self, to: usize, call: CallId, view: &View) {
        self.bootstrap.on_members_reply(to, call, view);
    }

    /// Records that a member's call has completed. `received` says whether a response arrived.
    pub fn on_call_end(&mut self, node: usize, call: CallId, received: bool) {
        self.bootstrap.on_call_end(node, call, received);
        self.v3.renewals.on_call_end(node, call);
    }

    /// Compares the logs and states of members that should be equal by now.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_converged<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        recount(machine);
        self.matching.check_log(node, machine)?;
        self.repetition.on_converged(node)?;
        let index = self.committed_log.applied_index(node);
        self.distrust(node);
        self.compare_with_models(node, index, machine)?;
        self.restores.on_converged()?;
        self.replicated.on_converged(node, index, machine)
    }

    /// Describes what a member with this `view` must still do by itself, once the `healthy` members
    /// have converged.
    pub fn overdue_task(&self, node: usize, view: &View, healthy: usize) -> Option<String> {
        let alarm = self.v3.admission.overdue_alarm(node);
        alarm.or_else(|| self.releases.missing_upgrade(view, healthy))
    }

    /// The oracles of the v3 API.
    pub const fn v3(&mut self) -> &mut v3::V3Oracles {
        &mut self.v3
    }

    /// The entries known to be committed.
    pub const fn committed_log(&self) -> &committed_log::CommittedLog {
        &self.committed_log
    }
}

/// Compares the totals of a member with what it holds. A difference fails `no_panic`.
fn recount(machine: &impl Machine) {
    if let Some(node) = machine.as_node() {
        quorate_core::node::inspect::recount(node);
    }
}

/// Whether the member with this `view` knows the peer `from` by another incarnation (the random ID
/// of a data directory) than the sender's. The member rejects such a sender.
fn is_impostor(view: Option<&View>, from: MemberId, intro: Introduction) -> bool {
    let known = view.and_then(|view| view.peers.get(&from)).map(|known| known.incarnation);
    known.is_some() && known != intro.incarnation
}
