//! Streams large HTTP responses, such as backups, for tools that call a member.

use quorate_core::base::http::{Call, CallResponse};

use crate::concurrency::timer::with_timeout;
use crate::outbound::send;
use crate::platform::Platform;
use crate::shutdown::TaskGroup;

/// The result of [`fetch`].
#[derive(Debug)]
pub enum FetchResult<E> {
    /// The whole body was passed to `on_chunk`.
    Whole,
    /// The status was not 200.
    Refused(CallResponse),
    /// `on_chunk` returned this error.
    Stopped(E),
    /// No response arrived, or it was cut off. The string describes the cause.
    Broken(String),
}

/// Makes a call and, if the status is 200, passes the body to `on_chunk` as it arrives. The call's
/// timeout limits how long the server may be silent.
pub async fn fetch<P: Platform, E>(
    platform: &P,
    call: &Call,
    on_chunk: impl FnMut(&[u8]) -> Result<(), E>,
) -> FetchResult<E> {
    fetch_with_head(platform, call, drop, on_chunk).await
}

/// Like [`fetch`], but passes the response without its body to `on_head` before the first chunk.
pub async fn fetch_with_head<P: Platform, E>(
    platform: &P,
    call: &Call,
    on_head: impl FnOnce(CallResponse),
    mut on_chunk: impl FnMut(&[u8]) -> Result<(), E>,
) -> FetchResult<E> {
    let (tasks, _shutdown) = TaskGroup::new();
    let timeout = call.timeout;
    let timed_out = || FetchResult::Broken(format!("no data arrived within {timeout:?}"));
    let mut pending = match with_timeout(platform, timeout, send(platform, &tasks, call)).await {
        Some(Ok(pending)) => pending,
        Some(Err(cause)) => return FetchResult::Broken(cause.message),
        None => return timed_out(),
    };
    if pending.head().status != 200 {
        return match with_timeout(platform, timeout, pending.collect()).await {
            Some(Ok(response)) => FetchResult::Refused(response),
            Some(Err(cause)) => FetchResult::Broken(cause),
            None => timed_out(),
        };
    }
    on_head(pending.head());
    loop {
        match with_timeout(platform, timeout, pending.next_chunk()).await {
            Some(None) => return FetchResult::Whole,
            Some(Some(Ok(bytes))) => {
                if let Err(error) = on_chunk(&bytes) {
                    return FetchResult::Stopped(error);
                }
            }
            Some(Some(Err(cause))) => return FetchResult::Broken(cause),
            None => return timed_out(),
        }
    }
}
