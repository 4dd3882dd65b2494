//! Refuses a peer whose release of Quorate is too old.
//!
//! The refusal is a plain 412, which every release logs. A 403, a 410 or a header about its incarnation
//! would make the old member believe that it was removed or replaced.

use alloc::format;

use crate::base::http::{Reply, RequestHead, reply};
use crate::base::id::MemberId;
use crate::base::release::{FIRST_WITH_SAFEGUARDS, lacks_safeguards};
use crate::interface::View;
use crate::peer::headers::sender_intro;

/// Checks that the member `from`, which requests a stream, may run beside this one.
///
/// # Errors
/// The reply that rejects the request. The sender logs its text, and retries.
pub fn check_release(head: &RequestHead, from: MemberId, view: &View) -> Result<(), Reply> {
    let intro = sender_intro(head);
    let skips_entries =
        view.store.safeguards().are_used() && intro.is_before(FIRST_WITH_SAFEGUARDS);
    let cause = intro.release_refusal(from, &view.cluster);
    match cause.or_else(|| skips_entries.then(|| lacks_safeguards(from))) {
        Some(cause) => Err(reply::text_error(412, format!("{cause}\n"))),
        None => Ok(()),
    }
}
