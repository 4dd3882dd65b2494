//! The watches that are open during a phase. They only load the member; other tests check events.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::thread;

use serde_json::{Value, json};

use super::plan::Phase;
use crate::support::raw;
use crate::support::v3_client::base64;

/// Dropping this closes the watches. They also end if their member stops.
pub(super) struct Watchers(Vec<TcpStream>);

impl Watchers {
    pub(super) fn open(urls: &[String], phase: &Phase) -> Self {
        let url = &urls[phase.watched_member];
        let all_keys = || [json!({"key": "AA==", "range_end": "AA==", "prev_kv": true})];
        let mut sockets = Vec::new();
        if phase.idle_watches > 0 {
            let watch = |key| json!({"key": base64(&format!("idle/{}/{key}", phase.number))});
            sockets.push(drain(watch_v3(url, (0..phase.idle_watches).map(watch))));
        }
        if phase.has_reading_watcher {
            sockets.extend([drain(watch_v3(url, all_keys())), drain(watch_v2(url))]);
        }
        if phase.has_stalled_watcher {
            sockets.extend([watch_v3(url, all_keys()), watch_v2(url)]);
        }
        Self(sockets)
    }
}

impl Drop for Watchers {
    fn drop(&mut self) {
        for socket in &self.0 {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

fn watch_v3(url: &str, watches: impl IntoIterator<Item = Value>) -> TcpStream {
    let requests = watches.into_iter().map(|it| json!({"create_request": it}).to_string());
    let body: String = requests.collect();
    open(url, &format!("POST /v3/watch HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
}

fn watch_v2(url: &str) -> TcpStream {
    open(url, "GET /v2/keys/?wait=true&recursive=true&stream=true HTTP/1.1\r\nHost: a\r\n\r\n")
}

fn open(url: &str, request: &str) -> TcpStream {
    let mut socket = raw::connect(url);
    socket.write_all(request.as_bytes()).expect("the watch is sent");
    let mut head = [0; 12];
    socket.read_exact(&mut head).expect("the member responds to the watch");
    assert_eq!(raw::status(&String::from_utf8_lossy(&head)), Some(200), "the watch is refused");
    socket
}

/// Discards the events on another thread.
fn drain(socket: TcpStream) -> TcpStream {
    let mut events = socket.try_clone().expect("a descriptor is duplicated");
    thread::spawn(move || io::copy(&mut events, &mut io::sink()));
    socket
}
