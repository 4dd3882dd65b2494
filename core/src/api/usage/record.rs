//! The facts about one request. A record has a fixed size, so filling it allocates nothing.

use alloc::format;
use alloc::string::String;
use core::net::IpAddr;

use super::stalls::Interval;
use crate::api::v2::keys::KeyTarget;
use crate::api::v3::method::Streaming;
use crate::api::v3::{GrpcCode, RpcMethod, RpcRequest};
use crate::base::escape::escape;
use crate::base::http::{Method, RequestHead};
use crate::base::time::{Duration, Instant};
use crate::interface::usage::{V2_PREFIX, visible_part};
use crate::proto::kv::{Operation, TxnRequest};
use crate::state::v2::auth::basic_auth_user;

/// The bytes that are kept of a key, of the end of a range, and of a user name.
const KEY_BYTES: usize = 120;
const RANGE_END_BYTES: usize = 56;
const USER_BYTES: usize = 48;

/// The beginning of a key or name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Excerpt<const N: usize> {
    bytes: [u8; N],
    len: u8,
    is_truncated: bool,
}

impl<const N: usize> Excerpt<N> {
    const EMPTY: Self = Self { bytes: [0; N], len: 0, is_truncated: false };

    fn set(&mut self, bytes: &[u8]) {
        self.len = 0;
        self.append(bytes);
    }

    fn append(&mut self, bytes: &[u8]) {
        let free = &mut self.bytes[usize::from(self.len)..];
        let len = bytes.len().min(free.len());
        free[..len].copy_from_slice(&bytes[..len]);
        self.len += len as u8;
        self.is_truncated = len < bytes.len();
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }

