//! Lets a call send its client to a new connection.

use crate::watch_channel::{WatchSender, watch_channel};

/// An extension of a response. The stream is reset with `REFUSED_STREAM` instead of getting it.
#[derive(Clone, Copy)]
pub(crate) struct RefusedStream;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Stage {
    Open,
    Requested,
    Queued,
}

/// The request for a GOAWAY frame, which only the connection's task can send.
pub(crate) struct GoAway(WatchSender<Stage>);

impl Default for GoAway {
    fn default() -> Self {
        Self(watch_channel(Stage::Open).0)
    }
}

impl GoAway {
    /// Resolves once the frame is queued, so that it precedes the caller's response.
    pub(crate) async fn send(&self) {
        self.0.raise(Stage::Requested);
        self.0.subscribe().wait_for(|stage| *stage == Stage::Queued).await;
    }

    pub(super) async fn requested(&self) {
        self.0.subscribe().wait_for(|stage| *stage != Stage::Open).await;
    }

    pub(super) fn record_queued(&self) {
        self.0.raise(Stage::Queued);
    }
}
