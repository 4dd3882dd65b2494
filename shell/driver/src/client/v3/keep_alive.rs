//! Renews leases: a response for each request, in their order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::{Answer, Request, Status};

use super::{Answers, Ending, Requests, Terms};
use crate::client::port::Port;
use crate::platform::Platform;

/// Renewals of one stream that are in flight together. They share a round of heartbeats and a log
/// entry. A follower's node limits its connections to the leader by itself.
const MAX_IN_FLIGHT: usize = 128;

/// Bytes of a renewal in flight. The first is part of the stream.
const RENEWAL_BYTES: usize = 2048;

type Outcome = Result<Answer, Status>;

enum Renewal {
    Running(Pin<Box<dyn Future<Output = Outcome> + Send>>),
    Done(Box<Outcome>),
}

/// The responses to a client that renews leases.
pub(super) struct KeepAlive<P: Platform> {
    port: Port<P>,
    terms: Terms,
    /// `None` once the client sends no more.
    requests: Option<Requests>,
    renewals: VecDeque<Renewal>,
    reservation: Reservation,
    ending: Ending,
}

impl<P: Platform> KeepAlive<P> {
    pub(super) fn new(port: Port<P>, requests: Requests, ending: Ending, terms: Terms) -> Self {
        let (renewals, reservation) = (VecDeque::new(), terms.account.charge(0));
        Self { port, terms, requests: Some(requests), renewals, reservation, ending }
    }

    /// Starts the renewals that have arrived, as far as there is room.
    fn take_requests(&mut self, cx: &mut Context<'_>) {
        while self.renewals.len() < MAX_IN_FLIGHT
            && (self.renewals.is_empty() || self.terms.account.fits(RENEWAL_BYTES))
            && let Some(Poll::Ready(next)) = self.requests.as_mut().map(|from| from.poll_next(cx))
        {
            match next {
                Some(Ok(request)) => self.start(request),
                Some(Err(status)) => {
                    self.renewals.push_back(Renewal::Done(Box::new(Err(status))));
                    self.requests = None;
                }
                None => self.requests = None,
            }
        }
    }

    fn start(&mut self, request: Request) {
        if !self.renewals.is_empty() {
            self.reservation.charge(RENEWAL_BYTES);
        }
        let (port, terms) = (self.port.clone(), self.terms.clone());
        let renewal = async move { port.unary(request, &terms).await?.known() };
        self.renewals.push_back(Renewal::Running(Box::pin(renewal)));
    }
}

impl<P: Platform> Answers for KeepAlive<P> {
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Outcome>> {
        if !matches!(self.renewals.front(), Some(Renewal::Done(_))) {
            self.take_requests(cx);
            for renewal in &mut self.renewals {
                if let Renewal::Running(running) = renewal
                    && let Poll::Ready(outcome) = running.as_mut().poll(cx)
                {
                    *renewal = Renewal::Done(Box::new(outcome));
                }
            }
        }
        match self.renewals.pop_front_if(|renewal| matches!(renewal, Renewal::Done(_))) {
            Some(Renewal::Done(outcome)) => {
                self.reservation.release(RENEWAL_BYTES);
                Poll::Ready(Some(*outcome))
            }
            _ if !self.renewals.is_empty() => Poll::Pending,
            _ if self.requests.is_none() => Poll::Ready(None),
            _ => self.ending.poll(cx).map(|status| Some(Err(status))),
        }
    }
}
