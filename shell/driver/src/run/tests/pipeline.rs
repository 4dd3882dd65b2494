//! Tests which messages the pipeline resends when a reused connection breaks, and which it drops when full.

use std::io;
use std::time::Duration;

use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::Url;
use quorate_core::peer::message::{PeerFrame, decode_message};
use quorate_core::raft::{Body, Message};
use tokio::io::{
    AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream,
};
use tokio::sync::mpsc;

use super::script::{Script, client_port, peer_port, start};
use crate::platform::{Listener as _, Platform as _};
use crate::testing::{MemoryPlatform, Network};

/// A posted message, and whether the connection broke instead of responding.
type Arrival = (Message, bool);

/// Reads a posted message. Fails for any other request.
async fn read_message(stream: &mut BufReader<DuplexStream>) -> io::Result<Message> {
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let len = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; len.ok_or(io::ErrorKind::InvalidData)?];
    stream.read_exact(&mut body).await?;
    match decode_message(body.into()) {
        Ok(PeerFrame::Message(message)) => Ok(message),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Confirms the first message of a connection, and closes it after the second has arrived.
async fn serve(stream: DuplexStream, arrivals: mpsc::UnboundedSender<Arrival>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    arrivals.send((read_message(&mut stream).await?, false)).unwrap();
    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
    arrivals.send((read_message(&mut stream).await?, true)).unwrap();
    Ok(())
}

/// Confirms every message.
async fn confirm(stream: DuplexStream, arrivals: mpsc::UnboundedSender<Arrival>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        arrivals.send((read_message(&mut stream).await?, false)).unwrap();
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
    }
}

/// Listens as peer 2, and attaches no stream.
async fn start_peer<F: Future<Output = io::Result<()>> + Send + 'static>(
    network: &Network,
    serve: fn(DuplexStream, mpsc::UnboundedSender<Arrival>) -> F,
) -> mpsc::UnboundedReceiver<Arrival> {
    let (sender, receiver) = mpsc::unbounded_channel();
    // The scripted node has two URLs for its peer.
    for port in [9, peer_port(2)] {
        let url = Url::parse(&format!("http://node:{port}")).unwrap();
        let platform = MemoryPlatform::new(network.clone());
        let mut listener = platform.bind(&url, TlsRole::Peer).await.unwrap().remove(0);
        let sender = sender.clone();
        tokio::spawn(async move {
            while let Ok(connection) = listener.accept().await {
                tokio::spawn(serve(connection.0, sender.clone()));
            }
        });
    }
    receiver
}

/// A proposal has no identity in Raft, so the leader would append both copies.
#[tokio::test(start_paused = true)]
async fn broken_connection_resends_appends_but_no_proposal() {
    let network = Network::default();
    let mut receiver = start_peer(&network, serve).await;
    let script = Script { member_id: 1, peers: vec![2], ..Script::default() };
    let _node = start(&network, Script { initial_messages: 20, proposes: true, ..script });
    // Time is paused, so it advances only once the pipeline is idle.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let arrivals: Vec<Arrival> = std::iter::from_fn(|| receiver.try_recv().ok()).collect();
    let max_copies = |is_proposal: bool| {
        let unconfirmed = arrivals.iter().filter(|(message, broke)| {
            *broke && matches!(message.body, Body::Propose { .. }) == is_proposal
        });
        unconfirmed.map(|(sent, _)| arrivals.iter().filter(|(m, _)| m == sent).count()).max()
    };
    assert_eq!(max_copies(false), Some(2), "{arrivals:?}");
    assert_eq!(max_copies(true), Some(1), "{arrivals:?}");
}

#[tokio::test(start_paused = true)]
async fn other_messages_crowd_out_no_proposal_after_a_pause() {
    let network = Network::default();
    let mut receiver = start_peer(&network, confirm).await;
    let script = Script { member_id: 1, peers: vec![2], ..Script::default() };
    let node = start(&network, Script { initial_messages: 1, proposes: true, ..script });
    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut client = node.platform.dial(client_port(1)).await;
    let put = "PUT /v2/keys/send?value=1000 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    client.write_all(put.as_bytes()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (proposals, appends): (Vec<_>, Vec<_>) = std::iter::from_fn(|| receiver.try_recv().ok())
        .partition(|(message, _)| matches!(message.body, Body::Propose { .. }));
    assert_eq!(proposals.len(), 1 + 1000);
    assert!((2..=1 + 64).contains(&appends.len()), "{} appends", appends.len());
}
