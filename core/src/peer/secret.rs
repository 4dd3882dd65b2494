//! The header that carries the [peer secret](crate::base::peer_secret).
//!
//! It names the receiver, so that a process at a reused address borrows no secret of another cluster.

use alloc::format;
use alloc::string::String;

use crate::base::http::RequestHead;
use crate::base::id::{ClusterId, LogOwner, MemberId};
use crate::base::peer_secret::PeerSecret;

/// The cluster, the receiver and the secret, separated by spaces.
const SECRET_HEADER: &str = "x-quorate-secret";

/// The header of a request to `receiver`.
pub(crate) fn header(secret: PeerSecret, receiver: LogOwner) -> (String, String) {
    (SECRET_HEADER.into(), format!("{} {} {}", receiver.cluster, receiver.member, secret.to_text()))
}

/// The secret in a request, and the member for which it is meant.
pub(crate) fn read(head: &RequestHead) -> Option<(PeerSecret, LogOwner)> {
    let (cluster, rest) = head.header(SECRET_HEADER)?.split_once(' ')?;
    let (member, secret) = rest.split_once(' ')?;
    let receiver =
        LogOwner { cluster: ClusterId::parse_hex(cluster)?, member: MemberId::parse_hex(member)? };
    Some((PeerSecret::parse(secret)?, receiver))
}
