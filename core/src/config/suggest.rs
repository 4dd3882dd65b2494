//! Suggests a correction for a mistyped flag, variable or key.

use alloc::vec::Vec;

/// The minimum length of a word that matches as a prefix of another.
const MIN_PREFIX_LEN: usize = 4;

/// The word of `known` that is most similar to `word`, if one is similar enough.
pub fn closest<'a>(word: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |text: &str| text.to_ascii_lowercase().replace(['_', ' '], "-");
    let word = normalize(word);
    let length = word.chars().count();
    let allowed = length / 4;
    let rank = |other: &str| {
        let other = normalize(other);
        // The distance is at least this, and equals it for a prefix. So a long word costs little.
        let length_difference = length.abs_diff(other.chars().count());
        let is_prefix = other.starts_with(&word) || word.starts_with(&other);
        if is_prefix && length.min(other.len()) >= MIN_PREFIX_LEN {
            return Some(length_difference);
        }
        if length_difference > allowed {
            return None;
        }
        distance(&word, &other, allowed)
    };
    known.filter_map(|other| Some((rank(other)?, other))).min().map(|(_, other)| other)
}

/// The edit distance, counting insertions, deletions, substitutions and adjacent transpositions.
/// `None` if it exceeds `limit`.
fn distance(a: &str, b: &str, limit: usize) -> Option<usize> {
    let b: Vec<char> = b.chars().collect();
    let mut two_rows_up: Vec<usize> = Vec::new();
    let mut previous_row: Vec<usize> = (0..=b.len()).collect();
    let mut previous_letter = None;
    for (row, letter) in a.chars().enumerate() {
        let mut costs = Vec::with_capacity(b.len() + 1);
        costs.push(row + 1);
        for (column, other) in b.iter().enumerate() {
            let changed = previous_row[column] + usize::from(letter != *other);
            let mut cost = changed.min(previous_row[column + 1] + 1).min(costs[column] + 1);
            let swapped = column > 0 && previous_letter == Some(*other) && b[column - 1] == letter;
            if swapped {
                cost = cost.min(two_rows_up[column - 1] + 1);
            }
            costs.push(cost);
        }
        // No later row has a smaller minimum.
        if costs.iter().all(|cost| *cost > limit) {
            return None;
        }
        two_rows_up = core::mem::replace(&mut previous_row, costs);
        previous_letter = Some(letter);
    }
    previous_row.pop().filter(|distance| *distance <= limit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::flags;

    #[test]
    fn edit_distance_counts_a_swap_as_one() {
        for (a, b, expected) in
            [("", "", 0), ("", "ab", 2), ("ab", "ba", 1), ("abc", "ac", 1), ("name", "game", 1)]
        {
            for limit in 0..4 {
                let expected = (expected <= limit).then_some(expected);
                assert_eq!(
                    [distance(a, b, limit), distance(b, a, limit)],
                    [expected; 2],
                    "{a} {b}"
                );
            }
        }
    }

    #[test]
    fn closest_flag_is_suggested() {
        let flag = |word| closest(word, flags::all().map(|flag| flag.name));
        for (word, expected) in [
            ("inital-cluster", Some("initial-cluster")),
            ("listen-client-url", Some("listen-client-urls")),
            ("data_dir", Some("data-dir")),
            ("data-directory", Some("data-dir")),
            ("Name", Some("name")),
            ("nmae", Some("name")),
            ("election-timeuot", Some("election-timeout")),
            ("no-such-flag", None),
            ("x", None),
            ("", None),
        ] {
            assert_eq!(flag(word), expected, "{word}");
        }
    }
}
