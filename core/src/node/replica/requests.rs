//! Client requests to a running member.

use super::clients::EntryDraft;
use super::reads::ReadKind;
use super::{Replica, request_timeout};
use crate::base::id::ClientId;
use crate::base::time::{Duration, Now};
use crate::interface::{Confirmation, Effects, Request as Asked, RequestFailure, Response};
use crate::state::cluster::record::MEMBERS_DIR;
use crate::state::entry::command::ZeroFields;
use crate::state::v2::store::{Command, Expiry, Verb, Watch, WatchStart};

/// How long to wait for a quorum to confirm something. It must be shorter than the client's own
/// timeout.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

impl Replica {
    /// Handles a client's request.
    pub(crate) fn handle_request(&mut self, now: Now, client: ClientId, request: Asked) {
        match request {
            Asked::Keys(_) if self.stop.is_stopping() => {
                self.reply(client, Response::Failed(RequestFailure::Stopping), true);
            }
            Asked::Keys(_)
                if !self.clients.has_capacity(&self.config.bounds)
                    || self.reads.len() >= self.config.bounds.requests =>
            {
                self.reject_overload(client);
            }
            Asked::Keys(command) if self.starves_v3(&command) => {
                self.reply(client, Response::Failed(RequestFailure::StoreFull), true);
            }
            Asked::Keys(command)
                if !self.quota.admits(
                    self.state.store.as_image(),
                    self.state.keys.as_image().bytes(),
                    &command,
                ) =>
            {
                self.reply(client, Response::Failed(RequestFailure::StoreFull), true);
            }
            Asked::Keys(command)
                if planted!(ReadWithoutQuorum)
                    && command.verb == Verb::Get
                    && self.raft.leads() =>
            {
                let result = self.state.store.as_image().read(&command.path, command.recursive);
                self.reply(client, Response::Keys { result, stamp: self.stamp() }, true);
            }
            Asked::Keys(command) if command.verb == Verb::Get && self.uses_read_index() => {
                self.reads.add(now.mono, client, ReadKind::Key(command));
            }
            Asked::Keys(command) => {
                let id = self.clients.next_request_id();
                let time = match command.expiry {
                    // The leader needs this time to count the time to live by its own clock.
                    Expiry::After(_) => self.expiry.clock.at(now.mono).unix_nanos(),
                    Expiry::Never | Expiry::At(_) => 0,
                };
                let data = Command { id, time, ..command }.encode_with(ZeroFields::Omitted);
                let timeout = request_timeout(&self.config);
                self.clients.add(
                    id,
                    client,
                    EntryDraft { data, has_ttl: time != 0 },
                    now.mono,
                    timeout,
                );
            }
            Asked::Watch(watch) => self.start_watch(client, &watch),
            Asked::Members(request) => self.queue_change(now, client, request),
            Asked::Progress => {
                let progress = self.progress().map(alloc::boxed::Box::new);
                self.reply(client, Response::Progress(progress), true);
            }
            Asked::Confirm => self.confirm_members(now, client),
            Asked::V3(ask) => self.handle_v3(now, client, *ask),
        }
    }

    /// Whether a write that needs no login would take space that the users of the v3 API need.
    fn starves_v3(&self, command: &Command) -> bool {
        let state = &self.state;
        let (store, v3_bytes) = (state.store.as_image(), state.keys.as_image().bytes());
        state.users.as_image().enabled()
            && state.auth.allows_guest_write(&command.path)
            && !self.quota.leaves_room_for_v3(store, v3_bytes, command)
    }

    /// Has a quorum confirm what this member knows of the membership. It proposes a read through
    /// the log. Once that is applied here, so is everything that was committed before.
    fn confirm_members(&mut self, now: Now, client: ClientId) {
        if self.state.cluster.nonce.is_none() && self.is_mixed() {
            return self.reply(client, Response::Confirmed(Confirmation::Mixed), true);
        }
        if self.stop.is_stopping() {
            return self.reply(client, Response::Failed(RequestFailure::Stopping), true);
        }
        if !self.clients.has_capacity(&self.config.bounds) {
            return self.reject_overload(client);
        }
        let id = self.clients.next_request_id();
        let data = Command { id, ..Command::new(Verb::Get, MEMBERS_DIR) }.encode();
        self.clients.add(id, client, data, now.mono, CONFIRM_TIMEOUT);
        self.clients.mark_barrier(id);
    }

    /// Refuses a client, because too many others wait.
    pub(super) fn reject_overload(&mut self, client: ClientId) {
        self.bounds_reached.requests = true;
        self.reply(client, Response::Failed(RequestFailure::TooManyRequests), true);
    }

    /// Begins a watch.
    fn start_watch(&mut self, client: ClientId, start_watch: &Watch) {
        if !self.state.has_watch_capacity() {
            self.reply(client, Response::Failed(RequestFailure::TooManyRequests), true);
            return;
        }
        let stamp = self.stamp();
        match self.state.watch(client, start_watch) {
            Ok(begun) => {
                self.reply(client, Response::Watching { stamp }, false);
                if let WatchStart::Found(event) = begun {
                    self.reply(client, Response::Event((*event).clone()), !start_watch.stream);
                }
            }
            Err(error) => self.reply(client, Response::WatchRefused(error), true),
        }
    }

    /// Forgets a client that is gone.
    pub(crate) fn cancel_client(&mut self, client: ClientId) {
        self.state.unwatch(client);
        self.clients.cancel(client);
        self.conf_changes.cancel(client);
    }

    /// Answers all waiting clients, because the member stops.
    pub(super) fn reject_clients(&mut self, fx: &mut Effects<'_>) {
        while let Some(request) = self.clients.take_any() {
            self.reply(request.client, Response::Failed(RequestFailure::Stopping), true);
        }
        self.reject_reads();
        self.reject_v3();
        while let Some(client) = self.conf_changes.take_any() {
            self.reply(client, Response::Failed(RequestFailure::Stopping), true);
        }
        self.state.close_watches(&mut self.replies);
        fx.out.append(&mut self.replies);
    }
}
