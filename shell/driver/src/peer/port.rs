//! The peer port, which serves the requests of other members.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::peer::access::PeerAccess;
use quorate_core::api::peer::leases::{LeaseQuery, batch_reply, is_lease_path, read_batch};
use quorate_core::api::peer::refusal::refusal_inputs;
use quorate_core::api::peer::{HashQuery, secret};
use quorate_core::api::{self, limits};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::base::id::MemberId;
use quorate_core::base::tls::HandshakeError;
use quorate_core::interface::{self, Input, View};
use quorate_core::peer::headers::{
    LocalMember, PIPELINE_PATH, SNAPSHOT_PATH, STREAM_PREFIX, sender_intro, sender_peer_urls,
};
use quorate_core::peer::join::JOIN_PATH;
use quorate_core::peer::leases::RENEWAL_BATCH_PATH;
use quorate_core::peer::members::PROMOTE_PREFIX;
use quorate_core::peer::records::RECORDS_PATH;
use quorate_core::peer::transfer::FILE_PREFIX;
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use tracing::debug;

use super::etcd_transfer;
use super::handle::PeerContext;
use super::incoming::{read_message, read_snapshot};
use super::promotion;
use super::registry::StreamRegistry;
use super::replies::not_found;
use super::stream::StreamBody;
use crate::concurrency::join::join_all;
use crate::http::{
    CollectedBody, Incoming, ServerRequest, ServerResponse, Service, TimeoutBody, collect_body,
};
use crate::platform::{ConnectInfo, Platform};
use crate::shared::Shared;

/// How long a body may stall.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum body size of a hash or lease request.
const MAX_QUERY_BYTES: usize = 1024;

#[derive(Clone)]
pub(crate) struct PeerPort<P: Platform> {
    pub(super) context: PeerContext<P>,
    pub(super) registry: Arc<StreamRegistry>,
}

impl<P: Platform> Service for PeerPort<P> {
    fn record_refused_handshake(&self, _origin: &str, _failure: &HandshakeError) {
        self.context.shared.metrics.refusals.record_peer_handshake();
    }

    async fn handle(
        &self,
        mut request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        let ServerRequest { head, body } = &mut request;
        let gate = &self.context.shared.options.gate;
        if let Err(refusal) = gate.check_local_browser(head, caller.secure, caller.address) {
            return Some(refusal.into());
        }
        self.context.shared.published.with_view(|view| self.borrow_secret(head, view));
        let (Ok(reply) | Err(reply)) = match head.path.as_str() {
            PIPELINE_PATH | SNAPSHOT_PATH => Ok(self.handle_raft(head, body, caller).await?),
            path if path.starts_with(STREAM_PREFIX) => {
                return self.handle_stream(head, body, caller).await;
            }
            api::peer::HASH_PATH => Box::pin(self.handle_hash(head, body, caller)).await,
            JOIN_PATH => Box::pin(self.handle_join(head, caller)).await,
            RENEWAL_BATCH_PATH => Box::pin(self.handle_renewals(head, body, caller)).await,
            path if is_lease_path(path) => Box::pin(self.handle_lease(head, body, caller)).await,
            path if path.starts_with(PROMOTE_PREFIX) => {
                Box::pin(self.handle_promotion(head, caller)).await
            }
            RECORDS_PATH => {
                let (port, head, caller) = (self.clone(), head.clone(), caller.clone());
                self.context.platform.run_blocking(move || port.handle_chunk(&head, &caller)).await
            }
            path if path.starts_with(FILE_PREFIX) => self.handle_chunk(head, caller),
            _ => self.handle_query(head).await.ok_or_else(not_found),
        };
        Some(reply.into())
    }
}

impl<P: Platform> PeerPort<P> {
    fn access(&self) -> PeerAccess {
        self.context.shared.peer_access(&self.context.platform)
    }

    fn borrow_secret(&self, head: &RequestHead, view: &View) {
        secret::loan(head, view).into_iter().for_each(|input| self.context.notify(input));
    }

    /// The last check of each route that reads or changes keys, the log or the members.
    fn check_secret(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
        view: &View,
    ) -> Result<(), Reply> {
        secret::check(self.access(), head, caller.certificate.as_ref(), view).inspect_err(|_| {
            self.context.shared.metrics.registry.record_peer_refusal();
            secret::refusal_input(head, view)
                .into_iter()
                .for_each(|input| self.context.notify(input));
        })
    }

    /// Checks the caller of such a route, if its request does not name its sender.
    fn check_unnamed(&self, head: &RequestHead, caller: &ConnectInfo) -> Result<(), Reply> {
        self.check_member(caller)?;
        let view = self.context.shared.published.view().ok_or_else(not_found)?;
        self.check_secret(head, caller, &view)
    }

    /// Checks the certificate of a request that does not name its sender.
    pub(crate) fn check_member(&self, caller: &ConnectInfo) -> Result<(), Reply> {
        let check = |view: &View| self.access().check_member(caller.certificate.as_ref(), view);
        self.context.shared.published.with_view(check).unwrap_or(Ok(()))
    }

