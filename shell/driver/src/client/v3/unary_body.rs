//! Turns the result of a unary v3 call into the body of its response.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use hyper::HeaderMap;
use quorate_core::api::budget::Reservation;
use quorate_core::api::v3::pull::{
    MessageFormat, PulledResponse, SlicedRead, has_keys, lost_response,
};
use quorate_core::api::v3::{GrpcCode, RpcResponse, Status, cost};
use quorate_core::base::thresholds::Threshold;

use super::pull::Pull;
use super::{CallMetadata, UnaryResponse};
use crate::client::ClientPort;
use crate::client::trace::RequestTrace;
use crate::concurrency::timer::with_timeout;
use crate::http::{BodyError, BodyStream};
use crate::platform::Platform;

/// A response with keys is encoded at once up to this cost. It fits in the smallest usual window.
const MAX_WHOLE_COST: usize = 64 << 10;

pub(super) enum UnaryBody<P: Platform> {
    Whole(Bytes),
    Pulled(Box<PulledBody<P>>),
}

pub(super) struct PulledBody<P: Platform> {
    pub(super) pull: Pull<P>,
    /// The memory of the sorts, and of the request.
    reservations: Vec<Reservation>,
    pub(super) trailers: Option<HeaderMap>,
}

impl<P: Platform> ClientPort<P> {
    pub(super) async fn unary_body(
        &self,
        response: UnaryResponse,
        format: MessageFormat,
        metadata: &CallMetadata,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<UnaryBody<P>, Status> {
        let response = match response {
            UnaryResponse::Complete(response) => response,
            UnaryResponse::Sliced(read) => {
                let is_write = read.is_write();
                let body = Box::pin(self.begin_read(read, format, metadata, trace)).await;
                return body.map_err(|cause| if is_write { after_write(&cause) } else { cause });
            }
        };
        let (thresholds, account) = (&self.shared.thresholds, &metadata.account);
        let bytes = cost::encoding(&response);
        if !thresholds.is_exceeded(Threshold::SmallResponseBytes, bytes) {
            return encode(&response, format).map(UnaryBody::Whole);
        }
        if has_keys(&response) {
            if bytes <= self.allowance(account).min(MAX_WHOLE_COST) {
                return encode(&response, format).map(UnaryBody::Whole);
            }
            let pull = Pull::new(
                self,
                metadata.client,
                account,
                PulledResponse::of_message(response, format)?,
            );
            return Ok(pulled(pull, Vec::new()));
        }
        let _reservation = account.responses().reserve(bytes)?;
        if thresholds.is_exceeded(Threshold::InlineEncodingBytes, bytes) {
            let scan = self.scan(metadata.client, move || encode(&response, format));
            return scan.await?.0.map(UnaryBody::Whole);
        }
        encode(&response, format).map(UnaryBody::Whole)
    }

    /// Prepares a read, one slice in each turn. Dropping the future stops it.
    async fn begin_read(
        &self,
        mut read: Box<SlicedRead>,
        format: MessageFormat,
        metadata: &CallMetadata,
        trace: &mut RequestTrace<'_, P>,
    ) -> Result<UnaryBody<P>, Status> {
        let mut memory = metadata.account.responses().charge(0);
        loop {
            let ((is_ready, rest), waited) =
                self.scan(metadata.client, move || (read.prepare(), read)).await?;
            trace.update(|record| record.throttled += waited);
            read = rest;
            let (is_ready, needed) = (is_ready?, read.sort_bytes());
            if !grow_sort_memory(&mut memory, needed)? {
                // Sorts that kept their memory while they wait could wait for each other.
                read.restart();
                let _throttled = trace.throttled();
                let reserving = memory.account().reserve_in_turn(2 * needed);
                let reserved =
                    with_timeout(&self.platform, self.shared.resources.send_timeout, reserving)
                        .await;
                memory = reserved.ok_or_else(out_of_memory)?;
            } else if is_ready {
                memory.set(needed);
                break;
            }
        }
        self.shared.metrics.registry.keys.ranges.inc_by(read.head().ranges());
        let mut pull = Pull::new(
            self,
            metadata.client,
            &metadata.account,
            PulledResponse::of_read(*read, format)?,
        );
        // Most responses have one batch. Reading it now lets the head report its length or its error.
        poll_fn(|cx| pull.poll_scan(cx)).await?;
        Ok(pulled(pull, vec![memory]))
    }
}

/// Returns whether `memory` covers the `needed` bytes now. Otherwise it is empty.
///
/// # Errors
/// They can never fit.
fn grow_sort_memory(memory: &mut Reservation, needed: usize) -> Result<bool, Status> {
    if needed <= memory.bytes().max(memory.account().allowance()) {
        memory.set(needed.max(memory.bytes()));
        return Ok(true);
    }
    *memory = memory.account().pins().charge(0);
    if memory.account().fits(needed) {
        memory.charge(needed);
    } else if needed > memory.account().share() {
        memory.grow(needed)?;
    }
    Ok(memory.bytes() > 0)
}

fn out_of_memory() -> Status {
    let text = "etcdserver: the client memory budget is exhausted; retry, or raise \
        -max-client-memory-bytes";
    Status::new(GrpcCode::Unavailable, text)
}

/// The client must not take the failure of a response for that of its write.
fn after_write(cause: &Status) -> Status {
    if cause.code == GrpcCode::Unavailable {
        return lost_response();
    }
    Status::new(cause.code, format!("{}: {}", lost_response().message, cause.message))
}

fn pulled<P: Platform>(pull: Pull<P>, reservations: Vec<Reservation>) -> UnaryBody<P> {
    UnaryBody::Pulled(Box::new(PulledBody { pull, reservations, trailers: None }))
}

fn encode(response: &RpcResponse, format: MessageFormat) -> Result<Bytes, Status> {
    if format != MessageFormat::Grpc {
        return Ok(response.to_json());
    }
    let mut frame = BytesMut::new();
    response.write_frame(&mut frame)?;
    Ok(frame.freeze())
}

impl<P: Platform> PulledBody<P> {
    /// Keeps the memory of the request, which covers the state of each operation. That of a large
    /// message is returned, because other requests wait for it.
    pub(super) fn keep_request(&mut self, operations: Option<Reservation>) {
        self.reservations.extend(operations);
    }
}

impl<P: Platform> BodyStream for PulledBody<P> {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        room: usize,
    ) -> Poll<Option<Result<Bytes, BodyError>>> {
        let mut chunk = BytesMut::new();
        let has_pulled = ready!(self.pull.poll_into(cx, room, &mut chunk))
            .map_err(|_| BodyError::truncated())?;
        Poll::Ready(has_pulled.then(|| Ok(chunk.freeze())))
    }

    fn check_budget(&mut self) -> Result<(), BodyError> {
        self.pull.park()
    }

    fn trailers(&mut self) -> Option<HeaderMap> {
        self.trailers.take()
    }
}
