//! The `v3_watch` oracle: a watch delivers each change in its range exactly once and in order, from
//! the requested revision. The changes of one revision arrive together. A watch is canceled only if
//! its next changes are compacted. No event has a `prev_kv` that was compacted before the watch
//! began. A progress notification is never below a revision that the stream has sent.

use quorate_core::proto::kv::{Event, EventType};
use quorate_core::proto::watch::{WatchCreateRequest, WatchResponse};
use quorate_core::state::v3::keyspace::KeyspaceImage;

use super::Violation;
use super::changes::Revisions;
use crate::models::keyspace::covers;

const NAME: &str = "v3_watch";

/// The watches of all watchers.
#[derive(Debug, Default)]
pub(super) struct V3WatchOracle(Vec<Option<Watch>>);

#[derive(Clone, Debug)]
struct Watch {
    request: WatchCreateRequest,
    /// The watcher has all changes before this revision.
    next: i64,
    /// The revision of the last compaction before the watch began.
    compacted: i64,
    /// The highest revision in any message of the stream.
    highest: i64,
}

impl V3WatchOracle {
    /// Replaces a watcher's watch by a new one, at a member with the keyspace `image`. The watch
    /// has the ID 0. For other watches in its stream, only the revisions are checked.
    pub(super) fn on_begin(
        &mut self,
        watcher: usize,
        request: &WatchCreateRequest,
        image: &KeyspaceImage,
    ) {
        let WatchCreateRequest { start_revision, .. } = *request;
        if self.0.len() <= watcher {
            self.0.resize(watcher + 1, None);
        }
        let next = if start_revision == 0 { image.revision() + 1 } else { start_revision };
        let compacted = image.compacted();
        self.0[watcher] = Some(Watch { request: request.clone(), next, compacted, highest: 0 });
    }

    /// Checks a message from a member with the keyspace `image`.
    ///
    /// # Errors
    /// If the message lacks the next changes, or cancels the watch without a reason.
    pub(super) fn on_event(
        &mut self,
        watcher: usize,
        message: &WatchResponse,
        image: &KeyspaceImage,
        changes: &Revisions,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.0.get_mut(watcher) else { return Ok(()) };
        let revision = message.header.map_or(0, |header| header.revision);
        watch.highest = watch.highest.max(revision);
        if message.watch_id < 0 && revision < watch.highest {
            return Err(watch.violation(&format!("progress goes back to {revision}")));
        }
        if message.watch_id > 0 {
            return Ok(());
        }
        if message.canceled {
            return match message.compact_revision {
                at if at <= image.compacted() && watch.next < at => Ok(()),
                _ => Err(watch.violation(&format!("got {message:?}"))),
            };
        }
        if message.created {
            return Ok(());
        }
        watch.compare(&message.events, revision, changes)?;
        watch.next = watch.next.max(revision + 1);
        Ok(())
    }

    /// Checks a watcher that has caught up with a member at `revision`.
    ///
    /// # Errors
    /// If the watcher lacks a change up to this revision.
    pub(super) fn on_synced(
        &mut self,
        watcher: usize,
        revision: i64,
        changes: &Revisions,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.0.get_mut(watcher) else { return Ok(()) };
        watch.compare(&[], revision, changes)?;
        watch.next = watch.next.max(revision + 1);
        Ok(())
    }
}

impl Watch {
    /// Compares the changes that a watcher gets with those that it lacks up to `revision`.
    fn compare(
        &self,
        received: &[Event],
        revision: i64,
        changes: &Revisions,
    ) -> Result<(), Violation> {
        let mut expected = Vec::new();
        for at in self.next..=revision {
            // The oracle never saw changes that were compacted at once.
            let Some(events) = changes.at(at) else { return Ok(()) };
            expected.extend(events.iter().filter(|event| self.matches(event)));
        }
        let is_retained =
            |event: &Event| event.kv.iter().all(|kv| kv.mod_revision > self.compacted);
        let as_sent = |event: &Event| match self.request.prev_kv && is_retained(event) {
            true => event.clone(),
            false => Event { prev_kv: None, ..event.clone() },
        };
        let expected: Vec<Event> = expected.into_iter().map(as_sent).collect();
        if expected == received {
            return Ok(());
        }
        Err(self.violation(&format!(
            "got {received:?} up to revision {revision} instead of {expected:?}"
        )))
    }

    fn matches(&self, event: &Event) -> bool {
        let WatchCreateRequest { key, range_end, filters, .. } = &self.request;
        // The numbers of filters are those of the kinds of events that they leave out.
        let filtered = filters.contains(&event.r#type);
        assert!(event.r#type <= EventType::Delete as i32);
        !filtered && event.kv.as_ref().is_some_and(|kv| covers(key, range_end, &kv.key))
    }

    fn violation(&self, detail: &str) -> Violation {
        Violation::global(NAME, format!("{detail}; the watch is {self:?}"))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::proto::ResponseHeader;
    use quorate_core::proto::kv::PutRequest;
    use quorate_core::state::v3::keyspace::Keyspace;

    use super::*;

    /// The verdict if a watch from revision 2 gets the changes at `received`, out of three.
    fn check_watch(received: &[i64]) -> Result<(), Violation> {
        let mut keys = Keyspace::new();
        let mut changes = Revisions::new(1);
        for key in ["a", "b", "a"] {
            keys.put(&PutRequest { key: key.into(), ..PutRequest::default() }).expect("written");
        }
        let image = keys.image();
        changes.on_apply(0, &image)?;
        let mut watches = V3WatchOracle::default();
        let request =
            WatchCreateRequest { key: "a".into(), start_revision: 2, ..Default::default() };
        watches.on_begin(0, &request, Keyspace::new().as_image());
        for revision in received {
            let header = Some(ResponseHeader { revision: *revision, ..ResponseHeader::default() });
            let events = image.changes(*revision).take(1).map(|change| change.event(false));
            let message =
                WatchResponse { header, events: events.collect(), ..WatchResponse::default() };
            watches.on_event(0, &message, &image, &changes)?;
        }
        watches.on_synced(0, 4, &changes)
    }

    #[test]
    fn missing_repeated_or_unwatched_events_are_detected() {
        assert_eq!(check_watch(&[2, 4]), Ok(()));
        assert!(check_watch(&[4]).is_err());
        assert!(check_watch(&[2]).is_err());
        assert!(check_watch(&[2, 2, 4]).is_err());
        assert!(check_watch(&[2, 3, 4]).is_err());
    }
}
