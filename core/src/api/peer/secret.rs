//! Sends, borrows and checks the [peer secret](crate::base::peer_secret).
//!
//! The driver adds the header to the node's calls, so no output of the node has the secret.

use alloc::format;
use alloc::string::String;

use super::access::PeerAccess;
use crate::base::http::{Call, Reply, RequestHead, reply};
use crate::base::id::{LogOwner, MemberId};
use crate::base::peer_secret::{PeerSecret, SecretHash};
use crate::base::tls::{Certificate, TlsRole};
use crate::base::url_choice::origin;
use crate::interface::{Input, View};
use crate::peer::headers::sender_id;
use crate::peer::records::RECORDS_PATH;
use crate::peer::secret;
use crate::peer::transfer::FILE_PREFIX;

const MISSING: &str =
    "this cluster restricts its clients, so the peer port requires the peer secret";

const REMEDY: &str = "A member gets the secret when another one reaches it at its peer URL. If every \
                      member has lost member/peer-secret, stop all, and start one with \
                      -force-new-cluster";

/// The secret that this member holds.
pub fn held(view: &View) -> Option<PeerSecret> {
    view.status.peer_secret.held
}

/// The hash of the secret that this member requires of its callers.
pub fn required(view: &View) -> Option<SecretHash> {
    view.status.peer_secret.required
}

/// The secret that a caller has shown.
pub fn shown(head: &RequestHead) -> Option<PeerSecret> {
    secret::read(head).map(|(secret, _)| secret)
}

/// The header for a request to the member `to`.
///
/// A member that this one does not list yet has only claimed its URL. So it gets nothing but the
/// `echo` of what it has [`shown`] itself.
pub fn header_for(view: &View, to: MemberId, echo: Option<PeerSecret>) -> Option<(String, String)> {
    let is_listed = view.cluster.members.contains_key(&to);
    plant!(SendSecretToAnyone, let is_listed = true);
    let secret = if is_listed { held(view) } else { echo };
    Some(secret::header(secret?, LogOwner { cluster: view.cluster_id?, member: to }))
}

/// Adds the header to a call of the node, if that goes to a listed peer URL, or fetches the leader's
/// checkpoint.
///
/// A member that is behind may not list the URL in the leader's offer. To trust it gives nothing away:
/// this member's leader can also change its list.
pub fn add_to_call(view: &View, call: &mut Call) {
    let (TlsRole::Peer, Some(secret), Some(cluster)) = (call.role, held(view), view.cluster_id)
    else {
        return;
    };
    let target = origin(&call.url);
    let mut members = view.cluster.iter();
    let listed = members.find(|it| it.peer_urls.iter().any(|url| origin(&url.join("")) == target));
    let leader = view.leader.filter(|_| call.url.contains(FILE_PREFIX));
    let receiver = listed.map(|member| member.id).or(leader);
    call.headers
        .extend(receiver.map(|member| secret::header(secret, LogOwner { cluster, member })));
}

/// The input for a request that offers this member another secret than it holds.
pub fn loan(head: &RequestHead, view: &View) -> Option<Input> {
    let (secret, LogOwner { cluster, member }) = secret::read(head)?;
    let is_for_this_member = (Some(cluster), Some(member)) == (view.cluster_id, view.member);
    (is_for_this_member && held(view) != Some(secret)).then_some(Input::SecretLoan(secret))
}

/// Checks the caller of a route that reads or changes keys, the log or the members.
///
/// This must be the last check. A removed member lacks the current secret, and must still learn of
/// its removal.
///
/// # Errors
/// The reply that rejects the request.
pub fn check(
    access: PeerAccess,
    head: &RequestHead,
    certificate: Option<&Certificate>,
    view: &View,
) -> Result<(), Reply> {
    plant!(IgnorePeerSecret, return Ok(()));
    match required(view) {
        Some(hash) if !proves(hash, access, head, certificate) => {
            Err(reply::text_error(401, format!("{MISSING}. {REMEDY}\n")))
        }
        None if head.path == RECORDS_PATH
            && view.status.peer_secret.withholds_records
            && !access.proves_membership(certificate) =>
        {
            Err(reply::text_error(503, "this member has not met its cluster yet\n"))
        }
        _ => Ok(()),
    }
}

