//! Marks the learners that only a client may promote.
//!
//! Every new member starts as a learner, and is promoted once it has caught up. If a client added
//! the member *as a learner*, its configuration change and its record are marked. Earlier releases
//! ignore the mark, and promote such a learner like any other.

use alloc::string::String;

use super::record::raft_attributes_path;
use crate::base::id::MemberId;
use crate::state::v2::store::StoreImage;

/// The end of a marked JSON object.
const MANUAL_MARK: &str = ",\"manualPromotion\":true}";

pub(crate) fn add_manual_mark(mut json: String) -> String {
    json.pop();
    json + MANUAL_MARK
}

pub(crate) fn has_manual_mark(json: &[u8]) -> bool {
    json.ends_with(MANUAL_MARK.as_bytes())
}

/// Whether a member stays a learner until a client promotes it.
pub(crate) fn needs_manual_promotion(store: &StoreImage, id: MemberId) -> bool {
    store.file(&raft_attributes_path(id)).is_some_and(|(json, _)| has_manual_mark(json))
}
