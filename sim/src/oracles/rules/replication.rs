//! The `replication` oracle: what a leader appends, sends and commits.
//!
//! - A leader begins with an empty entry, only appends, and respects the limit of uncommitted bytes.
//!   It promotes a learner only if that lacks few entries, or none older than an election timeout.
//! - It knows of a follower exactly what the follower has acknowledged in this term.
//! - Its commit index is the last entry of its own term that a majority holds durably. Followers
//!   that have the whole log learn of a commit at once.
//! - Each follower gets a heartbeat at each interval, with no commit index beyond its match.
//! - A probe has one append in flight, and continues where a rejection says that the logs may match.
//! - A matching follower gets each entry once and without delay, as far as flow control allows. A
//!   resend needs a rejection or a failed link.

use std::collections::VecDeque;

use quorate_core::base::id::MemberId;
use quorate_core::base::time::Instant;
use quorate_core::interface::LinkEvent;
use quorate_core::raft::{Body, Entry, EntryKind, FollowerStatus, ReplicationMode};

use super::Violation;
use super::facts::{Cause, is_majority};
use super::step::Step;
use crate::oracles::membership::promoted_learner;

const NAME: &str = "replication";

#[derive(Debug, Default)]
pub(super) struct Replication {
    followers: Vec<Follower>,
    /// A lower bound for the bytes that the leader has appended and not committed.
    uncommitted: usize,
    /// The commit index after the previous wake.
    announced: u64,
    /// The index and the time of each entry that was appended within the last election timeout.
    recent: VecDeque<(u64, Instant)>,
}

#[derive(Debug)]
struct Follower {
    id: MemberId,
    status: FollowerStatus,
    heartbeat_at: Instant,
    /// Whether a probe with entries awaits its response.
    is_probed: bool,
    /// The index that a probe must follow, if that is known.
    probe_at: Option<u64>,
    /// The appends in flight, if the follower matches and the observer has seen them all.
    window: Option<Window>,
}

#[derive(Debug)]
struct Window {
    /// The last index that was sent.
    sent: u64,
    /// The last index and the bytes of each append.
    appends: VecDeque<(u64, usize)>,
    bytes: usize,
    /// The follower may lack entries up to this index.
    gap_end: u64,
}

