//! The baseline's replication: each member sends its clients' writes to its peers, in batches.
//!
//! A write completes when the member and one peer have synced it. There is no leader, no forwarding
//! and no order, so every consensus protocol does more work.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::{BatchQueue, CommitBatch, GroupCommit};

const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The clients of the batches that no peer has acknowledged, by the number of the batch.
type Unacknowledged = RefCell<VecDeque<(u64, Vec<oneshot::Sender<()>>)>>;

/// Sends each batch to all peers, without waiting for the acknowledgement of the batch before it.
pub(super) async fn send_batches(queue: Rc<BatchQueue>, peer_ports: Vec<u16>) -> io::Result<()> {
    let unacknowledged = Rc::new(Unacknowledged::default());
    let mut peers = Vec::new();
    for port in peer_ports {
        let (acks, peer) = connect(port).await?.into_split();
        spawn_local(receive_acks(acks, unacknowledged.clone()));
        peers.push(peer);
    }
    for number in 0.. {
        let CommitBatch { bytes, clients } = queue.take().await;
        unacknowledged.borrow_mut().push_back((number, clients));
        let frame = [&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat();
        for peer in &mut peers {
            peer.write_all(&frame).await?;
        }
    }
    Ok(())
}

/// Waits until a peer has started.
async fn connect(port: u16) -> io::Result<TcpStream> {
    loop {
        match TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await {
            Ok(stream) => return stream.set_nodelay(true).map(|()| stream),
            Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}

/// A peer acknowledges each batch with one byte.
async fn receive_acks(acks: OwnedReadHalf, unacknowledged: Rc<Unacknowledged>) -> io::Result<()> {
    let mut acks = BufReader::new(acks);
    for number in 0.. {
        acks.read_u8().await?;
        let batch = unacknowledged.borrow_mut().pop_front_if(|(oldest, _)| *oldest == number);
        for client in batch.into_iter().flat_map(|(_, clients)| clients) {
            // The client may have gone.
            let _ = client.send(());
        }
    }
    Ok(())
}

/// Accepts the connections of the peers.
pub(super) async fn serve(listener: TcpListener, commits: Rc<GroupCommit>) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        spawn_local(serve_peer(stream, commits.clone()));
    }
}

/// Appends a peer's batches to the log, and acknowledges each once it is durable.
async fn serve_peer(stream: TcpStream, commits: Rc<GroupCommit>) -> io::Result<()> {
    let (batches, mut acks) = stream.into_split();
    let (sender, mut syncs) = mpsc::unbounded_channel::<oneshot::Receiver<()>>();
    spawn_local(async move {
        while let Some(synced) = syncs.recv().await {
            synced.await.map_err(io::Error::other)?;
            acks.write_u8(0).await?;
        }
        io::Result::Ok(())
    });
    let mut batches = BufReader::with_capacity(64 << 10, batches);
    loop {
        let mut batch = vec![0; batches.read_u32().await? as usize];
        batches.read_exact(&mut batch).await?;
        sender.send(commits.log.append(&batch)).map_err(io::Error::other)?;
    }
}
