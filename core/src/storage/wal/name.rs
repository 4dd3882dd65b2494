//! The names of WAL segments and snapshot files: `%016x-%016x` and an extension.

use alloc::format;
use alloc::string::String;

pub(crate) fn format(first: u64, second: u64, extension: &str) -> String {
    format!("{first:016x}-{second:016x}.{extension}")
}

/// Parses a name, and accepts only the exact output of [`format()`].
pub(crate) fn parse(name: &str, extension: &str) -> Option<(u64, u64)> {
    let stem = name.strip_suffix(extension)?.strip_suffix('.')?;
    let (first, second) = stem.split_once('-')?;
    let [first, second] = [first, second].map(|hex| u64::from_str_radix(hex, 16).ok());
    Some((first?, second?)).filter(|&(first, second)| format(first, second, extension) == name)
}

#[cfg(test)]
mod tests {
    use super::{format, parse};

    #[test]
    fn names_round_trip_and_other_names_are_rejected() {
        for numbers in [(0, 1), (7, 0x1234), (u64::MAX, u64::MAX)] {
            assert_eq!(parse(&format(numbers.0, numbers.1, "wal"), "wal"), Some(numbers));
        }
        for name in [
            "",
            ".wal",
            "spare.tmp",
            "0-1.wal",
            "0000000000000000-0000000000000001.snap",
            "0000000000000000-0000000000000001wal",
            "000000000000000A-0000000000000001.wal",
            "+000000000000000-0000000000000001.wal",
            "0000000000000000-0000000000000001.wal.wal",
        ] {
            assert_eq!(parse(name, "wal"), None, "{name}");
        }
    }
}
