//! The `acknowledged_writes` oracle of the `migration` world: a request sees every write that was
//! acknowledged before it began, whichever implementation serves it.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{KeyValue, RangeRequest};
use quorate_core::state::v3::keyspace::KeyspaceImage;

use crate::report::{Subject, Violation};

const NAME: &str = "acknowledged_writes";

/// The start and the end of the keys that no client deletes. Each range request reads all of them.
pub(crate) const DURABLE_PREFIX: &str = "w/";
pub(crate) const DURABLE_END: &str = "w0";

/// The writes that clients have seen acknowledged.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acknowledged {
    /// The highest revision in any response.
    revision: i64,
    /// The revision and the value of the last put of each durable key.
    puts: BTreeMap<Bytes, (i64, Bytes)>,
}

impl Acknowledged {
    /// Checks a response against the writes before its request, and records it.
    pub(super) fn on_response(
        &mut self,
        request: &RpcRequest,
        earlier: &Self,
        response: &RpcResponse,
    ) -> Result<(), Violation> {
        let (header, min_revision) = match response {
            RpcResponse::Put(put) => (put.header, earlier.revision + 1),
            RpcResponse::Txn(txn) => (txn.header, earlier.revision),
            RpcResponse::DeleteRange(delete) => (delete.header, earlier.revision),
            RpcResponse::Range(range) => {
                earlier.check_keys(&range.kvs)?;
                (range.header, earlier.revision)
            }
            _ => return Ok(()),
        };
        let revision = header.unwrap_or_default().revision;
        if revision < min_revision {
            let detail = format!("{request:?} ends at revision {revision}, before {min_revision}");
            return Err(Violation::global(NAME, detail));
        }
        self.revision = self.revision.max(revision);
        if let RpcRequest::Put(put) = request
            && put.key.starts_with(DURABLE_PREFIX.as_bytes())
        {
            self.puts.insert(put.key.clone(), (revision, put.value.clone()));
        }
        Ok(())
    }

    /// Checks the final state of a member.
    pub(super) fn check_state(&self, keys: &KeyspaceImage) -> Result<(), Violation> {
        let (key, range_end) = (DURABLE_PREFIX.into(), DURABLE_END.into());
        let range = keys.range(&RangeRequest { key, range_end, ..RangeRequest::default() });
        self.check_keys(&range.unwrap_or_default().kvs)
    }

    fn check_keys(&self, found: &[KeyValue]) -> Result<(), Violation> {
        for (key, (revision, value)) in &self.puts {
            let kv = found.iter().find(|kv| kv.key == key);
            let is_kept = |kv: &KeyValue| {
                kv.mod_revision > *revision || kv.mod_revision == *revision && kv.value == value
            };
            if !kv.is_some_and(is_kept) {
                let detail = format!("{key:?} got {value:?} at revision {revision}, but is {kv:?}");
                return Err(Violation::global(NAME, detail).about(Subject::key(key)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::ResponseHeader;
    use quorate_core::proto::kv::{PutRequest, PutResponse, RangeResponse};

    use super::*;

    #[test]
    fn read_that_misses_an_acknowledged_write_is_detected() {
        let header = |revision| Some(ResponseHeader { revision, ..ResponseHeader::default() });
        let put = PutRequest { key: "w/0".into(), value: "new".into(), ..PutRequest::default() };
        let written = PutResponse { header: header(5), prev_kv: None }.into();
        let (put, mut acknowledged) = (RpcRequest::Put(put), Acknowledged::default());
        assert_eq!(acknowledged.on_response(&put, &Acknowledged::default(), &written), Ok(()));
        let earlier = acknowledged.clone();
        assert!(
            acknowledged.on_response(&put, &earlier, &written).is_err(),
            "a revision is reused"
        );
        for (revision, mod_revision, value, is_ok) in [
            (5, 5, "new", true),
            (6, 6, "newer", true),
            (5, 4, "old", false),
            (5, 5, "old", false),
            (4, 5, "new", false),
        ] {
            let (key, value) = ("w/0".into(), value.into());
            let kvs = vec![KeyValue { key, value, mod_revision, ..KeyValue::default() }];
            let read = RangeResponse { header: header(revision), kvs, ..RangeResponse::default() };
            let request = RpcRequest::Range(RangeRequest::default());
            let verdict = acknowledged.on_response(&request, &earlier, &read.into());
            assert_eq!(verdict.is_ok(), is_ok, "{verdict:?}");
        }
    }
}
