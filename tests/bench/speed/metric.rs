//! The benchmark's metrics: titles, units, comparisons and number formatting.

/// A row of the table.
#[derive(Clone)]
pub(crate) struct MetricSpec {
    /// The title of the row.
    pub(crate) title: String,
    /// The unit of the figures.
    pub(crate) unit: MetricUnit,
    pub(crate) comparison: Comparison,
}

/// The unit of a figure.
#[derive(Clone, Copy)]
pub(crate) enum MetricUnit {
    /// A plain number or ratio.
    Number,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
}

/// What Quorate's figure is divided by for the ratio.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Comparison {
    /// The highest figure of an etcd.
    HigherIsBetter,
    /// The lowest figure of an etcd.
    LowerIsBetter,
    /// The figure of the baseline.
    Baseline,
    /// The row has no ratio.
    None,
}

impl MetricSpec {
    pub(crate) fn new(title: impl Into<String>, unit: MetricUnit, comparison: Comparison) -> Self {
        Self { title: title.into(), unit, comparison }
    }
}

impl MetricUnit {
    /// Formats a value with its unit.
    pub(crate) fn format(self, value: f64) -> String {
        let (units, step): (&[&str], f64) = match self {
            _ if value.is_nan() => return "–".into(),
            Self::Seconds if value.is_infinite() => return "timed out".into(),
            Self::Number => return format_number(value),
            Self::Seconds if value < 1.0 => (&["µs", "ms"], 1000.0),
            Self::Seconds => return format!("{} s", format_number(value)),
            Self::Bytes => (&["B", "kB", "MB", "GB"], 1000.0),
        };
        let mut value = if matches!(self, Self::Seconds) { value * 1e6 } else { value };
        let mut unit = 0;
        while value >= step && unit + 1 < units.len() {
            value /= step;
            unit += 1;
        }
        format!("{} {}", format_number(value), units[unit])
    }
}

/// Formats a number with three significant digits and thousands separators.
pub(crate) fn format_number(number: f64) -> String {
    let size = number.abs();
    if !size.is_finite() {
        return "∞".into();
    }
    if size < 0.005 {
        return "0".into();
    }
    let decimals = if size < 10.0 { 2 } else { usize::from(size < 100.0) };
    if size < 1000.0 {
        return format!("{number:.decimals$}");
    }
    let unit = 10_f64.powi(size.log10() as i32 - 2);
    let whole = format!("{:.0}", (number / unit).round() * unit);
    let digits = whole.char_indices().flat_map(|(at, digit)| {
        let comma = at > 0 && (whole.len() - at).is_multiple_of(3);
        comma.then_some(',').into_iter().chain([digit])
    });
    digits.collect()
}
