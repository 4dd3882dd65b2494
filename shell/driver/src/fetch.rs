//! Fetches answers that are too long to keep in memory, for programs that call a member.

use std::future::Future;
use std::time::Duration;

use quorate_core::base::http::{Call, CallResponse};

use crate::outbound::send;
use crate::platform::Platform;
use crate::shutdown::TaskGroup;

/// The result of a call.
#[derive(Debug)]
pub enum FetchResult<E> {
    /// All of the body was taken.
    Whole,
    /// The status was not 200.
    Refused(CallResponse),
    /// `on_chunk` has returned this error.
    Stopped(E),
    /// There was no answer, or it broke off; in words.
    Broken(String),
}

/// Makes a call, and passes the body of an answer with status 200 to `on_chunk` as it comes. The
/// timeout of the call limits how long the other end may be silent.
pub async fn fetch<P: Platform, E>(
    platform: &P,
    call: &Call,
    mut on_chunk: impl FnMut(&[u8]) -> Result<(), E>,
) -> FetchResult<E> {
    let (tasks, _shutdown) = TaskGroup::new();
    let timeout = call.timeout;
    let mut pending = match with_timeout(platform, timeout, send(platform, &tasks, call)).await {
        Ok(Ok(pending)) => pending,
        Ok(Err(cause)) | Err(cause) => return FetchResult::Broken(cause),
    };
    if pending.head().status != 200 {
        return match with_timeout(platform, timeout, pending.collect()).await {
            Ok(Ok(response)) => FetchResult::Refused(response),
            Ok(Err(cause)) | Err(cause) => FetchResult::Broken(cause),
        };
    }
    loop {
        match with_timeout(platform, timeout, pending.next_chunk()).await {
            Ok(None) => return FetchResult::Whole,
            Ok(Some(Ok(bytes))) => {
                if let Err(error) = on_chunk(&bytes) {
                    return FetchResult::Stopped(error);
                }
            }
            Ok(Some(Err(cause))) | Err(cause) => return FetchResult::Broken(cause),
        }
    }
}

async fn with_timeout<P: Platform, T>(
    platform: &P,
    timeout: Duration,
    future: impl Future<Output = T>,
) -> Result<T, String> {
    tokio::select! {
        biased;
        output = future => Ok(output),
        () = platform.sleep(timeout) => Err(format!("no data arrived within {timeout:?}")),
    }
}
