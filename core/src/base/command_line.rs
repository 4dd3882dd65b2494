//! Writes commands that an operator can paste into a POSIX shell.

use alloc::format;
use alloc::string::String;

/// Joins the words of a command, each after a blank.
pub(crate) fn words(words: &[String]) -> String {
    words.iter().flat_map(|word| [" ".into(), quote(word)]).collect()
}

/// Quotes a word for a POSIX shell, if it needs that.
pub fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_=+.,:/@%".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}
