//! Tests the links between members, and the peer port.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::script::{RunningNode, Script, client_port, peer_port, start};
use crate::testing::Network;

/// The script for member 1 or 2 of a two-member cluster.
fn pair(number: u16) -> Script {
    Script { member_id: number, peers: vec![3 - number], ..Script::default() }
}

async fn connected_pair() -> (Network, RunningNode, RunningNode) {
    let network = Network::default();
    let one = start(&network, pair(1));
    let two = start(&network, pair(2));
    one.inputs.wait("link 2 Connected", 2).await;
    two.inputs.wait("link 1 Connected", 2).await;
    (network, one, two)
}

/// The terms of the received messages of one kind, in order.
fn received_terms(running: &RunningNode, kind: &str) -> Vec<u64> {
    let inputs = running.inputs.all();
    let of_kind = inputs.iter().filter_map(|line| line.strip_prefix(kind));
    of_kind.map(|rest| rest.trim().split(' ').next().unwrap().parse().unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn stream_messages_arrive_once_and_in_order() {
    let (_network, one, two) = connected_pair().await;
    let mut client = one.platform.dial(client_port(1)).await;
    // This write makes the scripted node send 3000 messages of each kind to its peer.
    let put = "PUT /v2/keys/send?value=3000 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    client.write_all(put.as_bytes()).await.unwrap();
    two.inputs.wait("message 3000 from 1", 1).await;
    two.inputs.wait("append 3000 from 1", 1).await;
    let expected: Vec<u64> = (1..=3000).collect();
    assert_eq!(received_terms(&two, "message"), expected);
    assert_eq!(received_terms(&two, "append"), expected);
    assert_eq!(one.inputs.count("link 2 Unreachable"), 0);
}

#[tokio::test(start_paused = true)]
async fn idle_links_stay_connected() {
    let (_network, one, two) = connected_pair().await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(one.inputs.count("link 2 Connected"), 2);
    assert_eq!(two.inputs.count("link 1 Connected"), 2);
}

#[tokio::test(start_paused = true)]
async fn restarted_member_is_reconnected() {
    let (network, one, two) = connected_pair().await;
    two.stopper.stop();
    two.task.await.unwrap();
    network.close(peer_port(2));
    network.close(client_port(2));
    one.inputs.wait("link 2 Unreachable", 1).await;
    start(&network, pair(2));
    one.inputs.wait("link 2 Connected", 4).await;
}

#[tokio::test(start_paused = true)]
async fn each_lost_message_reports_the_peer_unreachable() {
    let network = Network::default();
    let one = start(&network, Script { initial_messages: 100, ..pair(1) });
    // Of the 200 messages, those that overflow the pipeline's queue are dropped at once. The rest
    // are lost when their requests fail.
    one.inputs.wait("link 2 Unreachable", 200).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(one.inputs.count("link 2 Unreachable"), 200);
    assert_eq!(one.inputs.count("link 2 Connected"), 0);
}

#[tokio::test(start_paused = true)]
async fn pipeline_carries_messages_without_a_stream() {
    let network = Network::default();
    let two = start(&network, pair(2));
    two.inputs.wait("listening Ok", 1).await;
    let one = start(&network, Script { initial_messages: 20, ..pair(1) });
    // The peer's first URL has no listener, so the workers continue at the next.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(one.inputs.count("link 2 Unreachable"), 0);
    assert_eq!(two.inputs.count("message") + two.inputs.count("append"), 40);
}

#[tokio::test(start_paused = true)]
async fn unknown_peer_gets_responses_through_the_pipeline() {
    let network = Network::default();
    let newcomer = start(&network, Script { member_id: 3, echo: true, ..Script::default() });
    newcomer.inputs.wait("listening Ok", 1).await;
    let one = start(&network, Script { peers: vec![3], initial_messages: 20, ..pair(1) });
    let delivered = 40;
    one.inputs.wait("listening Ok", 1).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(newcomer.inputs.count("message") + newcomer.inputs.count("append"), delivered);
    assert_eq!(one.inputs.count("message") + one.inputs.count("append"), delivered);
    assert_eq!(one.inputs.count("link 3 Connected"), 0, "an unknown peer gets no streams");
}

#[tokio::test(start_paused = true)]
async fn peer_port_serves_queries_and_refuses_invalid_raft_requests() {
    let network = Network::default();
    let one = start(&network, pair(1));
    one.inputs.wait("listening Ok", 1).await;
    for (request, status, body) in [
        ("GET /version", "200 OK", "\"etcdserver\":"),
        ("GET /members", "200 OK", "\"peerURLs\":[\"http://node:1001\"]"),
        ("GET /raft/probing", "200 OK", "{\"OK\":true,\"Now\":\"1970-01-01T00:00:"),
        ("GET /else", "404 Not Found", "404 page not found\n"),
        ("POST /raft", "412 Precondition Failed", "incompatible version\n"),
        ("GET /raft", "405 Method Not Allowed", "Method Not Allowed\n"),
        ("GET /raft/stream/message/2", "412 Precondition Failed", "incompatible version\n"),
    ] {
        let mut stream = one.platform.dial(peer_port(1)).await;
        let head = format!("{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with(&format!("HTTP/1.1 {status}\r\n")), "{request}: {response}");
        assert!(response.contains(body), "{request}: {response}");
    }
    assert_eq!(one.inputs.count("message"), 0);
}
