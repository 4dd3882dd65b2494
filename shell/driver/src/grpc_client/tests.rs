//! Tests the gRPC client against a scripted HTTP/2 server.

use h2::RecvStream;
use h2::server::SendResponse;
use hyper::{HeaderMap, Response};
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;

use super::*;
use crate::platform::Listener as _;
use crate::testing::{MemoryPlatform, Network};

const SECOND: Duration = Duration::from_secs(1);

/// The number of messages that `/flood` sends, each in a frame of its own.
const FLOOD_MESSAGES: usize = 30_000;

/// Connects to a server that runs [`respond`], or to one that never reads.
async fn channel(responds: bool) -> GrpcChannel {
    let platform = MemoryPlatform::new(Network::default());
    let url = Url::parse("http://node:1").unwrap();
    let mut listener = platform.bind(&url, TlsRole::Client).await.unwrap().remove(0);
    tokio::spawn(async move {
        let stream = listener.accept().await.unwrap().0;
        if !responds {
            return std::future::pending().await;
        }
        let mut connection = h2::server::handshake(stream).await.unwrap();
        while let Some(Ok((request, response))) = connection.accept().await {
            tokio::spawn(respond(request, response));
        }
    });
    let options =
        ChannelOptions { keepalive: Some((SECOND, SECOND)), ..ChannelOptions::new(SECOND) };
    GrpcChannel::connect(&platform, &Endpoint::of(&url, TlsRole::Client), &options).await.unwrap()
}

async fn respond(mut request: Request<RecvStream>, mut response: SendResponse<Bytes>) {
    let path = request.uri().path().to_owned();
    let head = match path.as_str() {
        "/refuse" => return response.send_reset(h2::Reason::REFUSED_STREAM),
        "/missing" => Response::builder().status(404),
        "/fail" => {
            Response::builder().header("grpc-status", 7).header("grpc-message", "na%C3%AFve")
        }
        _ => Response::builder(),
    };
    let mut body = response.send_response(head.body(()).unwrap(), false).unwrap();
    while let Some(Ok(chunk)) = request.body_mut().data().await {
        let _ = request.body_mut().flow_control().release_capacity(chunk.len());
        let copies = if path == "/flood" && !chunk.is_empty() { FLOOD_MESSAGES } else { 1 };
        let chunk = if path == "/truncate" { chunk.slice(..chunk.len().min(6)) } else { chunk };
        for _ in 0..copies {
            let _ = body.send_data(chunk.clone(), false);
        }
    }
    let status = ("grpc-status".parse().unwrap(), 0.into());
    let _ = body.send_trailers(HeaderMap::from_iter([status]));
}

#[tokio::test(start_paused = true)]
async fn message_larger_than_the_windows_is_echoed() {
    let message = Bytes::from(vec![7; 3 << 20]);
    let echoed = channel(true).await.unary("/echo", &[], message.clone()).await;
    assert!(echoed == Ok(message));
}

#[tokio::test(start_paused = true)]
async fn errors_say_whether_a_call_may_be_repeated() {
    let channel = channel(true).await;
    let error = async |path| channel.unary(path, &[], "abc".into()).await.unwrap_err();
    assert_eq!(error("/fail").await, GrpcError::Status { code: 7, message: "naïve".into() });
    assert!(matches!(error("/refuse").await, GrpcError::Unsent(_)));
    assert_eq!(error("/truncate").await, GrpcError::Broken("unexpected EOF".into()));
    assert_eq!(error("/missing").await.to_string(), "the response is not gRPC: HTTP 404 Not Found");
    let invalid = channel.unary("/echo", &[("token", "a\nb")], Bytes::new()).await;
    assert!(matches!(invalid, Err(GrpcError::Unsent(_))));
}

#[tokio::test(start_paused = true)]
async fn stalled_reader_keeps_its_small_messages_and_blocks_no_other_call() {
    let channel = channel(true).await;
    let (mut sender, mut receiver) = channel.call("/flood", &[]).await.unwrap();
    sender.send("x".into()).await;
    sender.finish();
    tokio::time::sleep(10 * SECOND).await;
    assert_eq!(channel.unary("/echo", &[], "y".into()).await, Ok("y".into()));
    let mut count = 0;
    while receiver.receive().await.unwrap().is_some() {
        count += 1;
    }
    assert_eq!(count, FLOOD_MESSAGES);
}

#[tokio::test(start_paused = true)]
async fn call_fails_when_the_server_misses_a_ping() {
    let channel = channel(false).await;
    let failed = channel.unary("/echo", &[], Bytes::new()).await;
    assert!(matches!(failed, Err(GrpcError::Broken(_))), "{failed:?}");
    let failed = channel.unary("/echo", &[], Bytes::new()).await;
    assert!(matches!(failed, Err(GrpcError::Unsent(_))), "{failed:?}");
}
