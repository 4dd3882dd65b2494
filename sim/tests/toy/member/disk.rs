//! The toy's startup and its log file.

use quorate_core::base::disk::{Op, OpOutput, OpResult, Ticket};
use quorate_core::base::id::ClusterId;
use quorate_core::base::note::Note;
use quorate_core::interface::Output;
use quorate_core::raft::Message;

use super::{BootPhase, FORGETS_VOTE, Role, SENDS_BEFORE_SYNC, TRUSTS_UNSYNCED_FILE, Toy, log};

impl Toy {
    pub(super) fn begin_boot(&mut self) {
        self.boot = BootPhase::Listing;
        let ticket = self.disk_ops.ticket();
        self.disk_ops.push(Op::List { path: "".into(), ticket });
    }

    pub(super) fn boot_step(&mut self, done: OpResult, out: &mut Vec<Output>) {
        match (&self.boot, done.result) {
            (BootPhase::Listing, Ok(OpOutput::Entries(entries))) => {
                let file = self.disk_ops.file();
                let ticket = self.disk_ops.ticket();
                self.file = file;
                if entries.is_empty() {
                    self.disk_ops.push(Op::Create { file, path: "log".into() });
                    self.disk_ops.push(Op::SyncDir { path: "".into(), ticket });
                    self.boot = BootPhase::Syncing(false);
                } else {
                    self.disk_ops.push(Op::Open { file, path: "log".into() });
                    self.disk_ops.push(Op::Read { path: "log".into(), ticket });
                    self.boot = BootPhase::Reading;
                }
            }
            (BootPhase::Reading, Ok(OpOutput::Bytes(bytes))) => {
                (self.term, self.vote, self.entries, self.end) = log::replay(&bytes);
                self.hard_written = (self.term, self.vote);
                self.durable = Self::last(self);
                self.written = self.durable;
                self.restored = self.durable;
                let ticket = self.disk_ops.ticket();
                if self.fault == TRUSTS_UNSYNCED_FILE {
                    return self.finish_boot(true, out);
                }
                self.disk_ops.push(Op::Truncate { file: self.file, len: self.end });
                self.disk_ops.push(Op::Sync { file: self.file, ticket });
                let ticket = self.disk_ops.ticket();
                self.disk_ops.push(Op::SyncDir { path: "".into(), ticket });
                self.boot = BootPhase::Syncing(true);
            }
            // A restart waits for two syncs. This is the first.
            (BootPhase::Syncing(true), _) if self.syncs.is_empty() => {
                self.syncs.push((Ticket(0), 0, Vec::new()));
            }
            (BootPhase::Syncing(restart), _) => {
                let restart = *restart && self.term > 0;
                self.finish_boot(restart, out);
            }
            (boot, found) => panic!("unexpected {found:?} during {boot:?}"),
        }
    }

    fn finish_boot(&mut self, restart: bool, out: &mut Vec<Output>) {
        self.syncs.clear();
        self.boot = BootPhase::Running;
        out.push(Output::Note(Note::BootDecided {
            member: self.id,
            cluster: ClusterId(1),
            restart,
        }));
        out.push(Output::Peers(self.others.clone()));
        out.push(Output::Listen { peer: Vec::new(), client: Vec::new() });
        self.reset_election();
    }

    /// Writes the new state and entries. Pending messages wait until that write is durable.
    pub(super) fn flush(&mut self, out: &mut Vec<Output>) {
        let mut bytes = Vec::new();
        if self.hard_written != (self.term, self.vote) {
            self.hard_written = (self.term, self.vote);
            if self.fault != FORGETS_VOTE {
                log::write_record(&mut bytes, self.term, 0, &self.vote.0.to_le_bytes());
            }
        }
        for entry in &self.entries[self.written as usize..] {
            log::write_record(&mut bytes, entry.term, entry.index, &entry.data);
        }
        self.written = Self::last(self);
        let messages = std::mem::take(&mut self.messages);
        if !bytes.is_empty() {
            let ticket = self.disk_ops.ticket();
            let len = bytes.len() as u64;
            self.disk_ops.push(Op::Write { file: self.file, at: self.end, bytes: bytes.into() });
            self.disk_ops.push(Op::Sync { file: self.file, ticket });
            self.end += len;
            self.syncs.push((ticket, self.written, Vec::new()));
        }
        match self.syncs.last_mut() {
            Some((_, _, held)) if self.fault != SENDS_BEFORE_SYNC => held.extend(messages),
            _ => out.extend(messages.into_iter().map(Output::Send)),
        }
    }

    pub(super) fn on_synced(&mut self, ticket: Ticket, out: &mut Vec<Output>) {
        while self.syncs.first().is_some_and(|(first, _, _)| *first <= ticket) {
            let (_, index, held): (_, _, Vec<Message>) = self.syncs.remove(0);
            self.durable = self.durable.max(index.min(Self::last(self)));
            out.extend(held.into_iter().map(Output::Send));
        }
        if self.others.is_empty()
            && matches!(self.role, Role::Candidate(_))
            && self.syncs.is_empty()
        {
            // A single member needs only its own vote, which is durable now.
            self.become_leader(out);
        }
        self.advance_commit(out);
    }
}