    /// The escaped text, with an ellipsis if something is missing.
    pub(super) fn text(&self) -> String {
        escape(self.bytes()) + if self.is_truncated { "…" } else { "" }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecordedMethod {
    V3(RpcMethod),
    V2(Method),
    V2Watch,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RequestOutcome {
    /// The request succeeded.
    Success,
    /// A v3 request failed with this code.
    Failed(GrpcCode),
    /// An HTTP request got this status.
    Status(u16),
    /// The client gave up before it had the whole response.
    Canceled,
}

/// One client request, from its headers to the end of its response. Values are never recorded.
#[derive(Clone, Debug)]
pub struct RequestRecord {
    method: RecordedMethod,
    pub(super) client: Option<IpAddr>,
    user: Excerpt<USER_BYTES>,
    key: Excerpt<KEY_BYTES>,
    range_end: Excerpt<RANGE_END_BYTES>,
    /// The size of the request's message or body.
    pub request_bytes: u64,
    /// The size of the response's message or body.
    pub response_bytes: u64,
    /// How the request ended.
    pub outcome: RequestOutcome,
    pub(super) started: Instant,
    /// When the whole request had arrived; `None` until then.
    pub received: Option<Instant>,
    /// The time spent waiting for a turn in the fair queue, or for memory.
    pub throttled: Duration,
    /// The start of the current wait for the node.
    waiting_since: Option<Instant>,
    /// The longest wait for the node. Few requests have more than one.
    pub(super) wait: Option<Interval>,
    /// Whether the request waits for the sweep of compacted history, which is delayed on purpose.
    awaits_sweep: bool,
    /// When the member began to send a response in chunks, at the pace of the client.
    pub sending_since: Option<Instant>,
    pub(super) finished: Instant,
}

impl RequestRecord {
    const fn new(method: RecordedMethod, client: Option<IpAddr>, started: Instant) -> Self {
        Self {
            method,
            client,
            user: Excerpt::EMPTY,
            key: Excerpt::EMPTY,
            range_end: Excerpt::EMPTY,
            request_bytes: 0,
            response_bytes: 0,
            outcome: RequestOutcome::Canceled,
            started,
            received: None,
            throttled: Duration::ZERO,
            waiting_since: None,
            wait: None,
            awaits_sweep: false,
            sending_since: None,
            finished: started,
        }
    }

    /// Begins the record of a v3 call.
    pub const fn v3(method: RpcMethod, client: Option<IpAddr>, started: Instant) -> Self {
        Self::new(RecordedMethod::V3(method), client, started)
    }

    /// Begins the record of a request for `/v2/keys`.
    pub const fn v2(method: Method, client: Option<IpAddr>, started: Instant) -> Self {
        Self::new(RecordedMethod::V2(method), client, started)
    }

    /// Records the name of the authenticated user.
    #[inline]
    pub fn set_user(&mut self, name: &str) {
        self.user.set(name.as_bytes());
    }

    /// Records the size and the key range of a v3 request. A transaction counts with its first key.
    ///
    /// A size or time of arrival that is already set stays. Otherwise, the request counts as having
    /// arrived with its headers.
    pub fn set_request(&mut self, request: &RpcRequest) {
        self.received.get_or_insert(self.started);
        if self.request_bytes == 0 {
            self.request_bytes = request.encoded_len() as u64;
        }
        self.awaits_sweep = matches!(request, RpcRequest::Defragment(_))
            || matches!(request, RpcRequest::Compact(compaction) if compaction.physical);
        let (key, range_end): (&[u8], &[u8]) = match request {
            RpcRequest::Range(range) | RpcRequest::RangeStream(range) => {
                (&range.key, &range.range_end)
            }
            RpcRequest::Put(put) => (&put.key, b""),
            RpcRequest::DeleteRange(delete) => (&delete.key, &delete.range_end),
            RpcRequest::Txn(txn) => first_range(txn).unwrap_or_default(),
            RpcRequest::Lock(lock) => (&lock.name, b""),
            RpcRequest::Campaign(campaign) => (&campaign.name, b""),
            _ => return,
        };
        self.key.set(key);
        self.range_end.set(range_end);
    }

    /// Records the key of a v2 request.
    #[inline]
    pub fn set_v2_key(&mut self, target: &KeyTarget) {
        self.key.set(V2_PREFIX.as_bytes());
        self.key.append(target.key());
    }

    /// Records the user of a v2 request, whose credentials must have been verified.
    pub fn set_v2_user(&mut self, head: &RequestHead, common_name: Option<&str>) {
        let mut buffer = [0; USER_BYTES + 3];
        let name = head.header("authorization").and_then(|text| basic_auth_user(text, &mut buffer));
        self.user.set(name.or_else(|| common_name.map(str::as_bytes)).unwrap_or_default());
    }

    /// Marks a v2 request as a watch.
    pub const fn set_v2_watch(&mut self) {
        self.method = RecordedMethod::V2Watch;
    }

    /// Records that the request waits for the node, or for it to be ready. This ends an earlier wait.
    #[inline]
    pub fn begin_wait(&mut self, now: Instant) {
        self.end_wait(now);
        self.waiting_since = Some(now);
    }

    /// Records that the node has responded.
    #[inline]
    pub fn end_wait(&mut self, now: Instant) {
        let Some(start) = self.waiting_since.take() else { return };
        let wait = Interval::new(start, now);
        if self.wait.is_none_or(|longest| wait.duration() > longest.duration()) {
            self.wait = Some(wait);
        }
    }

    /// Completes the record. This ends a wait for the node too.
    #[inline]
    pub fn finish(&mut self, now: Instant) {
        self.end_wait(now);
        self.finished = now;
    }

    /// Whether the duration says something about the member. Locks and streams wait on purpose.
    pub(super) const fn has_latency(&self) -> bool {
        match self.method {
            RecordedMethod::V3(RpcMethod::LeaseKeepAlive) | RecordedMethod::V2(_) => true,
            RecordedMethod::V3(method) => {
                matches!(method.streams(), Streaming::None) && !method.waits() && !self.awaits_sweep
            }
            RecordedMethod::V2Watch => false,
        }
    }

    /// Whether the request may read many keys outside the event loop.
    pub(super) const fn reads_keys(&self) -> bool {
        matches!(
            self.method,
            RecordedMethod::V3(RpcMethod::Range | RpcMethod::Txn) | RecordedMethod::V2(Method::Get)
        )
    }

    pub(super) const fn duration(&self) -> Duration {
        self.finished.since(self.started)
    }

    pub(super) fn method_name(&self) -> String {
        match self.method {
            RecordedMethod::V3(method) => format!("{method:?}"),
            RecordedMethod::V2(method) => format!("v2 {}", method.name()),
            RecordedMethod::V2Watch => "v2 watch".into(),
        }
    }

    /// The part of the key that may be shown.
    pub(super) fn visible_key(&self) -> &[u8] {
        match self.method {
            RecordedMethod::V3(_) => self.key.bytes(),
            RecordedMethod::V2(_) | RecordedMethod::V2Watch => visible_part(self.key.bytes()),
        }
    }

    pub(super) fn key_text(&self) -> String {
        match self.visible_key() {
            visible if visible.len() < self.key.bytes().len() => escape(visible) + "…",
            _ => self.key.text(),
        }
    }

    pub(super) fn range_end_text(&self) -> String {
        self.range_end.text()
    }

    pub(super) fn user_text(&self) -> String {
        self.user.text()
    }
}

/// The range of a transaction's first comparison, or else of its first operation.
fn first_range(txn: &TxnRequest) -> Option<(&[u8], &[u8])> {
    if let Some(compare) = txn.compare.first() {
        return Some((&compare.key, &compare.range_end));
    }
    match txn.success.first()?.request.as_ref()? {
        Operation::Range(range) => Some((&range.key, &range.range_end)),
        Operation::Put(put) => Some((&put.key, b"")),
        Operation::DeleteRange(delete) => Some((&delete.key, &delete.range_end)),
        // The decoders limit the depth.
        Operation::Txn(nested) => first_range(nested),
    }
}