    /// Responds from the published view. Some queries wait until a quorum confirms the member list.
    async fn handle_query(&self, head: &RequestHead) -> Option<Reply> {
        let Shared { published, node, .. } = &self.context.shared;
        let view = published.view()?;
        if !api::peer::requests_quorum_check(head, &view) {
            return api::peer::handle(head, &view, self.context.platform.wall());
        }
        let response = node.request(None, interface::Request::Confirm).await;
        Some(api::peer::quorum_check_reply(&*published.view()?, &response))
    }

    /// Admits a process with `-auto-join`.
    async fn handle_join(&self, head: &RequestHead, caller: &ConnectInfo) -> Result<Reply, Reply> {
        let Shared { published, node, config, .. } = &self.context.shared;
        let view = || published.view().ok_or_else(not_found);
        let certificate = caller.certificate.as_ref();
        let mut step =
            config.join_policy().begin_with(self.access(), head, certificate, &*view()?)?;
        loop {
            let response = node.request(None, step.request).await;
            step = step.admission.resume(&response, &*view()?)?;
        }
    }

    /// Serves a chunk of a checkpoint to the follower that it was offered to, or records to any peer.
    fn handle_chunk(&self, head: &RequestHead, caller: &ConnectInfo) -> Result<Reply, Reply> {
        let view = self.context.shared.published.view().ok_or_else(not_found)?;
        let local = view.local_member().ok_or_else(not_found)?;
        self.check_certificate(&local, head, local.check_download(head)?, caller)?;
        self.check_secret(head, caller, &view)?;
        api::peer::handle(head, &view, self.context.platform.wall()).ok_or_else(not_found)
    }

    async fn read_query(&self, body: &mut Incoming<'_>) -> Result<Bytes, Reply> {
        let body = TimeoutBody::new(body, self.context.platform.clone(), Some(BODY_TIMEOUT));
        match collect_body(body, MAX_QUERY_BYTES).await {
            CollectedBody::Bytes(body) | CollectedBody::TooLong(body) => Ok(body),
            CollectedBody::Failed(_) => Err(limits::body_truncated()),
        }
    }

    /// Handles a lease request that a follower forwards to the leader.
    async fn handle_lease(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        self.check_unnamed(head, caller)?;
        let body = self.read_query(body).await?;
        let query = LeaseQuery::read(head, &body)?;
        let request = interface::Request::V3(Box::new(query.node_request()));
        let response = self.context.shared.node.request(None, request).await;
        Ok(match self.context.shared.published.view() {
            Some(view) => query.reply_with_keys(&body, &response, &view),
            None => query.reply(&response),
        })
    }

    /// Handles a batch of renewals that a follower forwards to the leader.
    async fn handle_renewals(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        self.check_unnamed(head, caller)?;
        let leases = read_batch(head, &self.read_query(body).await?)?;
        let renew = |lease| async move {
            let request = Box::new(LeaseQuery::KeepAlive(lease).node_request());
            (lease, self.context.shared.node.request(None, interface::Request::V3(request)).await)
        };
        Ok(batch_reply(&join_all(leases.into_iter().map(renew)).await))
    }

    /// Computes the checksum of the v3 keyspace.
    async fn handle_hash(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        let body = self.read_query(body).await?;
        let published = &self.context.shared.published;
        let view = published.view().ok_or_else(not_found)?;
        let query = HashQuery::read(head, &body, &view)?;
        self.check_secret(head, caller, &view)?;
        let _permit = published.peer_hashes.try_acquire().map_err(|_| HashQuery::busy_reply())?;
        let runner = self.context.shared.task_runner(&self.context.platform);
        let hashed = published.compute(&runner, query.task(&view)).await;
        Ok(query.reply(&view, &hashed.ok_or_else(HashQuery::failed_reply)?))
    }

    async fn handle_promotion(
        &self,
        head: &RequestHead,
        caller: &ConnectInfo,
    ) -> Result<Reply, Reply> {
        let check = |view: &View| self.check_secret(head, caller, view);
        self.context.shared.published.with_view(check).transpose()?;
        promotion::handle(&self.context, head).await
    }

    /// Waits until this member's ID is known. Returns `None` if the peer disconnects first.
    async fn wait_for_member_id(&self, body: &mut Incoming<'_>) -> Option<Arc<View>> {
        tokio::select! {
            biased;
            view = self.context.shared.published.wait_for_member_id() => Some(view),
            () = body.closed() => None,
        }
    }

