//! The watches of the v2 API. Those of the v3 API read the published view instead, and so do most polls for
//! a past event.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::base::id::ClientId;
use crate::base::redact::Redact as _;
use crate::interface::{Output, RequestFailure, Response};
use crate::node::replica::context::Context;
use crate::state::entry::redactor::Redactor;
use crate::state::v2::store::{StoreChange, StoreEvent, Watch, WatchHub, WatchStart};

/// The most concurrent watchers; more are refused.
const MAX_WATCHERS: usize = 100_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Watches(WatchHub<ClientId>);

impl Watches {
    pub(crate) fn start(&mut self, cx: &mut Context, client: ClientId, watch: &Watch) {
        if self.0.len() >= MAX_WATCHERS {
            return cx.fail(client, RequestFailure::TooManyRequests);
        }
        let start = match self.0.register(client, watch, cx.state.store.as_image().history()) {
            Ok(start) => start,
            Err(error) => return cx.reply(client, Response::WatchRefused(error)),
        };
        let response = Box::new(Response::Watching { stamp: cx.index_stamp() });
        cx.replies.push(Output::Reply { id: client, response, last: false });
        if let WatchStart::Found(event) = start {
            let response = Box::new(Response::Event((*event).clone()));
            cx.replies.push(Output::Reply { id: client, response, last: !watch.stream });
        }
    }

    pub(crate) fn notify(&mut self, changes: &[StoreChange], replies: &mut Vec<Output>) {
        for change in changes {
            self.0.notify(change, |id, event: &StoreEvent, last| {
                let response = Box::new(Response::Event(event.clone()));
                replies.push(Output::Reply { id, response, last });
            });
        }
    }

    /// Sends the events after `notified_index` that a snapshot has skipped, or an error if the
    /// history no longer has them.
    pub(crate) fn catch_up(&mut self, cx: &mut Context, notified_index: u64) {
        plant!(SilentSnapshot, return);
        self.0.catch_up(notified_index, cx.state.store.as_image().history(), |id, event, last| {
            let response = match event {
                Ok(event) => Response::Event(event.clone()),
                Err(error) => Response::WatchRefused(error.clone()),
            };
            cx.replies.push(Output::Reply { id, response: Box::new(response), last });
        });
    }

    pub(super) fn cancel(&mut self, client: ClientId) {
        self.0.cancel(client);
    }

    pub(crate) fn close_all(&mut self, cx: &mut Context) {
        self.0.clear(|client| cx.reply(client, Response::WatchEnded));
    }

    pub(super) fn redact(&mut self, redactor: &Redactor) {
        self.0.map_paths(|path| redactor.path(path).into_owned());
    }
}
