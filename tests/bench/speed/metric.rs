//! The benchmark's metrics: titles, units, goals and number formatting.

/// A row of the table.
#[derive(Clone)]
pub(crate) struct MetricSpec {
    /// The title of the row.
    pub(crate) title: String,
    /// The unit of the figures.
    pub(crate) unit: MetricUnit,
    pub(crate) goal: MetricGoal,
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

/// The goal for a metric, absolute or relative to another contender.
#[derive(Clone, Copy)]
pub(crate) enum MetricGoal {
    /// At least this multiple of etcd's value.
    MoreThanEtcd(f64),
    /// At most this multiple of etcd's value.
    LessThanEtcd(f64),
    /// At least this fraction of the baseline's value.
    OfBaseline(f64),
    /// At most this absolute value.
    AtMost(f64),
}

impl MetricSpec {
    pub(crate) fn new(title: impl Into<String>, unit: MetricUnit, goal: MetricGoal) -> Self {
        Self { title: title.into(), unit, goal }
    }
}

impl MetricGoal {
    /// More is better, but no bound is set.
    pub(crate) const MORE: Self = Self::MoreThanEtcd(0.0);
    /// Less is better, but no bound is set.
    pub(crate) const LESS: Self = Self::LessThanEtcd(f64::INFINITY);
    /// The figure explains other rows, and is not compared.
    pub(crate) const NONE: Self = Self::AtMost(f64::INFINITY);

    /// Whether less is better.
    pub(crate) const fn is_lower_better(self) -> bool {
        matches!(self, Self::LessThanEtcd(_) | Self::AtMost(_))
    }

    /// The bound, if there is one.
    pub(crate) fn bound(self) -> Option<f64> {
        let (Self::MoreThanEtcd(bound)
        | Self::LessThanEtcd(bound)
        | Self::OfBaseline(bound)
        | Self::AtMost(bound)) = self;
        Some(bound).filter(|bound| *bound > 0.0 && bound.is_finite())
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
