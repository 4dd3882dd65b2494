//! The peer port: answers the requests of other members.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::peer::leases::{LeaseQuery, is_lease_path};
use quorate_core::api::{self, limits};
use quorate_core::base::http::{Reply, RequestHead};
use quorate_core::base::id::MemberId;
use quorate_core::interface::{self, Input, Task, View};
use quorate_core::peer::headers::{
    LocalMember, PIPELINE_PATH, SNAPSHOT_PATH, STREAM_PREFIX, sender_intro, sender_peer_urls,
};
use quorate_core::peer::transfer::FILE_PREFIX;
use quorate_core::raft::Message;
use quorate_core::state::cluster::identity::Introduction;
use tracing::debug;

use super::incoming::{read_message, read_snapshot};
use super::links::PeerContext;
use super::registry::StreamRegistry;
use super::stream::StreamBody;
use crate::http::{
    CollectedBody, Incoming, ServerRequest, ServerResponse, Service, TimeoutBody, collect_body,
};
use crate::platform::{ConnectInfo, Platform};
use crate::shared::Shared;

/// How long a body may stall.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest question for a checksum or a lease, in bytes.
const MAX_QUERY_BYTES: usize = 1024;

/// Answers the other members.
#[derive(Clone)]
pub(crate) struct PeerPort<P: Platform> {
    context: PeerContext<P>,
    registry: Arc<StreamRegistry>,
}

impl<P: Platform> Service for PeerPort<P> {
    async fn handle(
        &self,
        mut request: ServerRequest<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        let ServerRequest { head, body } = &mut request;
        Some(match head.path.as_str() {
            PIPELINE_PATH | SNAPSHOT_PATH => self.handle_raft(head, body, caller).await?.into(),
            path if path.starts_with(STREAM_PREFIX) => {
                self.handle_stream(head, body, caller).await?
            }
            api::peer::HASH_PATH => {
                let (Ok(reply) | Err(reply)) = Box::pin(self.handle_hash(head, body)).await;
                reply.into()
            }
            path if is_lease_path(path) => {
                let (Ok(reply) | Err(reply)) = Box::pin(self.handle_lease(head, body)).await;
                reply.into()
            }
            path if path.starts_with(FILE_PREFIX) => {
                let (Ok(reply) | Err(reply)) = self.handle_chunk(head, caller);
                reply.into()
            }
            _ => self.handle_query(head).await.unwrap_or_else(not_found).into(),
        })
    }
}

impl<P: Platform> PeerPort<P> {
    pub(super) const fn new(context: PeerContext<P>, registry: Arc<StreamRegistry>) -> Self {
        Self { context, registry }
    }

    /// Answers from the view. Some answers wait until a quorum has confirmed them, or failed to.
    async fn handle_query(&self, head: &RequestHead) -> Option<Reply> {
        let Shared { published, node, .. } = &self.context.shared;
        let view = published.view()?;
        if !api::peer::wants_confirmation(head, &view) {
            return api::peer::handle(head, &view, self.context.platform.wall());
        }
        let response = node.request(None, interface::Request::Confirm).await;
        Some(api::peer::confirmation_reply(&*published.view()?, &response))
    }

    /// Serves a part of a checkpoint to the follower that it is offered to.
    fn handle_chunk(&self, head: &RequestHead, caller: &ConnectInfo) -> Result<Reply, Reply> {
        let view = self.context.shared.published.view().ok_or_else(not_found)?;
        let local = view.local().ok_or_else(not_found)?;
        self.check_certificate(&local, head, local.check_download(head)?, caller)?;
        api::peer::handle(head, &view, self.context.platform.wall()).ok_or_else(not_found)
    }

    /// Reads the short body of a question.
    async fn read_query(&self, body: &mut Incoming<'_>) -> Result<Bytes, Reply> {
        let body = TimeoutBody::new(body, self.context.platform.clone(), BODY_TIMEOUT);
        match collect_body(body, MAX_QUERY_BYTES).await {
            CollectedBody::Bytes(body) | CollectedBody::TooLong(body) => Ok(body),
            CollectedBody::Failed(_) => Err(limits::body_truncated()),
        }
    }

    /// Answers for a lease, if this member leads.
    async fn handle_lease(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        let query = LeaseQuery::read(head, &self.read_query(body).await?)?;
        let request = interface::Request::V3(Box::new(query.ask()));
        Ok(query.reply(&self.context.shared.node.request(None, request).await))
    }

    /// Computes the checksum of the v3 keyspace.
    async fn handle_hash(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        let revision = api::peer::parse_hash_request(head, &self.read_query(body).await?)?;
        let view = self.context.shared.published.view().ok_or_else(not_found)?;
        let task = Task::HashKeys { keys: view.keys.clone(), revision };
        Ok(api::peer::hash_reply(&view, &self.context.platform.compute(task).await))
    }

