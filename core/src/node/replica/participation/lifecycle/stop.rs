//! Drains a member, when it is asked to stop or after its removal from the cluster.
//!
//! 1. A leader hands over. The driver sends the clients away, and ends their streams.
//! 2. Once the handover and the earlier writes are complete, the client port stops listening. Until
//!    then, it tells probes that the member is alive, but not ready.
//! 3. The member exits when the last connection has closed, and the last request has its response.
//!
//! The member takes part in Raft throughout, because its clients' writes need that. A client or a
//! peer may never respond. So the handover ends after an election timeout in any case, and the drain
//! after the request timeout, as in etcd.

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant};
use crate::interface::{Exit, StopCause};
use crate::node::replica::context::Context;

/// How long a removed member keeps running at least, so that its peers can learn of the commit.
const REMOVAL_GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StopState {
    /// When the member began to drain.
    since: Option<Instant>,
    /// When the member learned of its removal.
    removed_at: Option<Instant>,
    /// The first term in which the draining member has led.
    led_term: Option<u64>,
    is_handing_over: bool,
    is_port_closing: bool,
    /// Whether calls may still reach the node. A minimal driver never says so.
    pub(crate) is_port_open: bool,
}

impl StopState {
    pub(crate) const fn is_stopping(&self) -> bool {
        self.since.is_some()
    }

    pub(crate) const fn is_port_closing(&self) -> bool {
        self.is_port_closing
    }

    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let (since, timeout) = (self.since?, cx.config.election_timeout);
        let closing = (!self.is_port_closing).then(|| since + timeout / 2);
        let handover = self.is_handing_over.then(|| since + timeout);
        let grace = self.removed_at.map(|at| at + REMOVAL_GRACE);
        let times = [closing, handover, grace, Some(since + cx.request_timeout())];
        times.into_iter().flatten().filter(|at| *at > cx.now).min()
    }

    /// Records that the log or a peer has reported this member's removal.
    pub(crate) fn mark_removed(&mut self, now: Instant) {
        self.removed_at.get_or_insert(now);
        self.request(now);
    }

    pub(crate) fn request(&mut self, now: Instant) {
        self.since.get_or_insert(now);
    }

    /// Takes the first two steps. `oldest_write` is when the oldest pending write has arrived.
    pub(crate) fn drain(&mut self, cx: &mut Context, oldest_write: Option<Instant>) {
        let Some(since) = self.since else { return };
        // Members that stop together would pass the leadership round, so each hands over only once.
        let term = cx.raft.term();
        self.is_handing_over = cx.raft.leads()
            && cx.now < since + cx.config.election_timeout
            && *self.led_term.get_or_insert(term) == term
            && cx.raft.transfer(cx.now);
        let is_busy = self.is_handing_over || oldest_write.is_some_and(|at| at <= since);
        self.is_port_closing |= !is_busy || cx.now >= since + cx.config.election_timeout / 2;
    }

    /// Whether the member exits now. `has_clients` says whether a request waits for its response.
    pub(crate) fn is_complete(&self, cx: &Context, has_clients: bool) -> bool {
        if !self.is_stopping() || self.removed_at.is_some_and(|at| cx.now < at + REMOVAL_GRACE) {
            return false;
        }
        plant!(ExitWithoutDrain if !self.is_handing_over, return true);
        // The port is open until its last connection has closed. A member that has not caught up has
        // accepted nothing that it could finish, except for the backup of a survivor.
        let is_serving = if cx.ready {
            self.is_port_open || has_clients
        } else {
            self.is_port_open && cx.is_survivor()
        };
        !self.is_handing_over && !is_serving || self.is_overdue(cx)
    }

    /// Whether the drain has lasted for the request timeout.
    pub(crate) fn is_overdue(&self, cx: &Context) -> bool {
        self.since.is_some_and(|since| cx.now >= since + cx.request_timeout())
    }

    pub(crate) const fn exit(&self) -> Exit {
        let is_removed = self.removed_at.is_some();
        Exit::Stopped(if is_removed { StopCause::Removed } else { StopCause::Requested })
    }
}
