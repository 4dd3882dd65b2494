//! Dispatches key operations and watches to the v2 or the v3 API.

use std::collections::VecDeque;

use quorate_shell::Platform;
use quorate_shell::outbound::PendingResponse;

use crate::failure::RequestError;
use crate::keys::{KeyAction, KeysResponse, WatchOptions, v2, v3};
use crate::net::ClusterClient;
use crate::settings::Api;

/// A client for the keys of the selected API.
pub(crate) enum KeysClient<'a, P> {
    V2(&'a ClusterClient<P>),
    V3(v3::V3Client<'a, P>),
}

impl<'a, P: Platform> KeysClient<'a, P> {
    pub(crate) async fn new(
        api: Api,
        cluster: &'a ClusterClient<P>,
        user: Option<(&str, &str)>,
    ) -> Result<Self, RequestError> {
        Ok(match api {
            Api::V2 => Self::V2(cluster),
            Api::V3 => Self::V3(v3::V3Client::new(cluster, user).await?),
        })
    }

    /// Executes an action.
    pub(crate) async fn execute(&self, action: &KeyAction) -> Result<KeysResponse, RequestError> {
        self.execute_with_progress(action, |_| {}).await
    }

    /// Like [`Self::execute`], and calls `on_chunk` with the length of each v2 response chunk.
    pub(crate) async fn execute_with_progress(
        &self,
        action: &KeyAction,
        on_chunk: impl FnMut(usize),
    ) -> Result<KeysResponse, RequestError> {
        match self {
            Self::V2(cluster) => {
                let response = cluster.send_with_progress(&v2::request(action), on_chunk).await?;
                let empty = || RequestError::new("client: response body is empty");
                v2::parse_response(&response)?.ok_or_else(empty)
            }
            Self::V3(keys) => keys.execute(action).await,
        }
    }

    pub(crate) const fn watch(&'a self, options: WatchOptions) -> Watcher<'a, P> {
        Watcher { store: self, options, stream: None, ready: VecDeque::new() }
    }
}

/// A stream of watch events.
pub(crate) struct Watcher<'a, P> {
    store: &'a KeysClient<'a, P>,
    options: WatchOptions,
    /// The open v3 response, and the incomplete line received so far.
    stream: Option<(PendingResponse, Vec<u8>)>,
    ready: VecDeque<KeysResponse>,
}

impl<P: Platform> Watcher<'_, P> {
    /// Waits for the next event.
    pub(crate) async fn next(&mut self) -> Result<KeysResponse, RequestError> {
        let event = match self.store {
            KeysClient::V2(cluster) => self.next_v2(cluster).await?,
            KeysClient::V3(keys) => self.next_v3(keys).await?,
        };
        self.options.since = event.node.modified_index + 1;
        Ok(event)
    }

    /// Long-polls the v2 API, whose response ends after one event, or sometimes without any.
    async fn next_v2(&self, cluster: &ClusterClient<P>) -> Result<KeysResponse, RequestError> {
        loop {
            let response = cluster.send(&v2::watch_request(&self.options)).await?;
            if let Some(event) = v2::parse_response(&response)? {
                return Ok(event);
            }
        }
    }

    /// Reads from the v3 stream, which has one line for each batch of events.
    async fn next_v3(&mut self, keys: &v3::V3Client<'_, P>) -> Result<KeysResponse, RequestError> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            let (request, range) = keys.watch_request(&self.options);
            if self.stream.is_none() {
                self.stream = Some((keys.cluster.open_stream(&request).await?, Vec::new()));
            }
            let Some((incoming, line)) = &mut self.stream else { continue };
            match incoming.next_chunk().await {
                Some(Ok(chunk)) => line.extend_from_slice(&chunk),
                // The stream broke. Reconnect, possibly to another member, at the same revision.
                Some(Err(_)) | None => {
                    self.stream = None;
                    continue;
                }
            }
            while let Some(end) = line.iter().position(|byte| *byte == b'\n') {
                let rest = line.split_off(end + 1);
                let complete = std::mem::replace(line, rest);
                if complete.len() > 1 {
                    self.ready.extend(v3::parse_events(&complete, &range)?);
                }
            }
        }
    }
}
