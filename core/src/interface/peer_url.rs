//! Tells the driver at which URL it reaches a peer.

use super::View;
use crate::base::url::Url;

/// The current one of a peer's `urls`, which its streams, messages and snapshots use. `None` if there is
/// none.
pub fn current_url<'a>(view: &View, urls: &'a [Url]) -> Option<&'a Url> {
    view.status.url_choice.current(urls)
}
