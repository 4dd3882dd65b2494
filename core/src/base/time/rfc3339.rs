//! Formats and parses RFC 3339 timestamps as Go does, for v2 responses and snapshots.
//!
//! The whole range of 64-bit nanoseconds (the years 1677 to 2262) is supported, because an
//! overflowing TTL wraps into it.

use core::fmt;

use jiff::Timestamp;

/// Displays Unix nanoseconds as RFC 3339 in UTC, without trailing zeros in the fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rfc3339(pub i64);

impl fmt::Display for Rfc3339 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Timestamp::from_nanosecond(self.0.into()).map_err(|_| fmt::Error)?.fmt(f)
    }
}

/// Parses a timestamp with any offset from UTC into nanoseconds since the Unix epoch. It may be in
/// RFC 3339 or ISO 8601. `None` if the text is malformed, or the time does not fit into 64 bits.
pub fn parse(text: &str) -> Option<i64> {
    text.parse::<Timestamp>().ok()?.as_nanosecond().try_into().ok()
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use proptest::prelude::*;

    use super::*;

    const NANOS_PER_SEC: i64 = 1_000_000_000;

    /// Text and value as GNU date gives them.
    const GOLDEN: [(i64, &str); 9] = [
        (0, "1970-01-01T00:00:00Z"),
        (-1, "1969-12-31T23:59:59.999999999Z"),
        (946_684_800_000_000_000, "2000-01-01T00:00:00Z"),
        (951_782_400_500_000_000, "2000-02-29T00:00:00.5Z"),
        (1_709_208_000_000_000_010, "2024-02-29T12:00:00.00000001Z"),
        (4_107_542_400_000_000_000, "2100-03-01T00:00:00Z"),
        (-2_203_891_200_000_000_000, "1900-03-01T00:00:00Z"),
        (i64::MAX, "2262-04-11T23:47:16.854775807Z"),
        (i64::MIN, "1677-09-21T00:12:43.145224192Z"),
    ];

    #[test]
    fn known_timestamps_are_formatted_and_parsed() {
        for (nanos, text) in GOLDEN {
            assert_eq!(Rfc3339(nanos).to_string(), text);
            assert_eq!(parse(text), Some(nanos), "{text}");
        }
    }

    #[test]
    fn utc_offsets_are_applied() {
        assert_eq!(parse("1970-01-01T01:30:00+01:30"), Some(0));
        assert_eq!(parse("1969-12-31T22:00:00.25-02:00"), Some(250_000_000));
    }

    #[test]
    fn invalid_timestamps_are_rejected() {
        for text in [
            "",
            "1970-01-01",
            "1970-01-01T00:00:00",
            "1970-01-01T00:00:00ZZ",
            "1970-13-01T00:00:00Z",
            "1970-00-01T00:00:00Z",
            "1970-02-29T00:00:00Z",
            "1970-01-01T24:00:00Z",
            "1970-01-01T00:60:00Z",
            "1970-01-01T00:00:00.Z",
            "1970-01-01T00:00:00.0123456789Z",
            "1970-01-01T00:00:00+1:00",
            "+970-01-01T00:00:00Z",
            "0001-01-01T00:00:00Z",
            "2262-04-11T23:47:16.854775808Z",
            "9999-12-31T23:59:59Z",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn timestamps_round_trip(nanos in any::<i64>()) {
            prop_assert_eq!(parse(&Rfc3339(nanos).to_string()), Some(nanos));
        }

        #[test]
        fn whole_second_timestamps_sort_chronologically(a in any::<i64>(), b in any::<i64>()) {
            let [a, b] = [a, b].map(|nanos| nanos / NANOS_PER_SEC * NANOS_PER_SEC);
            prop_assert_eq!(a.cmp(&b), Rfc3339(a).to_string().cmp(&Rfc3339(b).to_string()));
        }

        #[test]
        fn parser_never_panics(text in "[0-9TZ:.+-]{0,40}") {
            let _ = parse(&text);
        }
    }
}
