//! Executes the steps of a v3 call that need no node, as the driver does.

use bytes::BytesMut;
use quorate_core::api::v3::call::{CallContext, CallStep, Continuation};
use quorate_core::api::v3::frame::FrameReader;
use quorate_core::api::v3::pull::{MessageFormat, PulledResponse, SlicedRead};
use quorate_core::api::v3::{RpcMethod, RpcResponse, Status};
use quorate_core::base::time::Now;
use quorate_core::interface::Request;

use crate::environment::etcd::fake_hash;
use crate::environment::members::ROOT_HASH;
use crate::environment::requests::v3::PASSWORDS;
use crate::rng::SimRng;

/// How far a call gets without the node.
pub(super) enum CallProgress {
    Done(Result<RpcResponse, Status>),
    /// The call needs the node's response to this request.
    Ask(Request, Continuation),
    /// The call waits until a key changes.
    Wait(Continuation),
}

/// Runs a call from `step` on, until it completes or has to wait. `rng` is for new tokens.
pub(super) fn run_steps(
    mut step: CallStep,
    context: CallContext<'_>,
    now: Now,
    rng: &mut SimRng,
) -> CallProgress {
    loop {
        step = match step {
            CallStep::Done(result) => return CallProgress::Done(result),
            CallStep::List(read) => return CallProgress::Done(pull_response(*read)),
            CallStep::Ask(_, next) if next.is_scan() => next.scanned(context),
            CallStep::Ask(request, next) => return CallProgress::Ask(Request::V3(request), next),
            CallStep::Change(change, next) => {
                return CallProgress::Ask(Request::Members(change), next);
            }
            CallStep::Wait(_, next) => return CallProgress::Wait(next),
            CallStep::Compute(task, next) => next.computed(task.run(), context),
            CallStep::Hash(new, next) => next.hashed(&fake_hash(&new.password), context),
            CallStep::Verify(claim, next) => {
                let is_valid = claim.hash == fake_hash(&claim.password)
                    || claim.hash == *ROOT_HASH && claim.password == PASSWORDS[0];
                next.verified(is_valid, rng.seed(), now, context)
            }
            CallStep::Sign(..) => unreachable!("no simulated member issues JWTs"),
        };
    }
}

/// The memory for one batch of a response. This is small, so that short responses have several.
const ALLOWANCE_BYTES: usize = 4096;

/// Reads and encodes a response in slices as the driver does, and decodes it as a client does.
fn pull_response(mut read: SlicedRead) -> Result<RpcResponse, Status> {
    while !read.prepare()? {}
    let method = match read.head() {
        RpcResponse::Range(_) => RpcMethod::Range,
        RpcResponse::Txn(_) => RpcMethod::Txn,
        RpcResponse::DeleteRange(_) => RpcMethod::DeleteRange,
        RpcResponse::Leader(_) => RpcMethod::Leader,
        other => unreachable!("{other:?} has no keys"),
    };
    let mut response = PulledResponse::of_read(read, MessageFormat::Grpc)?;
    let (len, mut frame) = (response.unsent(), BytesMut::new());
    while !response.is_done() {
        if !response.pull(ALLOWANCE_BYTES, &mut frame) {
            response.scan(ALLOWANCE_BYTES, |_| true)?;
        }
    }
    assert_eq!(Some(frame.len()), len, "a response announces its length");
    let message =
        FrameReader::new(usize::MAX).read(&mut frame.freeze())?.expect("the frame is complete");
    RpcResponse::decode(method, message)
}
