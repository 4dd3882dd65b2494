//! The `revisions` oracle: each request that changes keys takes the next revision, and no other
//! request takes one. All members make the same changes at each revision, and reads reflect them.
//!
//! The first member to reach a revision defines its reference changes, with which reads and watches
//! are compared.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::proto::kv::{Event, KeyValue, RangeRequest, RangeResponse};
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::Violation;
use crate::models::keyspace::covers;
use crate::report::Subject;

const NAME: &str = "revisions";

/// The revision of a new keyspace.
const FIRST_REVISION: i64 = 1;

/// No run has this many writes, so only a raise skips more revisions. It has no changes.
const MAX_GAP: i64 = 100_000_000;

/// The reference changes of a run.
#[derive(Debug)]
pub(super) struct Revisions {
    /// The changes of each revision after [`FIRST_REVISION`], unless they were compacted before the
    /// oracle saw them, or a raise has skipped the revision.
    events: BTreeMap<i64, Vec<Event>>,
    /// All records of each key, by revision. A deletion has the version 0.
    records: BTreeMap<Bytes, Vec<KeyValue>>,
    /// The first revision from which `records` is complete.
    complete_from: i64,
    /// The revision up to which the changes of each member were compared.
    compared: Vec<i64>,
    /// The highest revision that each member has served.
    published: Vec<i64>,
    /// The revisions of acknowledged requests that have changed keys.
    written: BTreeSet<i64>,
    /// The revisions to which a member has compacted.
    compactions: BTreeSet<i64>,
    /// Whether segments may be so small that a deletion exceeds one. No other deletion is purged.
    pub(super) may_purge: bool,
}

impl Revisions {
    pub(super) fn new(members: usize) -> Self {
        Self {
            events: BTreeMap::new(),
            records: BTreeMap::new(),
            complete_from: FIRST_REVISION,
            compared: vec![FIRST_REVISION; members],
            published: vec![0; members],
            written: BTreeSet::new(),
            compactions: BTreeSet::new(),
            may_purge: false,
        }
    }

    pub(super) fn on_swap(&mut self, a: usize, b: usize) {
        self.compared.swap(a, b);
        self.published.swap(a, b);
    }

    pub(super) fn on_host_reset(&mut self, node: usize) {
        self.compared[node] = FIRST_REVISION;
        self.published[node] = 0;
    }

    /// The highest revision that any member has reached.
    fn last(&self) -> i64 {
        self.events.last_key_value().map_or(FIRST_REVISION, |(revision, _)| *revision)
    }

    /// The changes of a revision, if they are known.
    pub(super) fn at(&self, revision: i64) -> Option<&[Event]> {
        self.events.get(&revision).map(Vec::as_slice)
    }

    /// Whether `found` is the deletion `event`, whose `prev_kv` a compaction to exactly its revision
    /// has freed.
    pub(super) fn is_purged(&self, event: &Event, found: &Event) -> bool {
        let is_compacted = |kv: &KeyValue| self.compactions.contains(&kv.mod_revision);
        self.may_purge
            && event.kv.as_ref().is_some_and(|kv| kv.version == 0 && is_compacted(kv))
            && *found == Event { prev_kv: None, ..event.clone() }
    }

    /// Checks the keyspace of a member that has applied entries.
    ///
    /// # Errors
    /// If it made other changes than another member, or if a revision has none.
    pub(super) fn on_apply(&mut self, node: usize, image: &KeyspaceImage) -> Result<(), Violation> {
        self.compactions.insert(image.compacted());
        let reached = image.revision();
        let first = (self.compared[node] + 1).max(image.compacted());
        if reached < first {
            return Ok(());
        }
        let gap = first > self.last() + 1;
        let mut changes = image.changes(first).peekable();
        for revision in first..=reached {
            let mut events = Vec::new();
            while let Some(change) = changes.next_if(|change| change.revision() == revision) {
                events.push(change.event(true));
            }
            self.compare(node, revision, events)?;
        }
        if gap {
            self.resync(image);
        }
        self.compared[node] = reached;
        Ok(())
    }

    fn compare(&mut self, node: usize, revision: i64, events: Vec<Event>) -> Result<(), Violation> {
        let is_raise = revision
            - self.events.range(..revision).next_back().map_or(0, |(last, _)| *last)
            > MAX_GAP;
        if events.is_empty() && !is_raise {
            let detail = "the revision is taken, but nothing has changed".to_owned();
            return Err(violation(node, revision, detail));
        }
        if revision > self.last() {
            for kv in events.iter().filter_map(|event| event.kv.clone()) {
                self.records.entry(kv.key.clone()).or_default().push(kv);
            }
        }
        let Some(first) = self.events.get(&revision) else {
            self.events.insert(revision, events);
            return Ok(());
        };
        let is_same = |(event, found)| event == found || self.is_purged(event, found);
        if first.len() == events.len() && first.iter().zip(&events).all(is_same) {
            return Ok(());
        }
        let detail = format!("the changes are {events:?} here, and {first:?} elsewhere");
        let key =
            events.first().and_then(|event| event.kv.as_ref()).map(|kv| Subject::key(&kv.key));
        Err(violation(node, revision, detail).about(key))
    }

    /// Takes the keys from a member's keyspace, after a gap in the known changes.
    fn resync(&mut self, image: &KeyspaceImage) {
        self.records =
            all_keys(image, 0).into_iter().map(|kv| (kv.key.clone(), vec![kv])).collect();
        self.complete_from = image.revision();
    }

