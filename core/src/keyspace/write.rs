//! Writing and deleting keys.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use prost::Message as _;

use super::image::State;
use super::record::{Numbers, Record, Text};
use super::{Change, Error, Keyspace, Written};
use crate::base::span::Span;
use crate::messages::kv::{DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse};

impl Keyspace {
    /// Writes a key.
    ///
    /// # Errors
    /// If the lease does not exist, or if the key does not exist and the request keeps its value or
    /// lease. Then nothing is changed.
    pub fn put(&mut self, request: &PutRequest) -> Result<Written<PutResponse>, Error> {
        let state = self.image.state();
        state.check_lease(request)?;
        state.check_existence(request)?;
        let mut writer = Writer::new(self.image.state_mut(), request.encoded_len());
        let response = writer.put(request);
        Ok(Written { response, changes: writer.changes() })
    }

    /// Deletes a key or a range of keys. If there are none, nothing is changed.
    pub fn delete_range(&mut self, request: &DeleteRangeRequest) -> Written<DeleteRangeResponse> {
        let mut writer = Writer::new(self.image.state_mut(), 0);
        writer.revision -= i64::from(planted!(DeleteWithoutRevision));
        let response = writer.delete_range(request);
        Written { response, changes: writer.changes() }
    }
}

impl State {
    /// Checks that the lease of a write exists.
    pub(super) fn check_lease(&self, request: &PutRequest) -> Result<(), Error> {
        let found = request.lease == 0 || self.lease(request.lease).is_some();
        if found { Ok(()) } else { Err(Error::LeaseNotFound) }
    }

    /// Checks that a key exists if a write keeps something of it.
    pub(super) fn check_existence(&self, request: &PutRequest) -> Result<(), Error> {
        let needed = request.ignore_value || request.ignore_lease;
        let found = !needed || self.keys.get(&request.key).is_some_and(|key| key.is_live());
        if found { Ok(()) } else { Err(Error::KeyNotFound) }
    }
}

/// The writes of one request, which all get the same revision.
pub(super) struct Writer<'a> {
    pub(super) state: &'a mut State,
    /// The revision of the writes.
    revision: i64,
    /// The position of the first one in the history.
    first: u64,
    /// The length of the request.
    whole: usize,
}

impl<'a> Writer<'a> {
    /// `whole` is the length of the request, of which keys and values are slices.
    pub(super) fn new(state: &'a mut State, whole: usize) -> Self {
        let (revision, first) = (state.revision + 1, state.history.next_position());
        Self { state, revision, first, whole }
    }

    /// The changes so far.
    pub(super) fn changes(self) -> Vec<Change> {
        self.state.history.since(self.revision).cloned().collect()
    }

    /// Writes a key. The request was checked.
    pub(super) fn put(&mut self, request: &PutRequest) -> PutResponse {
        let before = self.state.keys.get(&request.key).cloned();
        let existing = before.as_ref().filter(|before| before.is_live());
        let key = existing.map_or_else(|| Text::key(&request.key), Record::key_text);
        let value = match existing {
            Some(existing) if request.ignore_value => existing.value(),
            _ => Text::value_of_request(&request.value, self.whole),
        };
        let kept_lease = existing.filter(|_| request.ignore_lease).map(Record::lease);
        let numbers = Numbers {
            create_revision: existing.map_or(self.revision, |existing| existing.create_revision),
            version: existing.map_or(0, |existing| existing.version) + 1,
            ..self.next_numbers(before.as_ref())
        };
        let record = Record::new(numbers, key, value, kept_lease.unwrap_or(request.lease));
        let prev_kv = existing.filter(|_| request.prev_kv).map(Record::shown);
        self.add(record, before);
        PutResponse { header: None, prev_kv }
    }

    /// Deletes the keys of a range.
    pub(super) fn delete_range(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let span = Span::new(&request.key, &request.range_end);
        let mut found = Vec::new();
        self.state.visit(span, i64::MAX, false, i64::MIN, |record| {
            found.push(record.clone());
            ControlFlow::Continue(())
        });
        let deleted = i64::try_from(found.len()).unwrap_or(i64::MAX);
        let shown = found.iter().filter(|_| request.prev_kv);
        let prev_kvs = shown.map(Record::shown).collect();
        self.delete(found);
        DeleteRangeResponse { header: None, deleted, prev_kvs }
    }

    /// Deletes keys, whose last records are given.
    pub(super) fn delete(&mut self, records: Vec<Record>) {
        for before in records {
            let numbers = self.next_numbers(Some(&before));
            let record = Record::new(numbers, before.key_text(), Text::Short(b""), 0);
            self.add(record, Some(before));
        }
    }

    /// The numbers of the next change, for a key that does not exist after it.
    fn next_numbers(&self, before: Option<&Record>) -> Numbers {
        let position = self.state.history.next_position();
        Numbers {
            mod_revision: self.revision,
            position,
            sub: u32::try_from(position - self.first).unwrap_or(u32::MAX),
            depth: before.map_or(0, |before| before.depth.saturating_add(1)),
            ..Numbers::default()
        }
    }

    /// Adds a change to the keys, the history and the leases.
    fn add(&mut self, record: Record, before: Option<Record>) {
        let state = &mut *self.state;
        state.revision = self.revision;
        state.size.add(&record);
        state.attach(&record, before.as_ref().map_or(0, Record::lease));
        state.keys.insert(record.clone());
        state.history.push(record, before);
    }
}
