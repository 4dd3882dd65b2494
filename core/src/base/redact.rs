//! The interface through which encoders redact keys, values and secrets for recordings.

use alloc::borrow::Cow;
use alloc::string::String;

/// Replaces content with other content of the same length. Equal inputs get equal replacements, and
/// different inputs get different ones. Content that needs no redaction is returned unchanged.
pub(crate) trait Redact {
    /// Redacts the value of a key.
    fn value<'a>(&self, value: &'a [u8]) -> Cow<'a, [u8]>;

    /// Redacts a v3 key.
    fn key<'a>(&self, key: &'a [u8]) -> Cow<'a, [u8]>;

    /// Redacts the end of a range that starts at `key`.
    fn range_end<'a>(&self, key: &[u8], end: &'a [u8]) -> Cow<'a, [u8]>;

    /// Redacts a path in the v2 store.
    fn path<'a>(&self, path: &'a str) -> Cow<'a, str>;

    /// Redacts the value at a path in the v2 store.
    fn value_at<'a>(&self, path: &str, value: &'a [u8]) -> Cow<'a, [u8]>;

    /// Redacts a secret, even if keys and values are not redacted.
    fn secret(&self, text: &str) -> String;
}