    /// Checks the response to a request that went through the log.
    ///
    /// # Errors
    /// If it has changed keys at the revision of another request.
    pub(super) fn on_write(
        &mut self,
        node: usize,
        revision: i64,
        wrote: bool,
    ) -> Result<(), Violation> {
        self.published[node] = self.published[node].max(revision);
        if wrote && !self.written.insert(revision) {
            let detail = "two acknowledged requests have written at this revision".to_owned();
            return Err(violation(node, revision, detail));
        }
        Ok(())
    }

    /// Checks the keys that a member serves from a view at `revision`.
    ///
    /// # Errors
    /// If they are not those of this revision, or if the member has served a later one before.
    pub(super) fn on_read(
        &mut self,
        node: usize,
        request: &RangeRequest,
        response: &RangeResponse,
        revision: i64,
    ) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.published[node], revision);
        if revision < before {
            return Err(violation(node, revision, format!("shown after revision {before}")));
        }
        self.check_keys(node, request, response, revision)
    }

    /// Like [`on_read`](Self::on_read), for a response that later ones may have overtaken.
    pub(super) fn check_keys(
        &self,
        node: usize,
        request: &RangeRequest,
        response: &RangeResponse,
        revision: i64,
    ) -> Result<(), Violation> {
        if revision > self.last() {
            let detail = format!("shown although the last change is at {}", self.last());
            return Err(violation(node, revision, detail));
        }
        let at = if request.revision > 0 { request.revision } else { revision };
        if at < self.complete_from {
            return Ok(());
        }
        let covered = |key: &Bytes| covers(&request.key, &request.range_end, key);
        let records = self.records.iter().filter(|(key, _)| covered(key));
        let visible = records.filter_map(|(_, records)| {
            let later = records.partition_point(|record| record.mod_revision <= at);
            records[..later].last().filter(|record| record.version > 0)
        });
        if visible.clone().eq(&response.kvs) && response.count == response.kvs.len() as i64 {
            return Ok(());
        }
        let expected: Vec<_> = visible.collect();
        let detail = format!("shows {response:?} at {at}, but the keys were {expected:?}");
        Err(violation(node, revision, detail).about(Subject::key(&request.key)))
    }
}

/// All keys of a keyspace at a revision; 0 means the current one.
pub(in crate::oracles) fn all_keys(image: &KeyspaceImage, revision: i64) -> Vec<KeyValue> {
    let all = Bytes::from_static(b"\0");
    let all =
        RangeRequest { key: all.clone(), range_end: all, revision, ..RangeRequest::default() };
    image.range(&all).map(|response| response.kvs).unwrap_or_default()
}

fn violation(node: usize, revision: i64, detail: String) -> Violation {
    Violation::safety(NAME, node, detail).at(revision.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::kv::{CompactionRequest, PutRequest};
    use quorate_core::state::v3::keyspace::Keyspace;

    use super::*;

    fn put(keys: &mut Keyspace, value: &'static str) {
        let request = PutRequest { key: "a".into(), value: value.into(), ..PutRequest::default() };
        keys.put(&request).expect("it is written");
    }

    fn keys(values: &[&'static str]) -> Keyspace {
        let mut keys = Keyspace::new();
        for value in values {
            put(&mut keys, value);
        }
        keys
    }

    fn read(changes: &mut Revisions, node: usize, keys: &Keyspace) -> Result<(), Violation> {
        let request = RangeRequest { key: "a".into(), ..RangeRequest::default() };
        let image = keys.as_image();
        let response = image.range(&request).expect("it can be read");
        changes.on_read(node, &request, &response, image.revision())
    }

    #[test]
    fn conflicting_changes_at_a_revision_are_detected() {
        let mut changes = Revisions::new(2);
        assert_eq!(changes.on_apply(0, keys(&["1", "2"]).as_image()), Ok(()));
        assert_eq!(changes.on_apply(1, keys(&["1"]).as_image()), Ok(()));
        assert!(changes.on_apply(1, keys(&["1", "3"]).as_image()).is_err());
        assert_eq!(changes.on_write(0, 3, true), Ok(()));
        assert_eq!(changes.on_write(1, 3, false), Ok(()));
        assert!(changes.on_write(1, 3, true).is_err(), "two requests wrote at revision 3");
    }

    #[test]
    fn reads_must_match_their_revision_and_be_monotonic() {
        let mut changes = Revisions::new(1);
        assert_eq!(changes.on_apply(0, keys(&["1", "2"]).as_image()), Ok(()));
        assert_eq!(read(&mut changes, 0, &keys(&["1"])), Ok(()));
        assert!(read(&mut changes, 0, &keys(&["1", "3"])).is_err(), "value 3 was never written");
        assert!(read(&mut changes, 0, &keys(&["1"])).is_err(), "the revision goes back");
    }

    #[test]
    fn immediately_compacted_changes_are_skipped() {
        let mut changes = Revisions::new(2);
        let mut late = keys(&["1", "2", "3", "4"]);
        late.compact(&CompactionRequest { revision: 4, physical: false }).expect("it is there");
        while late.sweep(10) {}
        assert_eq!(changes.on_apply(0, late.as_image()), Ok(()));
        assert_eq!((changes.at(3), changes.last()), (None, 5));
        assert_eq!(read(&mut changes, 0, &late), Ok(()));
        assert_eq!(changes.on_apply(1, keys(&["1", "2", "3", "4"]).as_image()), Ok(()));
        assert!(changes.at(3).is_some(), "another member still has the changes of revision 3");
    }
}
