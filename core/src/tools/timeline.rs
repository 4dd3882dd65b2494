//! Renders a timeline of a cluster's members as a self-contained HTML file.
//!
//! The page's script only draws the embedded data. The simulator uses this for its runs, and
//! `quorate replay` for recordings.

mod chart;
mod describe;
mod lanes;

use alloc::string::String;

pub use chart::{
    Chart, ChartMark, ChartMember, ChartMessage, ChartOperation, LeaderSpan, Span, StringTable,
    Violation,
};
pub use describe::{describe_message, message_kind};
pub use lanes::ChartBuilder;

const PAGE: &str = include_str!("timeline/page.html");
const STYLE: &str = include_str!("timeline/page.css");
const SCRIPT: &str = concat!(include_str!("timeline/draw.js"), include_str!("timeline/page.js"));

/// Renders a chart as an HTML page.
pub fn html(chart: &Chart) -> String {
    let json = serde_json::to_string(chart).expect("a chart can be written as JSON");
    // Without `<`, the data cannot close its HTML element. It is inserted last, so that no
    // placeholder in it is replaced.
    let json = json.replace('<', "\\u003c");
    PAGE.replace("/*style*/", STYLE).replace("/*script*/", SCRIPT).replace("/*data*/", &json)
}
