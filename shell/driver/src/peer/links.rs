//! Routes outgoing Raft messages to each peer's streams, pipeline or snapshot worker.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use quorate_core::base::id::MemberId;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::base::url::Url;
use quorate_core::interface::{LinkEvent, Peer};
use quorate_core::peer::etcd_transfer::OutgoingSnapshot;
use quorate_core::peer::headers::StreamKind;
use quorate_core::raft::{Body, Message};
use tokio::sync::mpsc;

use super::handle::{LinkHandle, PeerContext};
use super::registry::{SendResult, StreamRegistry, StreamSlots, UnknownCaller};
use super::snapshot::QueuedSnapshot;
use super::{PIPELINE_WORKERS, PeerPort, dial, pipeline, snapshot};
use crate::concurrency::watch_channel::{WatchSender, watch_channel};
use crate::outbound::HttpClient;
use crate::platform::Platform;
use crate::shared::Shared;
use crate::shutdown::TaskGroup;

/// A snapshot is sent to a peer only after the previous one was delivered or has failed.
const SNAPSHOT_QUEUE_LEN: usize = 1;

/// A member that has sent nothing for this long was probably paused. Its peers close their streams
/// after 5 s of silence.
const MIN_PAUSE: Duration = Duration::from_secs(4);

/// How long a resumed member may need to find those streams closed, and the dials that its peers have
/// given up meanwhile.
const STALE_STREAM_TIME: Duration = Duration::from_secs(1);

/// The links to all peers.
pub(crate) struct Links<P: Platform> {
    context: PeerContext<P>,
    registry: Arc<StreamRegistry>,
    links: BTreeMap<MemberId, Link>,
    unknown_peers: BTreeMap<MemberId, UnknownPeer>,
    last_sent: Option<Instant>,
    /// When the last pause has ended.
    resumed_at: Option<Instant>,
}

/// A cluster member that is not in this member's log yet, and so has only a pipeline. A new member
/// must respond to the leader before it has received the log entry that added the leader.
struct UnknownPeer {
    pipeline: mpsc::Sender<Message>,
    _urls: WatchSender<Arc<[Url]>>,
}

/// The event loop's handle to the connections with one peer. Dropping it stops the link's tasks.
struct Link {
    slots: Arc<StreamSlots>,
    pipeline: mpsc::Sender<Message>,
    /// The part of the pipeline's queue that only the proposals after a pause may use. The responses to
    /// the heartbeats of that pause would fill all of it.
    reserved: usize,
    snapshots: mpsc::Sender<QueuedSnapshot>,
    urls: WatchSender<Arc<[Url]>>,
}

impl<P: Platform> Links<P> {
    pub(crate) fn new(
        platform: P,
        tasks: TaskGroup,
        shared: Shared,
        http: Arc<HttpClient<P>>,
    ) -> Self {
        let context = PeerContext { platform, tasks, shared, http };
        Self {
            context,
            registry: Arc::default(),
            links: BTreeMap::new(),
            unknown_peers: BTreeMap::new(),
            last_sent: None,
            resumed_at: None,
        }
    }

    /// Returns the service for the peer port.
    pub(crate) fn port(&self) -> PeerPort<P> {
        PeerPort { context: self.context.clone(), registry: Arc::clone(&self.registry) }
    }

    /// Opens and closes links so that they match `peers`.
    pub(crate) fn set_peers(&mut self, peers: Vec<Peer>) {
        let Self { context, registry, links, unknown_peers, .. } = self;
        registry.clear_unknown();
        unknown_peers.clear();
        let keep: BTreeMap<MemberId, Vec<Url>> =
            peers.into_iter().map(|peer| (peer.id, peer.urls)).collect();
        links.retain(|peer, _| {
            let is_kept = keep.contains_key(peer);
            if !is_kept {
                registry.remove(*peer);
            }
            is_kept
        });
        for (peer, urls) in keep {
            match links.get(&peer) {
                Some(link) => link.urls.set(urls.into()),
                None => {
                    let link = Link::open(context.clone(), peer, urls);
                    registry.insert(peer, Arc::clone(&link.slots));
                    links.insert(peer, link);
                }
            }
        }
    }

