//! Requests for keys and members, from the body to the answer.

use bytes::Bytes;
use quorate_core::api::exposure::v2_keys_closed;
use quorate_core::api::v2::keys;
use quorate_core::api::v2::members::change;
use quorate_core::api::v2::read::admit;
use quorate_core::api::{Parsed, Read, Target};
use quorate_core::auth::Access;
use quorate_core::base::http::{Head, Reply};
use quorate_core::base::time::Instant;
use quorate_core::interface::{Request, View};
use quorate_core::store::Verb;

use super::port::{Port, Unread};
use super::watch::watch;
use crate::http::{Answer, Incoming};
use crate::platform::{Caller, Platform};

impl<P: Platform> Port<P> {
    /// `/v2/keys`
    pub(super) async fn keys(
        &self,
        head: &Head,
        caller: &Caller,
        target: &Target,
        body: &mut Incoming<'_>,
    ) -> Answer {
        let began = self.platform.mono();
        let answered = self.carry_out(began, head, caller, target, body).await;
        let answer = answered.unwrap_or_else(Answer::from);
        let took = self.platform.mono().since(began).as_secs_f64();
        let metrics = &self.shared.counted.metrics;
        metrics.answered(head.method, answer.reply.status, took);
        answer
    }

    async fn carry_out(
        &self,
        began: Instant,
        head: &Head,
        caller: &Caller,
        target: &Target,
        body: &mut Incoming<'_>,
    ) -> Result<Answer, Reply> {
        let parse = |body: &[u8]| keys::parse(head, target, body, self.cluster());
        let limit = self.shared.options.limits.body_bytes;
        let parsed = if !target.reads_body {
            if !head.method.is_safe() {
                self.skip(body).await.map_err(|unread| self.not_read(unread))?;
            }
            parse(&[])?
        } else if let Some(whole) = body.whole().filter(|whole| whole.len() <= limit) {
            parse(whole)?
        } else {
            Box::pin(self.confine_anonymous(head, caller, body)).await;
            let read = self.try_read(body, limit).await;
            parse(&read.map_err(|unread| self.not_read(unread))?)?
        };
        body.release();
        let access = target.access(head.method, &parsed);
        // As long as nobody needs a password, the shared view need not be held.
        if !self.is_open(head, caller, access) {
            let view = self.view(admit).await?;
            let needed = self.shared.exposure.needed(&view, access);
            if !self.may(head, caller, &view, needed).await? {
                return Err(match needed {
                    Access::Root => v2_keys_closed(&view),
                    Access::Keys { .. } => keys::refused(view.cluster_id),
                });
            }
        }
        match parsed {
            Parsed::Read(read) => {
                let mut answer = |view: &View| {
                    reserve_listing(&read, view, body)
                        .map(|()| (read.answer(view), view.cluster_id))
                };
                let found = self.shared.published.look(|view| admit(view).then(|| answer(view)));
                let (found, cluster) = match found.flatten() {
                    Some(found) => found,
                    None => answer(&*self.view(admit).await?),
                }?;
                Ok(self.about_keys(&found, cluster, false))
            }
            Parsed::Command { command, no_value_on_success } => {
                if command.verb == Verb::Get {
                    let read = Read { path: command.path.clone(), recursive: command.recursive };
                    let reserved =
                        self.shared.published.look(|view| reserve_listing(&read, view, body));
                    reserved.transpose()?;
                }
                let answered = self.ask_since(began, Request::Keys(command)).await;
                Ok(self.about_keys(&answered, self.cluster(), no_value_on_success))
            }
            Parsed::Watch(asked) => {
                self.shared.counted.metrics.watch_requests.inc();
                Ok(watch(self, asked, body.reservation.account()).await)
            }
        }
    }

    /// The answer to a request whose body was not read.
    fn not_read(&self, unread: Unread) -> Reply {
        match unread {
            Unread::TooLong(_) => keys::body_too_long(self.cluster()),
            Unread::CutOff => keys::body_is_cut_off(self.cluster()),
            Unread::Late | Unread::NoMemory(_) => unread.into(),
        }
    }

    /// Changes the membership.
    pub(super) async fn members(
        &self,
        head: &Head,
        caller: &Caller,
        target: &change::Target,
        body: &mut Incoming<'_>,
    ) -> Result<Reply, Reply> {
        self.only_root(head, caller, admit).await?;
        let body = if target.reads_body() {
            self.read(body, change::BODY_LIMIT).await?
        } else {
            self.skip(body).await?;
            Bytes::new()
        };
        let request = change::parse(head, target, &body, self.cluster())?;
        let answered = self.ask(Request::Members(request.clone())).await;
        Ok(change::render(&request, &answered, self.cluster()))
    }
}

/// Reserves the memory for the response to a read, before it is built.
fn reserve_listing(read: &Read, view: &View, request: &mut Incoming<'_>) -> Result<(), Reply> {
    let cost = read.cost(view, request.reservation.account().share());
    request.reservation.grow(cost).map_err(|exhausted| exhausted.reply())
}
