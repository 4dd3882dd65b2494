//! The status page, and the survey of all members that it shows.

use std::sync::Arc;

use quorate_core::api::page::{self, FRESH, PATIENCE, Part, URLS};
use quorate_core::api::{Route, route, tokens};
use quorate_core::auth::Access;
use quorate_core::base::http::{Answer, Head, Method, Reply};
use quorate_core::base::time::Instant;
use quorate_core::base::tls::Role;
use quorate_core::diagnosis::{PATHS, Survey};
use quorate_core::interface::View;
use tokio::sync::Mutex;

use super::port::Port;
use crate::outcall::ask_all;
use crate::platform::{Caller, Platform};
use crate::together;

/// The last report, and when it was made. It is locked during a survey, so that all pages wait for
/// the same one.
#[derive(Clone, Default)]
pub(super) struct Surveys(Arc<Mutex<Option<(Instant, Reply)>>>);

impl<P: Platform> Port<P> {
    /// `/` for browsers, and `/quorate/status`
    pub(super) async fn page(
        &self,
        part: Part,
        head: &Head,
        caller: &Caller,
    ) -> Result<Reply, Reply> {
        if !self.shared.options.limits.status_page {
            return Err(page::off());
        }
        let view = self.view(View::knows_users).await?;
        // The page is about what both APIs share, so the root of either may see it.
        if page::needs_root(&view)
            && !self.is_v3_root(head, caller, &view).await?
            && !self.may(head, caller, &view, Access::Root).await?
        {
            return Err(page::refused());
        }
        match part {
            Part::Page => Ok(page::page()),
            Part::Report => Ok(self.report().await),
        }
    }

    /// The last report, or a new one if that is too old.
    async fn report(&self) -> Reply {
        loop {
            let mut last = Arc::clone(&self.surveys.0).lock_owned().await;
            let now = self.platform.mono();
            if let Some((_, reply)) = last.as_ref().filter(|(at, _)| now.since(*at) < FRESH) {
                return reply.clone();
            }
            // The survey goes on if this client gives up, since others may wait for it.
            let port = self.clone();
            self.life.spawn(&self.platform, async move {
                let reply = port.survey().await;
                *last = Some((port.platform.mono(), reply));
            });
        }
    }

    /// Asks all members, at the same time. This member answers without a connection.
    async fn survey(&self) -> Reply {
        let view = self.shared.published.view();
        let own = view.as_deref().map(own_urls).unwrap_or_default();
        let mut survey = Survey::new(&own);
        let mut asked = 0;
        loop {
            let mut urls = survey.next_urls();
            urls.truncate(URLS.saturating_sub(asked));
            asked += urls.len();
            let now = self.platform.wall();
            if urls.is_empty() {
                return page::report(&survey.report(now), view.and_then(|view| view.member), now);
            }
            let visits = urls.iter().map(|url| async {
                if own.contains(url) {
                    return self.own_answers().await;
                }
                ask_all(&self.platform, &self.life, url, &PATHS, (Role::Client, PATIENCE)).await
            });
            let answers = together::all(visits).await;
            for (url, answer) in urls.iter().zip(answers) {
                survey.answered(url, answer);
            }
        }
    }

    /// What this member answers itself.
    async fn own_answers(&self) -> Vec<Result<Answer, String>> {
        let mut answers = Vec::new();
        for path in PATHS {
            let (path, query) = (path.to_owned(), String::new());
            let head = Head { method: Method::Get, path, query, headers: Vec::new() };
            let answering = async {
                match route(&head) {
                    Route::Resource(resource) => Ok(resource.reply(&*self.view(|_| true).await?)),
                    Route::Variables => self.variables().await,
                    Route::Metrics => self.metrics().await,
                    Route::Progress => self.progress().await,
                    _ => Err(page::off()),
                }
            };
            let (Ok(reply) | Err(reply)) = answering.await;
            answers.push(Ok(tokens::answer(reply)));
        }
        answers
    }
}

/// The URLs that this member advertises to clients. Before it has done so, any name will do.
fn own_urls(view: &View) -> Vec<String> {
    let own = view.member.and_then(|id| view.cluster.members.get(&id));
    let advertised = own.iter().flat_map(|own| &own.client_urls);
    let mut urls: Vec<String> =
        advertised.map(|url| url.trim_end_matches('/').to_owned()).collect();
    if urls.is_empty() {
        urls.push("this member".to_owned());
    }
    urls
}
