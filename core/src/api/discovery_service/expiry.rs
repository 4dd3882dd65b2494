//! Expiry of tokens that have had no registration for a long time.
//!
//! Each token has a second key, its activity. The time to live of that key starts anew with each
//! registration. Once it has expired, the service answers as if the token had never existed. The
//! token's directory is removed later, when no poll can be waiting for it any more. Otherwise
//! members would take the removal for a registration.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{ACTIVITY_DIR, REGISTRY_DIR, put};
use crate::api::LocalRead;
use crate::api::v2::keys::ROOT as KEYS;
use crate::base::http::CallResponse;
use crate::discovery::response::ServiceResponse;
use crate::state::v2::store::{Command, Verb};

/// The read that shows whether a token is alive: it is if this key exists.
pub fn activity(token: &str) -> LocalRead {
    LocalRead { path: format!("{KEYS}/{ACTIVITY_DIR}/{token}"), recursive: false }
}

/// Finds the tokens to remove: those without activity in two sweeps in a row. Between the two,
/// every poll of such a token has ended.
#[derive(Debug, Default)]
pub struct TokenSweeper {
    idle: BTreeSet<String>,
}

impl TokenSweeper {
    /// What a sweep reads, in this order. Activity is written before its token, so no new token
    /// looks idle.
    pub fn reads() -> [LocalRead; 2] {
        [REGISTRY_DIR, ACTIVITY_DIR]
            .map(|path| LocalRead { path: format!("{KEYS}/{path}"), recursive: false })
    }

    /// Sweeps once, with the answers to [`TokenSweeper::reads`]. If one of them failed, nothing is
    /// removed.
    pub fn sweep(&mut self, [registry, activity]: &[CallResponse; 2]) -> Vec<Command> {
        let (Some(registry), Some(active)) = (children(registry), children(activity)) else {
            return Vec::new();
        };
        let idle: BTreeSet<String> =
            registry.into_iter().filter(|token| !active.contains(token)).collect();
        let before = core::mem::replace(&mut self.idle, idle);
        let expired = self.idle.iter().filter(|token| before.contains(*token));
        expired.map(|token| remove(&format!("{REGISTRY_DIR}/{token}"))).collect()
    }
}

fn remove(path: &str) -> Command {
    let base = put(path, bytes::Bytes::new());
    Command { verb: Verb::Delete, prev_exist: None, dir: true, recursive: true, ..base }
}

/// The names in a directory. A directory that was never made has none.
fn children(response: &CallResponse) -> Option<BTreeSet<String>> {
    match ServiceResponse::parse(response) {
        Ok(ServiceResponse::Node { children, .. }) => {
            Some(children.into_iter().map(|entry| entry.key).collect())
        }
        Ok(ServiceResponse::Error { code: 100, .. }) => Some(BTreeSet::new()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn listing(tokens: &[&str]) -> CallResponse {
        let node = |token: &&str| format!(r#"{{"key":"/_etcd/x/{token}"}}"#);
        let nodes: Vec<String> = tokens.iter().map(node).collect();
        let body = format!(r#"{{"action":"get","node":{{"nodes":[{}]}}}}"#, nodes.join(","));
        CallResponse { status: 200, headers: Vec::new(), body: Bytes::from(body) }
    }

    fn failure(status: u16, body: &'static str) -> CallResponse {
        CallResponse { status, headers: Vec::new(), body: Bytes::from_static(body.as_bytes()) }
    }

    #[test]
    fn token_is_removed_after_two_idle_sweeps_in_a_row() {
        let mut sweep = TokenSweeper::default();
        let mut swept = |registry: &[&str], active: CallResponse| -> Vec<String> {
            let removals = sweep.sweep(&[listing(registry), active]);
            removals.into_iter().map(|removal| removal.path).collect()
        };
        let path = |token: &str| format!("/1/_etcd/registry/{token}");
        assert_eq!(swept(&["a", "b", "c"], listing(&["a"])), [""; 0]);
        assert_eq!(swept(&["a", "b", "c"], listing(&["b"])), [path("c")]);
        // An answer that failed does not show that no token is active.
        assert_eq!(swept(&["a", "b"], failure(503, "")), [""; 0]);
        let none = r#"{"errorCode":100,"message":"Key not found","cause":"/_etcd/activity"}"#;
        assert_eq!(swept(&["a", "b"], failure(404, none)), [path("a")]);
        assert_eq!(swept(&["a", "b"], failure(404, none)), [path("a"), path("b")]);
    }
}