    /// Queues a message on the best available channel. If it is dropped instead, returns the event
    /// that reports the loss to the node.
    pub(crate) fn send(&mut self, message: Message) -> Result<(), LinkEvent> {
        let may_be_stale = self.may_have_stale_streams();
        match self.links.get(&message.to) {
            // Raft repeats all other messages, but a lost proposal fails its write.
            Some(link) if may_be_stale && matches!(message.body, Body::Propose { .. }) => {
                link.pipeline.try_send(message).or_else(|full| link.send(full.into_inner()))
            }
            Some(link) => link.send(message),
            None => self.send_to_unknown(message),
        }
    }

    /// Records that a message is being sent, and returns whether a pause has just ended.
    fn may_have_stale_streams(&mut self) -> bool {
        let now = self.context.platform.mono();
        if self.last_sent.replace(now).is_some_and(|last| now.since(last) >= MIN_PAUSE) {
            self.resumed_at = Some(now);
        }
        self.resumed_at.is_some_and(|at| now.since(at) < STALE_STREAM_TIME)
    }

    /// Queues a snapshot for etcd. If it is dropped instead, the node misses the reports, and retries.
    pub(crate) fn send_to_etcd(&self, snapshot: OutgoingSnapshot) {
        if let Some(link) = self.links.get(&snapshot.to()) {
            let _ = link.snapshots.try_send(QueuedSnapshot::Streamed(Box::new(snapshot)));
        }
    }

    fn send_to_unknown(&mut self, message: Message) -> Result<(), LinkEvent> {
        let Self { context, registry, unknown_peers, .. } = self;
        let unknown_peer = match unknown_peers.entry(message.to) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let caller = registry.find_unknown(message.to).ok_or(LinkEvent::Unreachable)?;
                entry.insert(UnknownPeer::open(context.clone(), message.to, caller))
            }
        };
        unknown_peer.pipeline.try_send(message).map_err(|_| LinkEvent::Unreachable)
    }
}

impl Link {
    fn open<P: Platform>(context: PeerContext<P>, peer: MemberId, urls: Vec<Url>) -> Self {
        let (urls, urls_rx) = watch_channel(urls.into());
        let (snapshots, snapshots_rx) = mpsc::channel(SNAPSHOT_QUEUE_LEN);
        let handle = LinkHandle::new(context, peer, urls_rx);
        let slots = Arc::<StreamSlots>::default();
        for kind in [StreamKind::MsgApp, StreamKind::Message] {
            handle.spawn(dial::dial_loop(handle.clone(), kind, Arc::clone(&slots)));
        }

        let reserved = handle.context.shared.options.queues.stream;
        let pipeline = open_pipeline(&handle, reserved);
        handle.spawn(snapshot::run_worker(handle.clone(), snapshots_rx));
        Self { slots, pipeline, reserved, snapshots, urls }
    }

    fn send(&self, message: Message) -> Result<(), LinkEvent> {
        let message = match message.body {
            Body::Snapshot(_) => {
                let sent = self.snapshots.try_send(QueuedSnapshot::Whole(message));
                return sent.map_err(|_| LinkEvent::SnapshotFailed);
            }
            Body::Append { .. } => match self.slots.msgapp.send(message) {
                SendResult::Queued => return Ok(()),
                SendResult::Full => return Err(LinkEvent::Unreachable),
                SendResult::Detached(message) => message,
            },
            _ => message,
        };
        match self.slots.message.send(message) {
            SendResult::Queued => Ok(()),
            SendResult::Detached(message) if self.pipeline.capacity() > self.reserved => {
                self.pipeline.try_send(message).map_err(|_| LinkEvent::Unreachable)
            }
            SendResult::Detached(_) | SendResult::Full => Err(LinkEvent::Unreachable),
        }
    }
}

impl UnknownPeer {
    fn open<P: Platform>(
        context: PeerContext<P>,
        peer: MemberId,
        (urls, shown): UnknownCaller,
    ) -> Self {
        let (urls, urls_rx) = watch_channel(urls);
        let mut handle = LinkHandle::new(context, peer, urls_rx);
        handle.echo = shown;
        let pipeline = open_pipeline(&handle, 0);
        Self { pipeline, _urls: urls }
    }
}

fn open_pipeline<P: Platform>(handle: &LinkHandle<P>, reserved: usize) -> mpsc::Sender<Message> {
    let capacity = handle.context.shared.options.queues.pipeline + reserved;
    let (pipeline, messages) = mpsc::channel(capacity);
    let messages = Arc::new(tokio::sync::Mutex::new(messages));
    for _ in 0..PIPELINE_WORKERS {
        handle.spawn(pipeline::run_worker(handle.clone(), Arc::clone(&messages)));
    }
    pipeline
}
