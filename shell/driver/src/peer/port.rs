//! The peer port: answers the requests of other members.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::api::peer::leases::{Question, is_of_leases};
use quorate_core::api::{self, limits};
use quorate_core::base::http::{Head, Reply};
use quorate_core::base::id::MemberId;
use quorate_core::cluster::identity::Introduction;
use quorate_core::interface::{self, Input, Task, View};
use quorate_core::raft::Message;
use quorate_core::wire::headers::{
    Local, PIPELINE_PATH, SNAPSHOT_PATH, STREAM_PREFIX, said, said_peer_urls,
};
use quorate_core::wire::transfer::FILE_PREFIX;
use tracing::debug;

use super::incoming::{read_message, read_snapshot};
use super::links::Ground;
use super::registry::Registry;
use super::stream::StreamBody;
use crate::http::{Answer, Incoming, Request, Service, Steady, Whole, read_body};
use crate::platform::{Caller, Platform};
use crate::shared::Shared;

/// How long a body may stall.
const PATIENCE: Duration = Duration::from_secs(30);
/// The longest question for a checksum or a lease, in bytes.
const QUESTION_BYTES: usize = 1024;

/// Answers the other members.
#[derive(Clone)]
pub(crate) struct Port<P: Platform> {
    ground: Ground<P>,
    registry: Arc<Registry>,
}

impl<P: Platform> Service for Port<P> {
    async fn answer(&self, mut request: Request<'_>, caller: &Caller) -> Option<Answer> {
        let Request { head, body } = &mut request;
        Some(match head.path.as_str() {
            PIPELINE_PATH | SNAPSHOT_PATH => self.raft(head, body, caller).await?.into(),
            path if path.starts_with(STREAM_PREFIX) => self.stream(head, body, caller).await?,
            api::peer::HASH_PATH => {
                let (Ok(reply) | Err(reply)) = Box::pin(self.hash(head, body)).await;
                reply.into()
            }
            path if is_of_leases(path) => {
                let (Ok(reply) | Err(reply)) = Box::pin(self.lease(head, body)).await;
                reply.into()
            }
            path if path.starts_with(FILE_PREFIX) => {
                let (Ok(reply) | Err(reply)) = self.chunk(head, caller);
                reply.into()
            }
            _ => self.told(head).await.unwrap_or_else(not_found).into(),
        })
    }
}

impl<P: Platform> Port<P> {
    pub(super) const fn new(ground: Ground<P>, registry: Arc<Registry>) -> Self {
        Self { ground, registry }
    }

    /// Answers from the view. Some answers wait until a quorum has confirmed them, or failed to.
    async fn told(&self, head: &Head) -> Option<Reply> {
        let Shared { published, asker, .. } = &self.ground.shared;
        let view = published.view()?;
        if !api::peer::wants_confirmation(head, &view) {
            return api::peer::answer(head, &view, self.ground.platform.wall());
        }
        let answered = asker.once(None, interface::Request::Confirm).await;
        Some(api::peer::confirmed(&*published.view()?, &answered))
    }

    /// Serves a part of a checkpoint to the follower that it is offered to.
    fn chunk(&self, head: &Head, caller: &Caller) -> Result<Reply, Reply> {
        let view = self.ground.shared.published.view().ok_or_else(not_found)?;
        let local = view.local().ok_or_else(not_found)?;
        self.certified(&local, head, local.check_download(head)?, caller)?;
        api::peer::answer(head, &view, self.ground.platform.wall()).ok_or_else(not_found)
    }

    /// Reads the short body of a question.
    async fn question(&self, body: &mut Incoming<'_>) -> Result<Bytes, Reply> {
        let body = Steady::new(body, self.ground.platform.clone(), PATIENCE);
        match read_body(body, QUESTION_BYTES).await {
            Whole::Bytes(body) | Whole::TooLong(body) => Ok(body),
            Whole::Broken(_) => Err(limits::body_is_cut_off()),
        }
    }

    /// Answers for a lease, if this member leads.
    async fn lease(&self, head: &Head, body: &mut Incoming<'_>) -> Result<Reply, Reply> {
        let question = Question::read(head, &self.question(body).await?)?;
        let ask = interface::Request::V3(Box::new(question.ask()));
        Ok(question.reply(&self.ground.shared.asker.once(None, ask).await))
    }

    /// Computes the checksum of the v3 keyspace.
    async fn hash(&self, head: &Head, body: &mut Incoming<'_>) -> Result<Reply, Reply> {
        let revision = api::peer::hash_request(head, &self.question(body).await?)?;
        let view = self.ground.shared.published.view().ok_or_else(not_found)?;
        let task = Task::HashKeys { keys: view.keys.clone(), revision };
        Ok(api::peer::hashed(&view, &self.ground.platform.compute(task).await))
    }

    /// The view, once this member is known. Nothing if the peer has given up meanwhile.
    async fn identified(&self, body: &mut Incoming<'_>) -> Option<Arc<View>> {
        tokio::select! {
            biased;
            view = self.ground.shared.published.identified() => Some(view),
            () = body.closed() => None,
        }
    }

