//! The status page: what `quorate ctl status` reports, drawn for browsers.
//!
//! `/` has the page, and [`REPORT_PATH`] the data that it draws. The page loads nothing else. It can be
//! read without a quorum, because the member that serves it asks the others by itself. Several
//! pages share one survey.

mod html;

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};

use serde::Serialize;

use super::v2::auth;
use crate::api::diagnosis::ClusterReport;
use crate::base::http::reply;
use crate::base::http::{Method, Reply, RequestHead};
use crate::base::id::MemberId;
use crate::base::json::JsonWriter;
use crate::base::time::Duration;
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
pub use crate::compat::api::page::*;
use crate::interface::View;
use crate::interface::condition::RecentSeries;

pub(super) use html::{Page, escape};

/// The path of the data.
pub const REPORT_PATH: &str = "/quorate/status";
/// How long a report is shown before the members are asked again.
pub const REPORT_TTL: Duration = Duration::from_secs(3);
/// How long a member may take to answer. Then it counts as silent.
pub const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);
/// How many URLs a survey asks.
pub const MAX_SURVEY_URLS: usize = 64;

/// A part of the status page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageResource {
    /// The page itself.
    Page,
    /// The report that it draws.
    Report,
}

/// Whether a request is from a browser that opens a page. Other programs do not ask for HTML.
pub fn is_for_browser(head: &RequestHead) -> bool {
    let html = |accept: &str| {
        let kinds = accept.split(',').map(|kind| kind.split(';').next().unwrap_or_default());
        kinds.into_iter().any(|kind| kind.trim().eq_ignore_ascii_case("text/html"))
    };
    matches!(head.method, Method::Get | Method::Head) && head.header("accept").is_some_and(html)
}

/// Whether only root may see the page. The v2 API shows its statistics to everybody, and so does
/// the page. The users of the v3 API protect it.
pub fn needs_root(view: &View) -> bool {
    view.users.enabled()
}

/// The reply if there is no status page.
pub fn disabled() -> Reply {
    reply::not_found()
}

/// The reply to a client without the rights. It makes browsers ask for a name and a password.
pub fn unauthorized() -> Reply {
    let mut unauthorized = auth::unauthorized();
    unauthorized
        .headers
        .push(("WWW-Authenticate", "Basic realm=\"quorate\", charset=\"UTF-8\"".into()));
    unauthorized
}

/// The page.
pub fn page() -> Reply {
    Page {
        title: "Quorate",
        refresh: None,
        style: include_str!("page/status.css"),
        script: concat!(
            include_str!("page/drawing.js"),
            include_str!("page/members.js"),
            include_str!("page/history.js"),
            include_str!("page/status.js"),
        ),
        body: include_str!("page/status.html"),
    }
    .reply()
}

/// The data of the page.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PageData<'a> {
    /// When the members were asked.
    at: String,
    /// The ID of the member that has asked them.
    asked: String,
    report: &'a ClusterReport,
    /// The last minutes of each member, by its ID.
    recent: BTreeMap<&'a str, &'a RecentSeries>,
}

/// The report of the member `asked` at the time `now`, as the page reads it.
pub fn report(report: &ClusterReport, asked: Option<MemberId>, now: WallTime) -> Reply {
    let recent = report.members.iter();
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