    /// The view, once this member is known. Nothing if the peer has given up meanwhile.
    async fn wait_identified(&self, body: &mut Incoming<'_>) -> Option<Arc<View>> {
        tokio::select! {
            biased;
            view = self.context.shared.published.wait_identified() => Some(view),
            () = body.closed() => None,
        }
    }

    /// Takes a message, alone or with a snapshot.
    async fn handle_raft(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Option<Reply> {
        let view = self.wait_identified(body).await?;
        let Some(local) = view.local() else { return Some(not_found()) };
        let is_snapshot = head.path == SNAPSHOT_PATH;
        let checked =
            if is_snapshot { local.check_snapshot(head) } else { local.check_pipeline(head) };
        if let Err(refusal) = checked {
            self.report_refused(&local, head);
            return Some(refusal);
        }
        let body = TimeoutBody::new(body, self.context.platform.clone(), BODY_TIMEOUT);
        let read = if is_snapshot {
            read_snapshot(&local, body, &self.context.platform).await
        } else {
            read_message(&local, body).await
        };
        Some(match read {
            Ok(message) => {
                let sender = local.sender(head, &message);
                let checked_cert =
                    sender.and_then(|sender| self.check_certificate(&local, head, sender, caller));
                if let Err(refusal) = checked_cert {
                    return Some(refusal);
                }
                self.remember_unknown(&local, head, message.from);
                self.deliver(&local, (message, sender_intro(head)), is_snapshot).await
            }
            Err(reply) => reply,
        })
    }

    /// Tells the node about a refused member, if it belongs to another cluster, is not on the list
    /// of this cluster, or has a release of etcd without the v2 API.
    fn report_refused(&self, local: &LocalMember<'_>, head: &RequestHead) {
        self.context.shared.metrics.registry.record_peer_refusal();
        let foreign = local.foreign_sender(head);
        let foreign = foreign.map(|(from, cause)| Input::Stranger { from, cause });
        let unlisted = || local.unlisted(head).map(|from| Input::Unlisted { from });
        let incompatible =
            || local.unsupported_sender(head).map(|(peer, intro)| Input::Met { peer, said: intro });
        if let Some(input) = foreign.or_else(unlisted).or_else(incompatible) {
            let _ = self.context.shared.mailbox.control.send(input);
        }
    }

    /// Checks whether the caller may act as the member `from`.
    fn check_certificate(
        &self,
        local: &LocalMember<'_>,
        head: &RequestHead,
        from: MemberId,
        caller: &ConnectInfo,
    ) -> Result<(), Reply> {
        let checked =
            local.check_certificate(from, &sender_peer_urls(head), caller.certificate.as_ref());
        checked.inspect_err(|refusal| {
            let cause = String::from_utf8_lossy(&refusal.body);
            debug!(%from, cause = cause.trim_end(), "refused a peer");
        })
    }

    /// Remembers the URLs of a sender that this member does not know as a member yet. Its headers
    /// have passed all checks.
    fn remember_unknown(&self, local: &LocalMember<'_>, head: &RequestHead, from: MemberId) {
        let known = local.cluster.members.contains_key(&from);
        let urls = sender_peer_urls(head);
        if !known && !urls.is_empty() && !local.cluster.removed.contains(&from) {
            self.registry.insert_unknown(from, urls);
        }
    }

    async fn deliver(
        &self,
        local: &LocalMember<'_>,
        (message, intro): (Message, Introduction),
        is_snapshot: bool,
    ) -> Reply {
        if let Err(refusal) = local.check_sender(message.from) {
            return refusal;
        }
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

    /// Attaches a stream, which this member writes from then on.
    async fn handle_stream(
        &self,
        head: &RequestHead,
        body: &mut Incoming<'_>,
        caller: &ConnectInfo,
    ) -> Option<ServerResponse> {
        let view = self.wait_identified(body).await?;
        let Some(local) = view.local() else { return Some(not_found().into()) };
        let request = match local.check_stream(head) {
            Ok(request) => request,
            Err(refusal) => {
                self.report_refused(&local, head);
                return Some(refusal.into());
            }
        };
        if let Err(refusal) = self.check_certificate(&local, head, request.from, caller) {
            return Some(refusal.into());
        }
        // The node must know what the peer remembers of this member before any answer is sent.
        let input = Input::Met { peer: request.from, said: sender_intro(head) };
        let _ = self.context.shared.mailbox.control.send(input);
        // The loop has no link to this member of the cluster yet. The peer will dial again.
        let Some(slots) = self.registry.find(request.from) else {
            return Some(not_found().into());
        };
        let messages = slots.get(request.kind).attach(self.context.shared.options.queues.stream);
        let body = StreamBody::new(self.context.clone(), request.from, request.kind, messages);
        Some(ServerResponse::long_poll(local.stream_opened(request.from), body))
    }
}

/// Go's answer for an unknown path. Also sent while this member knows too little to answer.
fn not_found() -> Reply {
    let headers = vec![("Content-Type", "text/plain; charset=utf-8".to_owned())];
    Reply { status: 404, headers, body: Bytes::from_static(b"404 page not found\n") }
}
