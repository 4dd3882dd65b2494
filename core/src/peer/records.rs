//! The protocol by which a member with a damaged segment fetches records from any peer.
//!
//! `GET /quorate/checkpoint/records?first=R.S&last=R.S&history=R.S` returns a page of the peer's
//! intact records, by revision and sub-revision. A header says where the next page begins. etcd and
//! earlier releases respond with 404.
//!
//! The peers may have compacted the records, or not applied them yet. If they have no quorum,
//! `?state` returns a snapshot file of the peer's applied state. Its segments do not exist, so the
//! member rebuilds them from the peer's records.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use prost::Message as _;

use crate::base::http::{CallResponse, Reply};
use crate::base::thresholds::{Threshold, Thresholds};
use crate::state::v3::keyspace::RecordId;
use crate::state::v3::keyspace::copies::{RecordCopy, RecordQuery};
use crate::storage::checkpoint::records::encode_page;

/// The path of the requests. A driver should serve it where blocking on the disk does no harm.
pub const RECORDS_PATH: &str = "/quorate/checkpoint/records";

/// The first record of the next page, or `none`.
pub(crate) const NEXT_RECORD_HEADER: &str = "x-quorate-next-record";

/// The value of `X-Quorate-State` while a member waits for its repair.
pub(crate) const STATE_REPAIRING: &str = "repairing";

pub(crate) const STATE_QUERY: &str = "state";

/// The size of the segments in that state.
pub(crate) const STATE_SEGMENT_BYTES: usize = 8 << 20;

pub(crate) fn request_url(peer: &str, query: RecordQuery) -> String {
    let [first, last, history] = [query.first, query.last, query.history].map(format_id);
    format!("{peer}{RECORDS_PATH}?first={first}&last={last}&history={history}")
}

pub(crate) fn parse_query(query: &str) -> Option<RecordQuery> {
    let params = || form_urlencoded::parse(query.as_bytes());
    let id = |wanted: &str| parse_id(&params().find(|(name, _)| name == wanted)?.1);
    Some(RecordQuery { first: id("first")?, last: id("last")?, history: id("history")? })
}

pub(crate) fn reply(copies: impl Iterator<Item = RecordCopy>, thresholds: &Thresholds) -> Reply {
    let mut copies = copies.peekable();
    let mut page = Vec::new();
    let mut bytes = 0;
    let fits = |bytes| !thresholds.is_exceeded(Threshold::RecordPageBytes, bytes);
    while let Some(copy) = copies.next_if(|it| bytes == 0 || fits(bytes + it.encoded_len())) {
        bytes += copy.encoded_len();
        page.push(copy);
    }
    let next = copies.peek().map_or_else(|| "none".into(), |next| format_id(next.id()));
    let headers = [("Content-Type", "application/octet-stream".into()), (NEXT_RECORD_HEADER, next)];
    Reply { status: 200, headers: headers.into(), body: encode_page(page) }
}

pub(crate) fn next_record(response: &CallResponse) -> Option<RecordId> {
    parse_id(response.header(NEXT_RECORD_HEADER)?)
}

fn format_id(id: RecordId) -> String {
    format!("{}.{}", id.revision, id.sub)
}

fn parse_id(text: &str) -> Option<RecordId> {
    let (revision, sub) = text.split_once('.')?;
    Some(RecordId { revision: revision.parse().ok()?, sub: sub.parse().ok()? })
}
