//! Writes the log of a node that no driver runs.

use std::sync::Arc;

use quorate_core::interface::Output;

use super::{MemberNames, note_with_names};
use crate::published::PublishedView;

/// Writes the same log lines as the driver of a node, from the node's outputs.
#[derive(Debug)]
pub struct OutputLogger {
    name: String,
    published: PublishedView,
}

impl OutputLogger {
    /// For the node with this name.
    pub fn new(name: String) -> Self {
        Self { name, published: PublishedView::new() }
    }

    /// Logs what the output says. All outputs must be shown, in their order.
    pub fn log(&self, output: &Output) {
        match output {
            Output::Publish(view) => self.published.publish(Arc::clone(view)),
            Output::Note(note) => {
                note_with_names(note, MemberNames::from_parts(&self.name, &self.published))
            }
            _ => {}
        }
    }
}
