//! Names the first difference between two versions of the store.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{StoreState, node_view};
use crate::base::time::rfc3339::Rfc3339;
use crate::state::v2::store::NodeView;
use crate::state::v2::store::tree::{NodeVisitor, TreeNode};

/// Something that two versions of the store do not agree on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreDiff {
    /// What it is: the path of a key, or the name of a record.
    pub what: String,
    /// How the one version has it.
    pub one: String,
    /// How the other version has it.
    pub other: String,
}

pub(super) fn difference(one: &StoreState, other: &StoreState) -> Option<StoreDiff> {
    diff_keys(&nodes(one), &nodes(other)).or_else(|| diff_records(one, other))
}

/// The first node that differs, in the order of the tree.
fn diff_keys(one: &[NodeView], other: &[NodeView]) -> Option<StoreDiff> {
    let same = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let (one, other) = match (one.get(same), other.get(same)) {
        // The node that comes first in the order is missing in the other version.
        (Some(one), Some(other)) if sort_key(one).lt(sort_key(other)) => (Some(one), None),
        (Some(one), Some(other)) if sort_key(one).gt(sort_key(other)) => (None, Some(other)),
        both => both,
    };
    let what = one.or(other)?.path.clone();
    Some(StoreDiff { what, one: describe(one), other: describe(other) })
}

/// Compares like the order of the tree: parents before children, and children by name.
fn sort_key(node: &NodeView) -> impl Iterator<Item = &str> {
    node.path.split('/')
}

fn describe(node: Option<&NodeView>) -> String {
    let Some(node) = node else { return "absent".into() };
    let content = match &node.value {
        Some(value) => format!("{:?}", String::from_utf8_lossy(value)),
        None => "a directory".into(),
    };
    let expiry = match node.expiration {
        Some(time) => format!("expires at {}", Rfc3339(time)),
        None => "never expires".into(),
    };
    let (created, modified) = (node.created_index, node.modified_index);
    format!("{content} (created at index {created}, modified at {modified}, {expiry})")
}

/// The first record that differs, if the keys are equal.
fn diff_records(one: &StoreState, other: &StoreState) -> Option<StoreDiff> {
    let mut both = records(one).into_iter().zip(records(other));
    let ((what, one), (_, other)) = both.find(|(one, other)| one != other)?;
    Some(StoreDiff { what, one, other })
}

/// Names and values of everything besides the keys. The lengths of two histories differ only if
/// their ranges do, and those come first.
fn records(state: &StoreState) -> Vec<(String, String)> {
    let identity = format!("{:?}", String::from_utf8_lossy(&state.identity));
    let mut records = Vec::from([
        ("the store index".into(), state.index.to_string()),
        ("the identity of the cluster".into(), identity),
    ]);
    let counters = state.stats.named();
    records
        .extend(counters.map(|(name, count)| (format!("the counter {name}"), count.to_string())));
    let history = &state.history;
    let range = format!("indexes {} to {}", history.start(), history.last());
    records.push(("the range of the kept events".into(), range));
    let events = history.events();
    records.extend(events.map(|event| (format!("event {}", event.index), format!("{event:?}"))));
    records
}

/// All nodes, in the order of the tree.
fn nodes(state: &StoreState) -> Vec<NodeView> {
    let mut nodes = NodeCollector(Vec::new());
    state.tree.walk(&mut nodes);
    nodes.0
}

struct NodeCollector(Vec<NodeView>);

impl NodeVisitor for NodeCollector {
    fn enter(&mut self, _: &str, path: &str, node: &TreeNode, _: bool) {
        self.0.push(node_view(path, node));
    }

    fn leave(&mut self) {}
}

#[cfg(test)]
mod tests {
    use crate::state::v2::store::{Store, Ttl};

    use super::*;

    /// A store with these files, written in this order.
    fn store(files: &[(&str, &str)]) -> Store {
        let mut store = Store::new();
        for (path, value) in files {
            store.set(path, Some(value.as_bytes()), Ttl::default()).expect("it can be written");
        }
        store
    }

    fn first_diff(one: &Store, other: &Store) -> Option<[String; 3]> {
        let found = one.as_image().difference(other.as_image());
        found.map(|StoreDiff { what, one, other }| [what, one, other])
    }

    #[test]
    fn diff_names_first_differing_key_with_both_values() {
        let one = store(&[("/1/a", "1"), ("/1/b/c", "2"), ("/1/b-d", "3")]);
        assert_eq!(first_diff(&one, &one.clone()), None);
        let other = store(&[("/1/a", "1"), ("/1/b/c", "x"), ("/1/b-d", "y")]);
        let file = |value| format!("{value:?} (created at index 2, modified at 2, never expires)");
        assert_eq!(first_diff(&one, &other), Some(["/1/b/c".into(), file("2"), file("x")]));
    }

    #[test]
    fn diff_reports_missing_key_as_absent() {
        let one = store(&[("/1/a", "1"), ("/1/c", "3")]);
        let other = store(&[("/1/a", "1"), ("/1/b/x", "2")]);
        let [what, here, there] = first_diff(&one, &other).expect("they differ");
        assert_eq!((what.as_str(), here.as_str()), ("/1/b", "absent"));
        assert!(there.starts_with("a directory"), "{there}");
        let [what, here, there] = first_diff(&other, &one).expect("they differ");
        assert_eq!((what.as_str(), there.as_str()), ("/1/b", "absent"));
        assert!(here.starts_with("a directory"), "{here}");
        assert_eq!(first_diff(&one, &store(&[("/1/a", "1")])).expect("they differ")[2], "absent");
    }

    #[test]
    fn diff_covers_everything_in_the_digest() {
        let one = store(&[("/1/a", "1"), ("/1/b", "2")]);
        let named = |change: &dyn Fn(&mut Store)| {
            let mut other = one.clone();
            change(&mut other);
            assert_ne!(one.as_image().digest(), other.as_image().digest());
            first_diff(&one, &other).map(|[what, ..]| what)
        };
        let named_as = |what: &str| Some(String::from(what));
        assert_eq!(named(&|s| s.set_identity("x".into())), named_as("the identity of the cluster"));
        let refused = |s: &mut Store| assert!(s.delete("/1/none", false, false).is_err());
        assert_eq!(named(&refused), named_as("the counter deleteFail"));
        let ttl = Ttl { expires: Some(1_577_836_800_000_000_000), refresh: true };
        let extended = |s: &mut Store| drop(s.update("/1/b", b"", ttl).expect("it is there"));
        assert_eq!(named(&extended), named_as("/1/b"));
        let swapped = store(&[("/1/a", "0"), ("/1/b", "2")]);
        assert_eq!(first_diff(&one, &swapped).map(|[what, ..]| what), named_as("/1/a"));
    }
}
