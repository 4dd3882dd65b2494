//! The status page, which shows the report of `quorate ctl status` in a browser.
//!
//! `/` serves the page and `/quorate/status` its data; the page loads nothing else. It works without
//! a quorum, because the serving member queries the others directly. Open pages share one survey.

mod html;

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};

use serde::Serialize;

use super::v2::auth;
use crate::api::diagnosis::{ClusterReport, ClusterStatus};
use crate::base::http::{Method, Reply, RequestHead, reply};
use crate::base::id::MemberId;
use crate::base::json::JsonWriter;
use crate::base::time::rfc3339::Rfc3339;
use crate::base::time::{Duration, WallTime};
use crate::interface::View;
use crate::interface::condition::RecentSeries;

pub(super) use html::{Page, escape};

/// The path of the JSON report that the page draws.
pub(crate) const REPORT_PATH: &str = "/quorate/status";
/// How long a report is cached before the members are surveyed again.
pub const REPORT_TTL: Duration = Duration::from_secs(3);
/// The time after which a surveyed member counts as unreachable.
pub const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of URLs that a survey queries.
pub const MAX_SURVEY_URLS: usize = 64;

/// A resource of the status page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageResource {
    /// The HTML page.
    Page,
    /// The JSON report.
    Report,
}

/// Returns whether a request comes from a browser, judging by `Accept: text/html`.
pub(crate) fn is_for_browser(head: &RequestHead) -> bool {
    let html = |accept: &str| {
        let mut types = accept.split(',').map(|kind| kind.split(';').next().unwrap_or_default());
        types.any(|kind| kind.trim().eq_ignore_ascii_case("text/html"))
    };
    matches!(head.method, Method::Get | Method::Head) && head.header("accept").is_some_and(html)
}

/// Returns whether only root may see the page. Only v3 auth restricts it, because the v2 API
/// shows its statistics to all clients too.
pub fn needs_root(view: &View) -> bool {
    view.users.enabled()
}

/// Returns whether a browser asks to be prompted for root's password. With only v2 auth, the page
/// is open to all, but shows keys and users only to root.
pub fn requests_login(head: &RequestHead) -> bool {
    head.query == "login"
}

/// The reply if the status page is disabled.
pub fn disabled() -> Reply {
    reply::not_found()
}

/// The reply to an unauthorized client. It makes browsers prompt for a name and a password.
pub fn unauthorized() -> Reply {
    let mut reply = auth::unauthorized();
    reply.headers.push(("WWW-Authenticate", "Basic realm=\"quorate\", charset=\"UTF-8\"".into()));
    reply
}

/// Renders the HTML page.
pub fn page() -> Reply {
    Page {
        title: "Quorate",
        refresh: None,
        style: include_str!("page/status.css"),
        script: concat!(
            include_str!("page/drawing.js"),
            include_str!("page/capacity.js"),
            include_str!("page/members.js"),
            include_str!("page/migration.js"),
            include_str!("page/usage.js"),
            include_str!("page/history.js"),
            include_str!("page/status.js"),
        ),
        body: include_str!("page/status.html"),
    }
    .reply()
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PageData<'a, R> {
    /// The time of the survey.
    at: String,
    /// The ID of the member that ran the survey.
    asked: String,
    report: &'a R,
    /// The chart data, by member ID.
    recent: BTreeMap<&'a str, &'a RecentSeries>,
}

/// Renders the page's JSON for a survey that member `asked` ran at `now`.
pub fn report(report: &ClusterReport, asked: Option<MemberId>, now: WallTime) -> Reply {
    render(report, report, asked, now)
}

/// Like [`report`], with the capacity, the history of leaders and the usage.
pub fn status(status: &ClusterStatus, asked: Option<MemberId>, now: WallTime) -> Reply {
    render(status, &status.report, asked, now)
}

fn render(
    report: &impl Serialize,
    cluster: &ClusterReport,
    asked: Option<MemberId>,
    now: WallTime,
) -> Reply {
    let recent = cluster.members.iter();
    let recent = recent.filter_map(|member| Some((member.id.as_str(), member.recent.as_ref()?)));
    let data = PageData {
        at: Rfc3339(now.unix_nanos()).to_string(),
        asked: asked.map(|id| id.to_string()).unwrap_or_default(),
        report,
        recent: recent.collect(),
    };
    let mut body = JsonWriter::default();
    body.serialize(&data);
    let mut reply = reply::json(200, body.finish_line());
    reply.headers.push(("Cache-Control", "no-store".into()));
    reply.headers.push(("X-Content-Type-Options", "nosniff".into()));
    reply
}

#[cfg(test)]
mod tests;