impl Replication {
    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        if after.led_term().is_none() {
            return Ok(());
        }
        let is_new = before.led_term() != after.led_term();
        if is_new {
            *self = Self { announced: after.commit, ..Self::default() };
            let first = step.log().get(before.last.index + 1);
            let is_no_op = first.is_some_and(|it| it.term == after.term && it.data.is_empty());
            ensure!(step, is_no_op || step.excuse_if_opaque(), "begins its term with {first:?}");
            self.recent.push_back((before.last.index + 1, step.now));
        } else {
            self.check_appended(step)?;
        }
        if is_new || step.changes_conf {
            self.update_members(step);
        }
        let peer = match &step.cause {
            Cause::Message(message) => Some(message.from),
            Cause::Link(peer, _) => Some(*peer),
            Cause::Wake | Cause::Other => None,
        };
        for follower in &mut self.followers {
            if step.is_wake() || step.is_opaque || peer == Some(follower.id) {
                ensure!(
                    step,
                    !is_new || follower.status.matched == 0 || step.excuse_if_opaque(),
                    "begins its term with {follower:?}"
                );
                follower.check_progress(step)?;
                follower.check_messages(step, self.announced)?;
            }
        }
        if step.is_wake() {
            self.announced = after.commit;
        }
        if is_new { Ok(()) } else { self.check_commit(step) }
    }

    fn update_members(&mut self, step: &Step<'_>) {
        let raft = step.member.raft;
        self.followers.retain(|follower| raft.conf().contains(follower.id));
        for &id in raft.conf().voters.iter().chain(&raft.conf().learners) {
            if let Some(status) = raft.follower_status(id)
                && self.follower(id).is_none()
            {
                let heartbeat_at = step.now;
                self.followers.push(Follower {
                    id,
                    status,
                    heartbeat_at,
                    is_probed: false,
                    probe_at: None,
                    window: None,
                });
            }
        }
    }

    fn follower(&self, id: MemberId) -> Option<&Follower> {
        self.followers.iter().find(|follower| follower.id == id)
    }

    fn check_appended(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let (before, after, limits) = (&step.before, &step.after, &step.settings.raft_limits);
        ensure!(step, after.last.index >= before.last.index, "truncates its log as the leader");
        let is_exact = before.commit == after.commit;
        let is_old = |at: Instant| step.now.since(at) > step.settings.election_timeout;
        // A client's request may be handled before a timer that is overdue.
        while step.is_wake() && self.recent.front().is_some_and(|(_, at)| is_old(*at)) {
            self.recent.pop_front();
        }
        for entry in step.entries(before.last.index, after.last.index) {
            self.recent.push_back((entry.index, step.now));
            ensure!(step, entry.term == after.term, "appends {entry:?} in term {}", after.term);
            // A configuration change may have been accepted earlier, and queued.
            let is_request = entry.kind == EntryKind::Normal && !entry.data.is_empty();
            ensure!(
                step,
                !(is_exact && is_request)
                    || self.uncommitted < limits.uncommitted_bytes
                    || step.excuse_if_opaque(),
                "accepts a proposal while {} bytes are uncommitted",
                self.uncommitted
            );
            self.uncommitted += entry.data.len();
            if let Some(learner) = promoted_learner(entry) {
                let status = self.follower(learner).map(|follower| follower.status);
                let is_ready = |it: FollowerStatus| {
                    let lag = before.last.index - it.matched;
                    let is_streaming = it.counts && it.feed == ReplicationMode::Log;
                    let keeps_up = lag <= limits.learner_lag
                        || self.recent.front().is_some_and(|(first, _)| it.matched + 1 >= *first);
                    it.heard && is_streaming && it.matched > 0 && keeps_up
                };
                ensure!(
                    step,
                    status.is_some_and(is_ready) || step.excuse_if_opaque(),
                    "promotes {learner} with {status:?}"
                );
            }
        }
        for entry in step.entries(before.commit, after.commit) {
            self.uncommitted = self.uncommitted.saturating_sub(entry.data.len());
        }
        Ok(())
    }

    fn check_commit(&self, step: &Step<'_>) -> Result<(), Violation> {
        let (before, after) = (&step.before, &step.after);
        let is_committable = |index| {
            let holds = |id| match self.follower(id) {
                Some(Follower { status, .. }) => status.counts && status.matched >= index,
                None => id == step.id() && after.durable >= index,
            };
            step.log().term_at(index) == Some(after.term) && is_majority(step.voters(), holds)
        };
        ensure!(step, after.commit >= before.commit, "lowers its commit index to {}", after.commit);
        if after.commit > before.commit && !step.changes_conf {
            let commit = after.commit;
            ensure!(
                step,
                is_committable(commit) || step.excuse_if_opaque(),
                "commits {commit} with {:?}",
                self.followers
            );
        }
        if step.received().is_some() || step.changes_conf || after.durable > before.durable {
            let held = self.followers.iter().map(|follower| follower.status.matched);
            let mut held = held.chain([after.durable]).filter(|index| *index > after.commit);
            let missed = held.find(|index| is_committable(*index));
            ensure!(step, missed.is_none(), "does not commit {missed:?}, which a majority holds");
        }
        Ok(())
    }
}

impl Follower {
    /// Checks what the leader now knows of this follower.
    fn check_progress(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        let Some(status) = step.member.raft.follower_status(self.id) else { return Ok(()) };
        let old = std::mem::replace(&mut self.status, status);
        let message = step.received().filter(|message| message.term == step.after.term);
        let body = message.map(|message| &message.body);
        let is_rejection = matches!(body, Some(Body::AppendRejected { .. }));
        let actual = (status.matched, status.counts);
        let expected = match body {
            Some(&Body::Appended { index }) if index <= step.after.last.index => {
                (old.matched.max(index), true)
            }
            Some(&Body::Held { index }) if index <= step.after.last.index => {
                (if old.counts { index } else { old.matched.max(index) }, false)
            }
            // The follower may have lost data a second time.
            _ if is_rejection && !old.counts && status.matched == 0 => (0, false),
            _ => (old.matched, old.counts),
        };
        let is_dropped = step.handled().is_none() && actual == (old.matched, old.counts);
        ensure!(
            step,
            step.is_opaque || is_dropped || actual == expected,
            "takes {} from {old:?} to {status:?} at {:?}",
            self.id,
            step.cause
        );

        let restarts = status.feed != old.feed || old.counts && !status.counts;
        let is_blind = step.may_hide_messages();
        self.is_probed &= !(restarts || is_blind || is_rejection);
        if let Some(&Body::AppendRejected { index, hint }) = body
            && self.probe_at == Some(index)
        {
            let mut positions = (step.after.base..=hint.index.min(index.saturating_sub(1))).rev();
            let may_match = |at: &u64| hint.term == 0 || step.log().term_at(*at) <= Some(hint.term);
            let next = positions.find(may_match).filter(|_| step.handled().is_some());
            self.probe_at = next.map(|at| at.max(status.matched));
        }
        self.probe_at.take_if(|_| restarts || is_blind || !status.counts);
        if status.feed != ReplicationMode::Log || is_blind {
            self.window = None;
        } else if restarts || self.window.is_none() && status.matched == step.before.last.index {
            let appends = VecDeque::new();
            self.window = Some(Window { sent: status.matched, appends, bytes: 0, gap_end: 0 });
        }
        if let Some(window) = &mut self.window {
            window.sent = window.sent.max(status.matched);
            while let Some((_, bytes)) = window.appends.pop_front_if(|it| it.0 <= status.matched) {
                window.bytes -= bytes;
            }
            if is_rejection || step.is_link_event(self.id, LinkEvent::Unreachable) {
                window.gap_end = window.sent;
            }
        }
        Ok(())
    }

