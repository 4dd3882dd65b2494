//! Encodes the v2 store as etcd's JSON dump.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::{LeaderClock, StoreImage, StoreState};
use crate::base::json::JsonWriter;
use crate::base::redact::Redact;
use crate::base::time::rfc3339::Rfc3339;
use crate::state::v2::store::history::{CAPACITY, slot};
use crate::state::v2::store::tree::{NodeVisitor, TreeNode, WalkCursor};
use crate::state::v2::store::{NodeView, StoreEvent};

/// The expiry time that etcd writes for a permanent node.
pub(super) const ZERO_TIME: &str = "0001-01-01T00:00:00Z";
const ZERO_TIME_JSON: &str = "\"0001-01-01T00:00:00Z\"";

/// The version of the dump's format, which etcd has never changed.
const VERSION: u64 = 2;

/// Encodes one image, at once or in chunks.
#[derive(Clone, Default)]
pub(crate) enum StoreEncoder {
    #[default]
    Start,
    Nodes(WalkCursor),
    /// The number of history slots written so far.
    Events(usize),
}

impl StoreEncoder {
    /// Appends whole nodes and events until `out` has `limit` bytes. Returns true when done.
    pub(crate) fn write(
        &mut self,
        image: &StoreImage,
        redact: Option<&dyn Redact>,
        limit: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let mut json = JsonWriter::with_buffer(core::mem::take(out), 0);
        let is_done = self.write_json(image.state(), redact, limit, &mut json);
        *out = json.into_buffer();
        is_done
    }

