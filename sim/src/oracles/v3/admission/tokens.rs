//! Checks how a member identifies a token, and which watches it allows the token's user.
//!
//! Both depend on the member's clock and view at one moment, so the world reports that moment.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::api::v3::Caller;
use quorate_core::api::v3::caller::{Identification, StreamGuard};
use quorate_core::base::time::Now;
use quorate_core::interface::View;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::log::RequestHeader;
use quorate_core::proto::watch::WatchCreateRequest;
use quorate_core::state::v3::keyspace::watch::WatchStream;

use super::users::{Users, lifetime, login_index};
use super::{Admission, Host, NAME, Violation};
use crate::environment::requests::v3::TENANT_RANGES;
use crate::report::time::Seconds;

/// For how many entries a stream stays open.
const STREAM_ENTRIES: u64 = 100;

/// A stream with a watch on each range that its user may read.
#[derive(Debug)]
pub(super) struct OpenStream {
    opened: u64,
    user: RequestHeader,
    /// Whether the member may have installed a snapshot, in which a repeated password looks like a
    /// new one. The same holds for root's configured password, whose first hash is not a fake.
    has_gap: bool,
    /// Whether such a password was set. It ends the watches only once auth is enabled.
    may_seem_replaced: bool,
    guard: StreamGuard,
    stream: WatchStream,
    watches: BTreeMap<i64, WatchCreateRequest>,
}

/// The ages that the sessions must have at one process.
#[derive(Debug, Default)]
pub(super) struct SessionAges {
    /// By login: the session's timestamp, and the monotonic time in nanoseconds when its age was 0.
    origins: BTreeMap<u64, (i64, i64)>,
    /// Whether the process has served without interruption, and so must not use its wall clock.
    is_current: bool,
}

impl Admission {
    /// Records that a member has skipped entries by installing a snapshot.
    pub(crate) fn on_snapshot(&mut self, node: usize) {
        if let Some(host) = self.hosts.get_mut(node) {
            host.ages.is_current = false;
            if let Some(stream) = &mut host.stream {
                stream.has_gap = true;
            }
        }
    }

    /// Times the logins and renewals that are new in a view, which is published at `now`.
    pub(crate) fn time_sessions(&mut self, node: usize, view: &View, now: Now) {
        let Some(Host { ages, views, .. }) = self.hosts.get_mut(node) else { return };
        let was_current = std::mem::replace(&mut ages.is_current, view.ready);
        let Some(published) = views.last().filter(|_| view.ready) else { return };
        for (login, renewed) in published.state.users.renewals() {
            if ages.origins.get(&login).is_none_or(|(known, _)| *known != renewed) {
                let age = if was_current { 0 } else { view.clock.read(now).unix_nanos() - renewed };
                ages.origins
                    .insert(login, (renewed, now.mono.as_nanos().cast_signed() - age.max(0)));
            }
        }
    }

    /// Whether an entry, committed at the true time `now`, removes only sessions whose timestamps
    /// the log had reached a whole TTL ago.
    pub(super) fn removes_only_idle(&self, before: &Users, after: &Users, now: u64) -> bool {
        let kept: BTreeMap<_, _> = after.renewals().collect();
        let removed = before.renewals().filter(|(login, _)| !kept.contains_key(login));
        let Some(newest) = removed.map(|(_, renewed)| renewed).max() else { return true };
        let ttl = self.hosts.iter().map(|host| host.settings.session_ttl).min().unwrap_or_default();
        let old = self.entries.iter().filter(|it| u128::from(now - it.committed) >= ttl.as_nanos());
        old.rev().flat_map(|it| it.after.users.renewals()).any(|(_, renewed)| renewed >= newest)
    }

