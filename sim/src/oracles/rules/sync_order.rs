//! The `sync_order` oracle: a member acts on its state only after a sync has made that durable.
//!
//! - A message leaves only once its term is durable, and a vote or a vote request once that vote is.
//! - An acknowledgement leaves only once its entries, or the mark of its snapshot, are durable.
//! - An entry is applied only once it is durable, and a configuration change once its commit is.
//! - An entry that replaces a durable one is not durable yet.
//!
//! Any sync counts that was submitted after the change, so the oracle needs no knowledge of files.

use std::collections::VecDeque;

use quorate_core::base::id::MemberId;
use quorate_core::raft::{Body, EntryKind, Message};

use super::Violation;
use super::facts::sent;
use super::step::Step;

const NAME: &str = "sync_order";

type TermAndVote = (u64, Option<MemberId>);

#[derive(Debug, Default)]
pub(super) struct SyncOrder {
    durable: TermAndVote,
    /// The changes of term and vote that no sync has covered, each with its step.
    votes: VecDeque<(u64, TermAndVote)>,
    /// The same for the indexes of committed configuration changes.
    changes: VecDeque<(u64, u64)>,
    /// The same for the index of an installed snapshot.
    snapshot: Option<(u64, u64)>,
    /// Whether the log may have been truncated since it was last durable as a whole. Raft's durable
    /// index then ignores the writes from before.
    is_truncated: bool,
}

impl SyncOrder {
    pub(super) fn check(&mut self, step: &Step<'_>) -> Result<(), Violation> {
        self.update(step);
        let after = &step.after;
        ensure!(step, after.applied <= after.durable, "applies entries before a sync: {after:?}");
        let replaced = step.before.last;
        let term = step.member.raft.log().term_at(replaced.index);
        ensure!(
            step,
            after.durable < replaced.index
                || term == Some(replaced.term)
                || after.base >= replaced.index,
            "counts the index {} as durable, although it has just replaced that entry",
            replaced.index
        );
        if let Some(&(_, index)) = self.changes.front() {
            ensure!(
                step,
                after.applied < index,
                "applies the configuration change {index} before its commit is durable"
            );
        }
        sent(step.outputs).try_for_each(|message| self.check_message(step, message))
    }

    fn update(&mut self, step: &Step<'_>) {
        let (before, after) = (&step.before, &step.after);
        if step.state.is_none() {
            self.durable = (after.term, after.vote);
        }
        if (before.term, before.vote) != (after.term, after.vote) {
            self.votes.push_back((step.number, (after.term, after.vote)));
        }
        if step.installs_snapshot() {
            self.changes.clear();
            self.snapshot = Some((step.number, after.base));
        }
        let committed = step.entries(before.commit, after.commit);
        for change in committed.filter(|entry| entry.kind == EntryKind::ConfChange) {
            self.changes.push_back((step.number, change.index));
        }
        let synced = step.synced_step;
        while let Some((_, vote)) = self.votes.pop_front_if(|(at, _)| *at <= synced) {
            self.durable = vote;
        }
        while self.changes.pop_front_if(|(at, _)| *at <= synced).is_some() {}
        self.snapshot.take_if(|(at, _)| *at <= synced);
        self.is_truncated = after.durable < after.last.index
            && (self.is_truncated || before.last.term != after.last.term);
    }

    fn check_message(&self, step: &Step<'_>, message: &Message) -> Result<(), Violation> {
        let (term, vote) = self.durable;
        let has_voted = |id| message.term < term || (message.term, Some(id)) == (term, vote);
        let is_durable = match message.body {
            // These have the term that the candidate would campaign for.
            Body::Vote { pre: true, .. } | Body::VoteResponse { pre: true, granted: true } => true,
            Body::Vote { .. } => has_voted(step.id()),
            Body::VoteResponse { granted: true, .. } => has_voted(message.to),
            Body::Appended { index } | Body::Held { index } if message.term == step.after.term => {
                message.term <= term
                    && (index <= step.after.durable || self.is_truncated)
                    && self.snapshot.is_none_or(|(_, base)| index < base)
            }
            _ => message.term <= term,
        };
        ensure!(
            step,
            is_durable,
            "sends {message:?} before a sync; term {term}, vote {vote:?} and index {} are durable",
            step.after.durable
        );
        Ok(())
    }
}
