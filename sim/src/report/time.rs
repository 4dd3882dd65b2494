//! Readable times for reports. The simulator and the core count in nanoseconds.

use std::fmt::{self, Write as _};

use quorate_core::base::time::rfc3339::Rfc3339;

use crate::environment::clock::START_UNIX_NANOS;

const MS: u64 = 1_000_000;

/// A number this close to the start of a run is taken for a wall time: three days, in nanoseconds.
const WALL_TIME_RANGE: u64 = 3 * 86_400_000 * MS;

/// A true time or a duration in nanoseconds, displayed as `12.034 s`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Seconds(pub u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = self.0 / MS;
        write!(f, "{}.{:03} s", millis / 1000, millis % 1000)
    }
}

impl fmt::Debug for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Rewrites the instants and wall times in `text`. It has `Debug` values of the core, whose format
/// the simulator cannot choose.
pub fn with_readable_times(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(|char: char| char.is_ascii_digit()) {
        out.push_str(&rest[..start]);
        let len = rest[start..].bytes().take_while(u8::is_ascii_digit).count();
        let digits = &rest[start..start + len];
        rest = &rest[start + len..];
        // Writing to a string cannot fail.
        let _ = match digits.parse::<i64>() {
            Ok(nanos) if out.ends_with("Instant(") => {
                write!(out, "{}", Seconds(nanos.unsigned_abs()))
            }
            Ok(nanos) if nanos.abs_diff(START_UNIX_NANOS) < WALL_TIME_RANGE => {
                write!(out, "{}", Rfc3339(nanos - nanos % MS.cast_signed()))
            }
            _ => out.write_str(digits),
        };
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_instants_and_wall_times_are_rewritten() {
        assert_eq!(
            with_readable_times(
                "Instant(12034887120), Some(1893456003500000001), lease 0030064771"
            ),
            "Instant(12.034 s), Some(2030-01-01T00:00:03.5Z), lease 0030064771"
        );
    }
}
