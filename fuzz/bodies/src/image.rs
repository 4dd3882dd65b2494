//! The dump of a store, which a snapshot holds.

use quorate_core::state::v2::store::StoreImage;

use crate::memory::with_alloc_limit;

/// The input is a dump. Each directory in it needs a table of its own in memory, so the input may
/// cost more than others.
pub fn run(input: &[u8]) {
    if let Ok(image) = with_alloc_limit(8 * input.len(), || StoreImage::decode(input)) {
        let printed = image.encode();
        let reparsed = StoreImage::decode(&printed).expect("what is printed can be read");
        assert_eq!(reparsed.encode(), printed, "what is printed reads the same");
        assert_eq!(reparsed.digest(), image.digest());
    }
}
