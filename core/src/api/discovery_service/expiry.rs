//! Expires discovery tokens that have had no registration for a long time.
//!
//! Each token has an activity key, whose TTL restarts with each registration. Once that key has
//! expired, the service treats the token as unknown. The token's directory is removed later, when
//! no long poll can still be open, because members would mistake the removal for a registration.

use alloc::format;
use alloc::vec::Vec;

use super::listing::DirListing;
use super::{ACTIVITY_DIR, REGISTRY_DIR, put, read};
use crate::api::LocalRead;
use crate::base::http::CallResponse;
use crate::state::v2::store::{Command, Verb};

/// Returns the read of a token's activity key, which exists until the token expires.
pub fn activity(token: &str) -> LocalRead {
    read(&format!("{ACTIVITY_DIR}/{token}"))
}

/// Removes tokens that are idle in two consecutive sweeps. A token's long polls all end between
/// those two sweeps.
#[derive(Debug, Default)]
pub struct TokenSweeper {
    idle: DirListing,
}

impl TokenSweeper {
    /// Returns a sweep's reads, in order. A new token's activity key is written before its
    /// directory and read after it, so the token never looks idle.
    pub fn reads() -> [LocalRead; 2] {
        [REGISTRY_DIR, ACTIVITY_DIR].map(read)
    }

    /// Returns the deletions, given the responses to [`Self::reads`]; none if either read failed.
    pub fn sweep(&mut self, [registry, activity]: &[CallResponse; 2]) -> Vec<Command> {
        match (DirListing::parse(registry), DirListing::parse(activity)) {
            (Ok(registry), Ok(active)) => sweep_tokens(self, registry, active).collect(),
            _ => Vec::new(),
        }
    }
}

/// Returns the deletions, given the listings of [`TokenSweeper::reads`].
pub fn sweep_tokens(
    sweeper: &mut TokenSweeper,
    mut registry: DirListing,
    active: DirListing,
) -> impl Iterator<Item = Command> {
    registry.0.retain(move |token| !active.contains(token));
    registry.0.shrink_to_fit();
    let before = core::mem::replace(&mut sweeper.idle, registry);
    let expired = before.0.into_iter().filter(|token| sweeper.idle.contains(token));
    expired.map(|token| remove(&format!("{REGISTRY_DIR}/{token}")))
}

fn remove(path: &str) -> Command {
    let base = put(path, bytes::Bytes::new());
    Command { verb: Verb::Delete, prev_exist: None, dir: true, recursive: true, ..base }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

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
        // A failed read does not prove that no token is active.
        assert_eq!(swept(&["a", "b"], failure(503, "")), [""; 0]);
        let none = r#"{"errorCode":100,"message":"Key not found","cause":"/_etcd/activity"}"#;
        assert_eq!(swept(&["a", "b"], failure(404, none)), [path("a")]);
        assert_eq!(swept(&["a", "b"], failure(404, none)), [path("a"), path("b")]);
    }
}
