//! The loop's links to the other members.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::Future;
use std::sync::Arc;

use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::interface::{Input, LinkEvent, Peer};
use quorate_core::peer::headers::StreamKind;
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;
use tokio::sync::mpsc;

use super::registry::{SendResult, StreamRegistry, StreamSlots};
use super::{PIPELINE_WORKERS, PeerPort, dial, pipeline, snapshot};
use crate::log::MemberNames;
use crate::platform::Platform;
use crate::shared::Shared;
use crate::shutdown::TaskGroup;
use crate::watch_channel::{WatchReceiver, WatchSender, watch_channel};

/// A snapshot is sent to a peer only after the last one has arrived or failed.
const SNAPSHOT_QUEUE_LEN: usize = 1;

/// The links to all peers.
pub(crate) struct Links<P: Platform> {
    context: PeerContext<P>,
    registry: Arc<StreamRegistry>,
    links: BTreeMap<MemberId, Link>,
    unknown_peers: BTreeMap<MemberId, UnknownPeer>,
}

/// A member of the cluster that this member's log does not contain yet. A new member must answer
/// the leader before it has read about it in the log. A stranger has only a pipeline.
struct UnknownPeer {
    pipeline: mpsc::Sender<Message>,
    _urls: WatchSender<Arc<[Url]>>,
}

/// What every task of a link needs.
#[derive(Clone)]
pub(super) struct PeerContext<P: Platform> {
    pub(super) platform: P,
    pub(super) tasks: TaskGroup,
    pub(super) shared: Shared,
}

/// The loop's end of a link. Dropping it ends the tasks.
struct Link {
    slots: Arc<StreamSlots>,
    pipeline: mpsc::Sender<Message>,
    snapshots: mpsc::Sender<Message>,
    urls: WatchSender<Arc<[Url]>>,
}

/// The tasks' end of a link.
#[derive(Clone)]
pub(super) struct LinkHandle<P: Platform> {
    pub(super) context: PeerContext<P>,
    pub(super) peer: MemberId,
    urls: WatchReceiver<Arc<[Url]>>,
}

impl<P: Platform> LinkHandle<P> {
    /// The current URLs of the peer.
    pub(super) fn urls(&self) -> Arc<[Url]> {
        self.urls.get()
    }

    /// The name and ID of the peer, for messages.
    pub(super) fn label(&self) -> String {
        MemberNames::new(&self.context.shared).label(self.peer)
    }

    /// Tells the node what happened to the link.
    pub(super) fn report(&self, event: LinkEvent) {
        let _ = self.context.shared.mailbox.control.send(Input::Link { peer: self.peer, event });
    }

    /// Tells the node how the peer has introduced itself.
    pub(super) fn report_intro(&self, intro: Introduction) {
        let _ =
            self.context.shared.mailbox.control.send(Input::Met { peer: self.peer, said: intro });
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let urls = self.urls.clone();
        self.context.tasks.spawn(&self.context.platform, async move {
            tokio::select! {
                biased;
                () = task => {}
                () = urls.closed() => {}
            }
        });
    }
}

impl<P: Platform> Links<P> {
    pub(crate) fn new(platform: P, tasks: TaskGroup, shared: Shared) -> Self {
        let context = PeerContext { platform, tasks, shared };
        let (links, unknown_peers) = (BTreeMap::new(), BTreeMap::new());
        Self { context, registry: Arc::default(), links, unknown_peers }
    }

    /// The port at which the peers reach this member.
    pub(crate) fn port(&self) -> PeerPort<P> {
        PeerPort::new(self.context.clone(), Arc::clone(&self.registry))
    }

    /// Keeps links to exactly these peers.
    pub(crate) fn set_peers(&mut self, peers: Vec<Peer>) {
        let Self { context, registry, links, unknown_peers } = self;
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

    /// Sends a message by the best way that is open now. Otherwise returns the event that tells the
    /// node of the loss.
    pub(crate) fn send(&mut self, message: Message) -> Result<(), LinkEvent> {
        match self.links.get(&message.to) {
            Some(link) => link.send(message),
            None => self.send_to_unknown(message),
        }
    }

    fn send_to_unknown(&mut self, message: Message) -> Result<(), LinkEvent> {
        let Self { context, registry, unknown_peers, .. } = self;
        let unknown_peer = match unknown_peers.entry(message.to) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let urls = registry.unknown_urls(message.to).ok_or(LinkEvent::Unreachable)?;
                entry.insert(UnknownPeer::open(context.clone(), message.to, urls))
            }
        };
        unknown_peer.pipeline.try_send(message).map_err(|_| LinkEvent::Unreachable)
    }
}

impl Link {
    fn open<P: Platform>(context: PeerContext<P>, peer: MemberId, urls: Vec<Url>) -> Self {
        let (urls, urls_rx) = watch_channel(urls.into());
        let (snapshots, snapshots_rx) = mpsc::channel(SNAPSHOT_QUEUE_LEN);
        let handle = LinkHandle { context, peer, urls: urls_rx };
        handle.spawn(dial::dial_loop(handle.clone(), StreamKind::MsgApp));
        handle.spawn(dial::dial_loop(handle.clone(), StreamKind::Message));
        let pipeline = open_pipeline(&handle);
        handle.spawn(snapshot::run_worker(handle.clone(), snapshots_rx));
        Self { slots: Arc::default(), pipeline, snapshots, urls }
    }

    fn send(&self, message: Message) -> Result<(), LinkEvent> {
        let message = match message.body {
            Body::Snapshot(_) => {
                let sent = self.snapshots.try_send(message);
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
            SendResult::Full => Err(LinkEvent::Unreachable),
            SendResult::Detached(message) => {
                self.pipeline.try_send(message).map_err(|_| LinkEvent::Unreachable)
            }
        }
    }
}

impl UnknownPeer {
    fn open<P: Platform>(context: PeerContext<P>, peer: MemberId, urls: Arc<[Url]>) -> Self {
        let (urls, urls_rx) = watch_channel(urls);
        let pipeline = open_pipeline(&LinkHandle { context, peer, urls: urls_rx });
        Self { pipeline, _urls: urls }
    }
}

fn open_pipeline<P: Platform>(handle: &LinkHandle<P>) -> mpsc::Sender<Message> {
    let (pipeline, messages) = mpsc::channel(handle.context.shared.options.queues.pipeline);
    let messages = Arc::new(tokio::sync::Mutex::new(messages));
    for _ in 0..PIPELINE_WORKERS {
        handle.spawn(pipeline::run_worker(handle.clone(), Arc::clone(&messages)));
    }
    pipeline
}
