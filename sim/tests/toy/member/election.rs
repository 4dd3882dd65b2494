//! The toy's Raft: elections and log replication.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::base::id::{LogId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::Duration;
use quorate_core::interface::Output;
use quorate_core::raft::{Body, Entry, EntryKind, Message};

use super::{
    COMMITS_ALONE, IGNORES_GAPS, LEADS_WITHOUT_MAJORITY, NEVER_CAMPAIGNS_AGAIN, Progress,
    RENUMBERS_ENTRIES, Role, Toy, VOTES_FOR_SHORT_LOGS, VOTES_TWICE,
};

impl Toy {
    pub(super) fn reset_election(&mut self) {
        let timeout = self.config.election_timeout.as_nanos() as u64;
        let wait = timeout + self.random(timeout);
        self.election_at = self.now + Duration::from_nanos(wait);
    }

    fn send(&mut self, to: MemberId, body: Body) {
        self.messages.push(Message { from: self.id, to, term: self.term, body });
    }

    pub(super) fn tick(&mut self, out: &mut Vec<Output>) {
        if matches!(self.role, Role::Leader(_)) {
            let position = (Self::last(self), self.commit);
            let due = self.now >= self.heartbeat_at;
            if due {
                self.heartbeat_at = self.now + self.config.heartbeat_interval;
            }
            if due || self.sent != position {
                self.sent = position;
                self.replicate();
            }
        } else if self.now >= self.election_at {
            self.campaign(out);
        }
        self.flush(out);
    }

    fn campaign(&mut self, out: &mut Vec<Output>) {
        self.reset_election();
        self.elections += 1;
        if self.fault == NEVER_CAMPAIGNS_AGAIN && (self.elections > 2 || self.commit > 0) {
            return;
        }
        self.term += 1;
        self.vote = self.id;
        self.leader = MemberId(0);
        self.role = Role::Candidate(vec![self.id]);
        let last = self.log_id(Self::last(self));
        for to in self.others.clone() {
            self.send(to.id, Body::Vote { pre: false, last, transfer: false });
        }
        if self.fault == LEADS_WITHOUT_MAJORITY {
            self.become_leader(out);
        }
    }

    pub(super) fn become_leader(&mut self, out: &mut Vec<Output>) {
        let last = self.log_id(Self::last(self));
        out.push(Output::Note(Note::BecameLeader { term: self.term, last }));
        let progress = Progress { next: last.index + 1, matched: 0 };
        let all = self.others.iter().map(|p| (p.id, progress)).collect::<BTreeMap<_, _>>();
        self.role = Role::Leader(all);
        self.leader = self.id;
        self.heartbeat_at = self.now;
        let data = Bytes::new();
        self.propose(vec![Entry { term: 0, index: 0, kind: EntryKind::Normal, data }]);
    }

    fn become_follower(&mut self, term: u64, leader: MemberId, out: &mut Vec<Output>) {
        if term > self.term {
            self.term = term;
            self.vote = MemberId(0);
        } else if leader == self.leader && matches!(self.role, Role::Follower) {
            return;
        }
        self.leader = leader;
        if matches!(self.role, Role::Leader(_)) {
            self.reset_election();
        }
        self.role = Role::Follower;
        let leader = (leader.0 != 0).then_some(leader);
        out.push(Output::Note(Note::BecameFollower { term: self.term, leader }));
    }

    pub(super) fn propose(&mut self, entries: Vec<Entry>) {
        if matches!(self.role, Role::Leader(_)) {
            for entry in entries {
                self.entries.push(Entry { term: self.term, index: Self::last(self) + 1, ..entry });
            }
        } else if self.leader.0 != 0 {
            let body = Body::Propose { entries };
            self.messages.push(Message { from: self.id, to: self.leader, term: 0, body });
        }
    }

    fn replicate(&mut self) {
        let Role::Leader(all) = &self.role else { return };
        for (to, progress) in all.clone() {
            let prev = self.log_id(progress.next - 1);
            let from = progress.next as usize - 1;
            let to_index = self.entries.len().min(from + 20);
            let mut entries = self.entries[from..to_index].to_vec();
            if self.fault == RENUMBERS_ENTRIES && self.config.name == "m1" && to.0 % 2 == 0 {
                for entry in &mut entries {
                    entry.data = Bytes::new();
                }
            }
            self.send(to, Body::Append { prev, entries, commit: self.commit });
        }
    }

