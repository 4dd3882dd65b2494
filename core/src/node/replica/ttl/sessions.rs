//! Expires the sessions of simple tokens by elapsed time.
//!
//! Each member times a session from when it applies the login or renewal. After a start or a
//! snapshot, only the wall clock can tell the ages. The leader removes expired sessions through the
//! log, so that a member that applies a login late does not revive its token.

use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use crate::base::time::{Duration, Instant, WallTime};
use crate::node::replica::context::Context;
use crate::proto::log::{Proposal, SessionsRequest};
use crate::state::v3::auth::SessionTimers;

/// The TTL in a renewal entry, in seconds. The entry removes the sessions with older timestamps, so
/// with the real TTL, a clock that is ahead would remove them all.
const RENEWAL_TTL: u64 = u32::MAX as u64;

/// The leader proposes at most this many removals in one TTL.
const REMOVALS_PER_TTL: u32 = 10;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SessionExpiry {
    timers: SessionTimers,
    /// The logins that were applied or renewed since the last view. `None` while this member is
    /// catching up, because entries may then be of any age.
    renewed: Option<Vec<u64>>,
    next_removal: Instant,
}

impl SessionExpiry {
    pub(crate) fn record_renewals(&mut self, logins: impl IntoIterator<Item = u64>) {
        if let Some(renewed) = &mut self.renewed {
            renewed.extend(logins);
        }
    }

    pub(crate) fn handle_snapshot(&mut self) {
        self.renewed = None;
    }

    /// Starts the timers that the next view needs, and returns all. `time` is on the TTL clock.
    pub(crate) fn update_timers(
        &mut self,
        cx: &Context,
        is_ready: bool,
        time: WallTime,
    ) -> SessionTimers {
        let users = cx.state.users.as_image();
        let renewed = mem::replace(&mut self.renewed, is_ready.then(Vec::new));
        if is_ready {
            for login in renewed.iter().flatten() {
                self.timers.start(users, *login, cx.now);
            }
            if renewed.is_none() || self.timers.needs_rebuild(users) {
                self.timers.rebuild(users, cx.now, time);
            }
        }
        self.timers.clone()
    }

    /// When this member must remove sessions. Among etcd members, each removes its own.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Instant> {
        let started = self.timers.oldest_start(cx.state.users.as_image())?;
        (cx.is_established_leader() || cx.state.is_migrating())
            .then(|| self.next_removal.max(started + removal_age(cx)))
    }

    pub(crate) fn remove_expired(&mut self, cx: &mut Context) {
        if self.deadline(cx).is_none_or(|due| cx.now < due) {
            return;
        }
        self.next_removal = cx.now + cx.config.v3.session_ttl / REMOVALS_PER_TTL;
        let users = cx.state.users.as_image();
        let Some(until) = self.timers.idle_until(users, cx.now, removal_age(cx)) else { return };
        if cx.state.is_migrating() {
            cx.state.users.expire_sessions(until, Duration::ZERO);
            cx.view_dirty = true;
        } else {
            let removal = SessionsRequest { time: until.unix_nanos(), ttl: 0, logins: Vec::new() };
            cx.propose(Proposal::Sessions(removal));
        }
    }
}

/// A session lives a tenth longer than its TTL. Another tenth lets a last renewal reach the log.
fn removal_age(cx: &Context) -> Duration {
    let ttl = cx.config.v3.session_ttl;
    ttl.saturating_add(ttl / 5)
}

/// Makes a renewal effective, and harmless to other sessions, whatever this member's clock shows.
pub(crate) fn stamp_renewal(cx: &Context, proposal: &mut Proposal) {
    if let Proposal::Sessions(request) = proposal {
        let time = WallTime::from_unix_nanos(request.time);
        request.time = cx.state.users.as_image().next_timestamp(time).unix_nanos();
        request.ttl = RENEWAL_TTL;
    }
}
