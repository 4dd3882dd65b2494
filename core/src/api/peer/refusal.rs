//! What a member learns from a peer request that it refuses, and from a refusal of its own request.

use alloc::format;
use alloc::vec::Vec;

use crate::base::http::RequestHead;
use crate::base::id::ClusterId;
use crate::interface::{Input, LinkEvent, View};
use crate::peer::headers::{
    CLUSTER_ID, KNOWN_INCARNATION, sender_cluster, sender_id, sender_intro, sender_peer_urls,
};
use crate::state::cluster::identity::Introduction;

/// The inputs for the node after this member has refused a request of Raft's transport, or holds it
/// back because it has no ID yet.
pub fn refusal_inputs(view: &View, head: &RequestHead) -> Vec<Input> {
    let mut inputs = Vec::new();
    let Some(from) = sender_id(head) else { return inputs };
    let urls = sender_peer_urls(head);
    let Some(local) = view.local_member() else {
        return [Input::ForeignCall { from, urls }].into();
    };
    if sender_cluster(head).is_some_and(|remote| remote != local.cluster_id) {
        inputs.extend((!view.formed).then_some(Input::ForeignCall { from, urls }));
        let cause = local.foreign_sender(head);
        inputs.extend(cause.map(|(from, cause)| Input::Stranger { from, cause }));
        return inputs;
    }
    if let Some(remote) = local.other_nonce(sender_intro(head)) {
        let cause = format!("it belongs to another cluster with the same list and token: {remote}");
        inputs.push(Input::Stranger { from, cause });
    }
    if local.unlisted_sender(head).is_some() {
        inputs.push(Input::UnlistedAt { from, urls });
    } else if let Some((peer, said)) = local.unsupported_sender(head) {
        inputs.push(Input::Met { peer, said });
    }
    inputs
}

/// Returns the event for a response that says that this member was removed, or has another data
/// directory than before. `header` looks up a header by its lower-case name.
///
/// A status proves nothing: a proxy, or a member of another cluster, may have the peer's address. So
/// the response must name this cluster. etcd and earlier releases name it only by its ID.
pub fn refusal_event<'a>(
    view: &View,
    status: u16,
    header: impl Fn(&str) -> Option<&'a str>,
) -> Option<LinkEvent> {
    let local = view.local_member()?;
    let cluster = header(&CLUSTER_ID.to_ascii_lowercase()).and_then(ClusterId::parse_hex);
    let names_this_cluster = cluster == Some(local.cluster_id)
        && local.other_nonce(Introduction::read(&header)).is_none();
    plant!(TrustAnyRefusal, let names_this_cluster = true);
    if !names_this_cluster {
        return None;
    }
    match status {
        403 | 410 => Some(LinkEvent::SaysRemoved),
        412 => header(&KNOWN_INCARNATION.to_ascii_lowercase()).map(|_| LinkEvent::SaysReplaced),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::{String, ToString as _};

    use super::*;
    use crate::base::http::{Method, Reply};
    use crate::base::id::MemberId;
    use crate::state::cluster::Cluster;
    use crate::state::cluster::identity::Nonce;

    /// A member that has removed the member 1.
    fn view(member: u64, cluster_id: u64, nonce: Option<u8>) -> View {
        let mut cluster = Cluster::default();
        cluster.removed.insert(MemberId(1));
        let nonce = nonce.map(|byte| Nonce::new(&[byte; 32]));
        View {
            member: Some(MemberId(member)),
            cluster_id: Some(ClusterId(cluster_id)),
            said: Introduction { nonce, ..Introduction::default() },
            cluster: cluster.into(),
            ..View::new(Vec::new())
        }
    }

    fn stream_request(sender: &View) -> RequestHead {
        let headers = sender.local_member().unwrap().stream_headers(MemberId(2));
        let headers = headers.into_iter().map(|(name, value)| (name.to_lowercase(), value));
        let path = "/raft/stream/message/1".to_string();
        RequestHead { method: Method::Get, path, query: String::new(), headers: headers.collect() }
    }

    fn event(view: &View, reply: &Reply) -> Option<LinkEvent> {
        refusal_event(view, reply.status, |name| {
            let found = reply.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.as_str())
        })
    }

    #[test]
    fn only_the_own_cluster_removes_a_member() {
        let local = view(1, 7, Some(1));
        let removal = |peer: &View| event(&local, &peer.local_member().unwrap().removed_sender());
        assert_eq!(removal(&view(2, 7, Some(1))), Some(LinkEvent::SaysRemoved));
        assert_eq!(removal(&view(2, 7, None)), Some(LinkEvent::SaysRemoved), "as etcd responds");
        assert_eq!(removal(&view(2, 7, Some(2))), None);
        assert_eq!(removal(&view(2, 8, None)), None);
        for status in [403, 410] {
            assert_eq!(refusal_event(&local, status, |_| None), None, "as a proxy responds");
        }
    }

    #[test]
    fn nonce_is_checked_before_the_sender() {
        let head = stream_request(&view(1, 7, Some(1)));
        let status =
            |peer: &View| peer.local_member().unwrap().check_stream(&head).unwrap_err().status;
        assert_eq!(status(&view(2, 7, Some(1))), 410);
        let other = view(2, 7, Some(2));
        assert_eq!(status(&other), 412);
        assert!(matches!(refusal_inputs(&other, &head)[..], [Input::Stranger { .. }]));
    }

    #[test]
    fn founder_learns_of_a_call_from_any_cluster() {
        let head = stream_request(&view(1, 7, Some(1)));
        let is_call = |input: &Input| matches!(input, Input::ForeignCall { .. });
        for formed in [false, true] {
            let inputs = refusal_inputs(&View { formed, ..view(2, 8, None) }, &head);
            assert_eq!(inputs.iter().any(is_call), !formed);
        }
    }
}
