//! Detects that a size has fallen far below its peak.

use serde::{Deserialize, Serialize};

/// The largest size since the last halving, in bytes.
///
/// Work that takes time linear in the remaining size may follow each halving. It then costs no more than
/// the writes that have built the peak.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Peak(u64);

impl Peak {
    pub(crate) const fn new(bytes: u64) -> Self {
        Self(bytes)
    }

    /// Records a size. Returns true, and starts over, if it has halved and lost more than `min_bytes`.
    pub(crate) fn observe(&mut self, bytes: u64, min_bytes: u64) -> bool {
        let has_halved = self.0.saturating_sub(bytes) > bytes.max(min_bytes);
        self.0 = if has_halved { bytes } else { self.0.max(bytes) };
        has_halved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_halving_is_reported_once_unless_it_is_small() {
        let mut peak = Peak::default();
        let sizes = [400, 1000, 500, 499, 499, 240, 100, 10];
        let halvings = sizes.into_iter().filter(|bytes| peak.observe(*bytes, 150));
        assert!(halvings.eq([499, 240, 10]));
    }
}
