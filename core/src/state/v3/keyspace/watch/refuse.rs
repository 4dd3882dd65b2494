//! Ends watches whose client may not have them any more.

use alloc::string::String;
use alloc::vec::Vec;

use super::{WatchStream, new_response};
use crate::proto::watch::WatchResponse;
use crate::state::v3::keyspace::KeyspaceImage;

impl WatchStream {
    /// Ends the watches for which there is a reason. `reason` gets the key and the end of the range,
    /// as in the request. The clients are told, and get no event that comes later.
    pub fn end_refused(
        &mut self,
        image: &KeyspaceImage,
        reason: impl Fn(&[u8], &[u8]) -> Option<String>,
    ) {
        let watches = self.watches.iter();
        let refused =
            watches.filter_map(|(id, watch)| Some((*id, reason(&watch.key, &watch.range_end)?)));
        for (id, cancel_reason) in refused.collect::<Vec<_>>() {
            self.remove_watch(id);
            let canceled = WatchResponse {
                canceled: true,
                cancel_reason,
                ..new_response(id, image.revision())
            };
            self.responses.push_back(canceled);
        }
    }
}
