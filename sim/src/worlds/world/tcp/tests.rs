//! Tests of simulated TCP alone, with a manual clock and two machines.

use std::io::{ErrorKind, IoSlice};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Wake, Waker};

use tokio::io::ReadBuf;

use super::pipe::WINDOW;
use super::*;
use crate::options::Options;

const MS: u64 = 1_000_000;
const CLIENT: Process = Process { host: 0, boot: 0 };
const SERVER: Process = Process { host: 1, boot: 0 };
const PORT: u16 = 80;

struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

struct Harness {
    now: u64,
    tcp: Tcp,
    scheduler: Scheduler,
    network: Network,
    rng: LinkRngs,
    stats: Stats,
    reset_ppm: u64,
}

impl Harness {
    fn new(options: &Options) -> Self {
        Self {
            now: 0,
            tcp: Tcp::new(2),
            scheduler: Scheduler::default(),
            network: Network::new(2, options),
            rng: LinkRngs::new(1),
            stats: Stats::default(),
            reset_ppm: 0,
        }
    }

    /// A network on which every message takes a millisecond.
    fn reliable() -> Self {
        Self::new(&Options { delay_min_us: 1000, ..Options::default() })
    }

    fn with_tcp<T>(&mut self, work: impl FnOnce(&mut Tcp, &mut Wire<'_>) -> T) -> T {
        let Self { now, tcp, scheduler, network, rng, stats, reset_ppm } = self;
        work(tcp, &mut Wire { now: *now, scheduler, network, rng, stats, reset_ppm: *reset_ppm })
    }

    /// Advances the clock, and handles all events until then.
    fn run_until(&mut self, until: u64) {
        while let Some(at) = self.scheduler.register(Waker::noop()).filter(|at| *at <= until) {
            self.now = at;
            if let Some(Event::Tcp(event)) = self.scheduler.pop(at) {
                self.with_tcp(|tcp, wire| tcp.handle(wire, event));
            }
        }
        self.now = until;
    }

    fn advance(&mut self, time: u64) {
        self.run_until(self.now + time);
    }

    fn dial(&mut self) -> DialId {
        self.with_tcp(|tcp, wire| tcp.dial(wire, CLIENT, Some(SERVER.host), PORT, false))
    }

    fn poll_dial(&mut self, id: DialId) -> Poll<io::Result<Socket>> {
        self.tcp.poll_dial(id, Waker::noop())
    }

    /// A connection from the client to the server.
    fn connect(&mut self) -> (Socket, Socket) {
        self.tcp.listen(SERVER, PORT, false);
        let id = self.dial();
        self.advance(10 * MS);
        let Poll::Ready(Ok(client)) = self.poll_dial(id) else { panic!("not connected") };
        let Poll::Ready(server) = self.tcp.poll_accept(SERVER, PORT, Waker::noop()) else {
            panic!("nothing to accept");
        };
        (client, server)
    }

    fn write_with(
        &mut self,
        socket: Socket,
        bytes: &[u8],
        waker: &Waker,
    ) -> Poll<io::Result<usize>> {
        let slices = [IoSlice::new(bytes)];
        self.with_tcp(|tcp, wire| tcp.poll_write(wire, socket, &slices, waker))
    }

    fn write(&mut self, socket: Socket, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.write_with(socket, bytes, Waker::noop())
    }

    fn write_all(&mut self, socket: Socket, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let Poll::Ready(Ok(count)) = self.write(socket, bytes) else { panic!("no room") };
            bytes = &bytes[count..];
        }
    }

    /// Reads once. An empty result is the end of the data.
    fn read(&mut self, socket: Socket) -> Poll<io::Result<Vec<u8>>> {
        let mut space = [0; 1000];
        let mut buffer = ReadBuf::new(&mut space);
        let waker = Waker::noop();
        let read = self.with_tcp(|tcp, wire| tcp.poll_read(wire, socket, &mut buffer, waker));
        read.map_ok(|()| buffer.filled().to_vec())
    }

    /// Reads everything that has arrived.
    fn read_all(&mut self, socket: Socket) -> Vec<u8> {
        let mut all = Vec::new();
        while let Poll::Ready(Ok(part)) = self.read(socket) {
            if part.is_empty() {
                break;
            }
            all.extend(part);
        }
        all
    }

    fn cut(&mut self, directions: &[(usize, usize)]) -> u64 {
        self.network.cut(directions.to_vec())
    }
}

fn kind<T>(poll: &Poll<io::Result<T>>) -> Option<ErrorKind> {
    match poll {
        Poll::Ready(Err(error)) => Some(error.kind()),
        _ => None,
    }
}

fn is_eof(poll: &Poll<io::Result<Vec<u8>>>) -> bool {
    matches!(poll, Poll::Ready(Ok(bytes)) if bytes.is_empty())
}

