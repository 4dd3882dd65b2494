//! A watch of the v3 API delivers each change of its range exactly once and in order, from the
//! revision that was asked for. Changes of one revision come together. A watch ends only if its next
//! changes are compacted. No event has a `prev_kv` that was compacted before its watch began. Progress
//! is never below a revision that the stream has sent.

use quorate_core::keyspace::Image;
use quorate_core::messages::kv::{Event, EventType};
use quorate_core::messages::watch::{WatchCreateRequest, WatchResponse};

use super::Violation;
use super::changes::{Changes, covers};

const NAME: &str = "v3_watch";

/// The watches of all watchers.
#[derive(Debug, Default)]
pub(super) struct Watches(Vec<Option<Watch>>);

#[derive(Clone, Debug)]
struct Watch {
    request: WatchCreateRequest,
    /// The watcher has all changes before this revision.
    next: i64,
    /// The revision of the last compaction before it began.
    compacted: i64,
    /// The highest revision in any message of its stream.
    highest: i64,
}

impl Watches {
    /// A watcher begins a watch at a member that shows `image`. Its earlier watch is over. The watch
    /// has the ID 0. Of other watches in its stream, only the revisions count.
    pub(super) fn began(&mut self, watcher: usize, request: &WatchCreateRequest, image: &Image) {
        let (revision, compacted) = (image.revision(), image.compacted());
        if self.0.len() <= watcher {
            self.0.resize(watcher + 1, None);
        }
        let next = if request.start_revision == 0 { revision + 1 } else { request.start_revision };
        self.0[watcher] = Some(Watch { request: request.clone(), next, compacted, highest: 0 });
    }

    /// A watcher gets a message of a member that shows `image`.
    ///
    /// # Errors
    /// If it does not have the next changes, or ends the watch without a reason.
    pub(super) fn told(
        &mut self,
        watcher: usize,
        message: &WatchResponse,
        image: &Image,
        changes: &Changes,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.0.get_mut(watcher) else { return Ok(()) };
        let revision = message.header.map_or(0, |header| header.revision);
        watch.highest = watch.highest.max(revision);
        if message.watch_id < 0 && revision < watch.highest {
            return Err(watch.broken(&format!("progress goes back to {revision}")));
        }
        if message.watch_id > 0 {
            return Ok(());
        }
        if message.canceled {
            return match message.compact_revision {
                at if at <= image.compacted() && watch.next < at => Ok(()),
                _ => Err(watch.broken(&format!("got {message:?}"))),
            };
        }
        if message.created {
            return Ok(());
        }
        watch.compare(&message.events, revision, changes)?;
        watch.next = watch.next.max(revision + 1);
        Ok(())
    }

    /// There is nothing more to tell a watcher at a member that shows `revision`.
    ///
    /// # Errors
    /// If the watcher lacks a change up to this revision.
    pub(super) fn complete(
        &mut self,
        watcher: usize,
        revision: i64,
        changes: &Changes,
    ) -> Result<(), Violation> {
        let Some(Some(watch)) = self.0.get_mut(watcher) else { return Ok(()) };
        watch.compare(&[], revision, changes)?;
        watch.next = watch.next.max(revision + 1);
        Ok(())
    }
}

impl Watch {
    /// Compares the changes that a watcher gets with those that it lacks up to `revision`.
    fn compare(&self, told: &[Event], revision: i64, changes: &Changes) -> Result<(), Violation> {
        let mut due = Vec::new();
        for at in self.next..=revision {
            // Nobody knows the changes that were compacted at once.
            let Some(events) = changes.at(at) else { return Ok(()) };
            due.extend(events.iter().filter(|event| self.wants(event)));
        }
        let is_kept = |event: &Event| event.kv.iter().all(|kv| kv.mod_revision > self.compacted);
        let shown = |event: &Event| match self.request.prev_kv && is_kept(event) {
            true => event.clone(),
            false => Event { prev_kv: None, ..event.clone() },
        };
        let due: Vec<Event> = due.into_iter().map(shown).collect();
        if due == told {
            return Ok(());
        }
        Err(self.broken(&format!("got {told:?} up to revision {revision} instead of {due:?}")))
    }

    fn wants(&self, event: &Event) -> bool {
        let WatchCreateRequest { key, range_end, filters, .. } = &self.request;
        // The numbers of filters are those of the kinds of events that they leave out.
        let filtered = filters.contains(&event.r#type);
        debug_assert!(event.r#type <= EventType::Delete as i32);
        !filtered && event.kv.as_ref().is_some_and(|kv| covers(key, range_end, &kv.key))
    }

    fn broken(&self, detail: &str) -> Violation {
        Violation::anywhere(NAME, format!("{detail}; the watch is {self:?}"))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::keyspace::Keyspace;
    use quorate_core::messages::ResponseHeader;
    use quorate_core::messages::kv::PutRequest;

    use super::*;

    /// What the oracle says if a watch from revision 2 on gets the changes of `told`, of three.
    fn judged(told: &[i64]) -> Result<(), Violation> {
        let (mut keys, mut changes) = (Keyspace::new(), Changes::new(1));
        for key in ["a", "b", "a"] {
            keys.put(&PutRequest { key: key.into(), ..PutRequest::default() }).expect("written");
        }
        let image = keys.image();
        changes.applied(0, &image)?;
        let mut watches = Watches::default();
        let request =
            WatchCreateRequest { key: "a".into(), start_revision: 2, ..Default::default() };
        watches.began(0, &request, Keyspace::new().as_image());
        for revision in told {
            let header = Some(ResponseHeader { revision: *revision, ..ResponseHeader::default() });
            let events = image.changes(*revision).take(1).map(|change| change.event(false));
            let message =
                WatchResponse { header, events: events.collect(), ..WatchResponse::default() };
            watches.told(0, &message, &image, &changes)?;
        }
        watches.complete(0, 4, &changes)
    }

    #[test]
    fn changes_that_are_missing_repeated_or_not_watched_are_found() {
        assert_eq!(judged(&[2, 4]), Ok(()));
        assert!(judged(&[4]).is_err());
        assert!(judged(&[2]).is_err());
        assert!(judged(&[2, 2, 4]).is_err());
        assert!(judged(&[2, 3, 4]).is_err());
    }
}
