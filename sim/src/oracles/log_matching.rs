//! The `log_matching` oracle: two logs with an entry of the same index and term agree up to there.
//!
//! It is enough to check that an index and term always come with the same data and the same term
//! before them. The rest follows by induction.

use quorate_core::base::id::LogId;
use quorate_core::raft::{Body, Entry, Message};

use super::Violation;
use super::committed_log::entry_digest;
use crate::environment::machine::Machine;

const NAME: &str = "log_matching";

/// The entries seen so far, by index and term.
#[derive(Debug, Default)]
pub struct LogMatching {
    /// By index; nearly always there is one term.
    seen: Vec<Vec<SeenEntry>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SeenEntry {
    term: u64,
    digest: u64,
    before: u64,
}

impl LogMatching {
    /// Checks a message that a member sends.
    ///
    /// # Errors
    /// If it carries or acknowledges an entry that differs from what was seen at its position.
    pub fn on_send<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        message: &Message,
    ) -> Result<(), Violation> {
        match &message.body {
            Body::Append { prev, entries, .. } => self.on_append(node, *prev, entries),
            Body::Appended { index } | Body::Held { index } => {
                self.check_ack(node, machine, *index)
            }
            _ => Ok(()),
        }
    }

    fn check_ack<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        index: u64,
    ) -> Result<(), Violation> {
        let base = machine.base();
        let before = index.checked_sub(1).and_then(|before| {
            if before == base.index { Some(base.term) } else { Some(machine.entry(before)?.term) }
        });
        match (machine.entry(index), before) {
            (Some(entry), Some(before)) => self.check_entry(node, entry, before),
            _ => Ok(()),
        }
    }

    pub(super) fn on_append(
        &mut self,
        node: usize,
        prev: LogId,
        entries: &[Entry],
    ) -> Result<(), Violation> {
        let mut before = prev;
        for entry in entries {
            if entry.index != before.index + 1 || entry.term < before.term {
                let detail = format!("an entry of term {} is sent after {before:?}", entry.term);
                return Err(Violation::safety(NAME, node, detail).at(entry.index));
            }
            self.check_entry(node, entry, before.term)?;
            before = entry.id();
        }
        Ok(())
    }

    /// Compares the whole log of a member.
    ///
    /// # Errors
    /// If an entry differs from what was seen at its position.
    pub fn check_log<M: Machine>(&mut self, node: usize, machine: &M) -> Result<(), Violation> {
        let mut before = machine.base();
        for index in before.index + 1..=machine.last().index {
            let Some(entry) = machine.entry(index) else {
                let detail = "the entry is missing in the log".to_owned();
                return Err(Violation::safety(NAME, node, detail).at(index));
            };
            self.check_entry(node, entry, before.term)?;
            before = entry.id();
        }
        Ok(())
    }

    fn check_entry(&mut self, node: usize, entry: &Entry, before: u64) -> Result<(), Violation> {
        let new = SeenEntry { term: entry.term, digest: entry_digest(entry), before };
        let at = entry.index as usize;
        if self.seen.len() <= at {
            self.seen.resize(at + 1, Vec::new());
        }
        let Some(first) = self.seen[at].iter().find(|first| first.term == entry.term) else {
            self.seen[at].push(new);
            return Ok(());
        };
        if *first == new {
            return Ok(());
        }
        let detail =
            format!("the entry of term {} is {new:x?} here and {first:x?} elsewhere", entry.term);
        Err(Violation::safety(NAME, node, detail).at(entry.index))
    }
}