#[test]
fn connect_is_refused_without_listener_and_hangs_on_a_cut_link() {
    let mut net = Harness::reliable();
    let refused = net.dial();
    net.advance(10 * MS);
    assert_eq!(kind(&net.poll_dial(refused)), Some(ErrorKind::ConnectionRefused));
    net.tcp.listen(SERVER, PORT, false);
    for direction in [(0, 1), (1, 0)] {
        let number = net.cut(&[direction]);
        let pending = net.dial();
        net.advance(30_000 * MS);
        assert!(net.poll_dial(pending).is_pending());
        net.network.heal(number);
        net.advance(100 * MS);
        assert!(net.poll_dial(pending).is_pending(), "the SYN is not sent again so soon");
        net.advance(64_000 * MS);
        assert!(matches!(net.poll_dial(pending), Poll::Ready(Ok(_))));
    }
}

#[test]
fn connect_to_unassigned_address_hangs() {
    let mut net = Harness::reliable();
    net.tcp.listen(SERVER, PORT, false);
    let pending = net.with_tcp(|tcp, wire| tcp.dial(wire, CLIENT, None, PORT, false));
    net.advance(600_000 * MS);
    assert!(net.poll_dial(pending).is_pending());
}

#[test]
fn connect_hangs_while_host_is_powered_off() {
    let mut net = Harness::reliable();
    net.tcp.listen(SERVER, PORT, false);
    net.tcp.lose_power(SERVER.host);
    let pending = net.dial();
    net.advance(2000 * MS);
    assert!(net.poll_dial(pending).is_pending());
    net.tcp.power_up(SERVER.host);
    net.advance(10_000 * MS);
    assert_eq!(kind(&net.poll_dial(pending)), Some(ErrorKind::ConnectionRefused));
}

#[test]
fn cancelled_connect_leaks_nothing() {
    let mut net = Harness::reliable();
    net.tcp.listen(SERVER, PORT, false);
    let id = net.dial();
    net.run_until(1500 * MS / 1000);
    net.with_tcp(|tcp, wire| tcp.cancel_dial(wire, id));
    net.advance(100 * MS);
    let Poll::Ready(server) = net.tcp.poll_accept(SERVER, PORT, Waker::noop()) else {
        panic!("the SYN had arrived");
    };
    let end = net.read(server);
    assert!(is_eof(&end), "{end:?}");
    net.with_tcp(|tcp, wire| tcp.close(wire, server));
    assert!(net.tcp.conns.is_empty() && net.tcp.dials.is_empty());
}

#[test]
fn connect_fails_on_tls_mismatch() {
    let mut net = Harness::reliable();
    net.tcp.listen(SERVER, PORT, true);
    let id = net.dial();
    net.advance(10 * MS);
    assert_eq!(kind(&net.poll_dial(id)), Some(ErrorKind::InvalidData));
    assert!(net.tcp.poll_accept(SERVER, PORT, Waker::noop()).is_pending());
}

#[test]
fn bytes_stay_in_order_despite_loss_and_delay() {
    let options = Options {
        delay_min_us: 50,
        delay_mean_us: 5000,
        loss_ppm: 100_000,
        slow_ppm: 5000,
        ..Options::default()
    };
    let mut net = Harness::new(&options);
    net.tcp.listen(SERVER, PORT, false);
    let id = net.dial();
    net.run_until(60_000 * MS);
    let Poll::Ready(Ok(client)) = net.poll_dial(id) else { panic!("not connected") };
    let Poll::Ready(server) = net.tcp.poll_accept(SERVER, PORT, Waker::noop()) else {
        panic!("nothing to accept");
    };
    let mut sent = Vec::new();
    let mut received = Vec::new();
    for round in 0..500u32 {
        let bytes = round.to_le_bytes().repeat(5);
        net.write_all(client, &bytes);
        sent.extend(bytes);
        net.advance(3 * MS);
        received.extend(net.read_all(server));
    }
    net.advance(600_000 * MS);
    received.extend(net.read_all(server));
    assert!(net.stats.lost > 10 && net.stats.slow > 0);
    assert!(sent == received, "{} and {} bytes", sent.len(), received.len());
}

#[test]
fn cut_stalls_connection_until_retransmission_after_heal() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    let number = net.cut(&[(0, 1)]);
    net.write_all(client, b"late");
    net.write_all(server, b"back");
    net.advance(5000 * MS);
    assert_eq!(net.read_all(client), b"back", "the other direction works");
    assert!(net.read(server).is_pending());
    net.network.heal(number);
    net.advance(10 * MS);
    assert!(net.read(server).is_pending(), "the retransmission is not due yet");
    net.advance(10_000 * MS);
    assert_eq!(net.read_all(server), b"late");
}

#[test]
fn connection_can_be_half_closed() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    net.write_all(client, b"question");
    net.with_tcp(|tcp, wire| tcp.shutdown(wire, client));
    assert_eq!(kind(&net.write(client, b"more")), Some(ErrorKind::BrokenPipe));
    net.advance(10 * MS);
    assert_eq!(net.read_all(server), b"question");
    let end = net.read(server);
    assert!(is_eof(&end), "{end:?}");
    net.write_all(server, b"answer");
    net.with_tcp(|tcp, wire| tcp.close(wire, server));
    net.advance(10 * MS);
    assert_eq!(net.read_all(client), b"answer");
    let end = net.read(client);
    assert!(is_eof(&end), "{end:?}");
}

