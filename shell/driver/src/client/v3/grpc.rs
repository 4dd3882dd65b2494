//! gRPC.

use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::http::request::Parts as Head;
use hyper::{HeaderMap, Response};
use quorate_core::api::v3::caller::{Credentials, bare};
use quorate_core::api::v3::frame::CONTENT_TYPE as GRPC;
use quorate_core::api::v3::method::Streams;
use quorate_core::api::v3::pieces::{Framed as Written, framed};
use quorate_core::api::v3::status::trailers;
use quorate_core::api::v3::{Code, Method, Status, timeout};
use quorate_core::auth::Shown;
use quorate_core::messages::health::WATCH_PATH as HEALTH_WATCH;

use super::long::{Long, let_others};
use super::requests::Framed;
use super::{Answered, Outbox, Requests, Terms};
use crate::client::port::{Audience, Port};
use crate::counted::OpenCall;
use crate::http::{Broken, Call, Outgoing, Parts, RequestBody};
use crate::platform::{Caller, Platform};

/// Answers that are known together are sent together, up to about this many bytes.
const TOGETHER: usize = 64 * 1024;

/// The header by which a client says that it wants an error if there is no leader.
const NEEDS_LEADER: &str = "hasleader";

/// The header with the token of a login. Without it, the token can be in `authorization`.
const TOKEN: &str = "token";

impl<P: Platform> Port<P> {
    /// Answers a call.
    pub(in crate::client) async fn grpc(
        &self,
        call: Call,
        caller: &Caller,
        audience: Audience,
    ) -> Response<Outgoing> {
        let (head, body) = call.into_parts();
        let asked = self.asked(&head, &body, caller, audience).await;
        let watches_health = head.uri.path() == HEALTH_WATCH;
        // It would be kept until the answer is known.
        drop(head);
        let answered = match asked {
            Ok((method, terms)) => {
                let now = self.platform.mono();
                let mut open = Some(OpenCall::begin(self.shared.counted.clone(), method, now));
                let limit = self.shared.options.v3.limits.message_bytes();
                let requests = Framed::new(method, body, limit, self.shared.counted.clone());
                let answering = async {
                    if method.streams() == Streams::None && !watches_health {
                        self.grpc_unary(requests, &terms, &mut open).await
                    } else {
                        Box::pin(self.grpc_stream(method, requests, &terms, &mut open)).await
                    }
                };
                let answered = self.until(terms.deadline, answering).await;
                if let Some(mut open) = open {
                    let outcome = answered.as_ref().map(drop).map_err(Status::clone);
                    open.end(self.platform.mono(), &outcome);
                }
                answered
            }
            Err(status) => Err(status),
        };
        let mut response = Response::new(Outgoing::EMPTY);
        match answered {
            Ok(body) => *response.body_mut() = body,
            // Without a body, the trailers are sent as headers.
            Err(status) => {
                *response.headers_mut() = outcome(&Err(status));
                // gRPC wants this with the refusal of a compressed message.
                let identity = HeaderValue::from_static("identity");
                response.headers_mut().insert("grpc-accept-encoding", identity);
            }
        }
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
        response
    }

    /// The method that is called, and what the client says besides.
    async fn asked(
        &self,
        head: &Head,
        body: &RequestBody,
        caller: &Caller,
        audience: Audience,
    ) -> Result<(Method, Terms), Status> {
        if audience == Audience::Observers {
            return Err(not_here("this port serves only metrics and health"));
        }
        if self.shared.published.routes().is_some() {
            return Err(not_here("a proxy does not forward gRPC: connect to a member"));
        }
        let method = match head.uri.path() {
            HEALTH_WATCH => Method::HealthCheck,
            path => Method::of_grpc(path)?,
        };
        let deadline = self.deadline(head.headers.get(timeout::HEADER).map(text))?;
        let needs_leader = head.headers.get(NEEDS_LEADER).is_some_and(|value| value == "true");
        let certificate = caller.certificate.as_ref();
        let common_name = certificate.and_then(|shown| shown.common_name.as_deref());
        let authorization = head.headers.get(AUTHORIZATION).map(text);
        let credentials = Credentials {
            token: head.headers.get(TOKEN).map(text).or(authorization).map(bare),
            signed: None,
            common_name,
            v2: Shown { authorization, common_name },
        };
        let terms = self.terms(method, caller.address, credentials, body.account()).await?;
        if terms.is_anonymous {
            body.make_anonymous()?;
        }
        Ok((method, Terms { needs_leader, deadline, ..terms }))
    }

