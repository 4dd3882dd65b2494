//! Derives a member's condition report from its log events.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use super::start;
use crate::base::id::MemberId;
use crate::base::member::{Member, display_name};
use crate::base::note::Note;
use crate::base::time::Now;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::condition::{Election, LeaderLoss, MemberCondition, RefusedPeer};

const MAX_ELECTIONS: usize = 8;
const MAX_REFUSED_PEERS: usize = 4;

/// The recent events that explain a member's condition.
#[derive(Clone, Debug, Default)]
pub(super) struct EventHistory {
    condition: MemberCondition,
    elections: VecDeque<Election>,
    losses: VecDeque<LeaderLoss>,
    refused: VecDeque<RefusedPeer>,
    /// The term of the last pre-vote that this member started.
    pre_vote: Option<u64>,
    /// Why this member stepped down, if it was the last leader.
    step_down_reason: Option<&'static str>,
    /// The term of the last vote request that was part of a leadership transfer.
    pub(super) transfer_term: Option<u64>,
    /// Whether this member has known a leader.
    had_leader: bool,
}

impl EventHistory {
    pub(super) fn note(&mut self, now: Now, note: &Note, local: Option<MemberId>) {
        start::update_summary(&mut self.condition.start, note, &self.condition.waits_for);
        self.record_loss(now, note);
        match note {
            Note::Campaigned { term, pre: true } => self.pre_vote = Some(*term),
            Note::QuorumLost { .. } => {
                self.step_down_reason = Some("the leader lost its quorum, and stepped down");
            }
            Note::Transferring { .. } => self.step_down_reason = Some(Election::TRANSFER),
            Note::BecameLeader { term, .. } => {
                let reason = if !self.had_leader {
                    "the member had just started"
                } else if self.pre_vote == Some(*term) {
                    "the leader did not respond"
                } else {
                    Election::TRANSFER
                };
                self.record_election(now, *term, local.unwrap_or_default(), reason);
            }
            Note::BecameFollower { term, leader: Some(leader) } => {
                let transfer = (self.transfer_term == Some(*term)).then_some(Election::TRANSFER);
                let reason = transfer.or(self.step_down_reason).unwrap_or_default();
                self.record_election(now, *term, *leader, reason);
            }
            Note::DiskFull { cause } | Note::NoFiles { cause } => {
                self.condition.disk_full.clone_from(cause);
            }
            Note::DiskRecovered => self.condition.disk_full.clear(),
            Note::Behind { cause } => self.condition.lost_data.clone_from(cause),
            Note::BroughtBack => self.condition.lost_data.clear(),
            Note::PeerRefused { cause, .. } => {
                let at = Rfc3339(now.wall.unix_nanos()).to_string();
                let refused = RefusedPeer { at, cause: cause.clone() };
                push_bounded(&mut self.refused, MAX_REFUSED_PEERS, refused);
            }
            Note::Formed | Note::Joined | Note::Ready | Note::QuorumBack => self.clear_waits(),
            _ => self.record_waits(note),
        }
    }

    fn record_election(&mut self, now: Now, term: u64, leader: MemberId, reason: &str) {
        self.clear_waits();
        self.had_leader = true;
        (self.pre_vote, self.step_down_reason) = (None, None);
        let leader = leader.to_string();
        let last = self.elections.back();
        if last.is_some_and(|last| last.term == term && last.leader == leader) {
            // The leader has led all along, and only this member had lost contact.
            self.losses.pop_back_if(|loss| loss.term == term);
            return;
        }
        let at = Rfc3339(now.wall.unix_nanos()).to_string();
        let election = Election { at, term, leader, reason: reason.into() };
        push_bounded(&mut self.elections, MAX_ELECTIONS, election);
    }

    /// Records when the last elected leader was lost, if the event says so.
    fn record_loss(&mut self, now: Now, note: &Note) {
        let lacks_quorum = match note {
            Note::Campaigned { .. } | Note::BecameFollower { leader: None, .. } => false,
            Note::QuorumLost { .. } => true,
            Note::NoQuorum { missing, .. } => !missing.is_empty(),
            _ => return,
        };
        let Some(&Election { term, .. }) = self.elections.back() else { return };
        let at = Rfc3339(now.wall.unix_nanos()).to_string();
        if self.losses.back().is_none_or(|loss| loss.term != term) {
            let loss = LeaderLoss { term, at: at.clone(), no_quorum_at: None };
            push_bounded(&mut self.losses, MAX_ELECTIONS, loss);
        }
        if let Some(loss) = self.losses.back_mut().filter(|_| lacks_quorum) {
            loss.no_quorum_at.get_or_insert(at);
        }
    }

    pub(super) fn leader_losses(&self) -> Vec<LeaderLoss> {
        self.losses.iter().cloned().collect()
    }

    fn clear_waits(&mut self) {
        self.condition.waits_for.clear();
    }

    /// Records what the member waits for, if the event says so.
    fn record_waits(&mut self, note: &Note) {
        self.condition.waits_for = match note {
            Note::WaitingToForm { missing, .. }
            | Note::FormingBlocked { missing }
            | Note::WaitingToComeLate { missing }
            | Note::WaitingToJoin { missing } => {
                missing.iter().map(|(name, reason)| format!("{name}: {reason}")).collect()
            }
            Note::WaitingForRecords { domain, missing } => {
                missing.iter().map(|line| format!("{domain} in DNS: {line}")).collect()
            }
            Note::Discovered { missing, .. } if *missing > 0 => {
                let members = if *missing == 1 { "member" } else { "members" };
                [format!("{missing} more {members} to register with the discovery service")].into()
            }
            Note::DiscoveryFailed { service, cause, .. } => [format!("{service}: {cause}")].into(),
            Note::NoQuorum { missing, .. } => {
                let describe = |member: &Member| {
                    format!(
                        "{}: it is down, is unreachable at its peer URLs, or cannot vote",
                        display_name(&member.name, member.id)
                    )
                };
                missing.iter().map(describe).collect()
            }
            _ => return,
        };
    }

    pub(super) fn condition(&self) -> MemberCondition {
        MemberCondition {
            elections: self.elections.iter().cloned().collect(),
            refused_peers: self.refused.iter().cloned().collect(),
            ..self.condition.clone()
        }
    }
}

/// Adds an item, and drops the oldest one if there are more than `limit`.
fn push_bounded<T>(items: &mut VecDeque<T>, limit: usize, item: T) {
    if items.len() == limit {
        items.pop_front();
    }
    items.push_back(item);
}