#[test]
fn writer_blocks_while_the_window_is_full() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    let flag = Arc::new(WakeFlag(AtomicBool::new(false)));
    let waker = Waker::from(Arc::clone(&flag));
    let mut written = 0;
    while let Poll::Ready(Ok(count)) = net.write_with(client, &[7; 5000], &waker) {
        written += count;
        net.advance(MS);
    }
    assert_eq!(written, WINDOW);
    net.advance(1000 * MS);
    assert!(!flag.0.load(Ordering::SeqCst));
    let read = net.read_all(server).len();
    assert!(read == WINDOW && !flag.0.load(Ordering::SeqCst), "the window update is in flight");
    net.advance(10 * MS);
    assert!(flag.0.load(Ordering::SeqCst));
    assert!(net.write(client, &[7; 5000]).is_ready());
}

#[test]
fn reads_and_writes_are_sometimes_partial() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    let mut parts_written = 0;
    let mut parts_read = 0;
    for _ in 0..200 {
        let Poll::Ready(Ok(count)) = net.write(client, &[1; 100]) else { panic!("no room") };
        parts_written += u32::from(count < 100);
        net.advance(5 * MS);
        let Poll::Ready(Ok(read)) = net.read(server) else { panic!("nothing there") };
        parts_read += u32::from(read.len() < count);
        net.read_all(server);
    }
    assert!((2..40).contains(&parts_written) && (2..40).contains(&parts_read));
}

#[test]
fn kill_closes_the_connections_of_a_process() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    net.write_all(server, b"last words");
    net.with_tcp(|tcp, wire| tcp.close_process(wire, SERVER));
    // The dying task closes its connection too, which has no effect any more.
    net.with_tcp(|tcp, wire| tcp.close(wire, server));
    net.advance(10 * MS);
    assert_eq!(net.read_all(client), b"last words");
    let end = net.read(client);
    assert!(is_eof(&end), "{end:?}");
    net.write_all(client, b"anybody there?");
    net.advance(10 * MS);
    assert_eq!(kind(&net.write(client, b"?")), Some(ErrorKind::ConnectionReset));
    let refused = net.dial();
    net.advance(10 * MS);
    assert_eq!(kind(&net.poll_dial(refused)), Some(ErrorKind::ConnectionRefused));
}

#[test]
fn close_with_unread_bytes_sends_a_reset() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    net.write_all(client, b"unread");
    net.advance(10 * MS);
    net.with_tcp(|tcp, wire| tcp.close(wire, server));
    net.advance(10 * MS);
    assert_eq!(kind(&net.read(client)), Some(ErrorKind::ConnectionReset));
}

#[test]
fn power_loss_is_noticed_only_by_a_write_after_reboot() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    net.tcp.lose_power(SERVER.host);
    net.with_tcp(|tcp, wire| tcp.close(wire, server));
    net.advance(60_000 * MS);
    assert!(net.read(client).is_pending(), "a machine without power sends nothing");
    net.tcp.power_up(SERVER.host);
    net.advance(60_000 * MS);
    assert!(net.read(client).is_pending(), "a rebooted machine sends nothing either");
    net.write_all(client, b"hello?");
    net.advance(10 * MS);
    assert_eq!(kind(&net.read(client)), Some(ErrorKind::ConnectionReset));
}

#[test]
fn power_loss_drops_pending_retransmissions() {
    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    net.write_all(server, b"under way");
    net.tcp.lose_power(SERVER.host);
    net.advance(10 * MS);
    assert_eq!(net.read_all(client), b"under way");

    let mut net = Harness::reliable();
    let (client, server) = net.connect();
    let number = net.cut(&[(1, 0)]);
    net.write_all(server, b"lost");
    net.tcp.lose_power(SERVER.host);
    net.advance(10 * MS);
    net.network.heal(number);
    net.tcp.power_up(SERVER.host);
    net.advance(600_000 * MS);
    assert!(net.read(client).is_pending());
}

#[test]
fn network_may_reset_a_connection() {
    let mut net = Harness::reliable();
    net.reset_ppm = 1_000_000;
    let (client, server) = net.connect();
    for _ in 0..100 {
        if kind(&net.write(client, b"x")).is_some() {
            break;
        }
        net.advance(5 * MS);
        net.read_all(server);
    }
    assert_eq!(kind(&net.read(client)), Some(ErrorKind::ConnectionReset));
    assert_eq!(kind(&net.read(server)), Some(ErrorKind::ConnectionReset));
    assert_eq!(net.stats.http_failed, 1);
}

#[test]
fn port_stays_bound_until_its_process_exits() {
    let mut net = Harness::reliable();
    assert!(net.tcp.listen(SERVER, PORT, false));
    assert!(!net.tcp.listen(SERVER, PORT, false));
    let next = Process { boot: 1, ..SERVER };
    net.with_tcp(|tcp, wire| tcp.unlisten(wire, next, PORT));
    assert!(!net.tcp.listen(next, PORT, false), "only the owner can release the port");
    net.with_tcp(|tcp, wire| tcp.close_process(wire, SERVER));
    assert!(net.tcp.listen(next, PORT, false));
}
