//! Reading keys, at any revision that is not compacted.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use super::Error;
use super::image::{Image, State};
use super::record::{Numbers, Record};
use crate::base::span::Span;
use crate::base::tree::Below;
use crate::messages::kv::{KeyValue, RangeRequest, RangeResponse, SortOrder, SortTarget};

/// To look at one key takes about as long as to find what this many changes did to a span.
const CHANGES_PER_KEY: u64 = if cfg!(test) { 4 } else { 100 };

impl Image {
    /// Reads a key or a range of keys. The answer has no header.
    ///
    /// # Errors
    /// If the revision is compacted, or is in the future.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        self.state().range(request)
    }

    /// The keys of a range in their order, as long as `goes_on` returns true. It sees each key that is
    /// taken. Of the request, the range, the revision, the filters and `keys_only` count.
    pub(crate) fn first(
        &self,
        request: &RangeRequest,
        mut goes_on: impl FnMut(&KeyValue) -> bool,
    ) -> Vec<KeyValue> {
        let state = self.state();
        let span = Span::new(&request.key, &request.range_end);
        let revision = if request.revision > 0 { request.revision } else { state.revision };
        let mut kvs = Vec::new();
        state.visit(span, revision, false, request.min_mod_revision, |record| {
            if !passes(request, record) {
                return ControlFlow::Continue(());
            }
            let kv = shown(request, record);
            let goes_on = goes_on(&kv);
            kvs.push(kv);
            if goes_on { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        kvs
    }
}

impl State {
    pub(super) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        let revision = self.readable(request.revision)?;
        let span = Span::new(&request.key, &request.range_end);
        let mut response = RangeResponse::default();
        let records = if let Some(key) = span.single() {
            let record = self.keys.get(key).and_then(|latest| self.history.at(latest, revision));
            response.count = i64::from(record.is_some());
            let wanted = |record: &&Record| !request.count_only && passes(request, record);
            Vec::from_iter(record.filter(wanted))
        } else {
            response.count = i64::try_from(self.count(span, revision)).unwrap_or(i64::MAX);
            let (records, more) = self.select(request, span, revision);
            response.more = more;
            records
        };
        response.kvs = records.into_iter().map(|record| shown(request, record)).collect();
        Ok(response)
    }

    /// The revision that a request means.
    pub(super) fn readable(&self, revision: i64) -> Result<i64, Error> {
        match revision {
            ..=0 => Ok(self.revision),
            _ if revision > self.revision => Err(Error::FutureRevision),
            _ if revision < self.compacted => Err(Error::Compacted),
            _ => Ok(revision),
        }
    }

    /// How many keys there are in a span at a revision.
    pub(super) fn count(&self, span: Span<'_>, revision: i64) -> usize {
        let now = self.keys.count(span);
        let next = revision.saturating_add(1);
        if self.history.len_since(next) / CHANGES_PER_KEY > now as u64 {
            let mut count = 0;
            self.visit(span, revision, false, i64::MIN, |_| {
                count += 1;
                ControlFlow::Continue(())
            });
            return count;
        }
        usize::try_from(now as i64 - self.history.growth_since(next, span)).unwrap_or(0)
    }

    /// Visits the keys of a span as they were at a revision, in order or `backwards`, until `visit`
    /// breaks. Keys whose last change is older than `newest` may be left out.
    pub(super) fn visit<'a>(
        &'a self,
        span: Span<'_>,
        revision: i64,
        backwards: bool,
        newest: i64,
        mut visit: impl FnMut(&'a Record) -> ControlFlow<()>,
    ) {
        let mut show = |latest| match self.history.at(latest, revision) {
            Some(record) => visit(record),
            None => ControlFlow::Continue(()),
        };
        if let Some(key) = span.single() {
            let _ = self.keys.get(key).map_or(ControlFlow::Continue(()), show);
            return;
        }
        let worthwhile =
            |below: Below| below.newest >= newest && (below.live > 0 || below.newest > revision);
        let _ = self.keys.walk(span, backwards, worthwhile, &mut show);
    }

    /// The records of an answer, and whether the limit has cut some off.
    fn select(
        &self,
        request: &RangeRequest,
        span: Span<'_>,
        revision: i64,
    ) -> (Vec<&Record>, bool) {
        if request.count_only {
            return (Vec::new(), false);
        }
        let target = request.sort_target();
        let descending = request.sort_order() == SortOrder::Descend;
        let in_order = target == SortTarget::Key;
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(usize::MAX);
        // If the request names no order, etcd reads one key more than the limit, and sorts only these.
        let sorts_all = request.sort_order() != SortOrder::None || is_filtered(request);
        let wanted = if in_order || !sorts_all { limit.saturating_add(1) } else { usize::MAX };
        let mut records = Vec::new();
        let backwards = in_order && descending;
        self.visit(span, revision, backwards, request.min_mod_revision, |record| {
            if passes(request, record) {
                records.push(record);
            }
            if records.len() < wanted { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        if target == SortTarget::Value {
            // Reading a value may mean a page fault and a checksum, so each is read once.
            let mut keyed: Vec<_> =
                records.iter().map(|record| (record.value(), *record)).collect();
            keyed.sort_by(|(a, _), (b, _)| if descending { b.cmp(a) } else { a.cmp(b) });
            records = keyed.into_iter().map(|(_, record)| record).collect();
        } else if !in_order {
            // Keys that are equal in this respect stay in their order.
            records.sort_by(|a, b| {
                let (a, b) = if descending { (b, a) } else { (a, b) };
                match target {
                    SortTarget::Key | SortTarget::Value => unreachable!("these are sorted above"),
                    SortTarget::Version => a.version.cmp(&b.version),
                    SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                    SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                }
            });
        }
        let more = records.len() > limit;
        records.truncate(limit);
        (records, more)
    }
}

/// A key as the request wants to see it.
fn shown(request: &RangeRequest, record: &Record) -> KeyValue {
    if request.keys_only { record.shown_without_value() } else { record.shown() }
}

/// Whether a request has filters.
const fn is_filtered(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

/// Whether a key passes the filters of a request.
pub(super) fn passes(request: &RangeRequest, kv: &Numbers) -> bool {
    let within = |revision, least, greatest| {
        (least == 0 || revision >= least) && (greatest == 0 || revision <= greatest)
    };
    within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
}
