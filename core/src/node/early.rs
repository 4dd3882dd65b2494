//! Client requests that arrive before the member has started.
//!
//! They wait as they would for a leader, and time out like any other request.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;

use super::view_before_start;
use crate::base::id::{ClientId, MemberId, Owner};
use crate::base::time::{Duration, Instant};
use crate::boot::Boot;
use crate::cluster::identity::Incarnation;
use crate::config::Config;
use crate::interface::{Effects, Failure, Output, Request, Response};
use crate::replica as running;

/// Requests that may wait; more are refused.
const MAX_WAITING: usize = 1024;

/// The requests that wait for the start, and what was last published to readers.
#[derive(Debug)]
pub(super) struct Early {
    timeout: Duration,
    waiting: VecDeque<(Instant, ClientId, Request)>,
    shown: Option<Shown>,
}

/// What readers see of a start.
#[derive(Debug, PartialEq, Eq)]
struct Shown {
    owner: Option<Owner>,
    incarnation: Option<Incarnation>,
    formed: bool,
    founds: bool,
    unlisted: BTreeSet<MemberId>,
}

impl Early {
    pub(super) fn new(config: &Config) -> Self {
        let timeout = running::request_timeout(config);
        Self { timeout, waiting: VecDeque::new(), shown: None }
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
            fail(id, Failure::TooManyRequests, fx);
        }
    }

    pub(super) fn gone(&mut self, client: ClientId) {
        self.waiting.retain(|(_, id, _)| *id != client);
    }

    pub(super) fn expire(&mut self, now: Instant, fx: &mut Effects<'_>) {
        while let Some((_, id, _)) = self.waiting.pop_front_if(|(until, ..)| *until <= now) {
            fail(id, Failure::TimedOut, fx);
        }
    }

    /// When the next request times out.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|(until, ..)| *until)
    }

    /// Fails all waiting requests: no member will start.
    pub(super) fn dismiss(&mut self, fx: &mut Effects<'_>) {
        self.waiting.drain(..).for_each(|(_, id, _)| fail(id, Failure::Stopping, fx));
    }

    /// Takes the waiting requests, for the member that has started.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (ClientId, Request)> + '_ {
        self.waiting.drain(..).map(|(_, id, request)| (id, request))
    }

    /// Publishes the identity of this member, if it has changed. The readers include other members
    /// that ask before they form a cluster.
    pub(super) fn publish(&mut self, boot: &Boot, fx: &mut Effects<'_>) {
        let shown = Some(Shown {
            owner: boot.owner(),
            incarnation: boot.incarnation(),
            formed: boot.has_cluster(),
            founds: boot.founds(),
            unlisted: boot.unlisted(),
        });
        if self.shown != shown {
            self.shown = shown;
            fx.out.push(Output::Publish(Arc::new(view_before_start(boot))));
        }
    }
}

/// Fails a request, because there will be no member to take it.
pub(super) fn dismiss(id: ClientId, fx: &mut Effects<'_>) {
    fail(id, Failure::Stopping, fx);
}

fn fail(id: ClientId, failure: Failure, fx: &mut Effects<'_>) {
    let response = Box::new(Response::Failed(failure));
    fx.out.push(Output::Reply { id, response, last: true });
}
