//! Tests that member and cluster IDs match those of etcd 2.0, 2.3 and 3.4 for the same flags.

use quorate_core::base::id::{ClusterId, MemberId};
use quorate_core::base::url::Url;
use quorate_core::state::cluster::list::InitialCluster;
use serde_json::Value;

fn vectors(text: &str) -> Vec<Value> {
    serde_json::from_str(text).expect("the file is JSON")
}

fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_else(|| panic!("{key} in {value}"))
}

fn urls(value: &Value) -> Vec<Url> {
    let texts = value["peer_urls"].as_array().into_iter().flatten();
    texts
        .map(|text| Url::parse(text.as_str().unwrap_or_default()).expect("etcd accepted the URL"))
        .collect()
}

#[test]
fn initial_member_ids_match_etcd() {
    let vectors = vectors(include_str!("data/id-vectors.json"));
    assert_eq!(vectors.len(), 74);
    for vector in vectors {
        let name = text(&vector, "name");
        let token = text(&vector, "token");
        let list = InitialCluster::parse(text(&vector, "initial_cluster")).unwrap();
        let members = vector["members"].as_array().unwrap();
        assert_eq!(list.len(), members.len(), "{name}");
        let mut ids = Vec::new();
        for member in members {
            let id = MemberId::derive(&urls(member), token);
            assert_eq!(id.to_string(), text(member, "id_hex"), "{name}");
            assert_eq!(list.member_id(text(member, "name"), token), Some(id), "{name}");
            ids.push(id);
        }
        let cluster = text(&vector, "cluster_id_hex");
        assert_eq!(ClusterId::derive(ids.iter().rev().copied()).to_string(), cluster, "{name}");
        assert_eq!(list.cluster_id(token).to_string(), cluster, "{name}");
    }
}

#[test]
fn added_member_ids_match_etcd() {
    let vectors = vectors(include_str!("data/member-add-vectors.json"));
    assert_eq!(vectors.len(), 6);
    for vector in vectors {
        let seconds = vector["unix_time_seconds"].as_i64().unwrap();
        let id = MemberId::derive_added(&urls(&vector), seconds);
        assert_eq!(id.to_string(), text(&vector, "id_hex"), "{vector}");
    }
}
