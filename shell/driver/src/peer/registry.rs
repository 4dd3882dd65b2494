//! The streams that peers have attached, on which this member writes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::base::id::MemberId;
use quorate_core::base::url::Url;
use quorate_core::peer::headers::StreamKind;
use quorate_core::raft::Message;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

/// The peers that may attach streams, and the strangers that wait for answers.
#[derive(Debug, Default)]
pub(super) struct StreamRegistry {
    peers: Mutex<BTreeMap<MemberId, Arc<StreamSlots>>>,
    unknown_peers: Mutex<BTreeMap<MemberId, Arc<[Url]>>>,
}

/// Strangers that are remembered at a time.
const MAX_UNKNOWN_PEERS: usize = 64;

/// The two streams of one peer.
#[derive(Debug, Default)]
pub(super) struct StreamSlots {
    /// Carries appends.
    pub(super) msgapp: StreamSlot,
    /// Carries everything else.
    pub(super) message: StreamSlot,
}

/// Room for one attached stream.
#[derive(Debug, Default)]
pub(super) struct StreamSlot(Mutex<Option<mpsc::Sender<Message>>>);

/// The result of sending a message through a [`StreamSlot`].
pub(super) enum SendResult {
    /// It waits to be written.
    Queued,
    /// No stream is attached. This is the message.
    Detached(Message),
    /// The queue is full, the message is lost.
    Full,
}

impl StreamRegistry {
    pub(super) fn find(&self, peer: MemberId) -> Option<Arc<StreamSlots>> {
        lock(&self.peers).get(&peer).map(Arc::clone)
    }

    pub(super) fn insert(&self, peer: MemberId, slots: Arc<StreamSlots>) {
        lock(&self.peers).insert(peer, slots);
    }

    /// Remembers the URLs of a member of the cluster that is not known here yet. This member's log
    /// lags behind, and the other one waits for answers.
    pub(super) fn insert_unknown(&self, member: MemberId, urls: Vec<Url>) {
        let mut unknown_peers = lock(&self.unknown_peers);
        if unknown_peers.len() < MAX_UNKNOWN_PEERS || unknown_peers.contains_key(&member) {
            unknown_peers.insert(member, urls.into());
        }
    }

    /// The URLs of a stranger.
    pub(super) fn unknown_urls(&self, member: MemberId) -> Option<Arc<[Url]>> {
        lock(&self.unknown_peers).get(&member).map(Arc::clone)
    }

    /// Forgets all strangers, because the members are known now.
    pub(super) fn clear_unknown(&self) {
        lock(&self.unknown_peers).clear();
    }

    /// Forgets a peer and ends its streams.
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
    /// Attaches a stream, for which `capacity` messages may wait. One that was attached before ends.
    pub(super) fn attach(&self, capacity: usize) -> mpsc::Receiver<Message> {
        let (sender, receiver) = mpsc::channel(capacity);
        *lock(&self.0) = Some(sender);
        receiver
    }

    fn detach(&self) {
        *lock(&self.0) = None;
    }

    pub(super) fn send(&self, message: Message) -> SendResult {
        let mut attached = lock(&self.0);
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

/// No code panics while it holds one of these locks, so the data is always valid.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
