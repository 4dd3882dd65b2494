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
use super::{Admission, NAME, Violation};
use crate::workload::v3::TENANT_RANGES;

/// For how many entries a stream stays open.
const STREAM_ENTRIES: u64 = 100;

/// A stream with a watch on each range that its user may read.
#[derive(Debug)]
pub(super) struct OpenStream {
    opened: u64,
    user: RequestHeader,
    guard: StreamGuard,
    stream: WatchStream,
    watches: BTreeMap<i64, WatchCreateRequest>,
}

impl Admission {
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
        let time = view.clock.read(now).unix_nanos();
        let session = users.session(token).filter(|it| time < it.renewed + lifetime(ttl.as_secs()));
        let name = session.map_or("", |session| &session.user);
        // A session is renewed after a tenth of its TTL.
        let is_due = session.is_some_and(|it| time >= it.renewed + lifetime(ttl.as_secs()) / 11);
        let login = login_index(token);
        let expected = (name, login > Some(view.applied), login.filter(|_| is_due));
        let actual = (found.caller.name(), found.is_early, found.renews);
        if actual != expected {
            return Err(fail(format!("{token} is {actual:?}, not {expected:?}, at {time}")));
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
                host.stream = Some(OpenStream::new(&found.caller, view, &users).map_err(fail)?);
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
        self.guard.review(&mut self.stream, view);
        while let Some(message) = self.stream.next(&view.keys, ResponseHeader::default()) {
            if message.canceled
                && let Some(request) = self.watches.remove(&message.watch_id)
                && message.compact_revision == 0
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
