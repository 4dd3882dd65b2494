//! Reading a tree.

use alloc::vec::Vec;
use core::ops::{Bound, ControlFlow, RangeInclusive};
use core::slice;

use super::leaf::Placed;
use super::{Bounds, Entry, Node, Part, Tree};
use crate::base::span::Span;

/// What is known of the entries below a node, before they are visited.
#[derive(Clone, Copy)]
pub(crate) struct Below {
    /// How many of them are live.
    pub(crate) live: usize,
    /// None was changed after this revision.
    pub(crate) newest: i64,
}

impl<E: Entry> Tree<E> {
    /// The entry with this key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&E> {
        let mut node = &*self.root.node;
        loop {
            match node {
                Node::Leaf(entries) => return entries.get(key),
                Node::Inner { bounds, parts } => {
                    let at = bounds.partition_point(|bound| bound <= key);
                    node = &parts.get(at)?.node;
                }
            }
        }
    }

    /// How many live entries a span has. O(log n).
    pub(crate) fn count(&self, span: Span<'_>) -> usize {
        if span.is_empty() { 0 } else { count(&self.root, span) }
    }

    /// All entries, in order.
    pub(crate) fn iter(&self) -> Iter<'_, E> {
        Iter { leaf: [].iter(), open: Vec::from([slice::from_ref(&self.root).iter()]) }
    }

    /// The entries that follow `last`, in order; all entries if there is no `last`.
    pub(crate) fn after<'a>(&'a self, last: Option<&E>) -> Iter<'a, E> {
        let Some(key) = last.map(E::key) else { return self.iter() };
        let (mut node, mut open) = (&*self.root.node, Vec::new());
        loop {
            match node {
                Node::Leaf(entries) => return Iter { leaf: entries.placed_after(key), open },
                Node::Inner { bounds, parts } => {
                    let at = bounds.partition_point(|bound| bound <= key);
                    open.push(parts[at + 1..].iter());
                    node = &parts[at].node;
                }
            }
        }
    }

    /// Visits the entries of a span, in order or `backwards`, until `visit` breaks. `enter` decides
    /// for each node whether its entries are worth a visit.
    pub(crate) fn walk<'a>(
        &'a self,
        span: Span<'_>,
        backwards: bool,
        enter: impl Fn(Below) -> bool,
        mut visit: impl FnMut(&'a E) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if span.is_empty() {
            return ControlFlow::Continue(());
        }
        walk(&self.root, span, backwards, &enter, &mut visit)
    }
}

/// Entries in order.
pub(crate) struct Iter<'a, E> {
    /// What is left of a leaf.
    leaf: slice::Iter<'a, Placed<E>>,
    /// What is left of the nodes above it.
    open: Vec<slice::Iter<'a, Part<E>>>,
}

impl<'a, E: Entry> Iterator for Iter<'a, E> {
    type Item = &'a E;

    fn next(&mut self) -> Option<&'a E> {
        loop {
            if let Some((_, entry)) = self.leaf.next() {
                return Some(entry);
            }
            match self.open.last_mut()?.next().map(|part| &*part.node) {
                Some(Node::Leaf(entries)) => self.leaf = entries.placed(),
                Some(Node::Inner { parts, .. }) => self.open.push(parts.iter()),
                None => _ = self.open.pop(),
            }
        }
    }
}

fn count<E: Entry>(part: &Part<E>, span: Span<'_>) -> usize {
    if span.from.is_empty() && span.to == Bound::Unbounded {
        return part.live;
    }
    match &*part.node {
        Node::Leaf(entries) => entries.within(span).filter(|entry| entry.is_live()).count(),
        Node::Inner { bounds, parts } => {
            let touched = touched(bounds, span);
            touched.clone().map(|at| count(&parts[at], inside(span, &touched, at))).sum()
        }
    }
}

fn walk<'a, E: Entry>(
    part: &'a Part<E>,
    span: Span<'_>,
    backwards: bool,
    enter: &impl Fn(Below) -> bool,
    visit: &mut impl FnMut(&'a E) -> ControlFlow<()>,
) -> ControlFlow<()> {
    if !enter(Below { live: part.live, newest: part.newest }) {
        return ControlFlow::Continue(());
    }
    match &*part.node {
        Node::Leaf(entries) if backwards => entries.within(span).rev().try_for_each(visit),
        Node::Leaf(entries) => entries.within(span).try_for_each(visit),
        Node::Inner { bounds, parts } => {
            let touched = touched(bounds, span);
            let mut left = touched.clone();
            while let Some(at) = if backwards { left.next_back() } else { left.next() } {
                walk(&parts[at], inside(span, &touched, at), backwards, enter, visit)?;
            }
            ControlFlow::Continue(())
        }
    }
}

/// The parts of a node that can have keys of a span.
fn touched(bounds: &Bounds, span: Span<'_>) -> RangeInclusive<usize> {
    let first = bounds.partition_point(|bound| bound <= span.from);
    first..=bounds.partition_point(|bound| span.reaches(bound))
}

/// What is left of a span for one of the parts that it touches: only the outermost ones are cut.
fn inside<'a>(span: Span<'a>, touched: &RangeInclusive<usize>, at: usize) -> Span<'a> {
    Span {
        from: if at == *touched.start() { span.from } else { b"" },
        to: if at == *touched.end() { span.to } else { Bound::Unbounded },
    }
}
