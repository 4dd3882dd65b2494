//! The responses that keep a release of Quorate out of a cluster whose log it cannot apply.
//!
//! A released binary cannot learn a new check, so each response uses one that it already makes.

use alloc::format;

use crate::base::http::{Reply, RequestHead, reply};
use crate::base::id::MemberId;
use crate::base::release::{lacks_safeguards, lacks_v3};
use crate::interface::View;
use crate::peer::headers::sender_intro;
use crate::state::cluster::version::{Version, VersionProfile};

/// Checks that the member `from`, which requests a stream, can apply the log of this cluster.
///
/// # Errors
/// The reply that rejects the request. The sender logs its text, and retries.
pub fn check_release(head: &RequestHead, from: MemberId, view: &View) -> Result<(), Reply> {
    if view.has_v3 && sender_intro(head).is_quorate_without_v3() {
        return Err(reply::text_error(412, format!("{}\n", lacks_v3(from))));
    }
    if view.store.safeguards().are_used() && sender_intro(head).is_quorate_without_safeguards() {
        return Err(reply::text_error(412, format!("{}\n", lacks_safeguards(from))));
    }
    Ok(())
}

/// The cluster version for a joining Quorate member, if this member's log may hold etcd's entries.
///
/// Releases without migrations would apply those entries by other rules, and they refuse to join a
/// cluster of this version. Later ones take the server's version instead, because it is lower.
pub(super) fn version_after_migration(head: &RequestHead, view: &View) -> Option<Version> {
    // Every other HTTP client names itself.
    let is_from_quorate = head.header("user-agent").is_none();
    let has_finished = view.status.has_migrated && view.cluster.nonce.is_some();
    (is_from_quorate && has_finished).then_some(VersionProfile::V3_5.cluster)
}
