//! Writes the dump.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::json::DumpWriter;
use super::{LeaderClock, StoreImage, StoreState};
use crate::base::redact::Redact;
use crate::base::time::rfc3339::Rfc3339;
use crate::state::v2::store::history::{CAPACITY, slot};
use crate::state::v2::store::tree::{NodeVisitor, TreeNode, WalkCursor};
use crate::state::v2::store::{NodeView, StoreEvent, StoreHistory, StoreStats};

/// How etcd writes the expiry of a node that has none.
pub(super) const ZERO_TIME: &str = "0001-01-01T00:00:00Z";
const ZERO_TIME_JSON: &str = "\"0001-01-01T00:00:00Z\"";

/// The version of the dump's format, which etcd has never changed.
const VERSION: u64 = 2;

/// Writes the dump of one image, at once or in pieces.
#[derive(Clone, Default)]
pub(crate) enum StoreEncoder {
    /// Nothing is written yet.
    #[default]
    Start,
    /// It is in the tree.
    Nodes(WalkCursor),
    /// It has written so many slots of the history.
    Events(usize),
}

impl StoreEncoder {
    /// Appends whole nodes and events to `out`, until that has `limit` bytes. Returns true once the
    /// dump is complete.
    pub(crate) fn write(
        &mut self,
        image: &StoreImage,
        redact: Option<&dyn Redact>,
        limit: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let (state, json) = (image.state(), &mut DumpWriter(out));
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
                            Some(stored) => event(json, stored, redact),
                            None => json.raw("null"),
                        }
                        if slot.is_some() && json.0.len() >= limit {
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

fn write_trailer(json: &mut DumpWriter, state: &StoreState) {
    write_history_trailer(json, &state.history);
    json.raw(r#"},"CurrentIndex":"#);
    json.number(state.index);
    json.raw(r#","Stats":"#);
    stats(json, &state.stats);
    json.raw(r#","CurrentVersion":"#);
    json.number(VERSION);
    if !state.identity.is_empty() {
        json.raw(r#","Quorate":"#);
        json.value(&state.identity, r#","QuorateHex":"#);
    }
    if state.clock != LeaderClock::default() {
        let LeaderClock { time, distance } = state.clock;
        json.raw(r#","QuorateClock":"#);
        json.display(format_args!("{time} {distance}"));
    }
    json.raw("}");
}

/// Writes nodes nested, as they are in the tree.
struct NodeWriter<'a, 'out> {
    json: &'a mut DumpWriter<'out>,
    redact: Option<&'a dyn Redact>,
    limit: usize,
}

impl NodeVisitor for NodeWriter<'_, '_> {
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
        json.raw(r#","CreatedIndex":"#);
        json.number(node.created);
        json.raw(r#","ModifiedIndex":"#);
        json.number(node.modified);
        json.raw(r#","ExpireTime":"#);
        match node.expires {
            Some(time) => json.display(Rfc3339(time)),
            None => json.raw(ZERO_TIME_JSON),
        }
        json.raw(r#","Value":"#);
        let value = node.value().unwrap_or_default();
        json.value(&redacted_value(path, value, *redact), r#","ValueHex":"#);
        json.raw(r#","Children":"#);
        json.raw(if node.directory().is_some() { "{" } else { "null}" });
    }

    fn leave(&mut self) {
        self.json.raw("}}");
    }

    fn should_pause(&self) -> bool {
        self.json.0.len() >= self.limit
    }
}

fn redacted_path<'a>(path: &'a str, redact: Option<&dyn Redact>) -> Cow<'a, str> {
    redact.map_or(Cow::Borrowed(path), |redact| redact.path(path))
}

fn redacted_value<'a>(path: &str, value: &'a [u8], redact: Option<&dyn Redact>) -> Cow<'a, [u8]> {
    redact.map_or(Cow::Borrowed(value), |redact| redact.value_at(path, value))
}

fn write_history_trailer(json: &mut DumpWriter, history: &StoreHistory) {
    let (start, end) = (history.start(), history.last() + 1);
    json.raw(r#"],"Size":"#);
    json.number(end - start);
    json.raw(r#","Front":"#);
    json.number(slot(start) as u64);
    json.raw(r#","Back":"#);
    json.number(slot(end) as u64);
    json.raw(r#","Capacity":"#);
    json.number(CAPACITY);
    json.raw(r#"},"StartIndex":"#);
    json.number(if history.last() == 0 { 0 } else { start });
    json.raw(r#","LastIndex":"#);
    json.number(history.last());
    json.raw("}");
}

/// An event in the format of the API, but with store paths, and without the remaining time to live,
/// which depends on the time of the request.
fn event(json: &mut DumpWriter, event: &StoreEvent, redact: Option<&dyn Redact>) {
    json.raw(r#"{"action":"#);
    json.string(event.action.name().as_bytes());
    json.raw(r#","node":"#);
    view(json, &event.node, redact);
    if let Some(prev) = &event.prev {
        json.raw(r#","prevNode":"#);
        view(json, prev, redact);
    }
    if event.refresh {
        json.raw(r#","refresh":true"#);
    }
    json.raw("}");
}

fn view(json: &mut DumpWriter, view: &NodeView, redact: Option<&dyn Redact>) {
    json.raw(r#"{"key":"#);
    json.string(redacted_path(&view.path, redact).as_bytes());
    if let Some(value) = &view.value {
        json.raw(r#","value":"#);
        json.value(&redacted_value(&view.path, value, redact), r#","valueHex":"#);
    }
    if view.dir {
        json.raw(r#","dir":true"#);
    }
    if let Some(time) = view.expiration {
        json.raw(r#","expiration":"#);
        json.display(Rfc3339(time));
    }
    for (name, index) in
        [(r#","modifiedIndex":"#, view.modified_index), (r#","createdIndex":"#, view.created_index)]
    {
        if index != 0 {
            json.raw(name);
            json.number(index);
        }
    }
    json.raw("}");
}

fn stats(json: &mut DumpWriter, stats: &StoreStats) {
    json.raw("{");
    for (name, count) in stats.named() {
        json.string(name.as_bytes());
        json.raw(":");
        json.number(count);
        json.raw(",");
    }
    // Watchers belong to the member that dumps, not to the replicated state.
    json.raw(r#""watchers":0}"#);
}