    /// Checks the messages for this follower. The previous wake has `announced` that commit index.
    fn check_messages(&mut self, step: &Step<'_>, announced: u64) -> Result<(), Violation> {
        let (before, after, id) = (&step.before, &step.after, self.id);
        if step.may_hide_messages() {
            self.heartbeat_at = step.now;
            return Ok(());
        }
        let matched = self.status.matched;
        let mut knows_commit = announced == after.commit;
        for message in step.decided.iter().filter(|message| message.to == id) {
            let is_valid = match &message.body {
                Body::Heartbeat { commit, .. } => {
                    self.heartbeat_at = step.now;
                    [before.commit, after.commit].iter().any(|own| *commit == matched.min(*own))
                }
                Body::Append { prev, entries, commit } => {
                    knows_commit = true;
                    self.check_append(step, prev.index, entries)?;
                    *commit == after.commit && step.log().term_at(prev.index) == Some(prev.term)
                }
                _ => continue,
            };
            ensure!(
                step,
                is_valid && message.term == after.term,
                "sends {message:?} with {after:?} and {:?}",
                self.status
            );
        }
        if !step.is_wake() {
            return Ok(());
        }
        let silence = step.now.since(self.heartbeat_at);
        ensure!(
            step,
            silence < step.settings.heartbeat_interval,
            "has sent no heartbeat to {id} for {silence:?}"
        );
        if let Some(window) = &self.window
            && window.gap_end <= matched
            && window.sent >= after.base
            && window.has_room(step)
        {
            let sent = window.sent;
            ensure!(step, sent == after.last.index, "sends {id} no entries after {sent}");
            ensure!(step, knows_commit, "does not tell {id} of the commit {}", after.commit);
        }
        Ok(())
    }

    fn check_append(
        &mut self,
        step: &Step<'_>,
        prev: u64,
        entries: &[Entry],
    ) -> Result<(), Violation> {
        if self.status.feed == ReplicationMode::Probe {
            let expected = self.probe_at.replace(prev).unwrap_or(prev);
            ensure!(step, prev == expected, "probes {} at {prev} instead of {expected}", self.id);
        }
        let (Some(last), id) = (entries.last().map(|entry| entry.index), self.id) else {
            return Ok(());
        };
        let bytes: usize = entries.iter().map(|entry| entry.data.len()).sum();
        let is_small = entries.len() == 1 || bytes <= step.settings.raft_limits.append_bytes;
        ensure!(step, is_small, "sends {bytes} bytes in one append");
        if self.status.feed == ReplicationMode::Probe {
            let is_first = !std::mem::replace(&mut self.is_probed, true);
            ensure!(step, is_first, "probes {id} with entries again, without a rejection");
        }
        let Some(window) = &mut self.window else { return Ok(()) };
        if last <= window.sent {
            let is_lost = window.gap_end > self.status.matched;
            ensure!(step, is_lost, "resends the entries up to {last} to {id} without a reason");
            return Ok(());
        }
        ensure!(
            step,
            prev == window.sent && window.has_room(step),
            "sends {id} the entries after {prev} with {window:?}"
        );
        window.appends.push_back((last, bytes));
        window.bytes += bytes;
        window.sent = last;
        Ok(())
    }
}

impl Window {
    fn has_room(&self, step: &Step<'_>) -> bool {
        let limits = &step.settings.raft_limits;
        self.appends.len() < limits.inflight && self.bytes < limits.inflight_bytes
    }
}
