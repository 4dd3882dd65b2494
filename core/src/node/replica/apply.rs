//! Applies committed entries.
//!
//! Entries are applied in the order of the log, once they are committed and durable here. Each has
//! the same effect on every member. Only the member that proposed it has a client to answer.

use alloc::format;
use alloc::sync::Arc;

use bytes::Bytes;

use super::Replica;
use super::promote::UNAPPROVED;
use crate::base::error::Refusal;
use crate::base::note::Note;
use crate::base::time::Now;
use crate::interface::{Confirmation, Effects, Exit, RequestFailure, Response};
use crate::raft::{Entry, EntryKind};
use crate::state::cluster::record::WriteEffect;
use crate::state::entry::conf_change::ConfChange;
use crate::state::entry::request::EntryRequest;
use crate::state::v2::store::{Command, Verb};

impl Replica {
    /// Applies everything that can be applied.
    pub(super) fn apply_all(&mut self, now: Now, fx: &mut Effects<'_>) {
        while self.exit.is_none() && self.apply_batch(now, fx) {}
    }

    /// Applies some of the entries that can be applied. Returns whether there were any.
    pub(super) fn apply_batch(&mut self, now: Now, fx: &mut Effects<'_>) -> bool {
        let entries = self.raft.to_apply(self.config.bounds.apply_bytes);
        let Some(last) = entries.last().map(Entry::id) else { return false };
        for entry in entries {
            self.raft.applied(entry.index);
            self.state.term = entry.term;
            self.apply_entry(entry, now, fx);
            if self.exit.is_some() {
                return true;
            }
        }
        self.bounds_reached.apply_bytes |= self.raft.has_to_apply();
        self.view_dirty = true;
        fx.note(Note::Applied { last, store_index: self.state.store.as_image().index() });
        true
    }

    fn apply_entry(&mut self, entry: Entry, now: Now, fx: &mut Effects<'_>) {
        match entry.kind {
            // The no-op of a new leader, or a refused change.
            EntryKind::Normal if entry.data.is_empty() => {}
            // Before the switch, only members of etcd write requests of the v3 API.
            EntryKind::Normal if !self.state.has_v3 => match Command::decode(&entry.data) {
                Ok(command) => self.apply_command(now, &command, fx),
                Err(error) => self.fail_apply(entry.index, &format!("{error}")),
            },
            EntryKind::Normal => match EntryRequest::decode(&entry.data) {
                Ok(EntryRequest::V2(command)) => self.apply_command(now, &command, fx),
                Ok(EntryRequest::V3(request)) => self.apply_v3(now.mono, request),
                Err(error) => self.fail_apply(entry.index, &format!("{error}")),
            },
            EntryKind::ConfChange => match ConfChange::decode(entry.data) {
                Ok(change) => self.apply_conf_change(&change, now, fx),
                Err(error) => self.fail_apply(entry.index, &format!("{error}")),
            },
        }
    }

    /// Ends the process, because an entry cannot be carried out. If the entry were skipped, this
    /// member would differ from the others, and nobody would notice.
    fn fail_apply(&mut self, index: u64, cause: &str) {
        let refusal = Refusal::new(format!("cannot apply entry {index} of the log: {cause}"))
            .hint("only requests of the v2 API can be applied; no later entry was applied")
            .hint("check whether a client has written with the v3 API");
        self.exit = Some(Exit::Fault(refusal));
    }

    fn apply_command(&mut self, now: Now, command: &Command, fx: &mut Effects<'_>) {
        let clock = command.clock_news();
        if let Some(update) = clock {
            self.apply_clock_update(now.mono, update);
        }
        match command.verb {
            Verb::Quorate if clock.is_some() => return,
            Verb::Quorate => {
                self.apply_enable_v3(command);
                return self.apply_nonce(command, fx);
            }
            Verb::Unknown => {
                return self
                    .complete_request(command.id, Response::Failed(RequestFailure::UnknownMethod));
            }
            _ => {}
        }
        let meaning = match command.verb {
            Verb::Put => self.state.cluster.meaning(&command.path),
            _ => WriteEffect::None,
        };
        if meaning == WriteEffect::Stale {
            return;
        }
        let applied = self.state.apply(command, &mut self.replies);
        if applied.result.as_ref().is_some_and(Result::is_ok) {
            self.apply_cluster_record(&meaning, (now, command.id), &command.value, fx);
        }
        if let Some(result) = applied.result {
            let stamp = self.stamp();
            self.complete_request(command.id, Response::Keys { result, stamp });
        }
    }

    /// Does what a write to the cluster's own records requires beyond the write.
    fn apply_cluster_record(
        &mut self,
        meaning: &WriteEffect,
        (now, id): (Now, u64),
        value: &Bytes,
        fx: &mut Effects<'_>,
    ) {
        match *meaning {
            WriteEffect::Published(member) => {
                let cluster = Arc::make_mut(&mut self.state.cluster);
                cluster.publish(member, value);
                let name = cluster.members.get(&member).map(|m| m.name.clone());
                if self.is_new_entry() {
                    fx.note(Note::Published { member, name: name.unwrap_or_default() });
                }
                if self.background.confirm_publication(id) {
                    // An entry that this member has proposed since its start has come back. So it
                    // has applied everything that was committed before.
                    if !core::mem::replace(&mut self.ready, true) {
                        fx.note(Note::Ready);
                        self.check_advertised(fx);
                        self.compare_flags(true, fx);
                    }
                    self.mark_restored(now.mono, fx);
                }
            }
            WriteEffect::Version => {
                let version = alloc::string::String::from_utf8_lossy(value).into_owned();
                Arc::make_mut(&mut self.state.cluster).version = Some(version.clone());
                if self.is_new_entry() {
                    fx.note(Note::ClusterVersion { version });
                }
            }
            WriteEffect::Stale | WriteEffect::None => {}
        }
    }

    fn apply_conf_change(&mut self, change: &ConfChange, now: Now, fx: &mut Effects<'_>) {
        match Arc::make_mut(&mut self.state.cluster).apply_change(change, &mut self.state.store) {
            Ok(applied) => {
                let replies = &mut self.replies;
                applied.writes.iter().for_each(|write| self.state.notify(write, replies));
                applied.raft.into_iter().for_each(|change| self.raft.change_conf(change));
                self.complete_change(change.id, Ok(()));
                if self.state.cluster.removed.contains(&self.owner.member) {
                    self.stop.mark_removed(now.mono);
                }
            }
            Err(refused) => {
                self.complete_change(change.id, Err(&refused));
                if self.is_new_entry() && change.node != UNAPPROVED {
                    let cause = format!("{refused}");
                    fx.note(Note::ChangeRefused { member: change.node, cause });
                }
            }
        }
    }

    /// Answers the client that waits here for the request, if there is one.
    pub(super) fn complete_request(&mut self, id: u64, response: Response) {
        if let Some(request) = self.clients.take(id) {
            let confirmed = Response::Confirmed(Confirmation::Quorum);
            let response = if request.is_barrier { confirmed } else { response };
            self.reply(request.client, response, true);
        }
    }
}
