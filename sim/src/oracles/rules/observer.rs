//! Follows the inputs and outputs of one process, and derives the facts that several oracles need.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_core::Node;
use quorate_core::base::corruption::CheckEvent;
use quorate_core::base::disk::{Op, Ticket};
use quorate_core::base::id::MemberId;
use quorate_core::base::note::Note;
use quorate_core::base::thresholds::{Threshold, Thresholds};
use quorate_core::base::time::{Duration, Instant};
use quorate_core::interface::{Input, LinkEvent, Output, View};
use quorate_core::node::Inspection;
use quorate_core::raft::{Body, Conf, Message};
use quorate_core::state::cluster::identity::Introduction;
use quorate_core::storage::disk_state::IDENTITY;

use super::facts::{Cause, RaftState, Received, Role, Settings, StepSummary};
use crate::environment::disk;

/// What is known about a process. During a step, the Raft state is that from before its input.
#[derive(Debug)]
pub(super) struct Observer {
    pub(super) host: usize,
    pub(super) settings: Settings,
    /// The number of the current input.
    pub(super) number: u64,
    pub(super) now: Instant,
    pub(super) cause: Cause,
    /// `None` while the process boots.
    pub(super) state: Option<RaftState>,
    pub(super) conf: Conf,
    /// The last view of the running member. Without one, the member may drop its messages.
    pub(super) view: Option<Arc<View>>,
    /// The time of the previous wake of the running member.
    pub(super) last_wake: Option<Instant>,
    /// A sync that was submitted in this step or later has completed.
    pub(super) synced_step: u64,
    /// Whether the disk is full, or was at some time since the previous wake.
    pub(super) may_be_full: bool,
    /// Whether the member has ever gone out of service.
    pub(super) may_be_ineligible: bool,
    /// Whether the process has ever found that its member has lost data.
    has_lost_data: bool,
    /// Whether such a member may still be saving its identity. It drops its messages meanwhile.
    pub(super) may_be_mute: bool,
    /// Whether it has begun to write that file, and has not renamed it yet. A failed write is retried later.
    is_saving_identity: bool,
    /// How long the disk has been busy without a break, at most, since the previous wake.
    pub(super) disk_wait: Duration,
    /// The last term in which the member has led while its disk completed nothing for an election
    /// timeout.
    pub(super) stalled_term: Option<u64>,
    /// When the disk was last idle, and when it last completed an operation.
    idle_at: Instant,
    completed_at: Instant,
    is_full: bool,
    /// The pending disk operations; a sync with the step that has submitted it.
    disk_ops: Vec<(Ticket, Option<u64>)>,
    /// The peers whose messages may be held until their incarnations are durable.
    deferred: BTreeSet<MemberId>,
    /// The peers whose boot ID may have changed since the last view.
    rebooted: BTreeSet<MemberId>,
    /// The last time at which the leader was surely heard. `None` once its connection has closed.
    sure_contact: Option<Instant>,
    /// The number of unsent messages: all, and those that are not acknowledgements.
    pub(super) unsent: (usize, usize),
    pub(super) is_opaque: bool,
}

impl Observer {
    pub(super) fn new(host: usize, settings: Settings) -> Self {
        Self {
            host,
            settings,
            number: 0,
            now: Instant::default(),
            cause: Cause::Other,
            state: None,
            conf: Conf::default(),
            view: None,
            last_wake: None,
            synced_step: 0,
            may_be_full: false,
            may_be_ineligible: false,
            has_lost_data: false,
            may_be_mute: false,
            is_saving_identity: false,
            disk_wait: Duration::ZERO,
            stalled_term: None,
            idle_at: Instant::default(),
            completed_at: Instant::default(),
            is_full: false,
            disk_ops: Vec::new(),
            deferred: BTreeSet::new(),
            rebooted: BTreeSet::new(),
            sure_contact: None,
            unsent: (0, 0),
            is_opaque: false,
        }
    }

    pub(super) fn on_input(&mut self, node: &Node, now: Instant, input: &Input) {
        self.number += 1;
        self.now = now;
        if self.is_disk_idle() {
            self.idle_at = now;
        }
        self.disk_wait = self.disk_wait.max(now.since(self.idle_at));
        if now >= self.idle_at.max(self.completed_at) + self.settings.election_timeout {
            self.stalled_term = self.state.and_then(|state| state.led_term());
        }
        self.is_opaque = self.state.is_none();
        self.cause = match input {
            Input::Wake => Cause::Wake,
            Input::Peer { message, said: intro } => node.inspect().map_or(Cause::Other, |member| {
                let is_admitted = self.is_admitted(&member, message, intro);
                Cause::Message(Received::new(message, member.raft.log(), is_admitted))
            }),
            Input::Met { peer, said: intro } => {
                self.is_known(*peer, intro);
                Cause::Other
            }
            Input::Link { peer, event } => Cause::Link(*peer, *event),
            Input::Disk(done) => {
                self.completed_at = now;
                if let Some(at) = self.disk_ops.iter().position(|(it, _)| *it == done.ticket)
                    && let (_, Some(step)) = self.disk_ops.remove(at)
                {
                    self.synced_step = self.synced_step.max(step);
                }
                self.is_opaque |= !self.deferred.is_empty();
                Cause::Other
            }
            _ => Cause::Other,
        };
    }

