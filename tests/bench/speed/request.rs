//! Pre-encoded request templates, and a minimal parser for HTTP/1 response heads.

use bytes::Bytes;
use quorate_core::api::v3;
use quorate_core::proto::kv::{
    Compare, CompareResult, CompareTarget, Operand, Operation, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use quorate_core::proto::watch::{WatchCreateRequest, WatchRequest, WatchRequestUnion};

/// The bytes of a value.
pub(crate) const VALUE_BYTES: usize = 256;
/// The bytes of a value in a large store.
pub(crate) const LARGE_VALUE_BYTES: usize = 4096;
/// The keys of a page.
pub(crate) const PAGE_KEYS: u64 = 500;
/// The digits of a key. Keys have equal lengths, so that a request can be reused.
const KEY_DIGITS: usize = 8;

/// What a request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// Writes a key of the v2 API.
    Put,
    /// Reads it from the member's own state.
    Get,
    /// Reads it after a quorum has confirmed the state.
    QuorumGet,
    /// Calls the v3 API.
    V3(V3CallKind),
}

/// A call of the v3 API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum V3CallKind {
    /// Writes a key.
    Put,
    /// Writes a key with a small value.
    SmallPut,
    /// Writes a key with a large value.
    LargePut,
    /// Reads a key after a quorum has confirmed the state.
    Get,
    /// Reads a key from the member's own state.
    SerializableGet,
    /// Reads a thousand keys.
    Range,
    /// Reads a page of all keys.
    Page,
    /// Compares a key, and writes it if it exists.
    Txn,
}

/// A request whose key can be replaced.
pub(crate) struct RequestTemplate {
    text: Vec<u8>,
    /// The offsets of the key's digits in `text`.
    key_offsets: Vec<usize>,
}

impl RequestKind {
    /// The request, for key 0.
    pub(crate) fn request(self) -> RequestTemplate {
        let text = match self {
            Self::V3(call) => framed(&call.request()),
            Self::Put => {
                let form = format!("value={}", value());
                let kind = "Content-Type: application/x-www-form-urlencoded\r\n";
                let length = format!("Content-Length: {}\r\n", form.len());
                (head("PUT", "", &(kind.to_owned() + &length)) + &form).into()
            }
            Self::Get => head("GET", "", "").into(),
            Self::QuorumGet => head("GET", "?quorum=true", "").into(),
        };
        let digits = zero_key();
        let windows = text.windows(KEY_DIGITS).enumerate();
        let offsets = windows.filter(|(_, part)| *part == digits.as_bytes()).map(|(at, _)| at);
        RequestTemplate { key_offsets: offsets.collect(), text }
    }

    /// Whether it calls the v3 API.
    pub(crate) const fn is_v3(self) -> bool {
        matches!(self, Self::V3(_))
    }

    /// The path of its method in gRPC, if it has one.
    pub(crate) fn path(self) -> &'static str {
        if let Self::V3(call) = self { call.request().method().path() } else { "" }
    }
}

/// The digits of key 0.
fn zero_key() -> String {
    format!("{:0KEY_DIGITS$}", 0)
}

fn head(method: &str, query: &str, headers: &str) -> String {
    let digits = zero_key();
    format!("{method} /v2/keys/bench/{digits}{query} HTTP/1.1\r\nHost: bench\r\n{headers}\r\n")
}

impl V3CallKind {
    /// The request, for key 0.
    fn request(self) -> v3::RpcRequest {
        let key = Bytes::from(format!("bench/{}", zero_key()));
        let put = PutRequest { key: key.clone(), value: value().into(), ..PutRequest::default() };
        let get = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        match self {
            Self::Put => v3::RpcRequest::Put(put),
            Self::SmallPut => v3::RpcRequest::Put(PutRequest { value: key, ..put }),
            Self::LargePut => {
                let value = value().repeat(LARGE_VALUE_BYTES / VALUE_BYTES).into();
                v3::RpcRequest::Put(PutRequest { value, ..put })
            }
            Self::Get => v3::RpcRequest::Range(get),
            Self::SerializableGet => {
                v3::RpcRequest::Range(RangeRequest { serializable: true, ..get })
            }
            Self::Range => {
                let key = "bench/00000".into();
                let range_end = "bench/00001".into();
                v3::RpcRequest::Range(RangeRequest { key, range_end, ..get })
            }
            // The API server of Kubernetes lists its objects like this.
            Self::Page => {
                let range_end = "bench0".into();
                v3::RpcRequest::Range(RangeRequest { range_end, limit: PAGE_KEYS as i64, ..get })
            }
            Self::Txn => {
                let compare = Compare {
                    result: CompareResult::Greater.into(),
                    target: CompareTarget::Version.into(),
                    key,
                    target_union: Some(Operand::Version(0)),
                    ..Compare::default()
                };
                let then = RequestOp { request: Some(Operation::Put(put)) };
                v3::RpcRequest::Txn(TxnRequest {
                    compare: vec![compare],
                    success: vec![then],
                    ..TxnRequest::default()
                })
            }
        }
    }
}

/// Encodes a request as a length-prefixed gRPC message.
pub(crate) fn framed(request: &v3::RpcRequest) -> Vec<u8> {
    let message = request.encode();
    let length = (message.len() as u32).to_be_bytes();
    [&[0][..], &length, &message].concat()
}

/// Encodes the request that creates a watch.
pub(crate) fn framed_watch(create: WatchCreateRequest) -> Vec<u8> {
    let request_union = Some(WatchRequestUnion::CreateRequest(create));
    framed(&v3::RpcRequest::Watch(WatchRequest { request_union }))
}

/// A value that needs no escapes.
pub(crate) fn value() -> String {
    (b'a'..=b'z').cycle().take(VALUE_BYTES).map(char::from).collect()
}

impl RequestTemplate {
    /// The request for the key with this number.
    pub(crate) fn for_key(&mut self, mut key: u64) -> &[u8] {
        let mut digits = [0; KEY_DIGITS];
        for digit in digits.iter_mut().rev() {
            *digit = b'0' + (key % 10) as u8;
            key /= 10;
        }
        for offset in &self.key_offsets {
            self.text[*offset..][..KEY_DIGITS].copy_from_slice(&digits);
        }
        &self.text
    }
}

/// The status and offsets of an HTTP/1 response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResponseLayout {
    /// Whether the status is 2xx.
    pub(crate) succeeded: bool,
    /// Where the body begins.
    pub(crate) body_offset: usize,
    /// Where the response ends, or `None` without a `Content-Length`.
    pub(crate) end_offset: Option<usize>,
}

impl ResponseLayout {
    /// Parses a response head, or returns `None` while it is incomplete. It parses as little as
    /// possible, because it shares the CPU with the server.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        const CONTENT_LENGTH: &[u8] = b"content-length:";
        let mut at = 0;
        let mut length = None;
        loop {
            let newline = at + text[at..].iter().position(|byte| *byte == b'\n')?;
            let line = text[at..newline].trim_ascii_end();
            at = newline + 1;
            if line.is_empty() {
                let succeeded = text.get(9) == Some(&b'2');
                return Some(Self {
                    succeeded,
                    body_offset: at,
                    end_offset: length.map(|length| at + length),
                });
            }
            if let Some((name, value)) = line.split_at_checked(CONTENT_LENGTH.len())
                && name.eq_ignore_ascii_case(CONTENT_LENGTH)
            {
                length = str::from_utf8(value.trim_ascii()).ok()?.parse::<usize>().ok();
            }
        }
    }
}