    async fn grpc_stream(
        &self,
        method: Method,
        requests: Framed,
        terms: &Terms,
        open: &mut Option<OpenCall>,
    ) -> Result<Outgoing, Status> {
        let answers = self.stream(method, Requests::Framed(requests), terms).await?;
        // From now on, the body knows how the call goes on.
        let (open, platform) = (open.take(), self.platform.clone());
        Ok(Outgoing::Parts(Box::new(Stream { answers, outcome: None, open, platform })))
    }

    async fn grpc_unary(
        &self,
        requests: Framed,
        terms: &Terms,
        open: &mut Option<OpenCall>,
    ) -> Result<Outgoing, Status> {
        let (request, _request_memory) = self.receive(requests.only()).await?;
        let mut sent = |len| open.iter_mut().for_each(|open| open.sent(1, len));
        let answer = match self.unary(request, terms).await? {
            Answered::Known(answer) => answer,
            Answered::Listing(mut listing) => {
                while listing.measure() {
                    let_others().await;
                }
                let history = listing.pinned();
                let (len, chunks) = listing.framed()?;
                sent(len);
                let long = Long::stored(chunks, self, history, terms.account.responses());
                return Ok(Outgoing::Parts(Box::new(long.with_trailers(success()))));
            }
        };
        let reservation = self.room_for(&answer, terms).await?;
        let framed = framed(answer)?;
        sent(framed.len());
        Ok(match framed {
            Written::Whole(message) => Outgoing::Whole(message, Some(success())),
            Written::Pieces(pieces) => {
                let long = Long::<P, _>::built(pieces, reservation);
                Outgoing::Parts(Box::new(long.with_trailers(success())))
            }
        })
    }
}

/// The text of a header. No token has other characters than those of ASCII.
fn text(value: &HeaderValue) -> &str {
    value.to_str().unwrap_or_default()
}

fn not_here(why: &'static str) -> Status {
    Status::new(Code::Unimplemented, why)
}

/// The trailers of a call that has succeeded.
fn success() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    trailers
}

fn outcome(outcome: &Result<(), Status>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in trailers(outcome) {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    headers
}

/// Answers as the body of a response.
struct Stream<P: Platform> {
    answers: Outbox<P>,
    /// How the call has ended.
    outcome: Option<Result<(), Status>>,
    open: Option<OpenCall>,
    platform: P,
}

impl<P: Platform> Parts for Stream<P> {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        let (mut out, mut messages) = (BytesMut::new(), 0);
        let mut batch = self.answers.batch();
        while self.outcome.is_none() && out.len() < TOGETHER {
            self.outcome = match self.answers.poll_next(cx, &mut batch) {
                Poll::Ready(Some(Ok(answer))) => {
                    messages += 1;
                    answer.write_frame(&mut out).err().map(Err)
                }
                Poll::Ready(Some(Err(status))) => Some(Err(status)),
                Poll::Ready(None) => Some(Ok(())),
                Poll::Pending if out.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            };
        }
        if let Some(open) = &mut self.open {
            open.sent(messages, out.len());
            if let Some(outcome) = &self.outcome {
                open.end(self.platform.mono(), outcome);
            }
        }
        Poll::Ready((!out.is_empty()).then(|| Ok(out.freeze())))
    }

    fn review(&mut self) -> Result<(), Broken> {
        self.answers.review()
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.outcome.as_ref().map(outcome)
    }
}