    pub(super) fn step(&mut self, message: Message, out: &mut Vec<Output>) {
        let from = message.from;
        if let Body::Propose { entries } = message.body {
            if matches!(self.role, Role::Leader(_)) {
                self.propose(entries);
            }
            return;
        }
        if message.term > self.term {
            let leads = matches!(message.body, Body::Append { .. });
            self.become_follower(message.term, if leads { from } else { MemberId(0) }, out);
        } else if message.term < self.term {
            self.send(from, Body::VoteResponse { pre: false, granted: false });
            return;
        }
        match message.body {
            Body::Vote { last, .. } => self.handle_vote(from, last),
            Body::VoteResponse { granted: true, .. } => self.handle_vote_response(from, out),
            Body::Append { prev, entries, commit } => {
                self.become_follower(message.term, from, out);
                self.reset_election();
                self.handle_append(from, prev, entries, commit, out);
            }
            Body::Appended { index } => self.handle_append_response(from, index, out),
            Body::AppendRejected { hint, .. } => {
                if let Role::Leader(all) = &mut self.role
                    && let Some(progress) = all.get_mut(&from)
                {
                    progress.next = (hint.index + 1).clamp(progress.matched + 1, progress.next);
                }
            }
            _ => {}
        }
    }

    fn handle_vote(&mut self, from: MemberId, last: LogId) {
        let own_last = self.log_id(Self::last(self));
        let can_vote = self.vote.0 == 0 || self.vote == from || self.fault == VOTES_TWICE;
        let up_to_date = (last.term, last.index) >= (own_last.term, own_last.index);
        let granted = can_vote && (up_to_date || self.fault == VOTES_FOR_SHORT_LOGS);
        if granted {
            self.vote = from;
            self.reset_election();
        }
        self.send(from, Body::VoteResponse { pre: false, granted });
    }

    fn handle_vote_response(&mut self, from: MemberId, out: &mut Vec<Output>) {
        let majority = self.others.len().div_ceil(2) + 1;
        let Role::Candidate(votes) = &mut self.role else { return };
        if !votes.contains(&from) {
            votes.push(from);
        }
        if votes.len() >= majority {
            self.become_leader(out);
        }
    }

    fn handle_append(
        &mut self,
        from: MemberId,
        prev: LogId,
        entries: Vec<Entry>,
        commit: u64,
        out: &mut Vec<Output>,
    ) {
        let matches = prev.index <= Self::last(self) && self.term_at(prev.index) == prev.term;
        let ignored = self.fault == IGNORES_GAPS && prev.index <= Self::last(self);
        if !matches && !ignored {
            let hint = Self::last(self).min(prev.index.saturating_sub(1));
            let hint = LogId { term: 0, index: hint };
            self.send(from, Body::AppendRejected { index: prev.index, hint });
            return;
        }
        let index = prev.index + entries.len() as u64;
        for entry in entries {
            if self.term_at(entry.index) != entry.term {
                self.entries.truncate(entry.index as usize - 1);
                self.durable = self.durable.min(entry.index - 1);
                self.written = self.written.min(entry.index - 1);
                self.entries.push(entry);
            }
        }
        self.send(from, Body::Appended { index });
        self.commit = self.commit.max(commit.min(index));
        self.apply(out);
    }

    fn handle_append_response(&mut self, from: MemberId, index: u64, out: &mut Vec<Output>) {
        if let Role::Leader(all) = &mut self.role
            && let Some(progress) = all.get_mut(&from)
        {
            progress.matched = progress.matched.max(index);
            progress.next = progress.next.max(index + 1);
        }
        self.advance_commit(out);
    }

    /// Commits the entries that a majority holds, if the last of them has the current term.
    pub(super) fn advance_commit(&mut self, out: &mut Vec<Output>) {
        let Role::Leader(all) = &self.role else { return };
        let mut matched: Vec<u64> = all.values().map(|p| p.matched).collect();
        matched.push(self.durable);
        matched.sort_unstable();
        let mut index = matched[(matched.len() - 1) / 2];
        if self.fault == COMMITS_ALONE {
            index = self.durable;
        }
        if index > self.commit && self.term_at(index) == self.term {
            self.commit = index;
            self.apply(out);
        }
    }
}
