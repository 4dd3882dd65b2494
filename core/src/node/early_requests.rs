//! Serves clients while the node boots: queues their requests and publishes a provisional view.
//!
//! Queued requests wait as they would for a leader, and time out like any other request.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;

use super::boot_progress::BootProgress;
use crate::base::fitness::Fitness;
use crate::base::id::{ClientId, LogOwner, MemberId};
use crate::base::release::THIS_RELEASE;
use crate::base::status::MemberStatus;
use crate::base::time::{Duration, Instant};
use crate::config::Config;
use crate::interface::{Effects, Output, Request, RequestFailure, Response, View};
use crate::node::boot::{BootSecret, BootSequence, BootWait};
use crate::node::replica;
use crate::state::cluster::identity::{Incarnation, Introduction};
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::Keyspace;

/// The maximum number of queued requests. More are refused.
const MAX_WAITING: usize = 1024;

/// The requests that wait for the member to start, and the state last published to readers.
#[derive(Debug)]
pub(super) struct EarlyRequests {
    timeout: Duration,
    waiting: VecDeque<(Instant, ClientId, Request)>,
    published: Option<PublishedState>,
    pub(super) progress: BootProgress,
}

/// The parts of the boot state that readers can see.
#[derive(Debug, PartialEq, Eq)]
struct PublishedState {
    owner: Option<LogOwner>,
    incarnation: Option<Incarnation>,
    formed: bool,
    is_forming: bool,
    forcing: Option<LogOwner>,
    is_listening: bool,
    unlisted: BTreeSet<MemberId>,
    wait: Option<BootWait>,
    fitness: Fitness,
    secret: BootSecret,
    /// A view keeps the offered entries in memory, so it must go when the repair withdraws them.
    offers_entries: bool,
}

impl EarlyRequests {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let timeout = replica::request_timeout(config);
        let progress = BootProgress::new(config, now);
        Self { timeout, waiting: VecDeque::new(), published: None, progress }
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

    /// Like [`cancel`](Self::cancel), with a response.
    pub(super) fn abandon(&mut self, client: ClientId, fx: &mut Effects<'_>) {
        if self.waiting.iter().any(|(_, id, _)| *id == client) {
            self.cancel(client);
            fail(client, RequestFailure::TimedOut, fx);
        }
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

    /// Fails all waiting requests, because no member will start.
    pub(super) fn reject_all(&mut self, fx: &mut Effects<'_>) {
        for (id, _) in self.drain() {
            reject(id, fx);
        }
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = (ClientId, Request)> + '_ {
        self.waiting.drain(..).map(|(_, id, request)| (id, request))
    }

    /// Whether the last view has a member ID, with which the driver accepts and opens streams.
    pub(super) fn has_published_id(&self) -> bool {
        self.published.as_ref().is_some_and(|state| state.owner.is_some())
    }

    /// Publishes a new view if the boot state has changed. The readers include peers that poll this
    /// member during cluster formation.
    pub(super) fn publish(&mut self, boot: &BootSequence, fx: &mut Effects<'_>) {
        let fitness = self.progress.fitness(boot);
        let published = Some(PublishedState {
            owner: boot.local_ids(),
            incarnation: boot.incarnation(),
            formed: boot.has_cluster(),
            is_forming: boot.is_forming(),
            forcing: boot.forcing(),
            is_listening: boot.is_listening(),
            unlisted: boot.unlisted_contacts(),
            wait: boot.wait().cloned(),
            fitness,
            secret: boot.secret,
            offers_entries: boot.offered_entries().is_some_and(|offer| !offer.copies.is_empty()),
        });
        if self.published != published {
            self.published = published;
            fx.out.push(Output::Publish(Arc::new(view_before_start(boot, fitness))));
        }
    }
}

/// The view of a member that is still booting.
fn view_before_start(boot: &BootSequence, fitness: Fitness) -> View {
    let owner = boot.local_ids();
    let is_provisional = !boot.is_forming();
    plant!(ServeBeforeLoading, let is_provisional = false);
    // The member may serve the records in its files, in pages.
    let mut keys = Keyspace::new();
    keys.set_thresholds(&boot.config().thresholds);
    View {
        keys: keys.image(),
        member: owner.map(|owner| owner.member),
        cluster_id: owner.map(|owner| owner.cluster),
        // A peer connection may outlive the boot phase, so this member's introduction (`said`) must
        // already announce v3 support.
        said: Introduction {
            incarnation: boot.incarnation(),
            nonce: boot.lone_member().and_then(|lone| lone.nonce),
            release: Some(THIS_RELEASE),
            ..Introduction::default()
        },
        formed: boot.has_cluster(),
        unlisted: boot.unlisted_contacts(),
        users: Users::new().image().with_provisional(is_provisional),
        status: MemberStatus {
            stored_records: boot.stored_records(),
            offered_entries: boot.offered_entries(),
            peer_secret: boot.secret.status(),
            forcing: boot.forcing(),
            lone_start: boot.lone_member().map(|lone| lone.start.clone()),
            is_listening: boot.is_listening(),
            boot_wait: boot.wait().map(BootWait::report),
            fitness,
            ..MemberStatus::default()
        },
        ..View::new(boot.members())
    }
}

/// Fails a request, because no member will start to handle it.
pub(super) fn reject(id: ClientId, fx: &mut Effects<'_>) {
    fail(id, RequestFailure::Stopping, fx);
}

fn fail(id: ClientId, failure: RequestFailure, fx: &mut Effects<'_>) {
    let response = Box::new(Response::Failed(failure));
    fx.out.push(Output::Reply { id, response, last: true });
}
