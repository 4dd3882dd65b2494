//! A forward HTTP proxy, like those between company networks and the Internet.

use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

/// A proxy that supports only `CONNECT`.
#[derive(Debug)]
pub(crate) struct ConnectProxy {
    /// `HOST:PORT`
    pub(crate) address: String,
    heads: Arc<Mutex<Vec<String>>>,
}

impl ConnectProxy {
    /// Starts the proxy. If there are `credentials`, requests need them in `Proxy-Authorization`.
    pub(crate) fn open(credentials: Option<&'static str>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the socket is bound").to_string();
        let heads = Arc::<Mutex<Vec<String>>>::default();
        let seen = Arc::clone(&heads);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let seen = Arc::clone(&seen);
                // The client itself notices a broken connection.
                thread::spawn(move || drop(relay(stream, credentials, &seen)));
            }
        });
        Self { address, heads }
    }

    /// The heads of all requests so far.
    pub(crate) fn heads(&self) -> Vec<String> {
        self.heads.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

fn relay(
    mut client: TcpStream,
    credentials: Option<&str>,
    seen: &Mutex<Vec<String>>,
) -> io::Result<()> {
    let mut head = String::new();
    let mut reader = BufReader::new(client.try_clone()?.take(64 << 10));
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    seen.lock().unwrap_or_else(PoisonError::into_inner).push(head.clone());
    let address = head.strip_prefix("CONNECT ").and_then(|rest| rest.split(' ').next());
    let is_authorized = credentials.is_none_or(|is_authorized| {
        head.lines()
            .any(|line| line.eq_ignore_ascii_case(&format!("proxy-authorization: {is_authorized}")))
    });
    let (Some(address), true) = (address, is_authorized) else {
        return client.write_all(b"HTTP/1.1 407 Who are you\r\nContent-Length: 0\r\n\r\n");
    };
    let Ok(upstream) = TcpStream::connect(address) else {
        return client.write_all(b"HTTP/1.1 502 Nobody there\r\nContent-Length: 0\r\n\r\n");
    };
    client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
    let from = client.try_clone()?;
    let to = upstream.try_clone()?;
    thread::spawn(move || copy(from, to));
    copy(upstream, client);
    Ok(())
}

fn copy(mut from: TcpStream, mut to: TcpStream) {
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}
