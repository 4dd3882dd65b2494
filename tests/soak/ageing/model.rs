//! The state that the cluster has acknowledged, and its comparison with a member.
//!
//! Survivors are compared one by one. Temporary keys can be millions, so only their count and the
//! latest revision or index show that they are there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::auth::EmptyRequest;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::lease::LeaseLeasesRequest;
use serde_json::Value;

use super::client::read;
use crate::network::client_memory::prefix_range;
use crate::support::client::{Client, TestResponse};
use crate::support::wait::wait_for;

/// The first letter of the keys that survive the cleanup of their phase.
pub(super) const SURVIVING: char = 's';
/// The first letter of the keys that the cleanup deletes.
pub(super) const TEMPORARY: char = 't';
/// The model ignores leases from this ID on, because they expire at any time.
pub(super) const FIRST_EXPIRING_LEASE: i64 = 1 << 60;

const PAGE_KEYS: i64 = 5000;

/// What each member must have.
#[derive(Default)]
pub(super) struct Model {
    /// The highest revision that was acknowledged.
    pub(super) revision: i64,
    /// The revision and the value of each surviving key.
    pub(super) v3_keys: Ledger<Bytes, (i64, Bytes)>,
    pub(super) temporary_v3_keys: usize,
    /// The highest v2 index that was acknowledged.
    pub(super) v2_index: u64,
    pub(super) v2_keys: Ledger<String, String>,
    pub(super) leases: Ledger<i64>,
    pub(super) users: Ledger<String>,
    pub(super) roles: Ledger<String>,
}

/// The acknowledged entries of one kind. A greater value is a newer one.
#[derive(Default)]
pub(super) struct Ledger<K, V = ()> {
    acknowledged: BTreeMap<K, V>,
    /// These keys had a write without a response, which the cluster may apply at any later time.
    in_doubt: BTreeSet<K>,
}

impl<K: Debug + Ord, V: Ord> Ledger<K, V> {
    /// Keeps the newer value, because concurrent writes are acknowledged in any order.
    pub(super) fn acknowledge(&mut self, key: K, value: V) {
        match self.acknowledged.get_mut(&key) {
            Some(known) if *known < value => *known = value,
            Some(_) => {}
            None => drop(self.acknowledged.insert(key, value)),
        }
    }

    pub(super) fn doubt(&mut self, key: K) {
        self.in_doubt.insert(key);
    }

    pub(super) fn remove_if(&mut self, is_deleted: impl Fn(&K) -> bool) {
        self.acknowledged.retain(|key, _| !is_deleted(key));
    }

    #[track_caller]
    fn assert_matches(&self, url: &str, found: impl IntoIterator<Item = (K, V)>) {
        let found: BTreeMap<K, V> = found.into_iter().collect();
        if found == self.acknowledged {
            return;
        }
        for (key, value) in &self.acknowledged {
            assert!(found.get(key) >= Some(value), "{url} has lost a write of {key:?}");
        }
        for (key, value) in &found {
            let is_explained =
                self.acknowledged.get(key) == Some(value) || self.in_doubt.contains(key);
            assert!(is_explained, "{url} has a deleted or unknown version of {key:?}");
        }
    }
}

impl Model {
    pub(super) fn assert_matches(&self, url: &str) {
        let temporary =
            range(url, RangeRequest { count_only: true, ..prefix_range(TEMPORARY as u8) });
        let revision = temporary.header.expect("a response has a header").revision;
        assert!(revision >= self.revision, "{url} has lost the revisions after {revision}");
        assert!(temporary.count as usize >= self.temporary_v3_keys, "{url} has lost keys");
        self.v3_keys.assert_matches(url, v3_keys(url));

        let listing = list_v2_survivors(url);
        assert!(listing.index() >= self.v2_index, "{url} has lost v2 writes");
        self.v2_keys.assert_matches(url, v2_keys(&listing.json()));

        let lists = [
            RpcRequest::LeaseLeases(LeaseLeasesRequest {}),
            RpcRequest::UserList(EmptyRequest {}),
            RpcRequest::RoleList(EmptyRequest {}),
        ];
        let [
            RpcResponse::LeaseLeases(leases),
            RpcResponse::UserList(users),
            RpcResponse::RoleList(roles),
        ] = lists.map(|request| read(url, &request))
        else {
            unreachable!()
        };
        let leases = leases.leases.iter().filter(|lease| lease.id < FIRST_EXPIRING_LEASE);
        self.leases.assert_matches(url, leases.map(|lease| (lease.id, ())));
        self.users.assert_matches(url, users.users.into_iter().map(|name| (name, ())));
        self.roles.assert_matches(url, roles.roles.into_iter().map(|name| (name, ())));
    }
}

fn range(url: &str, request: RangeRequest) -> RangeResponse {
    let RpcResponse::Range(response) = read(url, &RpcRequest::Range(request)) else {
        unreachable!()
    };
    response
}

fn v3_keys(url: &str) -> Vec<(Bytes, (i64, Bytes))> {
    let mut request = RangeRequest { limit: PAGE_KEYS, ..prefix_range(SURVIVING as u8) };
    let mut keys = Vec::new();
    loop {
        let page = range(url, request.clone());
        keys.extend(page.kvs.into_iter().map(|it| (it.key, (it.mod_revision, it.value))));
        match keys.last() {
            Some((last, _)) if page.more => request.key = [&last[..], b"\0"].concat().into(),
            _ => return keys,
        }
    }
}

fn list_v2_survivors(url: &str) -> TestResponse {
    let url = format!("{url}/v2/keys/{SURVIVING}?recursive=true&quorum=true");
    wait_for("the member lists its v2 keys", || {
        Client::new().get(&url).ok().filter(|response| matches!(response.status, 200 | 404))
    })
}

/// The keys are in one directory for each phase.
fn v2_keys(listing: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let keys = children(&listing["node"]).flat_map(children);
    keys.map(|node| (text(&node["key"]), text(&node["value"]))).collect()
}

fn children(node: &Value) -> impl Iterator<Item = &Value> {
    node["nodes"].as_array().into_iter().flatten()
}
