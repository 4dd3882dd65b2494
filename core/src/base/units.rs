//! Formats sizes and durations for people.

use alloc::format;
use alloc::string::String;

/// Formats a size with a binary unit, such as `1.5 GiB` or `640 KiB`.
pub fn format_bytes(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let unit = (bytes.max(1).ilog2() as usize / 10).min(UNITS.len() - 1);
    let number = bytes as f64 / (1_u64 << (10 * unit)) as f64;
    let digits = usize::from(unit > 0 && number < 10.0);
    format!("{number:.digits$} {}", UNITS[unit])
}

/// Formats a duration in a single unit, such as `90 seconds` or `3 hours`.
pub fn format_seconds(seconds: u64) -> String {
    let (count, unit) = match seconds {
        0..120 => (seconds, "second"),
        120..7_200 => (seconds / 60, "minute"),
        7_200..172_800 => (seconds / 3_600, "hour"),
        _ => (seconds / 86_400, "day"),
    };
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

/// Formats a latency, such as `0.4 ms`, `35 ms` or `7.0 s`.
pub fn format_millis(ms: f64) -> String {
    match ms {
        ..10.0 => format!("{ms:.1} ms"),
        ..1000.0 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1000.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_get_a_fitting_unit() {
        let sizes = [0, 1023, 1024, 640 << 10, 3 << 29, u64::MAX].map(format_bytes);
        assert_eq!(sizes, ["0 B", "1023 B", "1.0 KiB", "640 KiB", "1.5 GiB", "16777216 TiB"]);
        let times = [1, 119, 120, 7_200, 172_800].map(format_seconds);
        assert_eq!(times, ["1 second", "119 seconds", "2 minutes", "2 hours", "2 days"]);
        assert_eq!([0.42, 35.2, 7004.0].map(format_millis), ["0.4 ms", "35 ms", "7.0 s"]);
    }
}
