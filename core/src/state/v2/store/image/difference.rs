//! Finds the first difference between two versions of the v2 store, for diagnostics.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::{StoreState, node_view};
use crate::base::time::rfc3339::Rfc3339;
use crate::state::v2::store::NodeView;

/// A difference between two versions of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreDiff {
    /// The path of the differing key, or the name of the differing field.
    pub what: String,
    /// A description of its value in the first version.
    pub one: String,
    /// A description of its value in the second version.
    pub other: String,
}

pub(super) fn difference(one: &StoreState, other: &StoreState) -> Option<StoreDiff> {
    diff_keys(&nodes(one), &nodes(other)).or_else(|| diff_records(one, other))
}

/// Returns the first differing node, in tree order.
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

/// Returns a key that sorts in tree order: parents before children, and children by name.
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
    let NodeView { created_index: created, modified_index: modified, .. } = node;
    format!("{content} (created at index {created}, modified at {modified}, {expiry})")
}

fn diff_records(one: &StoreState, other: &StoreState) -> Option<StoreDiff> {
    let mut both = records(one).into_iter().zip(records(other));
    let ((what, one), (_, other)) = both.find(|(one, other)| one != other)?;
    Some(StoreDiff { what, one, other })
}

/// Returns the names and values of all state except the keys. The range of the history precedes its
/// events, so histories of different lengths differ there first.
fn records(state: &StoreState) -> Vec<(String, String)> {
    let identity = format!("{:?}", String::from_utf8_lossy(&state.identity));
    let mut records = Vec::from([
        ("the store index".into(), state.index.to_string()),
        ("the identity of the cluster".into(), identity),
        ("the safeguards".into(), format!("{:?}", state.safeguards)),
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

fn nodes(state: &StoreState) -> Vec<NodeView> {
    let mut nodes = Vec::new();
    state.tree.for_each_node(|path, node| nodes.push(node_view(path, node)));
    nodes
}

#[cfg(test)]
mod tests {
    use crate::state::v2::store::{Store, Ttl};

    use super::*;

    /// A store with these files, written in this order.
    fn store(files: &[(&str, &str)]) -> Store {
        let mut store = Store::new();
        for (path, value) in files {
            store.set(path, Some(value.as_bytes()), Ttl::default()).unwrap();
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
        let extended = |s: &mut Store| drop(s.update("/1/b", b"", ttl).unwrap());
        assert_eq!(named(&extended), named_as("/1/b"));
        let swapped = store(&[("/1/a", "0"), ("/1/b", "2")]);
        assert_eq!(first_diff(&one, &swapped).map(|[what, ..]| what), named_as("/1/a"));
    }
}
