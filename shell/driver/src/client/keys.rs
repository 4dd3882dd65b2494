//! Serves `/v2/keys` and the membership changes of `/v2/members`.

use std::pin::pin;

use bytes::Bytes;
use hyper::body::Body as _;
use quorate_core::api::budget::Account;
use quorate_core::api::exposure::v2_keys_closed;
use quorate_core::api::readiness::CallNeeds;
use quorate_core::api::usage::{RequestOutcome, RequestRecord};
use quorate_core::api::v2::keys;
use quorate_core::api::v2::members::change;
use quorate_core::api::v2::read::admit;
use quorate_core::api::v2::render;
use quorate_core::api::v2::write_time::time_after_write;
use quorate_core::api::watch_guard::WatchGuard;
use quorate_core::api::{KeyAction, KeyTarget, LocalRead, RenderContext};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::base::id::ClusterId;
use quorate_core::base::time::Instant;
use quorate_core::interface::{Request, Response, View};
use quorate_core::state::v2::auth::Access;
use quorate_core::state::v2::store::{Expiry, Verb};

use super::auth::common_name;
use super::trace::RequestTrace;
use super::turns::WriteDemand;
use super::watch::start_watch;
use super::{ClientPort, ReadBodyError, into_reply};
use crate::http::{Incoming, SMALL_BODY_BYTES, ServerResponse, buffers};
use crate::platform::{ConnectInfo, Platform};

impl<P: Platform> ClientPort<P> {
    /// Handles `/v2/keys`.
    pub(super) async fn handle_keys(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        target: &KeyTarget,
        body: &mut Incoming<'_>,
    ) -> ServerResponse {
        let started = self.platform.mono();
        let mut trace =
            RequestTrace::start(self, || RequestRecord::v2(head.method, caller.address, started));
        trace.update(|record| record.set_v2_key(target));
        let result = self.execute_keys(started, head, caller, target, body, &mut trace).await;
        let response = result.unwrap_or_else(ServerResponse::from);
        let now = self.platform.mono();
        let status = response.reply.status;
        let metrics = &self.shared.metrics.registry;
        metrics.record_http(head.method, status, now.since(started).as_secs_f64());
        trace.finish(now, RequestOutcome::Status(status), response.body_len());
        response
    }

