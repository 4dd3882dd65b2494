//! Labels members by name in log lines, with or without a running driver.

use std::sync::Arc;

use quorate_core::base::id::MemberId;
use quorate_core::base::member::display_name;
use quorate_core::interface::Output;

use super::{note_with_names, view_changes};
use crate::channels::published::PublishedView;
use crate::shared::Shared;

/// Looks up the names of this member and its peers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemberNames<'a> {
    self_name: &'a str,
    published: Option<&'a PublishedView>,
}

impl<'a> MemberNames<'a> {
    pub(crate) fn new(shared: &'a Shared) -> Self {
        Self { self_name: &shared.options.name, published: Some(&shared.published) }
    }

    /// Returns this member's name and ID, even before it has a member list.
    pub(super) fn self_label(&self, id: MemberId) -> String {
        display_name(self.self_name, id)
    }

    /// Returns a member's ID, with its name if that is known.
    pub(crate) fn label(&self, id: MemberId) -> String {
        let view = self.published.and_then(PublishedView::view);
        view.map_or_else(|| id.to_string(), |view| view.cluster.display_name(id))
    }
}

/// Writes the same log lines as the driver, for a node that runs without one.
#[derive(Debug)]
pub struct OutputLogger {
    name: String,
    published: PublishedView,
}

impl OutputLogger {
    /// Creates a logger for the node with this name.
    pub fn new(name: String) -> Self {
        Self { name, published: PublishedView::new() }
    }

    /// Logs an event, or what a view changes. Must be called with all outputs, in order.
    pub fn log_output(&self, output: &Output) {
        if let Output::Publish(view) = output {
            self.published.with_view(|before| view_changes(before, view));
            self.published.publish(Arc::clone(view));
        } else if let Output::Note(note) = output {
            let names = MemberNames { self_name: &self.name, published: Some(&self.published) };
            note_with_names(note, names);
        }
    }
}
