//! How content is left out of recordings, for the parts that write it.

use alloc::borrow::Cow;
use alloc::string::String;

/// Replaces content by other content of the same length. Equal contents get equal replacements, and
/// different ones get different ones. What need not be hidden is returned as it is.
pub(crate) trait Redact {
    /// The value of a key.
    fn value<'a>(&self, value: &'a [u8]) -> Cow<'a, [u8]>;

    /// A key of the v3 API.
    fn key<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]>;

    /// The end of a range that begins with `key`.
    fn range_end<'a>(&self, key: &[u8], end: &'a [u8]) -> Cow<'a, [u8]>;

    /// A path in the store of the v2 API.
    fn path<'a>(&self, path: &'a str) -> Cow<'a, str>;

    /// The value at a path in that store.
    fn value_at<'a>(&self, path: &str, value: &'a [u8]) -> Cow<'a, [u8]>;

    /// A secret, which is always hidden.
    fn secret(&self, text: &str) -> String;
}
