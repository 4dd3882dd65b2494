//! Learners that only a client can promote.
//!
//! Every new member starts as a learner, so the log must tell which ones a client has asked for.
//! Those have a mark in the context of their addition, and then in their record in the store. Earlier
//! releases ignore the mark, and promote such a learner like any other.

use alloc::string::String;

use super::record::raft_attributes_path;
use crate::base::id::MemberId;
use crate::state::v2::store::StoreImage;

/// How a marked JSON object ends.
const MANUAL_MARK: &str = ",\"manualPromotion\":true}";

/// Adds the mark to a member as JSON.
pub(crate) fn mark_manual(mut json: String) -> String {
    json.pop();
    json + MANUAL_MARK
}

/// Whether a member as JSON has the mark.
pub(super) fn is_marked(json: &[u8]) -> bool {
    json.ends_with(MANUAL_MARK.as_bytes())
}

/// Whether a member stays a learner until a client promotes it.
pub(crate) fn is_manual(store: &StoreImage, id: MemberId) -> bool {
    store.file(&raft_attributes_path(id)).is_some_and(|(json, _)| is_marked(json))
}
