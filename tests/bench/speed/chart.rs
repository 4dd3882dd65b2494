//! Draws the headline ratios as an SVG chart, with every row in which etcd is level or ahead.

use std::fmt::Write as _;

use crate::contender::Contender;
use crate::table::{ResultRow, Spread};

/// The experiment, a part of the row's title, and the label in the chart.
const HEADLINES: [(&str, &str, &str); 21] = [
    ("kubernetes", "mutual TLS: requests/s", "Kubernetes workload: throughput"),
    ("isolation", "with no other client", "Kubernetes workload: p99 latency at a fixed rate"),
    ("isolation", "CPU of the members", "Kubernetes workload: CPU per update"),
    ("v3-put-3", "calls/s", "put: throughput"),
    ("v3-get", "calls/s", "linearizable get: throughput"),
    ("v3-latency-3", "p50 latency", "put of a single writer: p50 latency"),
    ("v3-renewals", "renewals/s", "lease renewals: throughput"),
    ("v3-events-many-streams", "events/s", "events on many watch streams: throughput"),
    ("v3-heap", "anonymous memory", "many keys: anonymous memory"),
    ("large-store", "catches up", "large store: time for a follower to catch up"),
    ("large-store", "restart until", "large store: time to restart"),
    ("large-store", "memory at a restart", "large store: peak anonymous memory at a restart"),
    ("leader-killed", "longest gap", "killed leader: pause of writes"),
    ("leader-silent", "longest gap", "silent leader: pause of writes"),
    ("v3-latency-1", "p50 latency", "put of a single writer, one member: p50 latency"),
    ("lone-write-1", "handoffs", "lone put, one member: handoffs between threads"),
    ("lone-write-1", "syncs", "lone put, one member: syncs"),
    ("lone-write-3", "syncs", "lone put at the leader or at a follower: syncs"),
    ("put-1-256", "bytes written", "v2 put, one member: bytes written to disk"),
    ("put-3-256", "bytes written", "v2 put: bytes written to disk"),
    ("put-3-256", "start to first write", "new cluster: time to the first v2 write"),
];

/// Below this advantage, etcd counts as level.
const LEVEL: f64 = 1.1;

/// The ends of the logarithmic axis, as powers of two.
const AXIS: (i32, i32) = (-2, 5);

// The layout, in pixels.
const LABEL_WIDTH: f64 = 440.0;
const DOUBLING_WIDTH: f64 = 56.0;
const WIDTH: f64 = LABEL_WIDTH + (AXIS.1 - AXIS.0) as f64 * DOUBLING_WIDTH + 80.0;
const HEADER_HEIGHT: f64 = 76.0;
const ROW_HEIGHT: f64 = 24.0;

/// Renders the rows that were measured beside etcd. `None` if there are none.
pub(crate) fn render(rows: &[ResultRow], contenders: &[Contender]) -> Option<String> {
    let bars = rows.iter().filter_map(|row| {
        let advantage = row.advantage(contenders)?;
        let is_row = |(experiment, title, _): &&(&str, &str, &str)| {
            row.experiment == *experiment && row.title().contains(title)
        };
        let label = match HEADLINES.iter().find(is_row) {
            Some((_, _, label)) => (*label).to_owned(),
            None if advantage.median < LEVEL => format!("{}: {}", row.experiment, row.title()),
            None => return None,
        };
        Some((label, advantage))
    });
    let mut bars = Vec::from_iter(bars);
    bars.sort_by(|(_, one), (_, other)| other.median.total_cmp(&one.median));
    let etcd = contenders.iter().filter(|it| it.is_etcd()).map(|it| it.name.as_str());
    let title = format!("{} against {}", contenders[0].name, Vec::from_iter(etcd).join(" and "));
    (!bars.is_empty()).then(|| draw(&title, &bars))
}

fn draw(title: &str, bars: &[(String, Spread)]) -> String {
    let bottom = HEADER_HEIGHT + bars.len() as f64 * ROW_HEIGHT;
    let height = bottom + 12.0;
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height}' width='{WIDTH}' \
         font-family='sans-serif' font-size='13' fill='#222'>\n\
         <rect width='100%' height='100%' fill='white'/>\n\
         <text x='12' y='22' font-size='15' font-weight='bold'>{}</text>\n\
         <text x='12' y='42'>How many times better Quorate (blue) or etcd (orange) is. A bar is the \
         median of the rounds, and its line spans their extremes.</text>\n",
        escape(title)
    );
    for power in AXIS.0..=AXIS.1 {
        let (x, color) = (position(2_f64.powi(power)), if power == 0 { "#222" } else { "#ddd" });
        let _ = writeln!(
            svg,
            "<path d='M{x} {HEADER_HEIGHT}V{bottom}' stroke='{color}'/>\
             <text x='{x}' y='{}' text-anchor='middle'>{}×</text>",
            HEADER_HEIGHT - 6.0,
            1 << power.abs()
        );
    }
    for (index, (label, Spread { min, median, max })) in bars.iter().enumerate() {
        let y = HEADER_HEIGHT + (index as f64 + 0.5) * ROW_HEIGHT;
        let (color, factor) =
            if *median < 1.0 { ("#e69f00", median.recip()) } else { ("#56a0d8", *median) };
        let [level, min, median, max] = [1.0, *min, *median, *max].map(position);
        let _ = writeln!(
            svg,
            "<text x='{}' y='{y}' dy='4' text-anchor='end'>{}</text>\
             <path d='M{level} {y}H{median}' stroke='{color}' stroke-width='16'/>\
             <path d='M{min} {y}H{max}' stroke='#222'/>\
             <text x='{}' y='{y}' dy='4'>{factor:.1}×</text>",
            LABEL_WIDTH - 10.0,
            escape(label),
            max.max(level) + 6.0
        );
    }
    svg + "</svg>\n"
}

/// The horizontal position of an advantage, in whole pixels.
fn position(advantage: f64) -> f64 {
    let (low, high) = (f64::from(AXIS.0), f64::from(AXIS.1));
    (LABEL_WIDTH + (advantage.log2().clamp(low, high) - low) * DOUBLING_WIDTH).round()
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
