//! Fuzzes the decoder of the v2 store in a snapshot.

use quorate_core::state::v2::store::StoreImage;

use crate::memory::with_alloc_limit;

/// Each decoded directory needs its own table, so this target has a higher memory limit.
pub fn run(input: &[u8]) {
    if let Ok(image) = with_alloc_limit(8 * input.len(), || StoreImage::decode(input)) {
        let encoded = image.encode();
        let reparsed = StoreImage::decode(&encoded).expect("an encoded store decodes");
        assert_eq!(reparsed.encode(), encoded, "must round-trip");
        assert_eq!(reparsed.digest(), image.digest());
    }
}
