//! What a member reports about itself: statistics, metrics, the state of the process, its log.

use quorate_core::api::status::{self, Process};
use quorate_core::api::v2::stats::{Resource, Sources};
use quorate_core::api::{log_level, progress};
use quorate_core::base::http::{Head, Reply};
use quorate_core::interface::condition::Condition;
use quorate_core::interface::{Request, Response, View};

use super::port::Port;
use crate::counted::{METRICS_TYPE, Seen};
use crate::http::Incoming;
use crate::platform::{Caller, Platform};

impl<P: Platform> Port<P> {
    /// `/v2/stats`
    pub(super) async fn stats(&self, resource: Resource) -> Result<Reply, Reply> {
        let view = self.view(|_| true).await?;
        let stats = self.shared.counted.stats();
        let (watchers, now) = (self.open_watches(), self.platform.now());
        Ok(resource.reply(Sources { view: &view, stats: &stats, watchers, now }))
    }

    /// `/quorate/members`
    pub(super) async fn progress(&self) -> Result<Reply, Reply> {
        let view = self.view(|_| true).await?;
        // Others have no answer. A member that waits for its cluster would keep the client waiting.
        let leads = view.leader.is_some() && view.leader == view.member;
        let answered =
            if leads { self.ask(Request::Progress).await } else { Response::Progress(None) };
        let view = self.view(|_| true).await?;
        Ok(progress::reply(&answered, &view, &self.shared.counted.stats()))
    }

    /// `/metrics`
    pub(super) async fn metrics(&self) -> Result<Reply, Reply> {
        let view = self.view(|_| true).await?;
        let headers = vec![("Content-Type", METRICS_TYPE.to_owned())];
        Ok(Reply { status: 200, headers, body: self.measured(&view).into() })
    }

    /// The metrics as text.
    pub(crate) fn measured(&self, view: &View) -> String {
        let (watchers, vitals) = (self.open_watches(), self.platform.vitals());
        let quota = self.shared.options.v3.quota;
        self.shared.counted.text(&Seen {
            view,
            watchers,
            vitals,
            quota,
            budget: &self.shared.budget,
        })
    }

    /// `/debug/vars`
    pub(super) async fn variables(&self) -> Result<Reply, Reply> {
        let view = self.view(|_| true).await?;
        let vitals = self.platform.vitals().unwrap_or_default();
        let process = Process {
            command_line: &self.shared.options.command_line,
            memory: vitals.resident_bytes,
            descriptors: vitals.descriptors_max,
        };
        let counted = &self.shared.counted;
        let condition = Condition {
            recent: Some(counted.recent(self.platform.mono())),
            ..counted.stats().condition(self.platform.surroundings().await)
        };
        let openings = self.shared.exposure.openings(&view);
        Ok(status::variables_with_openings(&view, process, Some(&condition), &openings))
    }

    /// `/config/local/log`
    pub(super) async fn log_level(
        &self,
        head: &Head,
        caller: &Caller,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        // The member need not be ready: the log level may be needed because it finds no quorum.
        self.only_root(head, caller, View::knows_users).await?;
        let body = self.read(body, log_level::BODY_LIMIT).await?;
        self.platform.log_at(log_level::parse(&body)?);
        Ok(log_level::done())
    }
}