    /// Checks the identification of a token against `view`, at the member's time `now`.
    ///
    /// # Errors
    /// If the model identifies it otherwise, or allows other watches.
    pub(crate) fn on_identify(
        &mut self,
        node: usize,
        token: &str,
        view: &View,
        now: Now,
        found: &Identification,
    ) -> Result<(), Violation> {
        let users = self.state_at(view.applied).users;
        let Some(host) = self.hosts.get_mut(node) else { return Ok(()) };
        let fail = |detail| Violation::safety(NAME, node, detail).at(view.applied);
        let ttl = host.settings.session_ttl;
        let login = login_index(token);
        let origin = login.and_then(|login| host.ages.origins.get(&login));
        let age = origin.map_or(0, |(_, origin)| now.mono.as_nanos().cast_signed() - origin);
        let session = users.session(token).filter(|_| age < lifetime(ttl.as_secs()));
        let name = session.map_or("", |session| &session.user);
        // A session is renewed after a tenth of its TTL.
        let is_due = session.is_some() && age >= lifetime(ttl.as_secs()) / 11;
        let expected = (name, login > Some(view.applied), login.filter(|_| is_due));
        let actual = (found.caller.name(), found.is_early, found.renews);
        if actual != expected {
            let age = Seconds(age.unsigned_abs());
            return Err(fail(format!("{token} is {actual:?}, not {expected:?}, at age {age}")));
        }
        let guard = StreamGuard::new(found.caller.clone());
        let is_accepted = session.is_some() || !users.enabled;
        if guard.check_token(view, now, ttl).ok() != is_accepted.then_some(expected.2) {
            return Err(fail(format!("a stream treats {token} otherwise than a call")));
        }
        host.stream
            .take_if(|it| it.watches.is_empty() || view.applied > it.opened + STREAM_ENTRIES);
        match &mut host.stream {
            Some(stream) => stream.review(view, &users).map_err(fail)?,
            None if session.is_some() => {
                let stream = OpenStream::new(&found.caller, view, &users).map_err(fail)?;
                let has_gap = !host.ages.is_current || self.forms_with_auth && name == "root";
                host.stream = Some(OpenStream { has_gap, ..stream });
            }
            None => {}
        }
        Ok(())
    }
}

impl OpenStream {
    fn new(caller: &Caller, view: &View, users: &Users) -> Result<Self, String> {
        let username = caller.name().to_owned();
        let mut open = Self {
            opened: view.applied,
            user: RequestHeader { id: 0, username, auth_revision: users.revision() },
            has_gap: false,
            may_seem_replaced: false,
            guard: StreamGuard::new(caller.clone()),
            stream: WatchStream::new(),
            watches: BTreeMap::new(),
        };
        for (key, range_end) in TENANT_RANGES {
            let [key, range_end] = [key, range_end].map(Bytes::from);
            let request = WatchCreateRequest { key, range_end, ..WatchCreateRequest::default() };
            let is_admitted = open.guard.admit(&request, view).is_ok();
            if is_admitted != open.may_watch(&request, users) {
                return Err(format!("{request:?} of {:?}: admitted is {is_admitted}", open.user));
            }
            if is_admitted && let Some(id) = open.stream.create(&view.keys, &request) {
                open.watches.insert(id, request);
            }
        }
        Ok(open)
    }

    fn may_watch(&self, request: &WatchCreateRequest, users: &Users) -> bool {
        users.rights(&self.user).is_ok_and(|it| it.reads(&request.key, &request.range_end))
    }

    /// Checks that exactly those watches are canceled whose user has lost the permission.
    fn review(&mut self, view: &View, users: &Users) -> Result<(), String> {
        let may_seem_replaced =
            self.may_seem_replaced || self.has_gap && !users.has_same_password(&self.user);
        self.may_seem_replaced = may_seem_replaced && !users.enabled;
        if users.is_same_user(&self.user) {
            // Setting the same password again ends no watch.
            self.user.auth_revision = users.revision();
        }
        self.guard.review(&mut self.stream, view);
        while let Some(message) = self.stream.next(&view.keys, ResponseHeader::default()) {
            if message.canceled
                && let Some(request) = self.watches.remove(&message.watch_id)
                && message.compact_revision == 0
                && !may_seem_replaced
                && self.may_watch(&request, users)
            {
                return Err(format!("{request:?} of {:?} is canceled: {message:?}", self.user));
            }
        }
        match self.watches.values().find(|request| !self.may_watch(request, users)) {
            Some(request) => Err(format!("{request:?} of {:?} is no longer allowed", self.user)),
            None => Ok(()),
        }
    }
}