    /// Takes a message, alone or with a snapshot.
    async fn raft(&self, head: &Head, body: &mut Incoming<'_>, caller: &Caller) -> Option<Reply> {
        let view = self.identified(body).await?;
        let Some(local) = view.local() else { return Some(not_found()) };
        let snapshot = head.path == SNAPSHOT_PATH;
        let checked =
            if snapshot { local.check_snapshot(head) } else { local.check_pipeline(head) };
        if let Err(refusal) = checked {
            self.tell_of_refused(&local, head);
            return Some(refusal);
        }
        let body = Steady::new(body, self.ground.platform.clone(), PATIENCE);
        let read = if snapshot {
            read_snapshot(&local, body, &self.ground.platform).await
        } else {
            read_message(&local, body).await
        };
        Some(match read {
            Ok(message) => {
                let sender = local.sender(head, &message);
                let certified =
                    sender.and_then(|sender| self.certified(&local, head, sender, caller));
                if let Err(refusal) = certified {
                    return Some(refusal);
                }
                self.remember(&local, head, message.from);
                self.pass(&local, (message, said(head)), snapshot).await
            }
            Err(reply) => reply,
        })
    }

    /// Tells the node about a refused member, if it belongs to another cluster, is not on the list
    /// of this cluster, or has a release of etcd without the v2 API.
    fn tell_of_refused(&self, local: &Local<'_>, head: &Head) {
        self.ground.shared.counted.metrics.peer_request_refused();
        let stranger = local.stranger(head);
        let stranger = stranger.map(|(from, cause)| Input::Stranger { from, cause });
        let unlisted = || local.unlisted(head).map(|from| Input::Unlisted { from });
        let unfit = || local.unfit(head).map(|(peer, said)| Input::Met { peer, said });
        if let Some(input) = stranger.or_else(unlisted).or_else(unfit) {
            let _ = self.ground.shared.mailbox.control.send(input);
        }
    }

    /// Checks whether the caller may act as the member `from`.
    fn certified(
        &self,
        local: &Local<'_>,
        head: &Head,
        from: MemberId,
        caller: &Caller,
    ) -> Result<(), Reply> {
        let checked =
            local.check_certificate(from, &said_peer_urls(head), caller.certificate.as_ref());
        checked.inspect_err(|refusal| {
            let cause = String::from_utf8_lossy(&refusal.body);
            debug!(%from, cause = cause.trim_end(), "refused a peer");
        })
    }

    /// Remembers the URLs of a sender that this member does not know as a member yet. Its headers
    /// have passed all checks.
    fn remember(&self, local: &Local<'_>, head: &Head, from: MemberId) {
        let known = local.cluster.members.contains_key(&from);
        let urls = said_peer_urls(head);
        if !known && !urls.is_empty() && !local.cluster.removed.contains(&from) {
            self.registry.remember(from, urls);
        }
    }

    async fn pass(
        &self,
        local: &Local<'_>,
        (message, said): (Message, Introduction),
        snapshot: bool,
    ) -> Reply {
        if let Err(refusal) = local.check_sender(message.from) {
            return refusal;
        }
        if message.to == local.member
            && self.ground.shared.mailbox.peers.send((message, said)).await.is_ok()
        {
            local.accepted()
        } else if snapshot {
            local.snapshot_not_processed("not for this member, or it is stopping")
        } else {
            local.not_processed()
        }
    }

    /// Attaches a stream, which this member writes from then on.
    async fn stream(
        &self,
        head: &Head,
        body: &mut Incoming<'_>,
        caller: &Caller,
    ) -> Option<Answer> {
        let view = self.identified(body).await?;
        let Some(local) = view.local() else { return Some(not_found().into()) };
        let request = match local.check_stream(head) {
            Ok(request) => request,
            Err(refusal) => {
                self.tell_of_refused(&local, head);
                return Some(refusal.into());
            }
        };
        if let Err(refusal) = self.certified(&local, head, request.from, caller) {
            return Some(refusal.into());
        }
        // The node must know what the peer remembers of this member before any answer is sent.
        let met = Input::Met { peer: request.from, said: said(head) };
        let _ = self.ground.shared.mailbox.control.send(met);
        // The loop has no link to this member of the cluster yet. The peer will dial again.
        let Some(slots) = self.registry.find(request.from) else {
            return Some(not_found().into());
        };
        let messages = slots.of(request.kind).attach(self.ground.shared.options.queues.stream);
        let body = StreamBody::new(self.ground.clone(), request.from, request.kind, messages);
        Some(Answer::waiting(local.stream_opened(request.from), body))
    }
}

/// Go's answer for an unknown path. Also sent while this member knows too little to answer.
fn not_found() -> Reply {
    let headers = vec![("Content-Type", "text/plain; charset=utf-8".to_owned())];
    Reply { status: 404, headers, body: Bytes::from_static(b"404 page not found\n") }
}
