//! Reads the dump.
//!
//! Dumps come from peers and from disk. Whatever they contain, reading them neither panics nor
//! recurses, and takes memory in proportion to their length.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::LeaderClock;
use super::encode::ZERO_TIME;
use super::json::{DumpReader, ParseError};
use crate::base::time::rfc3339;
use crate::state::v2::store::history::CAPACITY;
use crate::state::v2::store::tree::{
    ChildrenBuilder, NodeContent, NodeDraft, NodeTree, TreeBuilder,
};
use crate::state::v2::store::{Action, NodeView, StoreEvent, StoreHistory, StoreImage, StoreStats};
use bytes::Bytes;

/// The highest valid store index. It leaves room for later ones; a higher one is damage.
const MAX_INDEX: u64 = u64::MAX / 2;

pub(super) fn decode(dump: &[u8]) -> Result<StoreImage, ParseError> {
    let mut json = DumpReader::new(dump)?;
    let (mut tree, mut index, mut events, mut stats) =
        (None, None, Vec::new(), StoreStats::default());
    let (mut identity, mut clock) = (Bytes::new(), LeaderClock::default());
    json.expect(b'{', "expected an object")?;
    let mut first = true;
    while let Some(name) = json.next_member(core::mem::take(&mut first))? {
        match &*name {
            "Root" => tree = Some(read_tree(&mut json)?),
            "WatcherHub" => events = read_hub(&mut json)?,
            "CurrentIndex" => index = Some(json.number()?),
            "Stats" => stats = read_stats(&mut json)?,
            "Quorate" => identity = into_bytes(json.string()?),
            "QuorateHex" => identity = json.hex()?.into(),
            "QuorateClock" => {
                let text = json.string()?;
                clock = read_clock(&text).ok_or_else(|| json.malformed("expected two numbers"))?;
            }
            _ => json.skip()?,
        }
    }
    json.end()?;
    let tree = tree.ok_or_else(|| json.malformed("\"Root\" is missing"))?;
    let index = index.filter(|index| *index <= MAX_INDEX);
    let index = index.ok_or_else(|| json.malformed("\"CurrentIndex\" is missing or too large"))?;
    let mut image = StoreImage::new(tree, index, build_history(index, events), stats);
    let state = image.state_mut();
    (state.identity, state.clock) = (identity, clock);
    Ok(image)
}

fn read_clock(text: &str) -> Option<LeaderClock> {
    let (time, distance) = text.split_once(' ')?;
    Some(LeaderClock { time: time.parse().ok()?, distance: distance.parse().ok()? })
}

/// The history of a store at `index`: the longest unbroken run of events that ends there. etcd's
/// history never has a gap. Events before a gap are dropped, because a watcher that needs them
/// could not be told all that it missed.
fn build_history(index: u64, mut events: Vec<Arc<StoreEvent>>) -> StoreHistory {
    events.sort_by_key(|event| core::cmp::Reverse(event.index));
    let run = events.iter().zip((1..=index).rev().take(CAPACITY as usize));
    let run = run.take_while(|(event, expected)| event.index == *expected).count();
    let mut history = StoreHistory::empty_at(index - run as u64);
    events.truncate(run);
    for event in events.into_iter().rev() {
        history.push(event);
    }
    history
}

/// A node that has not been read completely.
struct PartialNode<'a> {
    /// Its name in its directory.
    name: Cow<'a, str>,
    node: NodeDraft<'a>,
    /// Its children so far, if it is a directory.
    children: Option<ChildrenBuilder>,
    /// Whether its next member is its first.
    first: bool,
    /// Whether its children are being read.
    in_children: bool,
}

impl<'a> PartialNode<'a> {
    fn new(name: Cow<'a, str>) -> Self {
        let content = NodeContent::File(Cow::Borrowed(b""));
        let node = NodeDraft { created: 0, modified: 0, expires: None, content };
        Self { name, node, children: None, first: true, in_children: false }
    }
}

fn read_tree(json: &mut DumpReader<'_>) -> Result<NodeTree, ParseError> {
    let mut builder = TreeBuilder::new();
    let mut stack: Vec<PartialNode> = Vec::new();
    json.expect(b'{', "expected a node")?;
    let mut top = PartialNode::new(Cow::Borrowed(""));
    loop {
        let name = json.next_member(core::mem::take(&mut top.first))?;
        match name {
            Some(name) if top.in_children => {
                if matches!(&*name, "" | "." | "..") || name.contains('/') {
                    return Err(json.malformed("expected the name of a key"));
                }
                json.expect(b'{', "expected a node")?;
                stack.push(core::mem::replace(&mut top, PartialNode::new(name)));
            }
            Some(name) => read_member(json, &name, &mut top)?,
            None if top.in_children => top.in_children = false,
            None => {
                if let Some(children) = top.children {
                    top.node.content = builder.directory(children);
                }
                let Some(parent) = stack.pop() else {
                    let root = builder.finish(&top.node);
                    return root.ok_or_else(|| json.malformed("the root must be a directory"));
                };
                let (name, node) = (top.name, top.node);
                top = parent;
                let siblings = top.children.as_mut().expect("only directories have children");
                if let Some(duplicate) = siblings.insert(node.build(&name)) {
                    builder.discard(&duplicate);
                }
            }
        }
    }
}