    /// Receives a Raft message from the pipeline, or a snapshot.
    async fn handle_raft(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Option<Reply> {
        let view = self.wait_for_member_id(body).await?;
        let Some(local) = view.local_member() else { return Some(not_found()) };
        let is_snapshot = head.path == SNAPSHOT_PATH;
        let checked =
            if is_snapshot { local.check_snapshot(head) } else { local.check_pipeline(head) };
        if let Err(refusal) = checked {
            self.report_refused(&view, head);
            return Some(refusal);
        }
        let intro = sender_intro(head);
        let mut body = TimeoutBody::new(body, self.context.platform.clone(), Some(BODY_TIMEOUT));
        let read = if is_snapshot {
            read_snapshot(&local, intro, &mut body, &self.context.platform).await
        } else {
            read_message(&local, &mut body).await.map(|message| (message, None))
        };
        Some(match read {
            Ok((message, database)) => {
                let sender = local.sender(head, &message);
                let checked = sender.and_then(|sender| {
                    self.check_certificate(&local, head, sender, caller)?;
                    self.access().check_message(
                        message.from,
                        caller.certificate.as_ref(),
                        &view,
                    )?;
                    local.check_sender(message.from)?;
                    self.check_secret(head, caller, &view)
                });
                if let Err(refusal) = checked {
                    return Some(refusal);
                }
                self.remember_unknown_peer(&local, head, message.from);
                let Some(start) = database else {
                    return Some(self.deliver(&local, message, intro, is_snapshot).await);
                };
                let received = etcd_transfer::receive(&self.context, message, intro, &start, body);
                match Box::pin(received).await {
                    Ok(()) => local.accepted(),
                    Err(cause) => local.snapshot_not_processed(&cause),
                }
            }
            Err(reply) => reply,
        })
    }

    /// Tells the node what a refused request shows about its sender.
    fn report_refused(&self, view: &View, head: &RequestHead) {
        self.context.shared.metrics.registry.record_peer_refusal();
        refusal_inputs(view, head).into_iter().for_each(|input| self.context.notify(input));
    }

    /// Checks that the caller's certificate allows it to act as the member `from`.
    fn check_certificate(
        &self,
        local: &LocalMember<'_>,
        head: &RequestHead,
        from: MemberId,
        caller: &ConnectInfo,
    ) -> Result<(), Reply> {
        let is_checked = self.context.shared.peer_links.checks_certificate_hosts;
        let certificate = caller.certificate.as_ref().filter(|_| is_checked);
        let checked = local.check_certificate(from, &sender_peer_urls(head), certificate);
        checked.inspect_err(|refusal| {
            let cause = String::from_utf8_lossy(&refusal.body);
            debug!(event = "peer_refused", %from, cause = cause.trim_end(), "refused a peer");
        })
    }

    /// Remembers the URLs of a sender that passed all checks, but is not a known member yet.
    fn remember_unknown_peer(&self, local: &LocalMember<'_>, head: &RequestHead, from: MemberId) {
        let known = local.cluster.members.contains_key(&from);
        let urls = sender_peer_urls(head);
        if !known && !urls.is_empty() {
            self.registry.insert_unknown(from, (urls.into(), secret::shown(head)));
        }
    }

    async fn deliver(
        &self,
        local: &LocalMember<'_>,
        message: Message,
        intro: Introduction,
        is_snapshot: bool,
    ) -> Reply {
        if message.to == local.member
            && self.context.shared.mailbox.peers.send((message, intro)).await.is_ok()
        {
            local.accepted()
        } else if is_snapshot {
            local.snapshot_not_processed("not for this member, or it is stopping")
        } else {
            local.not_processed()
        }
    }

    /// Attaches a stream, on which this member then sends messages to the peer.
    async fn handle_stream(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        if let Some(view) = self.context.shared.published.view_if(|view| view.member.is_none()) {
            refusal_inputs(&view, head).into_iter().for_each(|input| self.context.notify(input));
        }
        let view = self.wait_for_member_id(body).await?;
        // The request may have waited for this member's ID.
        self.borrow_secret(head, &view);
        let Some(local) = view.local_member() else { return Some(not_found().into()) };
        let request = match local.check_stream(head) {
            Ok(request) => request,
            Err(refusal) => {
                self.report_refused(&view, head);
                return Some(refusal.into());
            }
        };
        if let Err(refusal) = self.check_certificate(&local, head, request.from, caller) {
            return Some(refusal.into());
        }
        let release = api::peer::check_release(head, request.from, &view);
        if let Err(refusal) = self.check_secret(head, caller, &view) {
            // An earlier release cannot have the secret, and must learn the true cause.
            return Some(release.err().unwrap_or(refusal).into());
        }
        // The node must get the peer's introduction (its identity, and what it remembers of this
        // member) before any response is sent.
        self.context.notify(Input::Met { peer: request.from, said: sender_intro(head) });
        // Without a link to this peer yet, refuse the stream. The peer will dial again.
        let Some(slots) = self.registry.find(request.from) else {
            return Some(not_found().into());
        };
        self.context.shared.metrics.record_release(request.from, head);
        if let Err(refusal) = release {
            return Some(refusal.into());
        }
        let messages = slots.get(request.kind).attach(self.context.shared.options.queues.stream);
        let has_checksums = body.check.is_some();
        let mut body = StreamBody::new(self.context.clone(), request, has_checksums, messages);
        body.is_tolerated =
            secret::is_tolerated(self.access(), head, caller.certificate.as_ref(), &view);
        Some(ServerResponse::long_poll(local.stream_opened(request.from), body))
    }
}
