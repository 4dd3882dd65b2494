//! Writes the dump.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::json::Writer;
use super::{Image, LeaderClock, State};
use crate::base::hide::Hide;
use crate::base::time::rfc3339::Rfc3339;
use crate::store::history::{CAPACITY, slot};
use crate::store::tree::{Node, Visitor, Walk};
use crate::store::{Event, History, NodeView, Stats};

/// How etcd writes the expiry of a node that has none.
pub(super) const NEVER: &str = "0001-01-01T00:00:00Z";
const NEVER_TEXT: &str = "\"0001-01-01T00:00:00Z\"";

/// The version of the dump's format, which etcd has never changed.
const VERSION: u64 = 2;

/// Writes the dump of one image, at once or in pieces.
#[derive(Clone, Default)]
pub(crate) enum Encoder {
    /// Nothing is written yet.
    #[default]
    Start,
    /// It is in the tree.
    Nodes(Walk),
    /// It has written so many slots of the history.
    Events(usize),
}

impl Encoder {
    /// Appends whole nodes and events to `out`, until that has `enough` bytes. Returns true once the
    /// dump is complete.
    pub(crate) fn write(
        &mut self,
        image: &Image,
        hide: Option<&dyn Hide>,
        enough: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let (state, json) = (image.state(), &mut Writer(out));
        loop {
            *self = match self {
                Self::Start => {
                    json.raw(r#"{"Root":"#);
                    Self::Nodes(state.tree.begin_walk(&mut Tree { json, hide, enough }))
                }
                Self::Nodes(walk) => {
                    if !state.tree.walk_on(walk, &mut Tree { json, hide, enough }) {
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
                            Some(kept) => event(json, kept, hide),
                            None => json.raw("null"),
                        }
                        if slot.is_some() && json.0.len() >= enough {
                            return false;
                        }
                    }
                    after_events(json, state);
                    return true;
                }
            };
        }
    }
}

fn after_events(json: &mut Writer, state: &State) {
    end_of_history(json, &state.history);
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
struct Tree<'a, 'out> {
    json: &'a mut Writer<'out>,
    hide: Option<&'a dyn Hide>,
    enough: usize,
}

impl Visitor for Tree<'_, '_> {
    fn enter(&mut self, name: &str, path: &str, node: &Node, first: bool) {
        let Self { json, hide, .. } = self;
        if !first {
            json.raw(",");
        }
        let shown = shown_path(path, *hide);
        if path != "/" {
            // The name is the end of the path.
            json.string(&shown.as_bytes()[path.len() - name.len()..]);
            json.raw(":");
        }
        json.raw(r#"{"Path":"#);
        json.string(shown.as_bytes());
        json.raw(r#","CreatedIndex":"#);
        json.number(node.created);
        json.raw(r#","ModifiedIndex":"#);
        json.number(node.modified);
        json.raw(r#","ExpireTime":"#);
        match node.expires {
            Some(time) => json.display(Rfc3339(time)),
            None => json.raw(NEVER_TEXT),
        }
        json.raw(r#","Value":"#);
        let value = node.value().unwrap_or_default();
        json.value(&shown_value(path, value, *hide), r#","ValueHex":"#);
        json.raw(r#","Children":"#);
        json.raw(if node.directory().is_some() { "{" } else { "null}" });
    }

    fn leave(&mut self) {
        self.json.raw("}}");
    }

    fn has_enough(&self) -> bool {
        self.json.0.len() >= self.enough
    }
}

fn shown_path<'a>(path: &'a str, hide: Option<&dyn Hide>) -> Cow<'a, str> {
    hide.map_or(Cow::Borrowed(path), |hide| hide.path(path))
}

fn shown_value<'a>(path: &str, value: &'a [u8], hide: Option<&dyn Hide>) -> Cow<'a, [u8]> {
    hide.map_or(Cow::Borrowed(value), |hide| hide.value_at(path, value))
}

fn end_of_history(json: &mut Writer, history: &History) {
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
fn event(json: &mut Writer, event: &Event, hide: Option<&dyn Hide>) {
    json.raw(r#"{"action":"#);
    json.string(event.action.name().as_bytes());
    json.raw(r#","node":"#);
    view(json, &event.node, hide);
    if let Some(prev) = &event.prev {
        json.raw(r#","prevNode":"#);
        view(json, prev, hide);
    }
    if event.refresh {
        json.raw(r#","refresh":true"#);
    }
    json.raw("}");
}

fn view(json: &mut Writer, view: &NodeView, hide: Option<&dyn Hide>) {
    json.raw(r#"{"key":"#);
    json.string(shown_path(&view.path, hide).as_bytes());
    if let Some(value) = &view.value {
        json.raw(r#","value":"#);
        json.value(&shown_value(&view.path, value, hide), r#","valueHex":"#);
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

fn stats(json: &mut Writer, stats: &Stats) {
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
