//! The JSON gateway.

use std::future::poll_fn;
use std::mem;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_core::api::v3::caller::{Credentials, bare};
use quorate_core::api::v3::gateway::{
    body_limit, last_line, line, refusal, reply, requests, stream,
};
use quorate_core::api::v3::method::Streams;
use quorate_core::api::v3::{Code, Method, Request, Status, check, cost, timeout};
use quorate_core::auth::Shown;
use quorate_core::base::http::{Head, Reply, websocket};

use super::long::Long;
use super::{Answered, Outbox, Requests, Terms};
use crate::client::port::{Port, Unread};
use crate::http::{Answer, Broken, Incoming, Parts, Streamed};
use crate::platform::{Caller, Platform};

/// The headers that the gateway of etcd passes on as gRPC metadata.
const TOKEN: &str = "grpc-metadata-token";
const NEEDS_LEADER: &str = "grpc-metadata-hasleader";

impl<P: Platform> Port<P> {
    /// Answers a request at the gateway. Returns nothing if the client is gone.
    pub(in crate::client) async fn gateway(
        &self,
        method: Method,
        head: &Head,
        caller: &Caller,
        body: &mut Incoming<'_>,
    ) -> Option<Answer> {
        let terms = self.http_terms(method, head, caller, body).await;
        if websocket::is_upgrade(head) {
            let upgraded = match terms {
                _ if !body.can_upgrade() => Err(no_upgrade()),
                Ok(terms) => self.websocket(method, head, terms),
                Err(status) => Err(refusal(&status)),
            };
            return Some(upgraded.unwrap_or_else(Answer::from));
        }
        let text = match self.read_json(body).await {
            Ok(text) => text,
            Err(reply) => return Some(reply.into()),
        };
        if method.streams() != Streams::None {
            return match terms {
                Ok(terms) => self.lines(method, text, &terms, body).await,
                Err(status) => Some(failed(&status).into()),
            };
        }
        let answering = async {
            let request = Request::from_json(method, &text)?;
            drop(text);
            check::size(&request, &self.shared.options.v3.limits)?;
            let terms = terms?;
            self.until(terms.deadline, self.json_unary(request, &terms)).await
        };
        let answered = if method.waits() {
            tokio::select! {
                biased;
                answered = answering => answered,
                () = body.closed() => return None,
            }
        } else {
            answering.await
        };
        Some(answered.unwrap_or_else(|status| refusal(&status).into()))
    }

    /// Identifies the client of an HTTP request. Unless it is a user, its body goes into the share of clients
    /// without a login.
    async fn http_terms(
        &self,
        method: Method,
        head: &Head,
        caller: &Caller,
        body: &mut Incoming<'_>,
    ) -> Result<Terms, Status> {
        let authorization = head.header("authorization");
        let certificate = caller.certificate.as_ref();
        let common_name = certificate.and_then(|shown| shown.common_name.as_deref());
        let credentials = Credentials {
            token: head
                .header(TOKEN)
                .or(authorization)
                .map(bare)
                .or_else(|| websocket::bearer_token(head)),
            signed: None,
            // As in etcd, the certificates of clients name no user of the v3 API here.
            common_name: None,
            v2: Shown { authorization, common_name },
        };
        let account = body.reservation.account().clone();
        let terms = self.terms(method, caller.address, credentials, account).await;
        if terms.as_ref().map_or(true, |terms| terms.is_anonymous) {
            body.make_anonymous()?;
        }
        let needs_leader = head.header(NEEDS_LEADER) == Some("true");
        Ok(Terms { needs_leader, deadline: self.deadline(head.header(timeout::HEADER))?, ..terms? })
    }

    /// The same for a request of the v2 API, before its body is read.
    pub(in crate::client) async fn confine_anonymous(
        &self,
        head: &Head,
        caller: &Caller,
        body: &mut Incoming<'_>,
    ) {
        // The v2 API checks the credentials itself, and has its own errors.
        drop(self.http_terms(Method::Put, head, caller, body).await);
    }

