//! Timelines: what happened to members, as one HTML file for the browser.
//!
//! The file needs no other files. Its script only draws the data that the file contains. The simulator
//! draws its runs with this, and `quorate replay` its recordings.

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

/// The page that draws a chart.
pub fn html(chart: &Chart) -> String {
    let json = serde_json::to_string(chart).expect("a chart can be written as JSON");
    // Without `<`, the data cannot close its HTML element. It is inserted last, so that no
    // placeholder in it is replaced.
    let json = json.replace('<', "\\u003c");
    PAGE.replace("/*style*/", STYLE).replace("/*script*/", SCRIPT).replace("/*data*/", &json)
}
