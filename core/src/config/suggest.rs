//! Suggests a correction for a mistyped flag, variable or key.

use alloc::vec::Vec;

/// The minimum length of a word that matches as a prefix of another.
const MIN_PREFIX_LEN: usize = 4;

/// The word of `known` that is most similar to `word`, if one is similar enough.
pub fn closest<'a>(word: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let word = Vec::from_iter(word.chars().map(normalize));
    let allowed = word.len() / 4;
    let letters = letter_set(&word);
    // The flags of the peer port have a prefix, so users give those of the client port one too.
    // By distance alone, such a word would be taken for the peer port's flag.
    let client_flag = word.strip_prefix(&['c', 'l', 'i', 'e', 'n', 't', '-']);
    let mut other = Vec::new();
    let mut rank = |text: &str| {
        other.clear();
        other.extend(text.chars().map(normalize));
        if client_flag == Some(&other) {
            return Some(1);
        }
        // The distance is at least this, and equals it for a prefix. So a long word costs little.
        let length_difference = word.len().abs_diff(other.len());
        let is_prefix = other.starts_with(&word) || word.starts_with(&other);
        if is_prefix && word.len().min(other.len()) >= MIN_PREFIX_LEN {
            return Some(length_difference);
        }
        // Each letter that only one of the two has needs an edit of its own.
        let others = letter_set(&other);
        let missing = (letters & !others).count_ones().max((others & !letters).count_ones());
        if length_difference.max(missing as usize) > allowed {
            return None;
        }
        distance(&word, &other, allowed)
    };
    known.filter_map(|other| Some((rank(other)?, other))).min().map(|(_, other)| other)
}

const fn normalize(letter: char) -> char {
    if matches!(letter, '_' | ' ') { '-' } else { letter.to_ascii_lowercase() }
}

/// One bit for each letter. Letters outside ASCII share the bits of others.
fn letter_set(word: &[char]) -> u128 {
    word.iter().fold(0, |set, letter| set | 1 << (u32::from(*letter) % u128::BITS))
}

/// The edit distance, counting insertions, deletions, substitutions and adjacent transpositions.
/// `None` if it exceeds `limit`.
fn distance(a: &[char], b: &[char], limit: usize) -> Option<usize> {
    let mut above = Vec::from_iter(0..=b.len());
    let (mut two_above, mut costs) = (above.clone(), above.clone());
    for (row, letter) in a.iter().enumerate() {
        // A cell that is more than `limit` from the diagonal has a higher cost than that.
        let (start, end) = (row.saturating_sub(limit), b.len().min(row + limit + 1));
        costs.fill(limit + 1);
        costs[0] = row + 1;
        let mut least = costs[0];
        for column in start..end {
            let changed = above[column] + usize::from(*letter != b[column]);
            let mut cost = changed.min(above[column + 1] + 1).min(costs[column] + 1);
            if row > 0 && column > 0 && a[row - 1] == b[column] && b[column - 1] == *letter {
                cost = cost.min(two_above[column - 1] + 1);
            }
            costs[column + 1] = cost;
            least = least.min(cost);
        }
        // No later row has a smaller minimum.
        if least > limit {
            return None;
        }
        (two_above, above, costs) = (above, costs, two_above);
    }
    above.pop().filter(|distance| *distance <= limit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::flags;

    #[test]
    fn edit_distance_counts_a_swap_as_one() {
        let distance = |a: &str, b: &str, limit| {
            distance(&Vec::from_iter(a.chars()), &Vec::from_iter(b.chars()), limit)
        };
        for (a, b, expected) in [
            ("", "", 0),
            ("", "ab", 2),
            ("ab", "ba", 1),
            ("abc", "ac", 1),
            ("name", "game", 1),
            ("xxname", "namey", 3),
            ("kitten", "sitting", 3),
        ] {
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
            ("CLIENT_TRUSTED_CA_FILE", Some("trusted-ca-file")),
            ("client-ca-file", Some("ca-file")),
            ("CLIENT_CERT_FILE", Some("client-cert-file")),
            ("client-cert-fil", Some("client-cert-file")),
            ("no-such-flag", None),
            ("x", None),
            ("", None),
        ] {
            assert_eq!(flag(word), expected, "{word}");
        }
    }
}
