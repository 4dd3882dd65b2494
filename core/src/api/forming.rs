//! Tells clients how to end the wait of a member that cannot form its cluster.

use crate::interface::View;

/// The remedies and their risk, if this member waits for founders that a majority could do without.
pub(crate) fn remedy(view: &View) -> Option<&'static str> {
    (!view.formed && view.unlisted.is_empty() && view.cluster.members.len() > 2).then_some(
        "start all listed members, or use -initial-cluster-form majority, which forms a second \
         cluster if a missing member has data",
    )
}