    fn write_json(
        &mut self,
        state: &StoreState,
        redact: Option<&dyn Redact>,
        limit: usize,
        json: &mut JsonWriter,
    ) -> bool {
        loop {
            *self = match self {
                Self::Start => {
                    json.raw(r#"{"Root":"#);
                    Self::Nodes(state.tree.begin_walk(&mut NodeWriter { json, redact, limit }))
                }
                Self::Nodes(walk) => {
                    if !state.tree.resume_walk(walk, &mut NodeWriter { json, redact, limit }) {
                        return false;
                    }
                    json.raw(r#","WatcherHub":{"EventHistory":{"Queue":{"Events":["#);
                    Self::Events(0)
                }
                Self::Events(written) => {
                    for slot in state.history.slots().skip(*written) {
                        json.raw(if *written > 0 { "," } else { "" });
                        *written += 1;
                        match slot {
                            Some(event) => write_event(json, event, redact),
                            None => json.raw("null"),
                        }
                        if slot.is_some() && json.len() >= limit {
                            return false;
                        }
                    }
                    write_trailer(json, state);
                    return true;
                }
            };
        }
    }
}

/// Writes everything after the array of events.
fn write_trailer(json: &mut JsonWriter, state: &StoreState) {
    let start = state.history.start();
    let last = state.history.last();
    write_uint(json, r#"],"Size":"#, last + 1 - start);
    write_uint(json, r#","Front":"#, slot(start) as u64);
    write_uint(json, r#","Back":"#, slot(last + 1) as u64);
    write_uint(json, r#","Capacity":"#, CAPACITY);
    write_uint(json, r#"},"StartIndex":"#, if last == 0 { 0 } else { start });
    write_uint(json, r#","LastIndex":"#, last);
    write_uint(json, r#"}},"CurrentIndex":"#, state.index);
    json.raw(r#","Stats":"#);
    json.object(|fields| {
        for (name, count) in state.stats.named() {
            fields.uint(name, count);
        }
        // Watchers are local to a member, and not part of the replicated state.
        fields.uint("watchers", 0);
    });
    write_uint(json, r#","CurrentVersion":"#, VERSION);
    if !state.identity.is_empty() {
        json.raw(r#","Quorate":"#);
        json.lossless_string(&state.identity, "QuorateHex");
    }
    if state.clock != LeaderClock::default() {
        let LeaderClock { time, distance } = state.clock;
        json.raw(r#","QuorateClock":"#);
        json.plain_string(format_args!("{time} {distance}"));
    }
    if let Some(safeguards) = encode_safeguards(state) {
        json.raw(r#","QuorateSafeguards":"#);
        json.string(&safeguards);
    }
    json.raw("}");
}

/// `None` if the safeguards are unused, so that the dump and its digest are those of earlier releases.
pub(super) fn encode_safeguards(state: &StoreState) -> Option<Vec<u8>> {
    state.safeguards.are_used().then(|| serde_json::to_vec(&state.safeguards).ok())?
}

#[inline]
fn write_uint(json: &mut JsonWriter, prefix: &str, number: u64) {
    json.raw(prefix);
    json.uint(number);
}

/// Writes the nodes of the tree as nested objects.
struct NodeWriter<'a> {
    json: &'a mut JsonWriter,
    redact: Option<&'a dyn Redact>,
    limit: usize,
}

impl NodeVisitor for NodeWriter<'_> {
    fn enter(&mut self, name: &str, path: &str, node: &TreeNode, first: bool) {
        let Self { json, redact, .. } = self;
        if !first {
            json.raw(",");
        }
        let redacted = redacted_path(path, *redact);
        if path != "/" {
            // The name is the end of the path.
            json.string(&redacted.as_bytes()[path.len() - name.len()..]);
            json.raw(":");
        }
        json.raw(r#"{"Path":"#);
        json.string(redacted.as_bytes());
        write_uint(json, r#","CreatedIndex":"#, node.created);
        write_uint(json, r#","ModifiedIndex":"#, node.modified);
        json.raw(r#","ExpireTime":"#);
        match node.expires {
            Some(time) => json.plain_string(Rfc3339(time)),
            None => json.raw(ZERO_TIME_JSON),
        }
        json.raw(r#","Value":"#);
        let value = node.value().unwrap_or_default();
        json.lossless_string(&redacted_value(path, value, *redact), "ValueHex");
        json.raw(r#","Children":"#);
        json.raw(if node.directory().is_some() { "{" } else { "null}" });
    }

    fn leave(&mut self) {
        self.json.raw("}}");
    }

    fn should_pause(&self) -> bool {
        self.json.len() >= self.limit
    }
}

fn redacted_path<'a>(path: &'a str, redact: Option<&dyn Redact>) -> Cow<'a, str> {
    redact.map_or(Cow::Borrowed(path), |redact| redact.path(path))
}

fn redacted_value<'a>(path: &str, value: &'a [u8], redact: Option<&dyn Redact>) -> Cow<'a, [u8]> {
    redact.map_or(Cow::Borrowed(value), |redact| redact.value_at(path, value))
}

/// Writes an event as the API does, but with store paths and without the time-dependent `ttl`.
fn write_event(json: &mut JsonWriter, event: &StoreEvent, redact: Option<&dyn Redact>) {
    json.object(|fields| {
        fields.string("action", event.action.name().as_bytes());
        fields.value("node", |json| write_view(json, &event.node, redact));
        if let Some(prev) = &event.prev {
            fields.value("prevNode", |json| write_view(json, prev, redact));
        }
        if event.refresh {
            fields.set_true("refresh");
        }
    });
}

fn write_view(json: &mut JsonWriter, view: &NodeView, redact: Option<&dyn Redact>) {
    json.object(|fields| {
        fields.string("key", redacted_path(&view.path, redact).as_bytes());
        if let Some(value) = &view.value {
            let value = redacted_value(&view.path, value, redact);
            fields.value("value", |json| json.lossless_string(&value, "valueHex"));
        }
        if view.dir {
            fields.set_true("dir");
        }
        if let Some(time) = view.expiration {
            fields.plain_string("expiration", Rfc3339(time));
        }
        if view.modified_index != 0 {
            fields.uint("modifiedIndex", view.modified_index);
        }
        if view.created_index != 0 {
            fields.uint("createdIndex", view.created_index);
        }
    });
}
