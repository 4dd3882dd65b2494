//! Member and cluster IDs as etcd computes them, independently of the core.

use sha1::{Digest as _, Sha1};

/// The ID of a founder. For an added member, the token is the Unix time of the addition, in seconds.
pub(super) fn member_id(peer_urls: &[String], token: &str) -> u64 {
    let mut urls = peer_urls.to_vec();
    urls.sort();
    hash((urls.concat() + token).as_bytes())
}

pub(super) fn cluster_id(mut founders: Vec<u64>) -> u64 {
    founders.sort_unstable();
    hash(&Vec::from_iter(founders.into_iter().flat_map(u64::to_be_bytes)))
}

fn hash(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(*Sha1::digest(bytes).first_chunk().expect("SHA-1 has 20 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn static_example_has_the_cluster_id_that_etcd_reports() {
        let id = |host| member_id(&[format!("http://10.0.1.{host}:2380")], "etcd-cluster-1");
        assert_eq!(cluster_id((10..13).map(id).collect()), 0xaccc_c891_2db0_cd57);
    }
}
