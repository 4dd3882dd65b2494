//! Whether etcd permits an *inverted* range, whose end is below its key.
//!
//! Such a range has no keys. But if etcd refuses it, the writes of the same transaction are refused
//! too, so a migrating cluster must decide alike. etcd looks for a permission that contains the key
//! in a red-black tree, and skips a subtree whose root lies between the end and the key. So the
//! result depends on the shape of the tree, which the order of the insertions determines.
//!
//! Source: `pkg/adt/interval_tree.go` and `server/auth/range_perm_cache.go` of etcd 3.5 to 3.7.

use alloc::boxed::Box;
use core::cmp::Ordering;

use super::role::RangeEnd;
use crate::proto::auth::Permission;

/// How etcd orders the permissions in its tree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TreeOrder {
    /// Up to 3.6.
    Key,
    /// From 3.7 on.
    KeyThenEnd,
}

impl TreeOrder {
    fn is_before(self, one: &Permission, other: &Permission) -> bool {
        let end = |Permission { key, range_end, .. }: &Permission| match **range_end {
            [] => (false, [key, &[0][..]].concat()),
            _ => (**range_end == [0], range_end.to_vec()),
        };
        one.key < other.key
            || self == Self::KeyThenEnd && one.key == other.key && end(one) < end(other)
    }
}

/// Whether a range is inverted.
pub(super) fn is_inverted(key: &[u8], range_end: &[u8]) -> bool {
    matches!(RangeEnd::from_range_end(range_end), Some(RangeEnd::Before(end)) if end < key)
}

/// Whether `permissions`, in the order of their roles, permit an inverted range.
pub(super) fn is_permitted<'a>(
    permissions: impl Iterator<Item = &'a Permission>,
    order: TreeOrder,
    key: &[u8],
    range_end: &[u8],
) -> bool {
    let root = permissions.fold(None, |root, permission| {
        let mut root = IntervalNode::insert(root, permission, order);
        root.is_red = false;
        Some(root)
    });
    root.is_some_and(|root| root.finds(key, range_end))
}

struct IntervalNode<'a> {
    permission: &'a Permission,
    is_red: bool,
    /// The lower permissions, then the equal and higher ones.
    children: [Option<Box<Self>>; 2],
}

impl<'a> IntervalNode<'a> {
    /// The insertion of Cormen et al., *Introduction to Algorithms*, §13.3.
    fn insert(node: Option<Box<Self>>, permission: &'a Permission, order: TreeOrder) -> Box<Self> {
        let Some(mut node) = node else {
            return Box::new(Self { permission, is_red: true, children: [None, None] });
        };
        let side = usize::from(!order.is_before(permission, node.permission));
        let mut child = Self::insert(node.children[side].take(), permission, order);
        let is_unbalanced = child.is_red && (child.has_red(0) || child.has_red(1));
        if is_unbalanced && !node.has_red(1 - side) {
            if let Some(inner) = child.children[1 - side].take_if(|inner| inner.is_red) {
                child = child.lift(inner, 1 - side);
            }
            (child.is_red, node.is_red) = (false, true);
            return node.lift(child, side);
        }
        node.children[side] = Some(child);
        if is_unbalanced {
            node.is_red = true;
            node.children.iter_mut().flatten().for_each(|child| child.is_red = false);
        }
        node
    }

    fn has_red(&self, side: usize) -> bool {
        self.children[side].as_ref().is_some_and(|child| child.is_red)
    }

    /// Rotates `child`, which was taken from `side`, above this node.
    fn lift(mut self: Box<Self>, mut child: Box<Self>, side: usize) -> Box<Self> {
        self.children[side] = child.children[1 - side].take();
        child.children[1 - side] = Some(self);
        child
    }

    fn finds(&self, key: &[u8], range_end: &[u8]) -> bool {
        let Permission { key: from, range_end: to, .. } = self.permission;
        let is_within = RangeEnd::from_range_end(to).is_some_and(|end| end.is_after(key));
        let searched = match key.cmp(from) {
            Ordering::Less => &self.children[..1],
            Ordering::Equal => return true,
            Ordering::Greater if is_within => return true,
            Ordering::Greater if **from >= *range_end => return false,
            Ordering::Greater => &self.children[..],
        };
        searched.iter().flatten().any(|child| child.finds(key, range_end))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    /// The results are those of etcd 3.5.30, for one role with these permissions.
    #[test]
    fn result_depends_on_the_shape_of_the_tree() {
        let permits = |keys: &[&'static str], range_end: &str| {
            let point =
                |key: &&'static str| Permission { key: (*key).into(), ..Default::default() };
            let permissions: Vec<Permission> = keys.iter().map(point).collect();
            is_permitted(permissions.iter(), TreeOrder::Key, b"f", range_end.as_bytes())
        };
        assert!(permits(&["f"], "a"));
        assert!(!permits(&["g"], "a"));
        // The root lies between the end and the key, unless the end is above it.
        assert!(!permits(&["c", "f"], "a"));
        assert!(permits(&["c", "f"], "d"));
        // Rotations put the key into the root, or below `b` and `d`.
        assert!(permits(&["c", "f", "g"], "a"));
        assert!(permits(&["a", "b", "c", "d", "f", "g"], "da"));
        assert!(!permits(&["a", "b", "c", "d", "f", "g"], "ba"));
    }

    #[test]
    fn etcd_3_7_orders_equal_keys_by_their_ends() {
        let permissions = [("a", "b"), ("f", "z"), ("f", "")].map(|(key, end)| Permission {
            key: key.into(),
            range_end: end.into(),
            ..Default::default()
        });
        assert!(is_permitted(permissions.iter(), TreeOrder::Key, b"g", b"a"));
        assert!(!is_permitted(permissions.iter(), TreeOrder::KeyThenEnd, b"g", b"a"));
    }
}
