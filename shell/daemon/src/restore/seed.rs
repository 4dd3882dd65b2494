//! `quorate restore -seed`: makes the calls by which the core decides whether to restore.

use std::io::Write as _;
use std::ops::ControlFlow;
use std::thread;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::http::head::head_len;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::interface::ListenError;
use quorate_core::tools::backup::{Seed, SeedCaller, SeedStep};
use quorate_shell::{
    FetchResult, FileOps as _, Listener, PendingConnection, Platform as _, fetch_with_head,
};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::OPERATION;
use crate::console;
use crate::new_dir::discard_staging;
use crate::platform::{DataDir, TokioPlatform};
use crate::threads::runtime;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The limits for reading one request's head. A member sends a short one at once.
const MAX_HEAD_BYTES: u64 = 64 << 10;
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Continues with the `-initial-cluster` to restore, or breaks with the reason to restore nothing.
pub(super) fn decide(
    config: &Config,
    listen_urls: Option<&str>,
) -> Result<ControlFlow<String, String>, Refusal> {
    // The command is retried without an operator, who could delete what a killed run has left.
    discard_staging(&config.data_dir, OPERATION)?;
    let mut dir = DataDir::new(config.data_dir.as_str().into());
    if Seed::has_data(|path| dir.list(path)) {
        return Ok(ControlFlow::Break(format!("{} is not empty", config.data_dir)));
    }
    let (mut seed, runtime) = (Seed::new(config, listen_urls)?, runtime()?);
    let platform = TokioPlatform::new(runtime.handle().clone(), config, None);
    let mut reported = String::new();
    loop {
        let listen = |urls: &[Url]| runtime.block_on(listen(&platform, urls));
        match seed.step(|call| runtime.block_on(get(&platform, call)), listen) {
            SeedStep::Restore(list) => return Ok(ControlFlow::Continue(list)),
            SeedStep::Skip(reason) => return Ok(ControlFlow::Break(reason)),
            SeedStep::Wait(causes) if causes == reported => {}
            SeedStep::Wait(causes) => {
                console::message(&format!(
                    "waiting until all initial members say that they are empty: {causes}"
                ));
                reported = causes;
            }
        }
        thread::sleep(POLL_INTERVAL);
    }
}

async fn get(platform: &TokioPlatform, call: &Call) -> Result<CallResponse, String> {
    let (mut head, mut body) = (Err("no response".to_owned()), Vec::new());
    match fetch_with_head(platform, call, |it| head = Ok(it), |it| body.write_all(it)).await {
        FetchResult::Whole => Ok(CallResponse { body: body.into(), ..head? }),
        FetchResult::Refused(response) => Ok(response),
        FetchResult::Stopped(cause) => Err(cause.to_string()),
        FetchResult::Broken(cause) => Err(cause),
    }
}

/// Returns the first caller that has data.
async fn listen(platform: &TokioPlatform, urls: &[Url]) -> Result<Option<SeedCaller>, String> {
    let mut listeners = Vec::new();
    for url in urls {
        listeners.extend(platform.bind(url, TlsRole::Peer).await.map_err(|error| {
            let (ListenError::Address(cause)
            | ListenError::Overlap(cause)
            | ListenError::Certificate(cause)) = error;
            cause
        })?);
    }
    let (found, mut callers) = mpsc::channel(1);
    let mut ports = JoinSet::new();
    for listener in listeners {
        ports.spawn(accept(listener, found.clone()));
    }
    let caller = timeout(Seed::LISTEN_TIME, callers.recv()).await.ok().flatten();
    // The ports must be free for the next attempt.
    ports.shutdown().await;
    Ok(caller)
}

async fn accept(
    mut listener: impl Listener<Pending: PendingConnection<Stream: AsyncRead + Unpin + Send>>,
    found: mpsc::Sender<SeedCaller>,
) {
    loop {
        let Ok(connection) = listener.accept().await else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        let found = found.clone();
        tokio::spawn(async move {
            let head = timeout(HEAD_TIMEOUT, read_head(connection)).await.ok().flatten();
            if let Some(caller) = head.and_then(|head| SeedCaller::parse(&head)) {
                let _ = found.try_send(caller);
            }
        });
    }
}

async fn read_head(
    connection: impl PendingConnection<Stream: AsyncRead + Unpin>,
) -> Option<Vec<u8>> {
    let mut stream = connection.establish().await.ok()?.0.take(MAX_HEAD_BYTES);
    let mut bytes = Vec::new();
    loop {
        let searched = bytes.len();
        if stream.read_buf(&mut bytes).await.ok()? == 0 {
            return None;
        }
        if let Some(len) = head_len(&bytes, searched) {
            bytes.truncate(len);
            return Some(bytes);
        }
    }
}
