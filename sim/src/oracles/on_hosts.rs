//! Passes what happens to processes and data directories to the oracles.

use quorate_core::Config;
use quorate_core::base::id::MemberId;
use quorate_core::interface::Exit;

use super::{Oracles, Violation, fresh_reads, health, responses};
use crate::environment::machine::Machine;

impl Oracles {
    /// Records that a member starts.
    pub fn on_start(&mut self, node: usize) {
        self.ttl.on_start(node);
        self.committed_log.on_start(node);
        self.completeness.on_start(node);
        self.distrust(node);
        self.replicated.on_start(node);
        self.releases.on_start(node);
        self.raises.on_start(node);
        self.peer_secrets.on_start(node);
        self.bootstrap.on_start(node);
        self.membership.on_start(node);
        self.publications.on_start(node, self.committed_log.last_index());
        self.quorum_check.on_start(node);
        self.lost_directories.on_start(node);
        self.old_copies.on_start(node);
        self.swapped_directories.on_start(node);
        self.repetition.on_start(node);
        self.full_disk.on_start(node);
        self.health[node] = health::ProcessHealth::default();
        self.fallback.forget(node);
        self.restarts.on_start(node);
        self.backups.on_start(node);
        self.v3.on_start(node);
    }

    /// Records the configuration of a process that starts on one of the run's hosts.
    pub fn on_config(&mut self, node: usize, config: &Config) {
        let responses = responses::Responses::new(config.election_timeout);
        self.requests[node] = Some((responses, fresh_reads::FreshReads::default()));
        self.v3.admission.on_config(node, config);
    }

    /// Records that a process resumes after a pause.
    pub fn on_resume(&mut self, node: usize) {
        self.health[node].on_resume(self.time);
        self.quorum_check.on_resume(node, self.time);
        self.lost_directories.on_resume(node, self.time);
    }

    /// Records that a running member has lost its directory.
    pub(crate) fn on_directory_lost(&mut self, node: usize) {
        self.lost_directories.on_loss(node, self.time);
    }

    /// Checks the exit of a member that halts by itself.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_exit(&mut self, node: usize, exit: &Exit) -> Result<(), Violation> {
        self.membership.on_exit(node, exit, self.committed_log.configurations())?;
        self.bootstrap.on_exit(node, exit)
    }

    /// Records that a member's directory now holds other data, or none. This is the common step
    /// before [`on_rollback`](Self::on_rollback) and [`on_wipe`](Self::on_wipe).
    pub fn on_data_replaced(&mut self, node: usize) {
        self.bootstrap.on_replace(node);
        self.incarnations.on_replace(node);
    }

    /// Records that a member's directory was replaced by an older copy.
    pub fn on_rollback(&mut self, node: usize) {
        self.old_copies.on_replace(node);
        self.durability.on_replace(node);
    }

    /// Records that such a copy is from before the first write. Unlike a wiped directory it has its
    /// identity, so the peers may accept the member again.
    pub(crate) fn on_blank_log(&mut self, node: usize) {
        self.durability.on_blank_log(node);
    }

    /// Records that a member has lost its log before any other file showed that it had one. It may start
    /// as a new member, but its votes and acknowledgements still bind it, so it must have sent none. Only
    /// an older copy of its directory can lack the trace of those.
    pub(crate) fn on_traceless_loss(&mut self, node: usize) {
        self.durability.on_traceless_loss(node);
        self.bootstrap.on_replace(node);
    }

    /// Records that a member votes again despite its data loss, and so gives up its earlier promises.
    /// Raft's oracles still demand that no committed entry is lost by that.
    pub(crate) fn on_newest_log_wins(&mut self, node: usize) {
        self.old_copies.on_newest_log_wins(node);
        self.durability.on_host_reset(node);
    }

    /// Forgets all about the member of a host. The host is empty, and can run a new member.
    pub fn on_host_reset(&mut self, node: usize) {
        self.committed_log.on_host_reset(node);
        self.durability.on_host_reset(node);
        self.monotonic.on_host_reset(node);
        self.events.on_host_reset(node);
        self.bootstrap.on_host_reset(node);
        self.membership.on_host_reset(node);
        self.old_copies.on_host_reset(node);
        self.swapped_directories.on_host_reset(node);
        self.v3.on_host_reset(node);
        self.incarnations.on_replace(node);
    }

    /// Records that the leader has admitted the process on a host as a new member.
    pub(crate) fn on_admission(&mut self, node: usize, member: MemberId) {
        self.on_host_reset(node);
        self.bootstrap.on_admission(node, member);
    }

    /// Records that a member begins to set its files aside. The next process finds an empty
    /// directory, or after a crash the old files, so the member may still take part.
    pub(crate) fn on_set_aside(&mut self, node: usize) {
        self.on_data_replaced(node);
        self.durability.on_host_reset(node);
        self.old_copies.on_host_reset(node);
        self.old_copies.has_lost_log[node] = true;
    }

    /// Records the wipe of a learner that may join again. The leader may remember its progress.
    pub(crate) fn on_early_wipe(&mut self, node: usize) {
        self.on_host_reset(node);
        self.old_copies.has_lost_log[node] = true;
    }

    /// Records that two hosts swapped directories, and with them their durability obligations.
    pub fn on_swap(&mut self, a: usize, b: usize) {
        self.committed_log.on_swap(a, b);
        self.durability.on_swap(a, b);
        self.monotonic.on_swap(a, b);
        self.events.on_swap(a, b);
        self.bootstrap.on_swap(a, b);
        self.old_copies.on_swap(a, b);
        self.swapped_directories.on_swap(a, b);
        self.incarnations.on_swap(a, b);
        self.v3.on_swap(a, b);
    }

    /// Records that the next process on this host impersonates another host's member.
    pub fn on_impostor(&mut self, node: usize) {
        self.bootstrap.on_impostor(node);
    }

    /// Records that all data of a member is lost. Unlike after
    /// [`on_host_reset`](Self::on_host_reset), the host restarts with the flags of that member.
    pub fn on_wipe(&mut self, node: usize) {
        self.durability.on_wipe(node);
    }

    /// Checks the log of a member whose process terminates, for any reason.
    ///
    /// # Errors
    /// The violation that an oracle detected.
    pub fn on_terminated<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        self.matching.check_log(node, machine)?;
        self.v3.admission.end_view(node, self.time);
        self.durability.on_terminated(node, &self.committed_log);
        Ok(())
    }
}
