//! The `RangeStream` call, which sends a range in batches so that neither side holds all of it.

use super::{CallContext, header};
use crate::api::v3::pull::SlicedRead;
use crate::api::v3::{RpcResponse, Status};
use crate::proto::kv::{RangeRequest, RangeResponse};

/// The batches of one range, all at the same revision. Merged, they equal the response to `Range`.
/// As in etcd, only the last batch has the header, `count` and `more`.
#[derive(Debug)]
pub struct RangeStream(SlicedRead);

impl From<RangeStream> for SlicedRead {
    fn from(stream: RangeStream) -> Self {
        stream.0
    }
}

impl RangeStream {
    /// Starts reading from the context's view.
    ///
    /// # Errors
    /// The client may not read the range, or the revision is not available.
    pub fn new(request: RangeRequest, context: CallContext<'_>) -> Result<Self, Status> {
        context.permissions()?.may_read(&request.key, &request.range_end)?;
        let keys = context.view.keys.with_prefetch(Some(context.caller.prefetch));
        let header = Some(header(context.view, keys.revision()));
        let head = RangeResponse { header, ..RangeResponse::default() };
        let in_key_order = RangeRequest { sort_order: 0, sort_target: 0, ..request };
        Ok(Self(SlicedRead::of_range(head.into(), in_key_order, keys)?))
    }
}

impl Iterator for RangeStream {
    type Item = RpcResponse;

    fn next(&mut self) -> Option<RpcResponse> {
        while !self.0.is_exhausted() {
            if let Some(batch) = self.0.next_batch(usize::MAX) {
                return Some(batch);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec;

    use super::*;
    use crate::api::v2::fixture;
    use crate::api::v3::call::{Caller, V3Settings};
    use crate::api::v3::{RpcError, Status};
    use crate::base::thresholds::Threshold;
    use crate::interface::View;
    use crate::proto::kv::{DeleteRangeRequest, PutRequest};
    use crate::state::v3::keyspace::Keyspace;

    const BATCH_BYTES: usize = Threshold::RangeBatchBytes.default_value();

    fn stream(request: &RangeRequest, view: &View) -> Result<RangeStream, Status> {
        let settings = V3Settings::default();
        let caller = Caller::default();
        let context = CallContext {
            view,
            settings: &settings,
            needs_leader: false,
            chance: 0,
            caller: &caller,
        };
        RangeStream::new(request.clone(), context)
    }

    /// 250 small keys, and some with larger values.
    fn view() -> View {
        let mut keys = Keyspace::new();
        for number in 0..250_usize {
            let length = if number % 50 == 7 { BATCH_BYTES - number % 3 } else { 3 };
            let key = format!("k{number:04}").into();
            let value = vec![7; length].into();
            keys.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
        }
        keys.delete_range(&DeleteRangeRequest {
            key: "k0100".into(),
            range_end: "k0110".into(),
            prev_kv: false,
        });
        View { keys: keys.image(), ..fixture::view() }
    }

    #[test]
    fn merged_batches_equal_the_range_response() {
        let view = view();
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
        for (request, min_batches) in [
            (all.clone(), 80),
            (RangeRequest { limit: 150, ..all.clone() }, 50),
            (RangeRequest { limit: 100, revision: 240, ..all.clone() }, 30),
            (RangeRequest { keys_only: true, sort_target: 4, ..all.clone() }, 80),
            (RangeRequest { count_only: true, ..all.clone() }, 1),
            (RangeRequest { limit: 240, ..all.clone() }, 80),
            (RangeRequest { min_mod_revision: 30, max_create_revision: 90, ..all.clone() }, 20),
            (RangeRequest { min_mod_revision: 30, limit: 100, ..all.clone() }, 30),
            (RangeRequest { key: "k0001".into(), range_end: "".into(), ..all.clone() }, 1),
            (RangeRequest { key: "x".into(), ..all.clone() }, 1),
        ] {
            let mut merged = RangeResponse::default();
            let mut batches = 0;
            for response in stream(&request, &view).unwrap() {
                let RpcResponse::RangeStream(batch) = response else { panic!("{response:?}") };
                let batch = batch.range_response.unwrap();
                let sizes = batch.kvs.iter().map(|kv| kv.key.len() + kv.value.len());
                assert!(sizes.sum::<usize>() < 2 * BATCH_BYTES && batch.kvs.len() <= 3);
                assert_eq!(merged.header, None, "only the last batch has a header");
                merged.kvs.extend(batch.kvs);
                merged = RangeResponse { kvs: merged.kvs, ..batch };
                batches += 1;
            }
            assert!(batches >= min_batches, "{batches} of {min_batches}: {request:?}");
            assert_eq!(merged.header.take().unwrap().revision, view.keys.revision());
            let request = RangeRequest { sort_target: 0, ..request };
            assert!(merged == view.keys.range(&request).unwrap(), "{request:?}");
        }
        let later = RangeRequest { revision: 9999, ..all };
        assert_eq!(stream(&later, &view).unwrap_err(), Status::from(RpcError::FutureRevision));
    }
}
