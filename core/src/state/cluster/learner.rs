//! Marks the learners that the leader does not simply promote.
//!
//! Every new member starts as a learner, and is promoted once it has caught up. If a client added
//! the member *as a learner*, its configuration change and its record are marked. Earlier releases
//! ignore the mark, and promote such a learner like any other. Likewise, both name the member that a
//! successor is to replace.

use alloc::format;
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

/// Adds the marks of a learner to a JSON object.
pub(crate) fn add_marks(
    mut json: String,
    predecessor: Option<MemberId>,
    is_manual: bool,
) -> String {
    if let Some(old) = predecessor {
        json.pop();
        json += &format!(",\"succeeds\":{}}}", old.0);
    }
    if is_manual { add_manual_mark(json) } else { json }
}
