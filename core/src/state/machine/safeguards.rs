//! Applies the entries that change the [safeguards](crate::base::safeguards).

use super::{Applied, State};
use crate::state::entry::safeguard::SafeguardEntry;

impl State {
    pub(super) fn apply_safeguard(&mut self, entry: SafeguardEntry) -> Applied {
        let mut records = self.store.as_image().safeguards();
        let mut applied = Applied::Nothing;
        match entry {
            SafeguardEntry::RaisePending => records.is_raise_pending = true,
            SafeguardEntry::Raise(clock) if records.is_raise_pending => {
                let previous = records.raised_at.replace(clock);
                records.is_raise_pending = false;
                let old_index = self.store.as_image().index();
                self.store.restart_at(clock.raise(old_index, previous));
                // The lost writes may have been the first ones of the v3 API.
                self.enable_v3();
                let revision =
                    clock.raise(self.keys.as_image().revision().unsigned_abs(), previous);
                self.keys.raise_to(i64::try_from(revision).unwrap_or(i64::MAX));
                applied = Applied::Raised { old_index };
            }
            // The leader of an earlier term has logged the raise too.
            SafeguardEntry::Raise(_) => {}
            SafeguardEntry::PeerSecret(record) => records.peer_secret = Some(record),
            SafeguardEntry::Successors => records.has_successors = true,
        }
        self.store.set_safeguards(records);
        applied
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::safeguards::RaiseClock;
    use crate::base::time::WallTime;
    use crate::state::v2::store::{Store, StoreImage};

    #[test]
    fn raise_applies_once_and_only_if_it_is_pending() {
        let clock = RaiseClock::at(WallTime::from_unix_nanos(1_800_000_000_000_000_000)).unwrap();
        let mut state = State::new(Store::new(), 1);
        let mut apply = |entry| {
            state.apply_safeguard(entry);
            let (keys, store) = (state.keys.as_image(), state.store.as_image());
            assert_eq!(
                StoreImage::decode(&store.encode()).unwrap().safeguards(),
                store.safeguards()
            );
            (keys.revision(), keys.compacted(), store.index(), store.safeguards().is_raise_pending)
        };
        assert_eq!(apply(SafeguardEntry::Raise(clock)), (1, -1, 0, false));
        assert_eq!(apply(SafeguardEntry::RaisePending), (1, -1, 0, true));
        let raised = clock.raise(0, None);
        for _ in 0..2 {
            assert_eq!(
                apply(SafeguardEntry::Raise(clock)),
                (raised as i64, raised as i64, raised, false)
            );
        }
    }
}
