//! A discovery service, as a joining member sees it: the keys below one token, in the v2 or
//! the v3 API.
//!
//! The service works correctly unless a [`DiscoveryFault`] is set. It has no clock: a long poll
//! completes when a later call registers a member.

pub mod errors;
mod reply;
mod v3;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::proto::call::GrpcCall;
use serde::{Deserialize, Serialize};

use crate::options::Options;

/// A fault of the discovery service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiscoveryFault {
    /// Responses are delayed by this many milliseconds.
    Slow(u64),
    /// Requests fail as unavailable, and have no effect.
    Unavailable,
    /// Requests take effect, but the responses are lost.
    LosesAnswers,
    /// Registrations are acknowledged, but not stored.
    Forgets,
    /// Each registration is listed twice.
    Duplicates,
    /// A v3 service is down. It breaks its watches, and forgets all logins.
    Restarts,
    /// A v3 service compacts its history, which cancels its watches.
    Compacts,
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handled {
    /// The response, and its extra delay in milliseconds.
    Ready(CallResponse, u64),
    /// The call took effect, but the response is lost.
    Lost,
    /// A long poll. [`Discovery::take_ready`] returns its response under this number.
    Pending(u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Registration {
    value: String,
    index: u64,
}

/// The service, with one token.
#[derive(Debug, Default)]
pub struct Discovery {
    token: String,
    size: Option<String>,
    members: BTreeMap<String, Registration>,
    index: u64,
    waiting: BTreeMap<u64, u64>,
    last_poll: u64,
    fault: Option<DiscoveryFault>,
    is_v3: bool,
    /// The oldest revision from which a v3 watch can start.
    compacted: u64,
    /// The calls after which a v3 auth token expires; 0 without authentication.
    login_calls: u64,
    /// The remaining calls of each auth token.
    logins: Vec<u64>,
}

impl Discovery {
    /// A service that knows the path `token`, such as `/TOKEN`. `size` is the text of the cluster's
    /// size; without it the token has no size.
    pub fn new(token: &str, size: Option<&str>) -> Self {
        Self {
            token: token.trim_end_matches('/').to_owned(),
            size: size.map(str::to_owned),
            index: 1,
            ..Self::default()
        }
    }

    /// Like [`Self::new`], with the protocol and the logins of a run.
    pub fn for_run(options: &Options, token: &str, size: Option<&str>) -> Self {
        Self {
            is_v3: options.discovery_v3 > 0,
            login_calls: options.discovery_login_calls,
            ..Self::new(token, size)
        }
    }

    /// Sets or clears the fault.
    pub fn set_fault(&mut self, fault: Option<DiscoveryFault>) {
        if fault == Some(DiscoveryFault::Restarts) {
            self.logins.fill(0);
        }
        self.fault = fault;
    }

    /// Serves a call.
    pub fn serve(&mut self, call: &Call) -> Handled {
        if let Some(call) = GrpcCall::from_call(call) {
            return self.serve_v3(&call);
        }
        if self.is_down() {
            return Handled::Ready(reply::unavailable(), 0);
        }
        let (path, query) = split_url(&call.url);
        let Some(key) = path.strip_prefix(&self.token) else {
            return self.reply_with(reply::not_found(path, self.index));
        };
        let key = key.trim_start_matches('/');
        let response = match (call.method, key) {
            (Method::Get, "_config/size") => self.size(path),
            (Method::Get, "") if has_param(query, "wait", "true") => {
                let from = query.split('&').find_map(|pair| pair.strip_prefix("waitIndex="));
                return self
                    .wait(from.and_then(|text| text.parse().ok()).unwrap_or(self.index + 1));
            }
            (Method::Get, "") => self.directory(),
            (Method::Get, key) => self.member(key, path),
            (Method::Put, key) if !key.is_empty() && !key.contains('/') => {
                self.register(key, path, call, has_param(query, "prevExist", "false"))
            }
            _ => reply::method_not_allowed(),
        };
        self.reply_with(response)
    }

    /// Whether all calls fail without an effect.
    pub const fn is_down(&self) -> bool {
        matches!(self.fault, Some(DiscoveryFault::Unavailable | DiscoveryFault::Restarts))
    }

    /// Delays or loses a response, as the current fault says.
    pub fn reply_with(&self, response: CallResponse) -> Handled {
        match self.fault {
            Some(DiscoveryFault::LosesAnswers) => Handled::Lost,
            Some(DiscoveryFault::Slow(ms)) => Handled::Ready(response, ms),
            _ => Handled::Ready(response, 0),
        }
    }

    /// The names of the members, in the order of their registration.
    pub fn names(&self) -> Vec<&str> {
        let mut members = Vec::from_iter(self.members.values());
        members.sort_by_key(|member| member.index);
        members.into_iter().filter_map(|member| member.value.split('=').next()).collect()
    }

    /// Stores a registration.
    pub fn insert(&mut self, key: &str, value: String) {
        self.index += 1;
        self.members.insert(key.to_owned(), Registration { value, index: self.index });
    }

    /// Removes the long polls that a registration has completed, and returns their responses.
    pub fn take_ready(&mut self) -> Vec<(u64, CallResponse)> {
        let responses: Vec<_> = (self.waiting.iter())
            .filter_map(|(number, from)| Some((*number, self.event_since(*from)?)))
            .collect();
        for (number, _) in &responses {
            self.waiting.remove(number);
        }
        responses
    }

    fn size(&self, path: &str) -> CallResponse {
        match &self.size {
            Some(size) => reply::node(200, "get", path, size, 1, self.index),
            None => reply::not_found(path, self.index),
        }
    }

    fn directory(&self) -> CallResponse {
        let times = if self.fault == Some(DiscoveryFault::Duplicates) { 2 } else { 1 };
        let nodes = self.members.iter().flat_map(|(key, registration)| {
            let path = format!("{}/{key}", self.token);
            std::iter::repeat_n((path, registration.value.clone(), registration.index), times)
        });
        reply::directory(&self.token, &nodes.collect::<Vec<_>>(), self.index)
    }

    fn member(&self, key: &str, path: &str) -> CallResponse {
        match self.members.get(key) {
            Some(r) => reply::node(200, "get", path, &r.value, r.index, self.index),
            None => reply::not_found(path, self.index),
        }
    }

    fn register(&mut self, key: &str, path: &str, call: &Call, create_only: bool) -> CallResponse {
        if create_only && self.members.contains_key(key) {
            return reply::already_exists(path, self.index);
        }
        let value = form_value(&call.body);
        let index = self.index + 1;
        if self.fault != Some(DiscoveryFault::Forgets) {
            self.insert(key, value.clone());
        }
        let action = if create_only { "create" } else { "set" };
        reply::node(201, action, path, &value, index, index)
    }

    fn wait(&mut self, from: u64) -> Handled {
        match self.event_since(from) {
            Some(response) => self.reply_with(response),
            None => {
                self.last_poll += 1;
                self.waiting.insert(self.last_poll, from);
                Handled::Pending(self.last_poll)
            }
        }
    }

    /// The first registration at this index or later.
    fn event_since(&self, from: u64) -> Option<CallResponse> {
        if self.is_v3 {
            return self.watch_response(from);
        }
        let first =
            self.members.iter().filter(|(_, r)| r.index >= from).min_by_key(|(_, r)| r.index);
        let (key, r) = first?;
        let path = format!("{}/{key}", self.token);
        Some(reply::node(200, "create", &path, &r.value, r.index, self.index))
    }
}

/// The path and the query of a URL.
pub(crate) fn split_url(url: &str) -> (&str, &str) {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let path = rest.find('/').map_or("/", |at| &rest[at..]);
    path.split_once('?').unwrap_or((path, ""))
}

fn has_param(query: &str, name: &str, value: &str) -> bool {
    query.split('&').any(|pair| pair.split_once('=') == Some((name, value)))
}

/// The field `value` of a form.
fn form_value(body: &[u8]) -> String {
    form_urlencoded::parse(body)
        .find(|(name, _)| name == "value")
        .map(|(_, value)| value.into_owned())
        .unwrap_or_default()
}
