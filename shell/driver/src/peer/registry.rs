//! Tracks the streams that peers have attached, on which this member sends Raft messages.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_core::base::id::MemberId;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::base::url::Url;
use quorate_core::peer::headers::StreamKind;
use quorate_core::raft::Message;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc};

use crate::concurrency::sync::lock;

/// The streams of known peers, and the URLs of unknown peers that wait for responses.
#[derive(Debug, Default)]
pub(super) struct StreamRegistry {
    peers: Mutex<BTreeMap<MemberId, Arc<StreamSlots>>>,
    unknown_peers: Mutex<BTreeMap<MemberId, UnknownCaller>>,
}

/// The URLs that a caller has claimed, and the peer secret that it has shown.
pub(super) type UnknownCaller = (Arc<[Url]>, Option<PeerSecret>);

const MAX_UNKNOWN_PEERS: usize = 64;

/// The two streams of one peer.
#[derive(Debug, Default)]
pub(super) struct StreamSlots {
    /// Carries appends.
    pub(super) msgapp: StreamSlot,
    /// Carries everything else.
    pub(super) message: StreamSlot,
}

/// Holds the queue of a stream while one is attached.
#[derive(Debug, Default)]
pub(super) struct StreamSlot {
    queue: Mutex<Option<mpsc::Sender<Message>>>,
    attachments: Notify,
}

/// The result of sending a message through a [`StreamSlot`].
pub(super) enum SendResult {
    Queued,
    /// No stream is attached, so the message is handed back.
    Detached(Message),
    /// The queue is full, and the message was dropped.
    Full,
}

impl StreamRegistry {
    pub(super) fn find(&self, peer: MemberId) -> Option<Arc<StreamSlots>> {
        lock(&self.peers).get(&peer).map(Arc::clone)
    }

    pub(super) fn insert(&self, peer: MemberId, slots: Arc<StreamSlots>) {
        lock(&self.peers).insert(peer, slots);
    }

    /// Remembers the URLs of a cluster member that is not in this member's log yet.
    pub(super) fn insert_unknown(&self, member: MemberId, caller: UnknownCaller) {
        let mut unknown_peers = lock(&self.unknown_peers);
        if unknown_peers.len() < MAX_UNKNOWN_PEERS || unknown_peers.contains_key(&member) {
            unknown_peers.insert(member, caller);
        }
    }

    pub(super) fn find_unknown(&self, member: MemberId) -> Option<UnknownCaller> {
        lock(&self.unknown_peers).get(&member).cloned()
    }

    pub(super) fn clear_unknown(&self) {
        lock(&self.unknown_peers).clear();
    }

    /// Removes a peer and closes its streams.
    pub(super) fn remove(&self, peer: MemberId) {
        if let Some(slots) = lock(&self.peers).remove(&peer) {
            slots.msgapp.detach();
            slots.message.detach();
        }
    }
}

impl StreamSlots {
    pub(super) const fn get(&self, kind: StreamKind) -> &StreamSlot {
        match kind {
            StreamKind::MsgApp => &self.msgapp,
            StreamKind::Message => &self.message,
        }
    }
}

impl StreamSlot {
    /// Attaches a stream with a queue of `capacity` messages, closing any previous stream.
    pub(super) fn attach(&self, capacity: usize) -> mpsc::Receiver<Message> {
        let (sender, receiver) = mpsc::channel(capacity);
        *lock(&self.queue) = Some(sender);
        self.attachments.notify_one();
        receiver
    }

    /// Waits until a stream has been attached since the last wait.
    pub(super) async fn attached(&self) {
        self.attachments.notified().await;
    }

    fn detach(&self) {
        *lock(&self.queue) = None;
    }

    pub(super) fn send(&self, message: Message) -> SendResult {
        let mut attached = lock(&self.queue);
        let Some(sender) = &*attached else { return SendResult::Detached(message) };
        match sender.try_send(message) {
            Ok(()) => SendResult::Queued,
            Err(TrySendError::Full(_)) => SendResult::Full,
            Err(TrySendError::Closed(message)) => {
                *attached = None;
                SendResult::Detached(message)
            }
        }
    }
}
