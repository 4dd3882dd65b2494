//! The keys of either API.

use std::collections::VecDeque;

use quorate_shell::Platform;

use crate::failure::RequestError;
use crate::keys::{KeyAction, KeysResponse, WatchOptions, v2, v3};
use crate::net::{ClusterClient, PendingResponse};
use crate::settings::Api;

/// The keys that are meant.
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

    /// Carries out an action.
    pub(crate) async fn execute(&self, action: &KeyAction) -> Result<KeysResponse, RequestError> {
        match self {
            Self::V2(cluster) => parse_response(&cluster.send(&v2::request(action)).await?),
            Self::V3(keys) => keys.execute(action).await,
        }
    }

    /// Reads a whole directory. `on_chunk` is told of the length of each part, as it comes.
    pub(crate) async fn read_all(
        &self,
        action: &KeyAction,
        on_chunk: impl FnMut(usize),
    ) -> Result<KeysResponse, RequestError> {
        match self {
            Self::V2(cluster) => {
                parse_response(&cluster.send_with_progress(&v2::request(action), on_chunk).await?)
            }
            Self::V3(keys) => keys.execute(action).await,
        }
    }

    pub(crate) const fn watch(&'a self, options: WatchOptions) -> Watcher<'a, P> {
        Watcher { store: self, options, stream: None, ready: VecDeque::new() }
    }
}

fn parse_response(
    response: &quorate_core::base::http::CallResponse,
) -> Result<KeysResponse, RequestError> {
    v2::parse_response(response)?.ok_or_else(|| RequestError::new("client: response body is empty"))
}

/// Events, one after the other.
pub(crate) struct Watcher<'a, P> {
    store: &'a KeysClient<'a, P>,
    options: WatchOptions,
    /// The answer of the v3 API, and what has come of its next line.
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

    /// The v2 API ends its answer after one event. It may also end without one.
    async fn next_v2(&self, cluster: &ClusterClient<P>) -> Result<KeysResponse, RequestError> {
        loop {
            let response = cluster.send(&v2::watch_request(&self.options)).await?;
            if let Some(event) = v2::parse_response(&response)? {
                return Ok(event);
            }
        }
    }

    /// The v3 API sends a line for each group of events.
    async fn next_v3(&mut self, keys: &v3::V3Client<'_, P>) -> Result<KeysResponse, RequestError> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            let (request, range) = keys.watch_request(&self.options);
            if self.stream.is_none() {
                self.stream = Some((keys.open_stream(&request).await?, Vec::new()));
            }
            let Some((incoming, line)) = &mut self.stream else { continue };
            match incoming.next_chunk().await {
                Some(Ok(chunk)) => line.extend_from_slice(&chunk),
                // The member is gone. Another one continues from the same revision.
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