    /// Whether the member surely accepts a message at once.
    fn is_admitted(
        &mut self,
        member: &Inspection,
        message: &Message,
        intro: &Introduction,
    ) -> bool {
        let from = message.from;
        if member.cluster.removed.contains(&from) {
            return false;
        }
        if self.view.as_ref().is_none_or(|view| !view.peers.contains_key(&from)) {
            self.deferred.insert(from);
        }
        let is_same_cluster = member.cluster.nonce.zip(intro.nonce).is_none_or(|(a, b)| a == b);
        self.is_known(from, intro) && is_same_cluster && message.to == member.raft.id()
    }

    /// Whether a peer has the incarnation and the boot ID that the member has on record.
    fn is_known(&mut self, peer: MemberId, intro: &Introduction) -> bool {
        let record = self.view.as_ref().and_then(|view| view.peers.get(&peer));
        let is_same = record.is_some_and(|record| {
            intro.incarnation == Some(record.incarnation)
                && intro.boots.is_some_and(|boots| boots.last() == record.past.boot)
        });
        if !is_same {
            self.rebooted.insert(peer);
        }
        !self.rebooted.contains(&peer)
    }

    /// Allows the member to ignore the input, if that is an empty append after a gap, and the member
    /// may be waiting for a checkpoint. Returns whether that is so.
    ///
    /// Call it after the step, because backpressure may begin in it.
    pub(super) fn allow_ignored_append(&mut self, node: &Node) -> bool {
        if let Cause::Message(message) = &mut self.cause
            && let Body::Append { prev, .. } = message.body
            && message.is_certain
            && self.state.is_some_and(|before| prev.index > before.last.index)
            && Thresholds::of_node(node).marked().any(|it| it == Threshold::UnsavedBytes)
        {
            message.is_certain = false;
            return true;
        }
        false
    }

    pub(super) fn on_outputs(&mut self, outputs: &[Output]) {
        for output in outputs {
            match output {
                Output::Disk(op) => {
                    let sync = matches!(op, Op::Sync { .. }).then_some(self.number);
                    match op {
                        Op::Create { path, .. } if path.starts_with(IDENTITY) => {
                            self.is_saving_identity = true;
                            self.may_be_mute |= self.has_lost_data;
                        }
                        Op::Rename { to, .. } if **to == *IDENTITY => {
                            self.is_saving_identity = false;
                        }
                        _ => {}
                    }
                    self.disk_ops.extend(disk::ticket(op).map(|ticket| (ticket, sync)));
                }
                // Only the view of a running member has boot IDs.
                Output::Publish(view) if view.said.boots.is_some() => {
                    self.deferred.retain(|peer| {
                        !view.peers.contains_key(peer) && !view.cluster.removed.contains(peer)
                    });
                    self.rebooted.clear();
                    self.view = Some(Arc::clone(view));
                }
                Output::Note(Note::DiskFull { .. } | Note::NoFiles { .. }) => {
                    (self.is_full, self.may_be_full) = (true, true);
                }
                Output::Note(Note::DiskRecovered) => self.is_full = false,
                Output::Note(Note::Behind { .. }) => {
                    (self.is_opaque, self.has_lost_data, self.may_be_mute) = (true, true, true);
                }
                Output::Note(Note::NewestLogWins { .. }) => self.is_opaque = true,
                Output::Note(Note::CorruptionCheck(CheckEvent::OutOfService { .. })) => {
                    self.may_be_ineligible = true;
                }
                _ => {}
            }
        }
    }

    pub(super) fn finish_step(&mut self, node: &Node, step: StepSummary) {
        if step.closes_leader {
            self.sure_contact = None;
        }
        if step.hears_leader {
            self.sure_contact = Some(self.now);
        }
        if let Some(member) = node.inspect().filter(|_| step.changes_conf) {
            self.conf = member.raft.conf().clone();
        }
        if self.is_wake() {
            self.last_wake = Some(self.now);
            self.may_be_full = self.is_full;
            self.disk_wait = Duration::ZERO;
        }
        self.may_be_mute &= self.is_saving_identity || !self.is_disk_idle();
        self.state = Some(step.after);
        self.unsent = step.unsent;
    }

    #[inline]
    pub(super) const fn is_wake(&self) -> bool {
        matches!(self.cause, Cause::Wake)
    }

    /// Whether the input is this event of the link to `peer`.
    #[inline]
    pub(super) fn is_link_event(&self, peer: MemberId, event: LinkEvent) -> bool {
        matches!(self.cause, Cause::Link(from, actual) if (from, actual) == (peer, event))
    }

    /// Whether no write is pending, or waits for space.
    pub(super) const fn is_disk_idle(&self) -> bool {
        self.disk_ops.is_empty() && !self.may_be_full
    }

    /// Whether the member surely leads, or has heard its leader within the election timeout.
    #[inline]
    pub(super) fn has_lease(&self) -> bool {
        let is_recent =
            self.sure_contact.is_some_and(|at| self.now < at + self.settings.election_timeout);
        self.state.is_some_and(|it| it.role == Role::Leader || it.leader.is_some() && is_recent)
    }
}