/// Whether [`check`] passes a caller only because clients are not restricted. Its stream must end as soon as
/// the secret is [`required`] again.
pub fn is_tolerated(
    access: PeerAccess,
    head: &RequestHead,
    certificate: Option<&Certificate>,
    view: &View,
) -> bool {
    let record = view.store.safeguards().peer_secret.filter(|record| record.is_enforced);
    record.is_some_and(|record| !proves(record.hash, access, head, certificate))
}

fn proves(
    hash: SecretHash,
    access: PeerAccess,
    head: &RequestHead,
    certificate: Option<&Certificate>,
) -> bool {
    access.proves_membership(certificate) || shown(head).is_some_and(|secret| secret.hash() == hash)
}

/// The input that tells the log and the status of a failed [`check`]. A new member dials before it has
/// borrowed the secret, which is no fault.
pub fn refusal_input(head: &RequestHead, view: &View) -> Option<Input> {
    let from = sender_id(head).filter(|_| required(view).is_some())?;
    let cause = format!("{MISSING}, which this caller has not shown. {REMEDY}");
    view.cluster.members.get(&from)?.has_started().then_some(Input::Stranger { from, cause })
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::api::v2::fixture::view;
    use crate::base::http::Method;
    use crate::base::time::Duration;

    fn view_with_secret() -> View {
        let (mut view, secret) = (view(), PeerSecret::new([1; 32]));
        let status = &mut view.status.peer_secret;
        (status.held, status.required) = (Some(secret), Some(secret.hash()));
        view
    }

    fn head(header: Option<(String, String)>) -> RequestHead {
        RequestHead {
            method: Method::Get,
            path: "/raft".into(),
            query: String::new(),
            headers: Vec::from_iter(header),
        }
    }

    #[test]
    fn secret_is_sent_only_to_listed_peer_urls_and_for_a_checkpoint() {
        let view = view_with_secret();
        let listed = view.cluster.iter().next().unwrap().peer_urls[0].join("/members");
        let is_sent = |url: &str, role| {
            let mut call = Call::get(url.into(), role, Duration::ZERO);
            add_to_call(&view, &mut call);
            !call.headers.is_empty()
        };
        assert!(is_sent(&listed, TlsRole::Peer));
        assert!(!is_sent(&listed, TlsRole::Public));
        assert!(!is_sent(&listed.replace("/members", "1/members"), TlsRole::Peer));
        let file = format!("1{FILE_PREFIX}0.seg");
        assert!(is_sent(&listed.replace("/members", &file), TlsRole::Peer), "the leader has moved");
        let (unlisted, echo) = (MemberId(77), PeerSecret::new([2; 32]));
        assert_eq!(header_for(&view, unlisted, None), None);
        assert_eq!(shown(&head(header_for(&view, unlisted, Some(echo)))), Some(echo));
    }

    #[test]
    fn caller_needs_the_secret_and_a_loan_must_name_this_member() {
        let (view, other) = (view_with_secret(), PeerSecret::new([2; 32]));
        let own = LogOwner { cluster: view.cluster_id.unwrap(), member: view.member.unwrap() };
        let request = |secret, receiver| head(Some(secret::header(secret, receiver)));
        let status =
            |head| check(PeerAccess::default(), &head, None, &view).map_err(|it| it.status);
        assert_eq!(status(request(held(&view).unwrap(), own)), Ok(()));
        assert_eq!((status(request(other, own)), status(head(None))), (Err(401), Err(401)));
        assert!(loan(&request(other, own), &view).is_some());
        assert!(loan(&request(other, LogOwner { member: MemberId(77), ..own }), &view).is_none());
    }
}
