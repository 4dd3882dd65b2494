//! Decodes the JSON dump of the v2 store.
//!
//! Dumps come from peers and from disk. Decoding never panics or recurses, and its memory is linear
//! in the length of the input.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::LeaderClock;
use super::encode::ZERO_TIME;
use super::reader::{DumpReader, ParseError};
use crate::base::time::rfc3339;
use crate::state::v2::store::history::CAPACITY;
use crate::state::v2::store::tree::{Children, NodeContent, NodeDraft, NodeTree, TreeBuilder};
use crate::state::v2::store::{Action, NodeView, StoreEvent, StoreHistory, StoreImage, StoreStats};

/// The highest valid store index. It is low enough that later writes cannot overflow.
const MAX_INDEX: u64 = u64::MAX / 2;

pub(super) fn decode(dump: &[u8]) -> Result<StoreImage, ParseError> {
    let mut json = DumpReader::new(dump)?;
    let mut tree = None;
    let mut index = None;
    let mut events = Vec::new();
    let (mut stats, mut identity, mut clock, mut safeguards) = Default::default();
    read_members(&mut json, |json, name| {
        match name {
            "Root" => tree = Some(read_tree(json)?),
            "WatcherHub" => {
                let mut values = SharedValues { tree: tree.as_ref(), earlier: BTreeMap::new() };
                read_nested_events(
                    json,
                    &["EventHistory", "Queue", "Events"],
                    &mut |mut event| {
                        values.share(&mut event.node);
                        event.prev.iter_mut().for_each(|prev| values.share(prev));
                        events.push(Arc::new(event));
                    },
                )?;
            }
            "CurrentIndex" => index = Some(json.number()?),
            "Stats" => stats = read_stats(json)?,
            "Quorate" => identity = into_bytes(json.string()?),
            "QuorateHex" => identity = json.hex()?.into(),
            "QuorateClock" => {
                let text = json.string()?;
                clock = read_clock(&text).ok_or_else(|| json.malformed("expected two numbers"))?;
            }
            "QuorateSafeguards" => {
                let records = serde_json::from_str(&json.string()?);
                safeguards = records.map_err(|_| json.malformed("expected the safeguards"))?;
            }
            _ => json.skip()?,
        }
        Ok(())
    })?;
    json.end()?;
    let tree = tree.ok_or_else(|| json.malformed("\"Root\" is missing"))?;
    let index = index.filter(|index| *index <= MAX_INDEX);
    let index = index.ok_or_else(|| json.malformed("\"CurrentIndex\" is missing or too large"))?;
    let mut image = StoreImage::new(tree, index, build_history(index, events), stats);
    let state = image.state_mut();
    state.identity = identity;
    state.clock = clock;
    state.safeguards = safeguards;
    Ok(image)
}

fn read_clock(text: &str) -> Option<LeaderClock> {
    let (time, distance) = text.split_once(' ')?;
    Some(LeaderClock { time: time.parse().ok()?, distance: distance.parse().ok()? })
}

/// Builds the history from the longest run of consecutive events that ends at `index`. etcd never
/// writes a gap. Events before a gap are dropped, or a watcher would silently miss events.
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

/// A dump has a value up to three times: in the tree, in its event, and in the event that has replaced
/// it. The store that wrote the dump had one copy, and the decoded store must not take more memory.
struct SharedValues<'a> {
    tree: Option<&'a NodeTree>,
    /// The values of the events so far, by the index of their write.
    earlier: BTreeMap<u64, Bytes>,
}

impl SharedValues<'_> {
    fn share(&mut self, node: &mut NodeView) {
        let Some(value) = &mut node.value else { return };
        let known = self.earlier.entry(node.modified_index).or_insert_with(|| {
            let current = self.tree.and_then(|tree| tree.lookup(&node.path).ok()?.shared_value());
            current.filter(|current| current == value).unwrap_or_else(|| value.clone())
        });
        if known == value {
            value.clone_from(known);
        }
    }
}

/// A node that is still being parsed.
struct PartialNode<'a> {
    name: Cow<'a, str>,
    node: NodeDraft<'a>,
    /// The children so far, if the node is a directory.
    children: Option<Children>,
    /// Whether the next JSON member is the first of its object.
    first: bool,
    /// Whether the parser is inside the `Children` object.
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
                let node = top.node.build(&top.name);
                top = parent;
                let siblings = top.children.as_mut().expect("only directories have children");
                if let Some(duplicate) = siblings.insert(node) {
                    builder.discard(&duplicate);
                }
            }
        }
    }
}

/// Reads one JSON member of a node. For `Children`, it reads only the opening brace.
fn read_member<'a>(
    json: &mut DumpReader<'a>,
    name: &str,
    top: &mut PartialNode<'a>,
) -> Result<(), ParseError> {
    match name {
        "CreatedIndex" => {
            top.node.created = json.number()?;
            plant!(LoseCreatedIndex, top.node.created = top.node.created.min(1));
        }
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
            top.children = Some(Children::new());
            top.in_children = true;
            top.first = true;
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

/// Reads an object. `read` gets the name of each member, and must consume or skip its value.
fn read_members(
    json: &mut DumpReader<'_>,
    mut read: impl FnMut(&mut DumpReader<'_>, &str) -> Result<(), ParseError>,
) -> Result<(), ParseError> {
    json.expect(b'{', "expected an object")?;
    let mut first = true;
    while let Some(name) = json.next_member(core::mem::take(&mut first))? {
        read(json, &name)?;
    }
    Ok(())
}

/// Visits the events in the array that is nested in objects under the member names `path`.
fn read_nested_events(
    json: &mut DumpReader<'_>,
    path: &[&str],
    visit: &mut dyn FnMut(StoreEvent),
) -> Result<(), ParseError> {
    if let Some((member, rest)) = path.split_first() {
        return read_members(json, |json, name| {
            if name == *member { read_nested_events(json, rest, visit) } else { json.skip() }
        });
    }
    json.expect(b'[', "expected an array of events")?;
    let mut first = true;
    while json.next_item(core::mem::take(&mut first))? {
        if !json.eat_null() {
            visit(read_event(json)?);
        }
    }
    Ok(())
}

fn read_event(json: &mut DumpReader<'_>) -> Result<StoreEvent, ParseError> {
    let (mut action, mut node, mut prev, mut refresh) = Default::default();
    read_members(json, |json, name| {
        match name {
            "action" => action = Action::from_name(&json.string()?),
            "node" => node = Some(read_view(json)?),
            "prevNode" if json.eat_null() => prev = None,
            "prevNode" => prev = Some(read_view(json)?),
            "refresh" => refresh = json.boolean()?,
            _ => json.skip()?,
        }
        Ok(())
    })?;
    plant!(LoseRefreshMark, refresh = false);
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
            _ => json.skip()?,
        }
        Ok(())
    })?;
    Ok(view)
}

fn read_stats(json: &mut DumpReader<'_>) -> Result<StoreStats, ParseError> {
    let mut stats = StoreStats::default();
    read_members(json, |json, name| match stats.counter_mut(name) {
        Some(counter) => json.number().map(|number| *counter = number),
        None => json.skip(),
    })?;
    Ok(stats)
}
