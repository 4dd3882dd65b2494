//! The member and cluster IDs that etcd computed for recorded command lines.

use serde_json::Value;

const VECTORS: &str = include_str!("../../core/tests/data/id-vectors.json");

/// The IDs for one command line.
#[derive(Debug)]
pub(crate) struct ClusterIds {
    pub(crate) cluster: String,
    /// Name and ID of each member, by name.
    pub(crate) members: Vec<(String, String)>,
}

/// The recorded IDs of the cluster with this `-initial-cluster` and `-initial-cluster-token`.
///
/// # Panics
/// If none was recorded.
pub(crate) fn recorded_etcd_ids(initial_cluster: &str, token: &str) -> ClusterIds {
    let vectors: Vec<Value> = serde_json::from_str(VECTORS).expect("the vectors are JSON");
    let matches =
        |vector: &&Value| vector["initial_cluster"] == initial_cluster && vector["token"] == token;
    let vector = vectors.iter().find(matches);
    let vector = vector.unwrap_or_else(|| panic!("no vector for {initial_cluster} and {token}"));
    let text = |value: &Value| value.as_str().expect("a JSON string").to_owned();
    let members = vector["members"].as_array().expect("members");
    let mut members: Vec<_> =
        members.iter().map(|m| (text(&m["name"]), text(&m["id_hex"]))).collect();
    members.sort_unstable();
    ClusterIds { cluster: text(&vector["cluster_id_hex"]), members }
}
