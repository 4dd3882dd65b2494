//! Hashes a member's Raft state, for the model checker.
//!
//! Time and randomness are omitted, because the checker controls both. So are the limits, which are
//! constant, and the log events. The structs are destructured, so that no new field is forgotten.

use core::hash::{Hash, Hasher};

use super::Raft;
use super::election::Candidate;
use super::leader::{Leader, LeaderTransfer};

impl Hash for Raft {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self {
            settings,
            limits: _,
            reached: _,
            release,
            now: _,
            rng: _,
            term,
            vote,
            last_written,
            role,
            leader,
            log,
            reordered,
            conf,
            commit,
            conf_scan_index,
            pending_conf_index,
            applied,
            election_at: _,
            leader_contact: _,
            leader_closed,
            timeout_now_pending,
            installing,
            disk_full,
            integrity,
            vote_floor,
            skips_terms,
            contradicted_term,
            ineligible,
            successor_ranks,
            is_pure,
            campaigns_last: _,
            pending_snapshot,
            read_states,
            outbox,
            notes: _,
        } = self;
        (successor_ranks, is_pure).hash(state);
        (skips_terms, contradicted_term).hash(state);
        (settings.id, release, term, vote, last_written, role, leader, log).hash(state);
        (reordered, conf, commit, conf_scan_index, pending_conf_index, applied).hash(state);
        (leader_closed, timeout_now_pending, installing, disk_full, integrity, vote_floor)
            .hash(state);
        (ineligible, pending_snapshot, read_states, outbox).hash(state);
    }
}

impl Hash for Candidate {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { pre, transfer, votes, retry_at: _ } = self;
        (pre, transfer, votes).hash(state);
    }
}

impl Hash for Leader {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self {
            progress,
            heartbeat_at: _,
            check_quorum_at: _,
            checked_index: _,
            stalled_checks: _,
            pending_change,
            queued_changes,
            uncommitted,
            commit_moved,
            transfer,
            is_resigning,
            needs_snapshot,
            reads,
        } = self;
        (progress, pending_change, queued_changes, uncommitted).hash(state);
        (commit_moved, transfer, is_resigning, needs_snapshot, reads).hash(state);
    }
}

impl Hash for LeaderTransfer {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { to, expires_at: _, timeout_now_sent } = self;
        (to, timeout_now_sent).hash(state);
    }
}
