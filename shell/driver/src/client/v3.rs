//! The v3 API: as JSON at the gateway, and as gRPC.
//!
//! Requests with one answer are calls ([`quorate_core::api::v3::call`]), which `unary.rs` carries
//! out. The others have a stream of [`Answers`].

mod caller;
mod chance;
mod ending;
mod gateway;
mod grpc;
mod health;
mod keep_alive;
mod long;
mod observe;
mod outbox;
mod passwords;
mod ready;
mod requests;
mod signed;
mod snapshot;
mod throttle;
mod unary;
mod watch;
mod websocket;

use std::future::poll_fn;
use std::net::IpAddr;
use std::task::{Context, Poll};

use quorate_core::api::budget::Account;
use quorate_core::api::v3::admission::admit;
use quorate_core::api::v3::call::RangeStream;
use quorate_core::api::v3::caller::Guard;
use quorate_core::api::v3::cost::PinnedHistory;
use quorate_core::api::v3::observe::Observer;
use quorate_core::api::v3::{Answer, Caller, Code, Method, Request, Status, timeout};
use quorate_core::base::time::Instant;

use super::port::{Port, in_time};
use crate::alarm::Alarm;
use crate::platform::Platform;
pub(super) use caller::Sessions;
pub(super) use chance::Chance;
use ending::Ending;
use keep_alive::KeepAlive;
use observe::Observe;
use outbox::Outbox;
use ready::Ready;
use requests::Requests;
pub(super) use signed::SignedTokens;
pub(super) use snapshot::AT_A_TIME as SNAPSHOTS;
use unary::Answered;
use watch::Watch;

/// What is known of a client besides its requests.
#[derive(Clone, Debug)]
struct Terms {
    /// Whether it wants an error if there is no leader.
    needs_leader: bool,
    /// Its address, if known.
    address: Option<IpAddr>,
    /// Who it is.
    caller: Caller,
    /// When its call ends, if it has sent a timeout.
    deadline: Option<Instant>,
    /// Where its requests are reserved.
    account: Account,
    /// Whether it should have logged in, and has not.
    is_anonymous: bool,
}

/// Answers that become known one after the other.
trait Answers: Send {
    /// Returns the next answer, or `None` at the end. An error is the last one.
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Answer, Status>>>;

    /// The history that the remaining answers keep in memory, if they are read from one version of the store.
    fn pinned(&self) -> Option<PinnedHistory> {
        None
    }
}

impl<P: Platform> Port<P> {
    /// Begins a call whose answers are streamed.
    async fn stream(
        &self,
        method: Method,
        mut requests: Requests,
        terms: &Terms,
    ) -> Result<Outbox<P>, Status> {
        self.await_ready(method).await?;
        self.scene(terms, |scene| admit(method, false, scene.view, scene.needs_leader))??;
        let ending = Ending::new(self, terms.needs_leader);
        let answers: Box<dyn Answers> = match method {
            Method::Watch => Box::new(Watch::new(self.clone(), requests, ending, terms)),
            Method::LeaseKeepAlive => {
                Box::new(KeepAlive::new(self.clone(), requests, ending, terms.clone()))
            }
            _ => {
                let first = async { poll_fn(|cx| requests.poll_next(cx)).await.transpose() };
                let request = self.receive(first).await?.ok_or_else(requests::missing)?;
                let answers = Box::pin(self.answers_to(request, terms, ending)).await?;
                // The answers may keep the keys of the request, so its memory stays reserved.
                Box::new(WithRequests { answers, _requests: requests })
            }
        };
        Ok(Outbox::new(self, terms, answers))
    }

    /// The streamed answers to a single request.
    async fn answers_to(
        &self,
        request: Request,
        terms: &Terms,
        ending: Ending,
    ) -> Result<Box<dyn Answers>, Status> {
        Ok(match request {
            Request::Observe(request) => {
                let observer = self.look(|view| Observer::new(request, view))?;
                let guard = Guard::new(terms.caller.clone());
                Box::new(Observe::new(self.clone(), observer, ending, guard))
            }
            Request::RangeStream(request) => {
                self.unary(Request::RangeStream(request.clone()), terms).await?;
                let (parts, history) = self.scene(terms, |scene| {
                    (RangeStream::new(request, scene), PinnedHistory::of(&scene.view.keys))
                })?;
                Box::new(Ready::new(parts?, history, ending))
            }
            Request::Snapshot(_) => Box::new(self.snapshot(request, terms, ending).await?),
            Request::HealthCheck(_) => Box::new(self.watch_health(request, terms, ending).await?),
            other => return Err(other.method().unimplemented()),
        })
    }

    /// Limits the time for receiving a request.
    async fn receive<T>(
        &self,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let received = in_time(&self.platform, &self.shared.options, request).await;
        received.map_err(|_| {
            Status::new(Code::DeadlineExceeded, "the request did not arrive in time")
        })?
    }

    /// When a call ends whose header `grpc-timeout` has this value.
    fn deadline(&self, value: Option<&str>) -> Result<Option<Instant>, Status> {
        Ok(value.map(timeout::parse).transpose()?.map(|timeout| self.platform.mono() + timeout))
    }

    /// Gives up `call` at the client's deadline.
    async fn until<T>(
        &self,
        deadline: Option<Instant>,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut alarm = Alarm::new();
        alarm.set(deadline);
        tokio::select! {
            biased;
            outcome = call => outcome,
            () = poll_fn(|cx| alarm.poll(&self.platform, cx)) => Err(timeout::exceeded()),
        }
    }
}

/// Answers, and the requests whose memory they use.
struct WithRequests {
    answers: Box<dyn Answers>,
    _requests: Requests,
}

impl Answers for WithRequests {
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Answer, Status>>> {
        self.answers.poll_answer(cx)
    }

    fn pinned(&self) -> Option<PinnedHistory> {
        self.answers.pinned()
    }
}