    /// Reads the body, and reserves the memory for decoding it.
    async fn read_json(&self, body: &mut Incoming<'_>) -> Result<Bytes, Reply> {
        let limit = self.shared.options.v3.limits.message_bytes();
        let text = self.try_read(body, body_limit(limit)).await.map_err(|unread| match unread {
            Unread::TooLong(read) => refusal(&Status::message_too_large(read + 1, limit)),
            Unread::NoMemory(exhausted) => refusal(&exhausted.into()),
            Unread::Late | Unread::CutOff => unread.into(),
        })?;
        let reserved = body.reservation.grow(cost::decoding_json(&text));
        reserved.map(|()| text).map_err(|exhausted| refusal(&exhausted.into()))
    }

    async fn json_unary(&self, request: Request, terms: &Terms) -> Result<Answer, Status> {
        Ok(match self.unary(request, terms).await? {
            Answered::Known(answer) => {
                let _reservation = self.room_for(&answer, terms).await?;
                reply(&answer).into()
            }
            Answered::Listing(listing) => {
                let (history, account) = (listing.pinned(), terms.account.responses());
                let parts = Box::new(Long::stored(listing.json(), self, history, account));
                Answer {
                    streamed: Some(Streamed { parts, length: None, waits: false }),
                    ..stream().into()
                }
            }
        })
    }

    /// Answers with a line for each message. The head is sent with the first one, so it can still
    /// say that the call has failed.
    async fn lines(
        &self,
        method: Method,
        text: Bytes,
        terms: &Terms,
        body: &mut Incoming<'_>,
    ) -> Option<Answer> {
        let limit = self.shared.options.v3.limits.message_bytes();
        let requests = match requests(method, text, limit) {
            Ok(requests) => requests.into_iter(),
            Err(status) => return Some(refusal(&status).into()),
        };
        let _reservation = mem::replace(&mut body.reservation, terms.account.charge(0));
        let requests = Requests::Known { requests, _reservation };
        let answers = match self.until(terms.deadline, self.stream(method, requests, terms)).await {
            Ok(answers) => answers,
            Err(status) => return Some(failed(&status).into()),
        };
        let mut lines = Lines { first: None, answers, ended: false };
        let first = tokio::select! {
            biased;
            first = poll_fn(|cx| lines.poll_line(cx)) => first,
            () = body.closed() => return None,
        };
        Some(match first {
            None => stream().into(),
            Some(Err(status)) => failed(&status).into(),
            Some(Ok(first)) => Answer::waiting(stream(), Lines { first: Some(first), ..lines }),
        })
    }
}

fn no_upgrade() -> Reply {
    let text = "a WebSocket needs HTTP/1.1 and a request without a body";
    refusal(&Status::new(Code::InvalidArgument, text))
}

/// The reply to a stream that has failed before its first message.
fn failed(status: &Status) -> Reply {
    Reply { status: status.code.http(), body: last_line(status), ..stream() }
}

/// The lines of an answer, each of which is sent at once.
struct Lines<P: Platform> {
    first: Option<Bytes>,
    answers: Outbox<P>,
    ended: bool,
}

impl<P: Platform> Lines<P> {
    fn poll_line(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Status>>> {
        let mut batch = self.answers.batch();
        self.answers.poll_next(cx, &mut batch).map_ok(|answer| line(&answer))
    }
}

impl<P: Platform> Parts for Lines<P> {
    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(Ok(first)));
        }
        if self.ended {
            return Poll::Ready(None);
        }
        Poll::Ready(ready!(self.poll_line(cx)).map(|line| {
            self.ended = line.is_err();
            Ok(line.unwrap_or_else(|status| last_line(&status)))
        }))
    }

    fn review(&mut self) -> Result<(), Broken> {
        self.answers.review()
    }
}
