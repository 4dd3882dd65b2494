//! Reads a range of any size at one revision, in key order and with bounded memory.

use std::collections::VecDeque;

use prost::Message as _;
use quorate_core::api::v3::{GrpcCode, RpcError, RpcRequest};
use quorate_core::proto::kv::{KeyValue, RangeRequest, RangeResponse, RangeStreamResponse};
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_shell::Platform;

use crate::failure::CliError;
use crate::v3::client::{CallError, Client};
use crate::v3::error::{FAILED, error};

const PAGE_BYTES: usize = 8 << 20;
const FIRST_PAGE_KEYS: i64 = 16;
/// A server counts the rest of the range for each page, so pages must not be short.
const MAX_PAGE_KEYS: i64 = 32_768;

pub(super) enum KeySource<'a, P> {
    Cluster(&'a Client<P>),
    Backup(KeyspaceImage),
}

pub(super) struct KeyPages<'a, P> {
    source: KeySource<'a, P>,
    /// The request for the next page; `None` after the last.
    next: Option<RangeRequest>,
    page: VecDeque<KeyValue>,
    /// Whether to try `RangeStream`, which etcd lacks before 3.7.
    streams: bool,
}

impl<'a, P: Platform> KeyPages<'a, P> {
    pub(super) fn new(source: KeySource<'a, P>, keys: &RangeRequest, revision: i64) -> Self {
        let next = Some(RangeRequest { revision, limit: FIRST_PAGE_KEYS, ..keys.clone() });
        Self { source, next, page: VecDeque::new(), streams: true }
    }

    pub(super) async fn next(&mut self) -> Result<Option<KeyValue>, CliError> {
        if self.page.is_empty()
            && let Some(mut request) = self.next.take()
        {
            let RangeResponse { kvs, more, .. } = self.read(&mut request).await?;
            if let Some(last) = kvs.last().filter(|_| more && !request.range_end.is_empty()) {
                let average = kvs.iter().map(KeyValue::encoded_len).sum::<usize>() / kvs.len();
                let fitting = (PAGE_BYTES / 2 / average.max(1)) as i64;
                let limit = fitting.min(request.limit * 4).clamp(1, MAX_PAGE_KEYS);
                let key = [&last.key[..], &[0]].concat().into();
                self.next = Some(RangeRequest { key, limit, ..request });
            }
            self.page = kvs.into();
        }
        Ok(self.page.pop_front())
    }

    async fn read(&mut self, request: &mut RangeRequest) -> Result<RangeResponse, CliError> {
        let revision = request.revision;
        let client = match &self.source {
            KeySource::Cluster(client) => client,
            KeySource::Backup(keys) => {
                return keys.range(request).map_err(|_| {
                    let (first, last) = (keys.compacted().max(1), keys.revision());
                    error(FAILED, format!("the backup lacks revision {revision}"))
                        .hint(format!("it has the revisions {first} to {last}"))
                });
            }
        };
        if self.streams {
            match read_stream(client, request).await {
                Ok(page) => return Ok(page),
                Err(cause) => self.streams = !cause.has_code(GrpcCode::Unimplemented),
            }
        }
        loop {
            match client.call(RpcRequest::Range(request.clone())).await {
                Err(cause) if cause.has_code(GrpcCode::ResourceExhausted) && request.limit > 1 => {
                    request.limit /= 2;
                }
                Err(cause) if cause.is(RpcError::Compacted) => {
                    return Err(error(FAILED, format!("revision {revision} has been compacted"))
                        .hint("'quorate history' lists the revisions that the cluster still has")
                        .hint("'quorate revert --from BACKUP' reads earlier ones from a backup"));
                }
                read => return Ok(read?),
            }
        }
    }
}

/// Ends the page early if its values are much larger than those of the last one.
async fn read_stream<P: Platform>(
    client: &Client<P>,
    request: &RangeRequest,
) -> Result<RangeResponse, CallError> {
    let request = RpcRequest::RangeStream(request.clone());
    let (first, mut stream) = client.open::<RangeStreamResponse>(&request).await?;
    let (mut page, mut bytes, mut next) = (RangeResponse::default(), 0, Some(first));
    while let Some(response) = next {
        let batch = response.range_response.unwrap_or_default();
        bytes += batch.encoded_len();
        page.kvs.extend(batch.kvs);
        page.more = batch.more || bytes > PAGE_BYTES;
        next = if bytes > PAGE_BYTES { None } else { stream.next().await? };
    }
    Ok(page)
}
