//! The careless client. The member may delay it, but fails it only at a stated limit.

use std::future::pending;

use quorate_core::api::v3::{RpcError, RpcMethod, RpcRequest};
use quorate_shell::Platform as _;
use tokio::io::AsyncWriteExt as _;

use super::super::MS;
use super::super::http::{CONNECT_TIMEOUT, client_endpoint};
use super::super::platform::SimPlatform;
use super::client::{Call, Client, Verdict};
use super::load::{Load, ROUND_INTERVAL, ROUNDS, Reader, Shape};
use crate::environment::members::host_name;

/// Longer than `-send-timeout`.
const STALL_TIME: u64 = 70_000 * MS;

/// After this time, the client gives up all calls but its watches.
const DURATION: u64 = ROUNDS as u64 * ROUND_INTERVAL;

/// How long a client that hangs up waits for each response, and how often it tries.
const PATIENCE: u64 = 5 * MS;
const ATTEMPTS: usize = 4;

pub(super) async fn run(platform: &SimPlatform, token: Option<String>, load: Load) -> Verdict {
    let mut clients = Vec::new();
    for _ in 0..load.connections {
        clients.push(Client::connect(platform, token.clone()).await?);
    }
    let spawn = |client| platform.spawner.spawn(run_call(client, load));
    let calls: Vec<_> = clients.into_iter().cycle().take(load.calls).map(spawn).collect();
    for call in calls {
        let verdict = call.await.expect("no task is canceled");
        verdict.map_err(|error| format!("the careless client fails: {error}"))?;
    }
    Ok(())
}

async fn run_call(client: Client, load: Load) -> Verdict {
    let request = load.request();
    if let (Some(events), Reader::Reads | Reader::Stalls) = (load.events(), load.reader) {
        let mut call = client.start(&request).await?;
        client.sleep(if load.reader == Reader::Stalls { STALL_TIME } else { 0 }).await;
        return tokio::select! {
            biased;
            verdict = call.receive_events(events) => verdict,
            () = client.sleep(STALL_TIME) => Err("its events do not arrive".to_owned()),
        };
    }
    tokio::select! {
        biased;
        verdict = misbehave(&client, &request, load) => verdict,
        () = client.sleep(DURATION) => Ok(()),
    }
}

async fn misbehave(client: &Client, request: &RpcRequest, load: Load) -> Verdict {
    match (load.reader, gateway_path(request.method())) {
        (Reader::Reads, _) => loop {
            match read_all(start(client, request, load).await?).await {
                Err(error) if !is_stated_limit(&error, load) => return Err(error),
                _ if load.shape != Shape::Overwrite => return Ok(()),
                _ => {}
            }
        },
        (Reader::HangsUp, _) => {
            for _ in 0..ATTEMPTS {
                // The member closes a connection that cancels very many calls.
                let _call = start(client, request, load).await;
                client.sleep(PATIENCE).await;
            }
            Ok(())
        }
        (Reader::StallsSocket, Some(path)) => {
            let to = client_endpoint(host_name(0));
            let socket = client.platform.connect(&to, CONNECT_TIMEOUT).await;
            let mut socket = socket.map_err(|error| error.to_string())?;
            let body = request.to_json();
            let token = client.token.as_ref().map(|it| format!("Authorization: {it}\r\n"));
            let (token, len) = (token.unwrap_or_default(), body.len());
            let head = format!(
                "POST /v3/{path} HTTP/1.1\r\nHost: a\r\n{token}Content-Length: {len}\r\n\r\n"
            );
            let sent = socket.write_all(&[head.as_bytes(), &body].concat()).await;
            sent.map_err(|error| error.to_string())?;
            pending().await
        }
        (Reader::Stalls | Reader::StallsSocket, _) => {
            let _call = start(client, request, load).await?;
            pending().await
        }
    }
}

async fn start(client: &Client, request: &RpcRequest, load: Load) -> Verdict<Call> {
    let mut call = client.start(request).await?;
    if load.shape == Shape::FilteredCatchUp {
        for _ in 1..load.repeats {
            call.send(request).await;
        }
    }
    Ok(call)
}

async fn read_all(mut call: Call) -> Verdict {
    while call.next().await?.is_some() {}
    Ok(())
}

/// Only these writes can take longer than the request timeout together, or exceed the limit on work.
fn is_stated_limit(error: &str, load: Load) -> bool {
    load.shape == Shape::ComparingWrite
        && (error == RpcError::TimedOut.text()
            || load.repeats > 4 && error.contains("visits too many keys"))
}

const fn gateway_path(method: RpcMethod) -> Option<&'static str> {
    match method {
        RpcMethod::Range => Some("kv/range"),
        RpcMethod::Put => Some("kv/put"),
        RpcMethod::Txn => Some("kv/txn"),
        RpcMethod::Watch => Some("watch"),
        _ => None,
    }
}