/// Reads a member of a node. Of its children, only the beginning is read.
fn read_member<'a>(
    json: &mut DumpReader<'a>,
    name: &str,
    top: &mut PartialNode<'a>,
) -> Result<(), ParseError> {
    match name {
        "CreatedIndex" if planted!(LoseCreatedIndex) => top.node.created = json.number()?.min(1),
        "CreatedIndex" => top.node.created = json.number()?,
        "ModifiedIndex" => top.node.modified = json.number()?,
        "ExpireTime" => top.node.expires = read_expiry(json)?,
        // If this is not the exact value, `ValueHex` follows and replaces it.
        "Value" => {
            let value = match json.string()? {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            };
            top.node.content = NodeContent::File(value);
        }
        "ValueHex" => top.node.content = NodeContent::File(json.hex()?.into()),
        "Children" if !json.eat_null() => {
            json.expect(b'{', "expected an object of children, or null")?;
            if top.children.is_some() {
                return Err(json.malformed("the node has children twice"));
            }
            top.children = Some(ChildrenBuilder::new());
            (top.in_children, top.first) = (true, true);
        }
        "Children" => {}
        _ => json.skip()?,
    }
    Ok(())
}

fn read_expiry(json: &mut DumpReader<'_>) -> Result<Option<i64>, ParseError> {
    let text = json.string()?;
    if text == ZERO_TIME {
        return Ok(None);
    }
    let time = rfc3339::parse(&text);
    time.map(Some).ok_or_else(|| json.malformed("expected a time between 1678 and 2262"))
}

fn into_bytes(text: Cow<'_, str>) -> Bytes {
    match text {
        Cow::Borrowed(text) => Bytes::copy_from_slice(text.as_bytes()),
        Cow::Owned(text) => text.into(),
    }
}

/// Reads the members of an object one by one. `read` handles those that it knows, and returns
/// whether it did.
fn read_members(
    json: &mut DumpReader<'_>,
    mut read: impl FnMut(&mut DumpReader<'_>, &str) -> Result<bool, ParseError>,
) -> Result<(), ParseError> {
    json.expect(b'{', "expected an object")?;
    let mut first = true;
    while let Some(name) = json.next_member(core::mem::take(&mut first))? {
        if !read(json, &name)? {
            json.skip()?;
        }
    }
    Ok(())
}

/// Reads the events of the history, which is nested in etcd's watcher hub.
fn read_hub(json: &mut DumpReader<'_>) -> Result<Vec<Arc<StoreEvent>>, ParseError> {
    let mut events = Vec::new();
    read_members(json, |json, name| {
        if name != "EventHistory" {
            return Ok(false);
        }
        read_members(json, |json, name| {
            if name != "Queue" {
                return Ok(false);
            }
            read_members(json, |json, name| {
                if name != "Events" {
                    return Ok(false);
                }
                events = read_events(json)?;
                Ok(true)
            })?;
            Ok(true)
        })?;
        Ok(true)
    })?;
    Ok(events)
}

fn read_events(json: &mut DumpReader<'_>) -> Result<Vec<Arc<StoreEvent>>, ParseError> {
    let mut events = Vec::new();
    json.expect(b'[', "expected an array of events")?;
    let mut first = true;
    while json.next_item(core::mem::take(&mut first))? {
        if !json.eat_null() {
            events.push(Arc::new(read_event(json)?));
        }
    }
    Ok(events)
}

fn read_event(json: &mut DumpReader<'_>) -> Result<StoreEvent, ParseError> {
    let (mut action, mut node, mut prev, mut refresh) = (None, None, None, false);
    read_members(json, |json, name| {
        match name {
            "action" => action = Action::from_name(&json.string()?),
            "node" => node = Some(read_view(json)?),
            "prevNode" if json.eat_null() => prev = None,
            "prevNode" => prev = Some(read_view(json)?),
            "refresh" => refresh = json.boolean()? && !planted!(LoseRefreshMark),
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    let action = action.ok_or_else(|| json.malformed("the event has no known action"))?;
    let node = node.ok_or_else(|| json.malformed("the event has no node"))?;
    Ok(StoreEvent { action, index: node.modified_index, node, prev, refresh })
}

fn read_view(json: &mut DumpReader<'_>) -> Result<NodeView, ParseError> {
    let mut view = NodeView {
        path: String::new(),
        value: None,
        dir: false,
        expiration: None,
        nodes: Vec::new(),
        modified_index: 0,
        created_index: 0,
    };
    read_members(json, |json, name| {
        match name {
            "key" => view.path = json.string()?.into_owned(),
            "value" => view.value = Some(into_bytes(json.string()?)),
            "valueHex" => view.value = Some(json.hex()?.into()),
            "dir" => view.dir = json.boolean()?,
            "expiration" => view.expiration = read_expiry(json)?,
            "modifiedIndex" => view.modified_index = json.number()?,
            "createdIndex" => view.created_index = json.number()?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    Ok(view)
}

fn read_stats(json: &mut DumpReader<'_>) -> Result<StoreStats, ParseError> {
    let mut stats = StoreStats::default();
    read_members(json, |json, name| {
        let Some(counter) = stats.counter_mut(name) else { return Ok(false) };
        *counter = json.number()?;
        Ok(true)
    })?;
    Ok(stats)
}
