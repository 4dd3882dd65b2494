//! Triggers: patterns that recognize an event of a host, in any world.
//!
//! A trigger is written like a line of [the trace](crate::report::record::TraceLine), with the irrelevant
//! words left out: `note BecameLeader`, `send to n2 append`, `output Http /members`, `disk Rename
//! .wal`. So it can name every note, message, call and disk operation, and a replay shows what to
//! write. A world gets the events from [`Recorder::take_observed`].
//!
//! [`Recorder::take_observed`]: crate::report::record::Recorder::take_observed

use crate::report::record::Traced;

/// The kinds of events that a host has, as [`Traced::name`] calls them.
const KINDS: [&str; 13] = [
    "start", "halt", "end", "pause", "resume", "timer", "input", "disk", "output", "note", "send",
    "receive", "lost",
];

/// A kind of event, and words that its details must contain in this order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    kind: &'static str,
    words: Vec<String>,
}

impl Trigger {
    /// Parses a kind of event, followed by words.
    ///
    /// # Errors
    /// The kind is missing or unknown.
    pub fn parse(words: &[&str]) -> Result<Self, String> {
        let (first, words) = words.split_first().unwrap_or((&"", &[]));
        let kind = KINDS.into_iter().find(|kind| kind == first).ok_or_else(|| {
            format!("{first:?} is not a kind of event; the kinds are {}", KINDS.join(", "))
        })?;
        Ok(Self { kind, words: words.iter().map(ToString::to_string).collect() })
    }

    /// This trigger with other words, wherever `replace` returns one.
    #[must_use]
    pub fn replace_words(&self, mut replace: impl FnMut(&str) -> Option<String>) -> Self {
        let words = self.words.iter().map(|word| replace(word).unwrap_or_else(|| word.clone()));
        Self { kind: self.kind, words: words.collect() }
    }

    /// Whether the event fires this trigger.
    pub fn matches(&self, event: &Traced) -> bool {
        if event.name() != self.kind {
            return false;
        }
        let details = event.to_string();
        self.words.iter().try_fold(details.as_str(), |rest, word| skip_word(rest, word)).is_some()
    }
}

/// The text after the first occurrence of `word` that is not part of a longer word.
fn skip_word<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    let are_joined = |left: &str, right: &str| {
        left.ends_with(char::is_alphanumeric) && right.starts_with(char::is_alphanumeric)
    };
    text.match_indices(word).find_map(|(at, _)| {
        let rest = &text[at + word.len()..];
        (!are_joined(&text[..at], word) && !are_joined(word, rest)).then_some(rest)
    })
}

#[cfg(test)]
mod tests {
    use quorate_core::base::note::Note;

    use super::*;

    fn matches(trigger: &str, event: &Traced) -> bool {
        let words: Vec<&str> = trigger.split(' ').collect();
        Trigger::parse(&words).expect("a trigger").matches(event)
    }

    #[test]
    fn trigger_matches_whole_words_in_order() {
        let rename = Traced::Disk(r#"Rename { from: "wal/0.tmp", to: "wal/10.wal" }"#.to_owned());
        for trigger in ["disk", "disk Rename", "disk Rename .tmp .wal", "disk 10.wal"] {
            assert!(matches(trigger, &rename), "{trigger}");
        }
        for trigger in ["output Rename", "disk Re", "disk 0.wal", "disk .wal .tmp", "disk to to"] {
            assert!(!matches(trigger, &rename), "{trigger}");
        }
        assert!(matches("note Ready", &Traced::Note(Note::Ready)));
    }

    #[test]
    fn unknown_kind_is_rejected() {
        let error = Trigger::parse(&["notes", "Ready"]).expect_err("a typo");
        assert!(error.starts_with("\"notes\" is not a kind of event; the kinds are"), "{error}");
        assert!(Trigger::parse(&[]).is_err());
    }
}
