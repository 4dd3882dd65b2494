//! The names of members, for messages.

use quorate_core::base::id::MemberId;
use quorate_core::base::member::display_name;

use crate::published::PublishedView;
use crate::shared::Shared;

/// The names of the members that this one knows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemberNames<'a> {
    self_name: &'a str,
    published: Option<&'a PublishedView>,
}

impl<'a> MemberNames<'a> {
    pub(crate) fn new(shared: &'a Shared) -> Self {
        Self::from_parts(&shared.options.name, &shared.published)
    }

    /// Those that a view shows, and the name of this member.
    pub(super) const fn from_parts(self_name: &'a str, published: &'a PublishedView) -> Self {
        Self { self_name, published: Some(published) }
    }

    /// The name and ID of this member, even before it knows the others.
    pub(super) fn self_label(&self, id: MemberId) -> String {
        display_name(self.self_name, id)
    }

    /// The name of a member, if it is known, and its ID.
    pub(crate) fn label(&self, id: MemberId) -> String {
        let view = self.published.and_then(PublishedView::view);
        view.map_or_else(|| id.to_string(), |view| view.cluster.display_name(id))
    }
}
