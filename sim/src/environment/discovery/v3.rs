//! The v3 API of the simulated discovery service. Revisions are the indexes of the v2 model.

use bytes::Bytes;
use prost::Message;
use quorate_core::base::http::CallResponse;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::auth::AuthenticateResponse;
use quorate_core::proto::call::{self, GrpcCall, GrpcFailure, encode_result};
use quorate_core::proto::kv::{
    Event, KeyValue, Operation, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use quorate_core::proto::watch::{WatchRequest, WatchRequestUnion, WatchResponse};

use super::{Discovery, DiscoveryFault, Handled};

// Status codes of gRPC.
const INVALID_ARGUMENT: u32 = 3;
const UNAVAILABLE: u32 = 14;
const UNAUTHENTICATED: u32 = 16;

pub(super) fn ok(message: &impl Message) -> CallResponse {
    encode_result(Ok(message.encode_to_vec().into()))
}

pub(super) fn error(code: u32, text: &str) -> CallResponse {
    encode_result(Err(GrpcFailure::new(code, format!("etcdserver: {text}"))))
}

fn decode<T: Message + Default>(call: &GrpcCall) -> T {
    T::decode(call.message.clone()).expect("members send valid requests")
}

impl Discovery {
    pub(super) fn serve_v3(&mut self, call: &GrpcCall) -> Handled {
        match self.fault {
            Some(DiscoveryFault::Unavailable | DiscoveryFault::Restarts) => {
                return Handled::Ready(error(UNAVAILABLE, "no leader"), 0);
            }
            // Other clients write, and compact the history after each write.
            Some(DiscoveryFault::Compacts) => {
                self.index += 2;
                self.compacted = self.index;
            }
            _ => {}
        }
        let response = match call.method {
            call::AUTHENTICATE => self.log_in(),
            _ if self.login_calls > 0 && !self.use_login(call) => {
                error(UNAUTHENTICATED, "invalid auth token")
            }
            call::RANGE => self.range(&decode(call)),
            call::TXN => self.txn(&decode(call)),
            _ => match decode::<WatchRequest>(call).request_union {
                Some(WatchRequestUnion::CreateRequest(watch)) => {
                    return self.wait(watch.start_revision.cast_unsigned());
                }
                _ => error(INVALID_ARGUMENT, "unexpected request"),
            },
        };
        self.reply_with(response)
    }

    fn header(&self) -> ResponseHeader {
        let revision = self.index.cast_signed();
        ResponseHeader { cluster_id: 1, member_id: 1, revision, raft_term: 1 }
    }

    fn log_in(&mut self) -> CallResponse {
        let token = self.logins.len().to_string();
        self.logins.push(self.login_calls);
        ok(&AuthenticateResponse { header: Some(self.header()), token })
    }

    /// Counts a call against its auth token. Returns whether the token is valid.
    fn use_login(&mut self, call: &GrpcCall) -> bool {
        let number = call.token.as_ref().and_then(|token| token.parse::<usize>().ok());
        let Some(left @ 1..) = number.and_then(|number| self.logins.get_mut(number)) else {
            return false;
        };
        *left -= 1;
        true
    }

    fn key_value(&self, rest: &str, value: &str, index: u64) -> KeyValue {
        KeyValue {
            key: format!("{}/{rest}", self.token).into(),
            value: Bytes::copy_from_slice(value.as_bytes()),
            create_revision: index.cast_signed(),
            mod_revision: index.cast_signed(),
            version: 1,
            lease: 0,
        }
    }

    fn registrations(&self) -> impl Iterator<Item = KeyValue> {
        let members = self.members.iter();
        members.map(|(key, r)| self.key_value(&format!("members/{key}"), &r.value, r.index))
    }

    fn range(&self, request: &RangeRequest) -> CallResponse {
        let RangeRequest { key, range_end, .. } = request;
        let size = self.size.iter().map(|size| self.key_value("_config/size", size, 1));
        let times = if self.fault == Some(DiscoveryFault::Duplicates) { 2 } else { 1 };
        let kvs = (size.chain(self.registrations()))
            .filter(|kv| kv.key == key || (key..range_end).contains(&&kv.key))
            .flat_map(|kv| std::iter::repeat_n(kv, times))
            .collect();
        ok(&RangeResponse { header: Some(self.header()), kvs, ..RangeResponse::default() })
    }

    /// Serves the only transaction that members send: a put, if its key does not exist.
    fn txn(&mut self, request: &TxnRequest) -> CallResponse {
        let Some(Operation::Put(put)) = request.success.first().and_then(|op| op.request.as_ref())
        else {
            return error(INVALID_ARGUMENT, "unexpected request");
        };
        let path = String::from_utf8_lossy(&put.key);
        let Some(key) = path.strip_prefix(&format!("{}/members/", self.token)) else {
            return error(INVALID_ARGUMENT, "unexpected key");
        };
        let succeeded = !self.members.contains_key(key);
        if succeeded && self.fault != Some(DiscoveryFault::Forgets) {
            self.insert(key, String::from_utf8_lossy(&put.value).into_owned());
        }
        ok(&TxnResponse { header: Some(self.header()), succeeded, responses: Vec::new() })
    }

    /// The response that ends a watch from the revision `from`, if there is one yet.
    pub(super) fn watch_response(&self, from: u64) -> Option<CallResponse> {
        let response = WatchResponse { header: Some(self.header()), ..WatchResponse::default() };
        if self.fault == Some(DiscoveryFault::Restarts) {
            return Some(error(UNAVAILABLE, "server stopped"));
        }
        if from < self.compacted {
            let compact_revision = self.compacted.cast_signed();
            return Some(ok(&WatchResponse { canceled: true, compact_revision, ..response }));
        }
        let new = self.registrations().filter(|kv| kv.create_revision >= from.cast_signed());
        let events: Vec<Event> = new.map(|kv| Event { kv: Some(kv), ..Event::default() }).collect();
        (!events.is_empty()).then(|| ok(&WatchResponse { events, ..response }))
    }
}
