//! Tests that the membership can be restored from the store after any sequence of changes.

use alloc::format;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use proptest::prelude::*;

use super::json::{Attributes, ConfChangeContext};
use super::record::{NONCE_PATH, WriteEffect, attributes_path};
use super::*;
use crate::base::url::Url;
use crate::raft::Conf;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::v2::store::{Command, Store, Verb};

#[derive(Clone, Copy, Debug)]
enum ClusterOp {
    Change(ConfChangeKind),
    Promote,
    Publish,
    SetNonce,
}

fn any_op() -> impl Strategy<Value = ClusterOp> {
    prop_oneof![
        4 => Just(ClusterOp::Change(ConfChangeKind::AddNode)),
        2 => Just(ClusterOp::Change(ConfChangeKind::AddLearner)),
        2 => Just(ClusterOp::Change(ConfChangeKind::UpdateNode)),
        1 => Just(ClusterOp::Change(ConfChangeKind::RemoveNode)),
        2 => Just(ClusterOp::Promote),
        4 => Just(ClusterOp::Publish),
        1 => Just(ClusterOp::SetNonce),
    ]
}

fn change(kind: ConfChangeKind, node: u64, promote: bool, port: u8) -> ConfChange {
    let url = Url::parse(&format!("http://n{node}:{}", 1 + u16::from(port))).unwrap();
    let id = MemberId(node);
    let member = Member {
        id,
        name: String::new(),
        peer_urls: Vec::from([url]),
        client_urls: Vec::new(),
        learner: kind == ConfChangeKind::AddLearner,
    };
    let context = ConfChangeContext { member, promote }.encode().into();
    ConfChange { id: 1, kind, node: id, context }
}

/// A member publishes itself under the name `number`.
fn publish(cluster: &mut Cluster, store: &mut Store, id: MemberId, number: u8) {
    let path = attributes_path(id);
    if cluster.classify_write(&path) == WriteEffect::Published(id) {
        let client_urls = Vec::from([format!("http://{number}:1"), "http://0:1".into()]);
        let text = Attributes { name: number.to_string(), client_urls }.encode();
        store.apply(&Command { value: text.clone().into(), ..Command::new(Verb::Put, path) });
        cluster.publish(id, text.as_bytes());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

    #[test]
    #[ignore = "slow"]
    fn store_and_raft_conf_agree_with_the_membership(
        steps in prop::collection::vec((any_op(), 1..5_u64, any::<u8>()), 1..40),
    ) {
        let mut cluster = Cluster::default();
        let mut store = Store::new();
        let mut conf = Conf::default();
        for (step, node, number) in steps {
            let change = match step {
                ClusterOp::Change(kind) => Some(change(kind, node, false, number)),
                ClusterOp::Promote => Some(change(ConfChangeKind::AddNode, node, true, number)),
                ClusterOp::Publish => {
                    publish(&mut cluster, &mut store, MemberId(node), number);
                    None
                }
                ClusterOp::SetNonce => {
                    let first = cluster.nonce;
                    let nonce = Nonce::new(&[number; 32]);
                    let value = nonce.to_string().into();
                    let request = Command { value, ..Command::new(Verb::Quorate, NONCE_PATH) };
                    prop_assert_eq!(cluster.adopt_nonce(&request, &mut store), first.is_none());
                    prop_assert_eq!(cluster.nonce, first.or(Some(nonce)), "only the first counts");
                    None
                }
            };
            let applied = change.and_then(|change| cluster.apply_change(&change, &mut store).ok());
            if let Some(change) = applied.and_then(|applied| applied.raft) {
                conf.apply(change);
            }
            prop_assert_eq!(&Cluster::from_image(store.as_image()), &cluster);
            let voters = cluster.iter().filter(|member| !member.learner).map(|member| member.id);
            prop_assert_eq!(&conf.voters, &voters.collect::<BTreeSet<_>>());
        }
    }
}
