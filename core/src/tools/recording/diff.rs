//! Locates where a replayed member differs from the recorded one, by comparing `Debug` output.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Debug;

const MAX_VALUE_CHARS: usize = 100;

/// Describes the first difference: its path, the recorded value and the value found.
pub(super) fn first_difference(recorded: &impl Debug, found: &impl Debug) -> String {
    let recorded = format!("{recorded:#?}");
    let found = format!("{found:#?}");
    let mut path: Vec<(usize, &str)> = Vec::new();
    for (left, right) in recorded.lines().zip(found.lines()) {
        let line = left.trim_start();
        let depth = left.len() - line.len();
        path.retain(|(above, _)| *above < depth);
        if left != right {
            let path: Vec<&str> = path.iter().map(|(_, name)| *name).collect();
            let clip = |line: &str| line.trim().chars().take(MAX_VALUE_CHARS).collect::<String>();
            return format!("{}: {} was recorded, not {}", path.join("."), clip(left), clip(right));
        }
        let name = line.split([':', ' ']).next().unwrap_or_default();
        if name.starts_with(char::is_alphanumeric) {
            path.push((depth, name));
        }
    }
    "their lengths".into()
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn first_difference_shows_both_values() {
        let value = |last| (1, vec![Some(2), last]);
        let message = first_difference(&value(Some(3)), &value(None));
        assert!(message.ends_with("Some( was recorded, not None,"), "{message}");
        assert_eq!(first_difference(&vec![1], &vec![1, 2]), ": ] was recorded, not 2,");
        assert_eq!(first_difference(&1, &1), "their lengths");
    }
}
