//! A mock discovery service with one token. A watch returns immediately, with an event or as if it
//! had timed out.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::TOKEN;
use crate::base::disk::mock::TestRng;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse, Method};
use crate::discovery::DiscoveryEntry;

/// A fault to inject into a call.
#[derive(Clone, Copy, Debug)]
pub(super) enum CallFault {
    None,
    RequestLost,
    /// The request is executed, but the response is lost.
    ResponseLost,
    Unavailable,
    /// The service confirms a registration that it has not made.
    Forgotten,
}

impl CallFault {
    pub(super) fn random(rng: &mut TestRng) -> Self {
        [Self::RequestLost, Self::ResponseLost, Self::Unavailable, Self::Forgotten][rng.below(4)]
    }
}

pub(super) struct MockService {
    size: usize,
    members: Vec<DiscoveryEntry>,
    index: u64,
}

impl MockService {
    pub(super) const fn new(size: usize) -> Self {
        Self { size, members: Vec::new(), index: 3 }
    }

    pub(super) fn handle(
        &mut self,
        call: &Call,
        fault: CallFault,
    ) -> Result<CallResponse, CallError> {
        match fault {
            CallFault::RequestLost => return Err("connection refused".into()),
            CallFault::Unavailable => return Ok(self.response(503, "")),
            CallFault::Forgotten if call.method == Method::Put => {
                return Ok(self.response(201, r#"{"action":"create","node":{"createdIndex":9}}"#));
            }
            CallFault::None | CallFault::ResponseLost | CallFault::Forgotten => {}
        }
        let response = self.execute(call);
        if matches!(fault, CallFault::ResponseLost) { Err("reset".into()) } else { Ok(response) }
    }

    fn response(&self, status: u16, body: &str) -> CallResponse {
        let headers = vec![("x-etcd-index".to_owned(), self.index.to_string())];
        CallResponse { status, headers, body: Bytes::copy_from_slice(body.as_bytes()) }
    }

    fn execute(&mut self, call: &Call) -> CallResponse {
        let rest = call.url.strip_prefix(TOKEN).expect("the URL starts with the token");
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        match (call.method, path) {
            (Method::Get, "/_config/size") => self.response(
                200,
                &format!(r#"{{"node":{{"key":"/t/_config/size","value":"{}"}}}}"#, self.size),
            ),
            (Method::Get, "") if query.contains("wait=true") => {
                let since = query.rsplit_once('=').and_then(|(_, n)| n.parse().ok()).unwrap_or(0);
                match self.members.iter().find(|entry| entry.created >= since) {
                    Some(entry) => self
                        .response(200, &format!(r#"{{"action":"create","node":{}}}"#, node(entry))),
                    None => self.response(200, ""),
                }
            }
            (Method::Get, "") => {
                let nodes: Vec<String> = self.members.iter().rev().map(node).collect();
                self.response(
                    200,
                    &format!(
                        r#"{{"node":{{"key":"/t","dir":true,"nodes":[{}]}}}}"#,
                        nodes.join(",")
                    ),
                )
            }
            (Method::Put, path) => {
                assert_eq!(query, "prevExist=false");
                let key = path.trim_start_matches('/').to_owned();
                if self.members.iter().any(|entry| entry.key == key) {
                    return self
                        .response(412, r#"{"errorCode":105,"message":"Key already exists"}"#);
                }
                let value = form_urlencoded::parse(&call.body).next().expect("a value").1;
                self.index += 1;
                self.members.push(DiscoveryEntry {
                    key,
                    value: value.into_owned(),
                    created: self.index,
                });
                self.response(201, r#"{"action":"create","node":{}}"#)
            }
            (method, path) => panic!("{method:?} {path}"),
        }
    }
}

fn node(entry: &DiscoveryEntry) -> String {
    let DiscoveryEntry { key, value, created } = entry;
    format!(r#"{{"key":"/t/{key}","value":"{value}","createdIndex":{created}}}"#)
}
