//! Carries out calls with one answer.

use std::future::poll_fn;
use std::task::Poll;

use bytes::Bytes;
use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::admission::{is_ready, is_undecided};
use quorate_core::api::v3::call::{Next, Scene, Step, begin};
use quorate_core::api::v3::listing::Listing;
use quorate_core::api::v3::{Answer, Code, Error, Method, Request, Status, cost};
use quorate_core::interface::{Request as Asked, View};
use quorate_core::messages::watch::WatchCreateRequest;

use super::Terms;
use super::throttle::Throttle;
use crate::client::port::Port;
use crate::platform::Platform;
use crate::published::Listener;

/// Bytes of a response that the memory of its stream or connection covers.
const SMALL_RESPONSE: usize = 2048;

/// What a request with one answer is answered with.
pub(super) enum Answered {
    Known(Answer),
    /// It has very many keys, which are read as the client takes them.
    Listing(Box<Listing>),
}

impl Answered {
    /// The answer to a request that is not about a range of keys.
    pub(super) fn known(self) -> Result<Answer, Status> {
        match self {
            Self::Known(answer) => Ok(answer),
            Self::Listing(_) => Err(Status::new(Code::Internal, "the request reads no range")),
        }
    }
}

impl<P: Platform> Port<P> {
    /// Carries out a request with one answer.
    pub(super) async fn unary(&self, request: Request, terms: &Terms) -> Result<Answered, Status> {
        let method = request.method();
        let outcome = self.carry_out_call(request, terms).await;
        let ranges = match &outcome {
            Ok(Answered::Known(answer)) => answer.ranges(),
            Ok(Answered::Listing(_)) => 1,
            Err(_) => 0,
        };
        self.shared.counted.metrics.keys.ranges.inc_by(ranges);
        outcome.map_err(|status| status.sent_by(method))
    }

    /// Reserves the memory for encoding a response. One with many keys was admitted before it was built.
    pub(super) async fn room_for(
        &self,
        answer: &Answer,
        terms: &Terms,
    ) -> Result<Reservation, Status> {
        let (account, bytes) = (terms.account.responses(), cost::encoding(answer));
        match answer {
            _ if bytes <= SMALL_RESPONSE => Ok(account.charge(0)),
            // The value is shared with the store, so waiting costs nothing.
            Answer::Range(range) if range.kvs.len() == 1 && bytes <= account.share() => {
                let mut throttle = Box::new(Throttle::new(self));
                let attempt = || account.fits(bytes).then(|| account.charge(bytes));
                poll_fn(|cx| throttle.poll(cx, attempt)).await
            }
            Answer::Range(_) | Answer::Put(_) | Answer::DeleteRange(_) | Answer::Txn(_) => {
                Ok(account.charge(bytes))
            }
            _ => Ok(account.reserve(bytes)?),
        }
    }

    async fn carry_out_call(&self, request: Request, terms: &Terms) -> Result<Answered, Status> {
        self.await_ready(request.method()).await?;
        let mut step = self.scene(terms, |scene| begin(request, scene))?;
        loop {
            step = match step {
                Step::Done(outcome) => return outcome.map(Answered::Known),
                Step::List(listing) => return Ok(Answered::Listing(listing)),
                Step::Ask(ask, next) => {
                    let account = terms.account.responses();
                    let cost = self.look(|view| cost::response(&ask, view, account.share()))?;
                    let _reservation = account.reserve(cost)?;
                    let answered = self.ask(Asked::V3(ask)).await;
                    self.scene(terms, |scene| next.answered(answered, scene))?
                }
                Step::Change(change, next) => {
                    let answered = self.ask(Asked::Members(change)).await;
                    self.scene(terms, |scene| next.answered(answered, scene))?
                }
                Step::Compute(task, next) => {
                    let computed =
                        Box::pin(self.compute_in_turn(task)).await.ok_or(Error::Stopped)?;
                    self.scene(terms, |scene| next.computed(computed, scene))?
                }
                Step::Verify(claim, next) => {
                    Box::pin(self.verify_claim(claim, next, terms)).await?
                }
                Step::Sign(text, next) => self.sign(&text, next, terms)?,
                Step::Hash(password, next) => {
                    Box::pin(self.hash_password(password, next, terms)).await?
                }
                Step::Wait(key, next) => Box::pin(self.wait(key, next, terms)).await?,
            };
        }
    }

    /// Calls `then` with what decides about calls now.
    pub(super) fn scene<T>(
        &self,
        terms: &Terms,
        then: impl FnOnce(Scene<'_>) -> T,
    ) -> Result<T, Status> {
        let (settings, chance) = (&self.shared.options.v3, self.chance.draw());
        let Terms { needs_leader, caller, .. } = terms;
        let needs_leader = *needs_leader;
        self.look(|view| then(Scene { view, settings, needs_leader, chance, caller }))
    }

    /// Calls `then` with the last published view.
    pub(super) fn look<T>(&self, then: impl FnOnce(&View) -> T) -> Result<T, Status> {
        self.shared.published.look(then).ok_or_else(|| Error::TimedOut.into())
    }

    /// Waits until this member can begin with a request, but not for too long.
    pub(super) async fn await_ready(&self, method: Method) -> Result<(), Status> {
        let published = &self.shared.published;
        let ready = move |view: &View| is_ready(method, view) && !is_undecided(method, view);
        if published.look(ready) == Some(true) {
            return Ok(());
        }
        let waiting = async {
            tokio::select! {
                biased;
                _ = published.once(ready) => Ok(()),
                () = self.platform.sleep(self.shared.options.request_timeout) => {
                    Err(Error::TimedOut.into())
                }
            }
        };
        Box::pin(waiting).await
    }

    /// Waits until changes of keys lead to another step.
    async fn wait(&self, mut key: Bytes, next: Next, terms: &Terms) -> Result<Step, Status> {
        let listener = self.shared.published.listeners.add();
        self.listen(&listener, &key);
        let mut waiting = Waiting { port: self, next: Some(next) };
        let changed = poll_fn(|cx| {
            listener.wake(cx.waker());
            loop {
                let Some(next) = waiting.next.take() else { return Poll::Pending };
                match self.scene(terms, |scene| next.changed(scene)) {
                    Ok(Step::Wait(now, next)) => {
                        waiting.next = Some(next);
                        if now == key {
                            return Poll::Pending;
                        }
                        self.listen(&listener, &now);
                        key = now;
                    }
                    step => return Poll::Ready(step),
                }
            }
        });
        tokio::select! {
            biased;
            step = changed => step,
            () = self.life.draining() => Err(Error::Stopped.into()),
        }
    }

    fn listen(&self, listener: &Listener, key: &Bytes) {
        let watched = WatchCreateRequest { key: key.clone(), ..WatchCreateRequest::default() };
        self.shared.published.look(|view| listener.listen(0, &watched, &view.keys));
    }
}

/// A call that waits for a key. If the client gives up, this tells the node.
struct Waiting<'a, P: Platform> {
    port: &'a Port<P>,
    next: Option<Next>,
}

impl<P: Platform> Drop for Waiting<'_, P> {
    fn drop(&mut self) {
        let Some(ask) = self.next.take().and_then(|next| next.abandoned()) else { return };
        let port = self.port.clone();
        self.port.life.spawn(&self.port.platform, async move {
            // Nobody is left to tell.
            drop(port.asker.once(None, Asked::V3(ask)).await);
        });
    }
}
