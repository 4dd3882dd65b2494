//! A wide-area network between all members, built from relays at their peer ports.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use super::cluster::Cluster;

/// The relays of a cluster that was made with [`Cluster::relayed`].
#[derive(Clone)]
pub(crate) struct Wan {
    round_trip: Duration,
    /// The text whose next occurrence gets another first byte.
    to_change: Arc<Mutex<Option<&'static str>>>,
}

impl Wan {
    /// Starts the relays. TCP's handshake takes one `round_trip`, and data half of one.
    pub(crate) fn open(cluster: &Cluster, round_trip: Duration) -> Self {
        let wan = Self { round_trip, to_change: Arc::default() };
        for member in 0..cluster.size() {
            let listener = TcpListener::bind(cluster.peer_address(member)).expect("a free port");
            let (wan, target) = (wan.clone(), cluster.peer_listen_address(member));
            thread::spawn(move || {
                for client in listener.incoming().flatten() {
                    let (wan, target) = (wan.clone(), target.clone());
                    thread::spawn(move || wan.relay(client, &target));
                }
            });
        }
        wan
    }

    /// Changes one byte of `text`, the next time that it passes.
    pub(crate) fn change_once(&self, text: &'static str) {
        *self.to_change.lock().expect("no relay panics") = Some(text);
    }

    fn relay(&self, client: TcpStream, target: &str) -> io::Result<()> {
        sleep(self.round_trip);
        let server = TcpStream::connect(target)?;
        let (wan, from, to) = (self.clone(), server.try_clone()?, client.try_clone()?);
        thread::spawn(move || wan.copy(from, to));
        self.copy(client, server)
    }

    fn copy(&self, mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (sender, in_flight) = mpsc::channel::<(Instant, Vec<u8>)>();
        thread::spawn(move || {
            // The connection closes after an error too.
            let _ = in_flight.into_iter().try_for_each(|(due, data)| {
                sleep(due.saturating_duration_since(Instant::now()));
                to.write_all(&data)
            });
            to.shutdown(Shutdown::Both)
        });
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from.read(&mut buffer)?;
            let mut data = buffer[..length].to_vec();
            self.to_change.lock().expect("no relay panics").take_if(|text| {
                let at = data.windows(text.len()).position(|it| it == text.as_bytes());
                at.inspect(|at| data[*at] ^= 1).is_some()
            });
            if sender.send((Instant::now() + self.round_trip / 2, data)).is_err() || length == 0 {
                return Ok(());
            }
        }
    }
}
