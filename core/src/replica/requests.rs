//! Client requests to a running member.

use super::clients::Draft;
use super::reads::What;
use super::{Replica, request_timeout};
use crate::base::id::ClientId;
use crate::base::time::{Duration, Now};
use crate::cluster::record::MEMBERS;
use crate::entry::command::Zeros;
use crate::interface::{Confirmed, Effects, Failure, Request as Asked, Response};
use crate::store::{Begun, Command, Expiry, Verb, Watch};

/// How long to wait for a quorum to confirm something. It must be shorter than the client's own
/// timeout.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

impl Replica {
    /// Handles a client's request.
    pub(crate) fn take_request(&mut self, now: Now, client: ClientId, asked: Asked) {
        match asked {
            Asked::Keys(_) if self.stop.is_stopping() => {
                self.reply(client, Response::Failed(Failure::Stopping), true);
            }
            Asked::Keys(_)
                if !self.clients.has_room(&self.config.bounds)
                    || self.reads.len() >= self.config.bounds.requests =>
            {
                self.refuse_one_more(client);
            }
            Asked::Keys(keys) if self.crowds_out_v3(&keys) => {
                self.reply(client, Response::Failed(Failure::StoreFull), true);
            }
            Asked::Keys(keys)
                if !self.quota.admits(
                    self.state.store.as_image(),
                    self.state.keys.as_image().bytes(),
                    &keys,
                ) =>
            {
                self.reply(client, Response::Failed(Failure::StoreFull), true);
            }
            Asked::Keys(keys)
                if planted!(ReadWithoutQuorum) && keys.verb == Verb::Get && self.raft.leads() =>
            {
                let result = self.state.store.as_image().read(&keys.path, keys.recursive);
                self.reply(client, Response::Keys { result, stamp: self.stamp() }, true);
            }
            Asked::Keys(keys) if keys.verb == Verb::Get && self.reads_by_index() => {
                self.reads.add(now.mono, client, What::Key(keys));
            }
            Asked::Keys(keys) => {
                let id = self.clients.fresh_id();
                let time = match keys.expiry {
                    // The leader needs this time to count the time to live by its own clock.
                    Expiry::After(_) => self.expiry.clock.at(now.mono).unix_nanos(),
                    Expiry::Never | Expiry::At(_) => 0,
                };
                let data = Command { id, time, ..keys }.encode_with(Zeros::LeftOut);
                let timeout = request_timeout(&self.config);
                self.clients.add(id, client, Draft { data, expires: time != 0 }, now.mono, timeout);
            }
            Asked::Watch(watch) => self.watch(client, &watch),
            Asked::Members(asked) => self.queue_change(now, client, asked),
            Asked::Progress => {
                let progress = self.progress().map(alloc::boxed::Box::new);
                self.reply(client, Response::Progress(progress), true);
            }
            Asked::Confirm => self.confirm(now, client),
            Asked::V3(ask) => self.take_v3(now, client, *ask),
        }
    }

    /// Whether a write that needs no login would take space that the users of the v3 API need.
    fn crowds_out_v3(&self, command: &Command) -> bool {
        let state = &self.state;
        let (store, besides) = (state.store.as_image(), state.keys.as_image().bytes());
        state.users.as_image().enabled()
            && state.auth.lets_guests_write(&command.path)
            && !self.quota.leaves_room_for_v3(store, besides, command)
    }

    /// Has a quorum confirm what this member knows of the membership. It proposes a read through
    /// the log. Once that is applied here, so is everything that was committed before.
    fn confirm(&mut self, now: Now, client: ClientId) {
        if self.state.cluster.nonce.is_none() && self.is_mixed() {
            return self.reply(client, Response::Confirmed(Confirmed::Mixed), true);
        }
        if self.stop.is_stopping() {
            return self.reply(client, Response::Failed(Failure::Stopping), true);
        }
        if !self.clients.has_room(&self.config.bounds) {
            return self.refuse_one_more(client);
        }
        let id = self.clients.fresh_id();
        let data = Command { id, ..Command::new(Verb::Get, MEMBERS) }.encode();
        self.clients.add(id, client, data, now.mono, CONFIRM_TIMEOUT);
        self.clients.confirms(id);
    }

    /// Refuses a client, because too many others wait.
    pub(super) fn refuse_one_more(&mut self, client: ClientId) {
        self.reached.requests = true;
        self.reply(client, Response::Failed(Failure::TooManyRequests), true);
    }

    /// Begins a watch.
    fn watch(&mut self, client: ClientId, watch: &Watch) {
        if !self.state.takes_watchers() {
            self.reply(client, Response::Failed(Failure::TooManyRequests), true);
            return;
        }
        let stamp = self.stamp();
        match self.state.watch(client, watch) {
            Ok(begun) => {
                self.reply(client, Response::Watching { stamp }, false);
                if let Begun::Found(event) = begun {
                    self.reply(client, Response::Event((*event).clone()), !watch.stream);
                }
            }
            Err(error) => self.reply(client, Response::WatchRefused(error), true),
        }
    }

    /// Forgets a client that is gone.
    pub(crate) fn forget_client(&mut self, client: ClientId) {
        self.state.unwatch(client);
        self.clients.gone(client);
        self.changes.gone(client);
    }

    /// Answers all waiting clients, because the member stops.
    pub(super) fn dismiss_clients(&mut self, fx: &mut Effects<'_>) {
        while let Some(waiting) = self.clients.take_any() {
            self.reply(waiting.client, Response::Failed(Failure::Stopping), true);
        }
        self.dismiss_reads();
        self.dismiss_v3();
        while let Some(client) = self.changes.take_any() {
            self.reply(client, Response::Failed(Failure::Stopping), true);
        }
        self.state.end_watches(&mut self.replies);
        fx.out.append(&mut self.replies);
    }
}