    /// `ready_at` begins as the arrival of the head. It moves past each wait for the body or for a
    /// password, so that a slow client does not count as a slow member.
    async fn execute_keys(
        &self,
        mut ready_at: Instant,
        head: &RequestHead,
        caller: &ConnectInfo,
        target: &KeyTarget,
        body: &mut Incoming<'_>,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<ServerResponse, Reply> {
        let mut parse = |body: &[u8], received| {
            trace.update(|record| {
                record.request_bytes = (head.path.len() + head.query.len() + body.len()) as u64;
                record.received = Some(received);
            });
            keys::parse(head, target, body, self.cluster_id())
        };
        let limit = self.shared.options.limits.body_bytes;
        let parsed = if !target.reads_body {
            if !head.method.is_safe() && !body.is_end_stream() {
                self.discard_body(body).await.map_err(|error| self.body_error_reply(error))?;
                ready_at = self.platform.mono();
            }
            parse(&[], ready_at)?
        } else if let Some(buffered) = body.buffered().filter(|buffered| buffered.len() <= limit) {
            parse(buffered, ready_at)?
        } else {
            Box::pin(self.limit_anonymous(head, caller, body)).await;
            let read = self.read_body(body, limit).await;
            ready_at = self.platform.mono();
            parse(&read.map_err(|error| self.body_error_reply(error))?, ready_at)?
        };
        body.release();
        let access = target.access(head.method, &parsed);
        let mut client = body.reservation.account().client_key();
        let needs = match parsed {
            KeyAction::Read(_) => CallNeeds::V2_STATE,
            KeyAction::Command { .. } | KeyAction::Watch(_) => CallNeeds::V2_CLUSTER,
        };
        let new_guard = |verified_in: Option<&View>| {
            let exposure = &self.shared.exposure;
            Box::new(WatchGuard::new(head, common_name(caller), access, exposure, verified_in))
        };
        let mut guard = None;
        // The fast path needs no password, and avoids cloning the shared view.
        if !self.is_allowed_without_password(head, caller, access, needs) {
            trace.update(|record| record.begin_wait(ready_at));
            let view = self.await_v2(needs, head).await?;
            trace.stamp(RequestRecord::end_wait);
            let needed = self.shared.exposure.required_access(&view, access);
            if !self.has_access(head, caller, &view, needed).await? {
                return Err(match needed {
                    Access::Root | Access::Backup => v2_keys_closed(&view),
                    Access::Keys { .. } => keys::unauthorized(view.cluster_id),
                });
            }
            guard = matches!(parsed, KeyAction::Watch(_)).then(|| new_guard(Some(&view)));
            ready_at = self.platform.mono();
            if view.auth.enabled {
                client = head.header("authorization").map_or(client, |user| client.for_user(user));
                trace.update(|record| {
                    record.set_v2_user(head, head.certified_user(common_name(caller)));
                });
            }
        } else if let Some(name) = head.certified_user(common_name(caller)) {
            trace.update(|record| record.set_user(name));
        }
        match parsed {
            KeyAction::Read(read) => {
                let limit = body.reservation.account().share();
                let mut reserve = |cost| {
                    // The connection's reservation covers a small response.
                    body.reservation.grow(if cost > SMALL_BODY_BYTES { cost } else { 0 })
                };
                let mut read_from = |view: &View| {
                    read.execute_reserved(view, limit, &mut reserve)
                        .map(|response| (response, view.cluster_id))
                        .map_err(|exhausted| exhausted.reply())
                };
                let found =
                    self.shared.published.with_view(|view| admit(view).then(|| read_from(view)));
                let (found, cluster) = match found.flatten() {
                    Some(found) => found,
                    None => read_from(&*self.await_v2(needs, head).await?),
                }?;
                let no_value_on_success = false;
                Ok(self.keys_response(
                    &found,
                    cluster,
                    no_value_on_success,
                    Expiry::Never,
                    body.reservation.account(),
                ))
            }
            KeyAction::Command { command, no_value_on_success } => {
                let expiry = command.expiry;
                let response = if command.verb == Verb::Get {
                    let read =
                        LocalRead { path: command.path.clone(), recursive: command.recursive };
                    let reserved =
                        self.shared.published.with_view(|view| reserve_listing(&read, view, body));
                    reserved.transpose()?;
                    trace.update(|record| record.begin_wait(ready_at));
                    let response = self.send_to_node_since(ready_at, Request::Keys(command)).await;
                    trace.stamp(RequestRecord::end_wait);
                    response
                } else {
                    let account = body.reservation.account().clone();
                    let demand = WriteDemand {
                        client,
                        account: &account,
                        len: command.value.len(),
                        work: 0,
                    };
                    // Without the box, every idle connection would have room for this future.
                    let write = Box::pin(self.write_in_turn(
                        ready_at,
                        Request::Keys(command),
                        demand,
                        trace,
                    ));
                    self.while_client_waits(body, write).await
                };
                Ok(self.keys_response(
                    &response,
                    self.cluster_id(),
                    no_value_on_success,
                    expiry,
                    body.reservation.account(),
                ))
            }
            KeyAction::Watch(options) => {
                self.shared.metrics.registry.watch_requests.inc();
                trace.update(RequestRecord::set_v2_watch);
                let guard = guard.unwrap_or_else(|| new_guard(None));
                Ok(start_watch(self, options, guard, body.reservation.account()).await)
            }
        }
    }

    fn keys_response(
        &self,
        response: &Response,
        cluster: Option<ClusterId>,
        no_value_on_success: bool,
        expiry: Expiry,
        account: &Account,
    ) -> ServerResponse {
        let now = || time_after_write(response, expiry, self.cluster_time());
        match render::success(response, cluster, no_value_on_success, now, buffers::acquire) {
            Some(success) => ServerResponse::keys(success, account),
            None => {
                let context = RenderContext { cluster, now: now(), no_value_on_success };
                into_reply(render::render(response, context)).into()
            }
        }
    }

    fn body_error_reply(&self, error: ReadBodyError) -> Reply {
        match error {
            ReadBodyError::TooLong(_) => keys::body_too_long(self.cluster_id()),
            ReadBodyError::Truncated => keys::body_truncated(self.cluster_id()),
            ReadBodyError::TimedOut | ReadBodyError::NoMemory(_) => error.into(),
        }
    }

    /// Handles the requests to `/v2/members` that change the membership.
    pub(super) async fn handle_members(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        target: &change::MemberTarget,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        self.await_v2(CallNeeds::V2_STATE, head).await?;
        self.require_root(head, caller, admit).await?;
        let text = if target.reads_body() {
            self.read_body(body, change::BODY_LIMIT).await?
        } else {
            self.discard_body(body).await?;
            Bytes::new()
        };
        let request = change::parse(head, target, &text, self.cluster_id())?;
        change::check_peer_urls(&request, &*self.wait_for_view(|_| true).await?)?;
        let write = pin!(self.send_to_node(Request::Members(request.clone())));
        let response = self.while_client_waits(body, write).await;
        Ok(change::render(&request, &response, self.cluster_id()))
    }
}

/// Reserves memory for the response to a read before building it.
fn reserve_listing(read: &LocalRead, view: &View, request: &mut Incoming<'_>) -> Result<(), Reply> {
    let cost = read.cost(view, request.reservation.account().share());
    request.reservation.grow(cost).map_err(|exhausted| exhausted.reply())
}
