//! Client requests that arrive before the member has started.
//!
//! They wait as they would for a leader, and time out like any other request.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;

use super::view_before_start;
use crate::base::id::{ClientId, LogOwner, MemberId};
use crate::base::time::{Duration, Instant};
use crate::config::Config;
use crate::interface::{Effects, Output, Request, RequestFailure, Response};
use crate::node::boot::Boot;
use crate::node::replica as running;
use crate::state::cluster::identity::Incarnation;

/// Requests that may wait; more are refused.
const MAX_WAITING: usize = 1024;

/// The requests that wait for the start, and what was last published to readers.
#[derive(Debug)]
pub(super) struct EarlyRequests {
    timeout: Duration,
    waiting: VecDeque<(Instant, ClientId, Request)>,
    published: Option<PublishedState>,
}

/// What readers see of a start.
#[derive(Debug, PartialEq, Eq)]
struct PublishedState {
    owner: Option<LogOwner>,
    incarnation: Option<Incarnation>,
    formed: bool,
    is_founding: bool,
    unlisted: BTreeSet<MemberId>,
}

impl EarlyRequests {
    pub(super) fn new(config: &Config) -> Self {
        let timeout = running::request_timeout(config);
        Self { timeout, waiting: VecDeque::new(), published: None }
    }

    pub(super) fn add(
        &mut self,
        now: Instant,
        id: ClientId,
        request: Request,
        fx: &mut Effects<'_>,
    ) {
        if self.waiting.len() < MAX_WAITING {
            self.waiting.push_back((now + self.timeout, id, request));
        } else {
            fail(id, RequestFailure::TooManyRequests, fx);
        }
    }

    pub(super) fn cancel(&mut self, client: ClientId) {
        self.waiting.retain(|(_, id, _)| *id != client);
    }

    pub(super) fn expire(&mut self, now: Instant, fx: &mut Effects<'_>) {
        while let Some((_, id, _)) = self.waiting.pop_front_if(|(deadline, ..)| *deadline <= now) {
            fail(id, RequestFailure::TimedOut, fx);
        }
    }

    /// When the next request times out.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|(deadline, ..)| *deadline)
    }

    /// Fails all waiting requests: no member will start.
    pub(super) fn reject_all(&mut self, fx: &mut Effects<'_>) {
        self.waiting.drain(..).for_each(|(_, id, _)| fail(id, RequestFailure::Stopping, fx));
    }

    /// Takes the waiting requests, for the member that has started.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = (ClientId, Request)> + '_ {
        self.waiting.drain(..).map(|(_, id, request)| (id, request))
    }

    /// Publishes the identity of this member, if it has changed. The readers include other members
    /// that ask before they form a cluster.
    pub(super) fn publish(&mut self, boot: &Boot, fx: &mut Effects<'_>) {
        let published = Some(PublishedState {
            owner: boot.owner(),
            incarnation: boot.incarnation(),
            formed: boot.has_cluster(),
            is_founding: boot.is_founding(),
            unlisted: boot.unlisted(),
        });
        if self.published != published {
            self.published = published;
            fx.out.push(Output::Publish(Arc::new(view_before_start(boot))));
        }
    }
}

/// Fails a request, because there will be no member to take it.
pub(super) fn reject(id: ClientId, fx: &mut Effects<'_>) {
    fail(id, RequestFailure::Stopping, fx);
}

fn fail(id: ClientId, failure: RequestFailure, fx: &mut Effects<'_>) {
    let response = Box::new(Response::Failed(failure));
    fx.out.push(Output::Reply { id, response, last: true });
}
